"""Tests for the own-work check, from the cache and after counting losses.
tests/webhook/test_own_work.py covers whole admission reviews.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.dependents import Dependent, Dependents
from countersign.api.types import Change, Losses, Meta, OwnedWorkload, Protect, Target
from countersign.decision.classify import Deletion
from countersign.decision.identify import Agent, Human
from countersign.decision.own_work import OwnWorkCheck, get_creator
from tests.support.objects import (
    HOUR,
    KIRO,
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_snapshot,
)

NOTE = {"kube-countersign.dev/created-by": KIRO}
LABEL = {"kube-countersign.dev/agent": "kiro"}
NAMESPACE = Deletion(Target("", "v1", "namespaces", "x", uid="u"), Change("sha256:x"), {}, NOTE, "")
DEPLOYMENT = Deletion(
    Target("apps", "v1", "deployments", "web", "x", "u"), Change("sha256:x"), LABEL, NOTE, "x"
)
CLAIM = replace(DEPLOYMENT, target=Target("", "v1", "persistentvolumeclaims", "data", "x", "u"))
VOLUME = replace(DEPLOYMENT, target=Target("", "v1", "persistentvolumes", "data", uid="u"))
FRESH = build_environment(own_work=HOUR)
MINE, NOBODY_LOOKED = frozenset({KIRO}), None


def counts_as_own_work(deletion, losses=None, *, at=FRESH, created=NOW, by=KIRO, now=NOW):
    who = Agent(by, ("kiro",), (), by)
    return OwnWorkCheck(deletion, created, who, now, losses, build_snapshot()).passes_in(at)


@pytest.mark.parametrize("deletion", [NAMESPACE, DEPLOYMENT, CLAIM])
def test_deletion_skips_approval_only_if_the_requester_recently_created_the_object(deletion):
    assert counts_as_own_work(deletion)
    assert counts_as_own_work(deletion, now=NOW + HOUR)
    assert not counts_as_own_work(deletion, now=NOW + HOUR + timedelta(seconds=1))
    assert not counts_as_own_work(deletion, created=None)
    assert not counts_as_own_work(deletion, at=build_environment())
    only_data = build_environment(own_work=HOUR, protect=Protect.DATA)
    assert counts_as_own_work(deletion, at=only_data) is (deletion is NAMESPACE)
    assert not counts_as_own_work(deletion, by="system:serviceaccount:agents:rogue")
    assert not counts_as_own_work(deletion, by=KIRO.upper()), "in other letters nobody is freed"
    assert not counts_as_own_work(replace(deletion, annotations={}), by="")


@pytest.mark.parametrize("deletion", [NAMESPACE, DEPLOYMENT, CLAIM])
def test_deletion_skips_approval_only_if_the_requester_created_everything_it_would_destroy(
    deletion,
):
    assert counts_as_own_work(deletion, Losses(1, creators=MINE))
    assert not counts_as_own_work(deletion, Losses(1, creators=MINE | {""}))
    assert not counts_as_own_work(deletion, Losses(1, creators=frozenset({"erin@example.com"})))
    assert not counts_as_own_work(deletion, Losses(1, creators=NOBODY_LOOKED))
    assert not counts_as_own_work(deletion, Losses(None, creators=frozenset())), (
        "its controller may delete what nobody can count"
    )


def test_deleting_a_persistent_volume_needs_approval_even_from_its_creator():
    assert not counts_as_own_work(VOLUME)


WEB = Target("apps", "v1", "deployments", "web", "shop")


@pytest.mark.parametrize(
    ("original", "creator"),
    [
        ("deployments.apps/shop/web", KIRO),
        ("deployments.apps/shop", KIRO),  # The name was generated.
        ("deployments.apps/shop/we", ""),
        ("deployments.apps/shop/web-primary", ""),
        ("deployments.apps/staging/web", ""),
        ("redis.redis.redis.opstreelabs.in/shop/web", ""),
    ],
)
def test_creator_annotation_that_was_copied_from_another_object_is_ignored(original, creator):
    annotations = {**NOTE, "kube-countersign.dev/created-as": original}
    assert get_creator(WEB, LABEL, annotations) == creator


def test_creator_annotation_is_trusted_only_together_with_a_countersign_label():
    assert (
        get_creator(WEB, LABEL, NOTE)
        == get_creator(WEB, {"kube-countersign.dev/made-by": "person"}, NOTE)
        == KIRO
    )
    assert (
        get_creator(WEB, {}, NOTE)
        == get_creator(WEB, {"agent": "kiro"}, NOTE)
        == get_creator(WEB, LABEL, {})
        == ""
    )


@pytest.mark.parametrize(("deleted_uid", "expected"), [("owner", True), ("earlier", False)])
def test_owner_of_workloads_that_a_person_has_restored_is_not_own_work(deleted_uid, expected):
    target = Target("example.com", "v1", "apps", "shop", "x", "owner")
    request = build_change_request(target=replace(target, uid=deleted_uid))
    snapshot = build_snapshot(request, build_approval(request))
    workload = OwnedWorkload(DEPLOYMENT.kind, "x", "web", "uid", "person:erin", NOW)
    losses = Losses(volumes=0, workloads=(workload,))
    deletion = replace(DEPLOYMENT, target=target)
    check = OwnWorkCheck(deletion, NOW, Human("erin", ""), NOW, losses, snapshot)
    assert check.passes_in(FRESH) is expected


OWNER = replace(DEPLOYMENT, target=Target("example.com", "v1", "apps", "shop", "x", "owner"))
OWN_WORKLOAD = OwnedWorkload(DEPLOYMENT.kind, "x", "web", "u", KIRO, NOW)
OWN_WORKLOADS = Losses(volumes=0, workloads=(OWN_WORKLOAD,))
OWNERS = {
    "its own workload": (OWN_WORKLOADS, True),
    "that and a PVC": (replace(OWN_WORKLOADS, volumes=1), False),
    "that and maybe a PVC": (replace(OWN_WORKLOADS, volumes=None), False),
    "nothing": (Losses(volumes=0), False),
    "a kind whose creator can be forged": (
        Losses(volumes=0, workloads=(replace(OWN_WORKLOAD, kind=OWNER.kind),)),
        False,
    ),
}


@pytest.mark.parametrize(("losses", "expected"), OWNERS.values(), ids=OWNERS)
def test_custom_resource_is_own_work_only_if_it_owns_nothing_but_own_workloads(losses, expected):
    assert counts_as_own_work(OWNER, losses) is expected


HOME = Target("", "v1", "namespaces", "x", uid="home")
EARLIER_WORKLOAD = replace(DEPLOYMENT.target, uid="earlier")
APPROVED_EARLIER = {
    "the deletion of its workload": ({"target": EARLIER_WORKLOAD}, NOW, False),
    "a scale to zero of its workload": ({"target": EARLIER_WORKLOAD, "operation": "UPDATE"}, NOW, True),
    "the deletion of an object named like its namespace": ({"target": replace(EARLIER_WORKLOAD, name="x")}, NOW, True),
    "the deletion of its namespace, which it predates": ({"target": HOME}, NOW - HOUR, True),
    "the deletion of its namespace, and its age is unknown": ({"target": HOME}, None, False),
    "the deletion of its namespace at an unknown time": ({"target": HOME, "meta": Meta("x")}, NOW - HOUR, False),
}  # fmt: skip


@pytest.mark.parametrize(
    ("fields", "created", "expected"), APPROVED_EARLIER.values(), ids=APPROVED_EARLIER
)
def test_owner_is_not_own_work_if_it_may_replace_an_approved_deletion(fields, created, expected):
    request = build_change_request(**fields)
    snapshot = build_snapshot(request, build_approval(request))
    dependents = Dependents((Dependent("apps", "v1", "deployments", "web", "x", "u"),))
    losses = replace(OWN_WORKLOADS, dependents=dependents)
    who = Agent(KIRO, ("kiro",), (), KIRO)
    assert OwnWorkCheck(OWNER, created, who, NOW, losses, snapshot).passes_in(FRESH) is expected
