"""Which requests fail open as revocations. Each must reach exactly one webhook entry."""

import pytest

from countersign.api.names import GROUP
from tests.policies._cluster import ALICE, DEPLOYER, KIRO, build_object, find_webhook_configuration
from tests.support.admission import SimulatedRequest, list_called_webhooks

WEB_UI = "system:serviceaccount:countersign:countersign-page"
FIELDS = {
    "f:metadata": {"f:annotations": {".": {}, "f:last-applied-configuration": {}}},
    "f:spec": {".": {}, "f:decision": {}},
}
MANY = {f"key-{number}": "" for number in range(10)}
A = {"name": "a", "publicKey": "A"}
B = {"name": "b", "publicKey": "B", "notAfter": "2027-01-01T00:00:00Z"}
BOB = {"usernames": ["bob"], "teams": ["sre"], "keys": [A, B], "confirmingKeys": [A]}


def route_approval(user=ALICE, decision="Reject", **metadata):
    new = build_object(spec={"decision": decision}, **metadata)
    request = SimulatedRequest(user, "CREATE", "approvals", object=new, group=GROUP)
    return list_called_webhooks(find_webhook_configuration(), request)


@pytest.mark.parametrize("user", [ALICE, WEB_UI])
def test_ordinary_rejection_fails_open(user):
    assert route_approval(
        user, annotations={"applied": "x" * 2000}, managedFields=[{"fieldsV1": FIELDS}]
    ) == ["revocations"]


@pytest.mark.parametrize(
    "how",
    [
        {"decision": "Approve"},
        {"decision": "Confirm"},
        {"user": KIRO},
        {"user": DEPLOYER},
        {"labels": MANY},
        {"annotations": MANY},
        {"annotations": {"a": "x" * 9000}},
        {"finalizers": ["a"]},
        {"ownerReferences": [{"name": "a"}]},
        {"managedFields": [{}, {}]},
        {"managedFields": [{"apiVersion": "x" * 400}]},
        {"managedFields": [{"fieldsV1": {"x" * 400: {}}}]},
        {"managedFields": [{"fieldsV1": {"f:spec": {key: {} for key in MANY}}}]},
        {"managedFields": [{"fieldsV1": {"a": {"b": {"c": {"d": {}}}}}}]},
    ],
    ids=lambda how: str(how)[:50],
)
def test_other_approvals_fail_closed(how):
    assert route_approval(**how) == ["approvals"]


@pytest.mark.parametrize(
    ("change", "entries"),
    [
        ({"keys": [B]}, ["revocations"]),
        ({"keys": None, "confirmingKeys": []}, ["revocations"]),
        ({}, []),
        ({"keys": [{**A, "publicKey": "other"}]}, ["own"]),
        ({"keys": [{"name": "b", "publicKey": "B"}]}, ["own"]),
        ({"keys": [A], "confirmingKeys": [B]}, ["own"]),
        ({"keys": [], "usernames": ["bob", "eve"]}, ["own"]),
        ({"keys": [], "teams": None}, ["own"]),
        ({"keys": [], "aFieldOfTheFuture": True}, ["own"]),
    ],
)
def test_update_of_a_reviewer_fails_open_only_if_it_just_removes_keys(change, entries):
    spec = {key: value for key, value in (BOB | change).items() if value is not None}
    new = build_object(spec=spec)
    old = build_object(spec=BOB)
    request = SimulatedRequest(ALICE, "UPDATE", "reviewers", object=new, old=old, group=GROUP)
    assert list_called_webhooks(find_webhook_configuration(), request) == entries
