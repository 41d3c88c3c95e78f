"""How much an update may add to a ChangeRequest or an Approval, and who counts as its sponsor."""

import pytest

from countersign.api.names import (
    ANNOTATION_MEANWHILE,
    ANNOTATION_REASON,
    ANNOTATION_SPONSORS,
    ANNOTATION_WITHDRAWN,
    GROUP,
    LABEL_AGENT,
)
from tests.policies._cluster import ALICE, ALL, KIRO, ROGUE, WEBHOOK, build_object
from tests.support.admission import SimulatedRequest, collect_denials

REASON = {ANNOTATION_REASON: "unused"}


def build_request(notes=None, padding=0, requester=None, **metadata):
    spec = {"requester": requester or {"username": KIRO, "agents": ["kiro"]}}
    metadata.setdefault("managedFields", [{"fieldsV1": {"f:" + "x" * padding: {}}}])
    return build_object(
        "r", spec, annotations={ANNOTATION_SPONSORS: ALICE, **(notes or {})}, **metadata
    )


def is_allowed(user, old, new, resource="changerequests", groups=()):
    update = SimulatedRequest(user, "UPDATE", resource, new, old, GROUP, groups=groups)
    return not collect_denials(ALL, update)


@pytest.mark.parametrize(
    "metadata",
    [
        {"padding": 20_000},
        {"managedFields": [{"apiVersion": "x" * 20_000}]},
        {"managedFields": [{"manager": f"manager-{number}"} for number in range(1000)]},
        {"managedFields": [{"fieldsV1": {"a": {"b": {"c": {"d": {"e": {}}}}}}}]},
        {"generateName": "x"},
        {"labels": {LABEL_AGENT: "somebody"}},
    ],
)
@pytest.mark.parametrize("notes", [{}, REASON, {ANNOTATION_WITHDRAWN: KIRO}])
def test_requester_cannot_store_data_in_its_request(metadata, notes):
    assert is_allowed(KIRO, build_request(), build_request(notes, padding=200))
    assert not is_allowed(KIRO, build_request(), build_request(notes, **metadata))


@pytest.mark.parametrize("resource", ["changerequests", "approvals"])
def test_others_may_shrink_the_managed_fields_but_not_grow_them(resource):
    assert not is_allowed(ROGUE, build_request(), build_request(padding=1), resource)
    assert is_allowed(ALICE, build_request(padding=100_000), build_request(), resource)


@pytest.mark.parametrize(
    ("user", "notes"),
    [
        (KIRO, {ANNOTATION_WITHDRAWN: KIRO}),
        (ALICE, {ANNOTATION_WITHDRAWN: ALICE}),
        (WEBHOOK, {ANNOTATION_MEANWHILE: "delete configmap a"}),
    ],
)
def test_padding_blocks_neither_a_withdrawal_nor_the_webhook(user, notes):
    assert is_allowed(user, build_request(padding=100_000), build_request(notes, padding=100_300))


@pytest.mark.parametrize(
    ("before", "after", "requester"),
    [
        ({}, {ANNOTATION_WITHDRAWN: ALICE}, None),
        ({ANNOTATION_WITHDRAWN: KIRO}, {ANNOTATION_WITHDRAWN: ALICE}, None),
        ({}, {ANNOTATION_WITHDRAWN: ALICE}, {"username": ALICE}),
        ({}, REASON, {"username": ALICE}),
    ],
)
def test_agent_with_a_persons_username_does_not_act_as_that_person(before, after, requester):
    old = build_request(before, requester=requester)
    new = build_request(after, requester=requester)
    assert is_allowed(ALICE, old, new)
    assert not is_allowed(ALICE, old, new, groups=("assisted",))


def test_agent_with_a_persons_username_may_withdraw_its_own_request():
    requester = {"username": ALICE, "agents": ["laptop"]}
    new = build_request({ANNOTATION_WITHDRAWN: ALICE}, requester=requester)
    assert is_allowed(ALICE, build_request(requester=requester), new, groups=("assisted",))
