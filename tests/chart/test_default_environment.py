"""Tests for the `render_default_environment` ProtectedEnvironment, which the chart installs."""

from datetime import timedelta
from typing import Any

import pytest

from countersign.api.types import ApprovalRules, Mode, Protect, ProtectFrom, Registration
from countersign.api.v1alpha1 import parse_environment
from tests.chart.rendering import NAMED, Chart


def render_default_environment(chart: Chart, **values: Any) -> dict[str, Any]:
    return chart.find("ProtectedEnvironment", "default", {**NAMED, "default": values})


def test_default_environment_has_the_documented_defaults(chart: Chart) -> None:
    environment = parse_environment(render_default_environment(chart))
    assert environment.mode is Mode.ENFORCE
    assert environment.protect_from is ProtectFrom.AGENTS
    assert environment.approvals == ApprovalRules()
    assert environment.own_work is not None
    assert environment.own_work.total_seconds() == 24 * 3600
    assert environment.covers_namespace("payments", {})
    assert environment.covers_namespace("default", {})
    assert environment.covers_namespace("countersign", {})


@pytest.mark.parametrize("level", ProtectFrom)
def test_system_namespaces_require_approval_from_agents_only(
    chart: Chart, level: ProtectFrom
) -> None:
    """System namespaces contain PVCs too. But storage drivers and other add-ons work there, and
    `Everyone` would require approval from them.
    """
    values = {
        "protectFrom": level.value,
        "exclude": ["sandbox"],
        "selector": {"matchLabels": {"tier": "prod"}},
    }
    documents = chart.objects({**NAMED, "default": values})
    environments = [
        parse_environment(each) for each in documents if each["kind"] == "ProtectedEnvironment"
    ]
    for name in ("kube-system", "kube-public", "kube-node-lease"):
        labels = {"kubernetes.io/metadata.name": name, "tier": "prod"}
        [covering] = [each for each in environments if each.covers_namespace(name, labels)]
        assert covering.protect_from is ProtectFrom.AGENTS
        assert not any(
            each.covers_namespace(name, {**labels, "tier": "test"}) for each in environments
        )
    for name, levels in (("payments", [level]), ("sandbox", [])):
        labels = {"kubernetes.io/metadata.name": name, "tier": "prod"}
        assert [
            each.protect_from for each in environments if each.covers_namespace(name, labels)
        ] == levels


def test_helm_applies_the_system_namespaces_environment_before_the_default_environment(
    chart: Chart,
) -> None:
    """Helm applies objects of one kind in this order.

    In the other order, an upgrade would briefly lose protection, and warn about it.
    """
    documents = chart.objects({**NAMED, "default": {"protectFrom": "People"}})
    assert [
        each["metadata"]["name"] for each in documents if each["kind"] == "ProtectedEnvironment"
    ] == ["system-namespaces", "default"]


def test_reviewer_registration_field_is_rendered_only_when_set_in_helm_values(chart: Chart) -> None:
    """Helm applies what it renders. If the field were rendered, the next upgrade would try to
    reopen a registration that the operator has closed.
    """
    assert "registration" not in render_default_environment(chart)["spec"]
    assert (
        parse_environment(render_default_environment(chart, registration="Closed")).registration
        is Registration.CLOSED
    )


def test_empty_helm_value_turns_off_unapproved_deletion_of_objects_the_agent_created(
    chart: Chart,
) -> None:
    assert parse_environment(render_default_environment(chart, ownWork="")).own_work is None


def test_retention_of_deleted_data_defaults_to_seven_days_and_can_be_zero(chart: Chart) -> None:
    """The default is not rendered, because pods from before an upgrade reject unknown fields."""
    assert "keepDeleted" not in render_default_environment(chart)["spec"]
    assert parse_environment(render_default_environment(chart)).keep_deleted == timedelta(days=7)
    assert (
        parse_environment(render_default_environment(chart, keepDeleted="0s")).keep_deleted
        == timedelta()
    )


@pytest.mark.parametrize("field", ["retainVolumes", "recordDeletions"])
@pytest.mark.parametrize(
    ("history", "keep_deleted", "given", "expected"),
    [
        (True, "168h", None, "Always"),
        (True, "10s", "", "Always"),
        (True, "168h", "OnApproval", None),
        (False, "168h", None, None),
        (True, "0s", None, None),
        (True, "0h0m", None, None),
        (False, "168h", "Always", "Always"),
    ],
)
def test_unset_means_always_unless_nothing_can_be_kept(
    chart, field, history, keep_deleted, given, expected
):
    default = {"keepDeleted": keep_deleted} | ({} if given is None else {field: given})
    values = {**NAMED, "history": {"enabled": history}, "default": default}
    assert chart.find("ProtectedEnvironment", "default", values)["spec"].get(field) == expected


def test_excluded_storage_classes_are_rendered_only_with_always(chart: Chart) -> None:
    excluded = {"excludedStorageClasses": ["local"]}
    assert excluded.items() <= render_default_environment(chart, **excluded)["spec"].items()
    unasked = render_default_environment(chart, retainVolumes="OnApproval", **excluded)
    assert excluded.keys().isdisjoint(unasked["spec"])


def test_default_environment_protects_everything_unless_set_to_protect_only_data(
    chart: Chart,
) -> None:
    assert parse_environment(render_default_environment(chart)).protect is Protect.EVERYTHING
    assert (
        parse_environment(render_default_environment(chart, protect="Data")).protect is Protect.DATA
    )
    trial = parse_environment(
        chart.find(
            "ProtectedEnvironment",
            "trial",
            {**NAMED, "default": {"protect": "Data"}, "trial": {"protectFrom": "Agents"}},
        )
    )
    assert (trial.protect, trial.mode, trial.protect_from) == (
        Protect.EVERYTHING,
        Mode.AUDIT,
        ProtectFrom.AGENTS,
    )


def test_chart_values_reach_the_default_environment(chart: Chart) -> None:
    same: dict[str, Any] = {
        "mode": "Audit",
        "protectFrom": "People",
        "except": [{"kind": "User", "name": "x"}],
        "resources": [{"group": "", "resource": "configmaps"}],
        "approvals": {"required": 3, "teams": ["a"], "hardwareKeysOnly": True, "useWithin": "10s"},
    }
    selector = {"matchLabels": {"a": "b"}}
    obj = render_default_environment(chart, **same, selector=selector)
    assert {name: obj["spec"][name] for name in same} == same
    assert obj["spec"]["namespaces"] == {
        "selector": selector,
        "exclude": ["kube-system", "kube-public", "kube-node-lease"],
    }
    assert parse_environment(obj).meta.name == "default"


def test_letting_humans_confirm_their_own_changes_is_valid_only_if_they_need_approval(chart):
    values = {**NAMED, "default": {"protectFrom": "People", "peopleConfirm": True}}
    assert chart.find("ProtectedEnvironment", "default", values)["spec"]["peopleConfirm"] is True
    assert "peopleConfirm" not in chart.find("ProtectedEnvironment", "default")["spec"], (
        "pods from before an upgrade would refuse it"
    )
    assert "Set that to People, or remove peopleConfirm" in chart.get_validation_error(
        {"default": {"peopleConfirm": True}}
    )
