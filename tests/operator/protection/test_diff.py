"""The report about an admission object that somebody tampered with."""

import pytest

from countersign.operator.protection.diff import (
    MAX_DIFF_LINES,
    Repair,
    TamperingKind,
    find_last_foreign_field_manager,
    list_differences,
    list_missing_fields,
)

HOOK = {
    "name": "agents-0",
    "failurePolicy": "Fail",
    "rules": [{"resources": ["namespaces", "pods"]}],
    "timeoutSeconds": 10,
}


@pytest.mark.parametrize(
    ("wanted", "found", "lines"),
    [
        ({"a": 1}, {"a": 1}, ()),
        ({"a": {"b": "x"}}, {"a": {"b": "y"}}, ('a.b: "x" -> "y"',)),
        ({"a": {"b": "x"}}, {"a": {}}, ('a.b: "x" -> absent',)),
        ({}, {"c": True}, ("c: absent -> true",)),
        ({"l": ["x", "y"]}, {"l": ["x"]}, ('l[1]: "y" -> absent',)),
        ({"l": ["x"]}, {"l": ["x", "z"]}, ('l[1]: absent -> "z"',)),
        ({"l": []}, {"l": {}}, ("l: [] -> {}",)),
        (
            {"w": [HOOK]},
            {"w": [{**HOOK, "timeoutSeconds": 1}]},
            ("w[agents-0].timeoutSeconds: 10 -> 1",),
        ),
        ({"w": [HOOK, {"name": "own"}]}, {"w": [{"name": "own"}, HOOK]}, ()),
        ({"n": 10}, {"n": "10"}, ('n: 10 -> "10"',)),
        (None, {"a": 1}, ('all of it: null -> {"a":1}',)),
    ],
)
def test_diff_lists_each_field_that_differs(wanted, found, lines):
    assert list_differences(wanted, found) == lines


def test_diff_limits_the_number_and_length_of_its_lines():
    many = list_differences({str(number): 1 for number in range(100)}, {})
    assert len(many) == MAX_DIFF_LINES + 1
    assert many[-1] == "and 80 more places"
    (long,) = list_differences({"expression": "x" * 5000}, {"expression": "y" * 5000})
    assert len(long) < 220
    assert "5002 letters" in long
    (other,) = list_differences({"expression": "x" * 4999 + "z"}, {"expression": "y" * 5000})
    assert other != long, "a difference far behind shows in the digest"


@pytest.mark.parametrize(
    ("wanted", "found", "lines"),
    [
        ({"a": 1}, {"a": 1, "default": "of the server"}, ()),
        ({"selector": {}}, {}, ()),
        ({"switch": False, "count": 0}, {}, ("switch: false -> absent", "count: 0 -> absent")),
        ({"w": [HOOK]}, {"w": [{**HOOK, "matchPolicy": "Equivalent"}]}, ()),
        (
            {"w": [HOOK]},
            {"w": [{**HOOK, "failurePolicy": "Ignore"}]},
            ('w[agents-0].failurePolicy: "Fail" -> "Ignore"',),
        ),
        ({"l": ["x"]}, {"l": ["x", "y"]}, ('l[1]: absent -> "y"',)),
        ({"l": ["x", "y"]}, {"l": ["x"]}, ('l[1]: "y" -> absent',)),
    ],
)
def test_missing_field_check_ignores_server_defaults_but_finds_other_differences(
    wanted, found, lines
):
    assert list_missing_fields(wanted, found) == lines


def test_last_writer_is_the_latest_field_manager_other_than_the_operator():
    def build_managed_fields_entry(manager, second, **more):
        return {"manager": manager, "time": f"2026-11-22T12:00:{second:02}Z", **more}

    fields = [
        build_managed_fields_entry("kubectl", 1),
        build_managed_fields_entry("helm", 3),
        build_managed_fields_entry("countersign-operator", 9),
        build_managed_fields_entry("controller", 8, subresource="status"),
    ]
    assert (
        find_last_foreign_field_manager(
            {"metadata": {"managedFields": fields}}, "countersign-operator"
        )
        == "helm"
    )
    assert (
        find_last_foreign_field_manager(
            {"metadata": {"managedFields": fields[2:]}}, "countersign-operator"
        )
        == ""
    )
    assert find_last_foreign_field_manager({}, "countersign-operator") == ""


def test_repair_message_says_what_changed_and_who_changed_it():
    def describe_repair(what, lines=(), by=""):
        return Repair(
            "ValidatingAdmissionPolicy",
            "countersign-guards",
            "validatingadmissionpolicies",
            what,
            lines,
            by,
            0.021,
        ).event_message

    changed = describe_repair(
        TamperingKind.CHANGED, ('spec.failurePolicy: "Fail" -> "Ignore"',), "kubectl-patch"
    )
    assert changed.startswith(
        "Somebody changed Countersign's admission object ValidatingAdmissionPolicy/countersign-guards (field manager 'kubectl-patch', unverified)"
    )
    assert "21 ms" in changed
    assert 'spec.failurePolicy: "Fail" -> "Ignore"' in changed
    assert describe_repair(TamperingKind.DELETED).startswith(
        "Somebody deleted Countersign's admission object"
    )
