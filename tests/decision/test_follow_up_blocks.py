"""Which change requests block an agent's namespaces, and which requests count as destructive."""

from dataclasses import replace

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Meta, Requester, Target
from countersign.decision.blocks import Block, list_blocks
from countersign.decision.follow_up import get_destructive_verb
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request
from tests.support.objects import (
    HOUR,
    KIRO,
    MINUTE,
    NOW,
    build_approval,
    build_change_request,
    build_namespace,
    build_snapshot,
    build_user_info,
)

AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
LATER = NOW + 10 * MINUTE


def build_deletion_request(name, namespace="payments", **fields):
    target = Target("apps", "v1", "deployments", name, namespace, f"uid-of-{name}")
    return build_change_request(meta=Meta(f"delete-{name}", created=NOW), target=target, **fields)


def find_blocks(*objects, only_namespace=""):
    snapshot = build_snapshot(build_namespace("payments"), build_namespace("shop"), *objects)
    return list(list_blocks(AGENT, snapshot, LATER, only_namespace=only_namespace))


def test_blocks_can_be_limited_to_one_namespace():
    requests = (build_deletion_request("web"), build_deletion_request("cart", "shop"))
    assert {block.namespace for block in find_blocks(*requests)} == {"payments", "shop"}
    assert [block.namespace for block in find_blocks(*requests, only_namespace="shop")] == ["shop"]


def test_first_block_is_that_of_the_pending_request_that_expires_first():
    first = build_deletion_request("web", expires_at=NOW + HOUR)
    assert find_blocks(build_deletion_request("api"), first)[0] == Block(first, "payments")


def test_request_that_a_person_made_under_the_agents_username_blocks_nothing():
    assert not find_blocks(build_deletion_request("web", requester=Requester(KIRO, KIRO)))


def test_rejection_blocks_for_an_hour_unless_a_newer_round_is_approved():
    rejected = build_deletion_request("web")
    rejection = build_approval(rejected, at=NOW + MINUTE, verdict=ReviewerVerdict.REJECT)
    stop = Block(rejected, "payments", is_stop=True, until=NOW + MINUTE + HOUR, rejected=True)
    assert find_blocks(rejected, rejection) == [stop]

    newer = build_deletion_request("web", round=2)
    newer = replace(newer, meta=Meta("round-2", created=NOW + 2 * MINUTE))
    approval = build_approval(newer, at=NOW + 3 * MINUTE)
    assert stop in find_blocks(rejected, rejection, newer)
    for by in (KIRO, "alice"):
        assert stop in find_blocks(rejected, rejection, replace(newer, withdrawn_by=by))
    assert not find_blocks(rejected, rejection, newer, approval)
    assert not find_blocks(rejected, rejection, replace(newer, executed=True), approval)


def test_withdrawal_that_the_operator_has_not_seen_yet_blocks_for_an_hour_from_now():
    withdrawn = build_deletion_request("web", withdrawn_by=KIRO)
    assert find_blocks(withdrawn) == [Block(withdrawn, "payments", until=LATER + HOUR)]


def build_update(kind, old_spec, new_spec):
    name, _, subresource = kind.partition("/")
    resource, _, group = name.partition(".")
    return Request(
        uid="review",
        operation=Operation.UPDATE,
        group=group,
        version="v1",
        resource=resource,
        subresource=subresource,
        namespace="payments",
        name="one",
        user=build_user_info(KIRO),
        object={"spec": new_spec},
        old_object={"spec": old_spec},
        dry_run=False,
    )


@pytest.mark.parametrize(
    ("kind", "old_spec", "new_spec", "verb"),
    [
        ("nodes", {}, {"unschedulable": True}, "cordon"),
        ("nodes", {"unschedulable": True}, {"unschedulable": True}, ""),
        ("nodes", {"unschedulable": True}, {}, ""),
        ("jobs.batch", {"suspend": False}, {"suspend": True}, "suspend"),
        ("cronjobs.batch", {}, {"suspend": True}, "suspend"),
        ("cronjobs.batch", {"suspend": True}, {"suspend": True}, ""),
        ("cronjobs.batch", {"suspend": True}, {"suspend": False}, ""),
        ("resourcequotas", {"hard": {"pods": "9"}}, {"hard": {"pods": "0"}}, "set to zero"),
        ("resourcequotas", {"hard": {"pods": "0"}}, {"hard": {"pods": "0", "cpu": "1"}}, ""),
        ("replicasets.apps", {"replicas": 2}, {"replicas": 0}, "stop"),
        ("replicasets.apps", {"replicas": 0}, {"replicas": 0}, ""),
        ("replicasets.apps", {"replicas": 2}, {}, ""),
        ("replicasets.apps/scale", {"replicas": 2}, {}, "stop"),
    ],
)
def test_update_is_destructive_only_if_it_stops_what_was_running(kind, old_spec, new_spec, verb):
    assert get_destructive_verb(build_update(kind, old_spec, new_spec)) == verb


def test_deleting_an_object_that_is_terminating_already_is_not_destructive():
    deletion = replace(build_update("configmaps", {}, {}), operation=Operation.DELETE, object=None)
    assert get_destructive_verb(deletion) == "delete"

    terminating = {"metadata": {"deletionTimestamp": "2026-11-22T11:59:00Z"}}
    assert get_destructive_verb(replace(deletion, old_object=terminating)) == ""
