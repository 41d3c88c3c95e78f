"""A stopped agent writes nothing in the namespace, except what an approval has freed."""

import pytest

from countersign.api.names import ANNOTATION_MEANWHILE, ANNOTATION_WITHDRAWN
from tests.operator._rounds import reconcile_requests
from tests.support.objects import KIRO, MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import get_change_request_name
from tests.webhook._workloads import (
    build_scale_request,
    create_dependent,
    create_object,
    request_deletion,
)

ALICE = "alice@example.com"
POD = {"metadata": {"name": "web", "uid": "1"}}


@pytest.fixture(autouse=True)
def _objects(harness):
    harness.create(data={"mode": "old"})
    harness.create("mine", by=KIRO)
    for plural in ("deployments", "services"):
        create_object(harness.story, plural, by=None, spec={"replicas": 3})


def ask(harness, plural):
    return get_change_request_name(request_deletion(harness.story, plural))


def stop(harness):
    return get_change_request_name(harness.story.delete())


def may_create(harness, name="new", plural="configmaps", **more):
    new = {"metadata": {"name": name, "uid": name}}
    return harness.send_review("CREATE", plural, None, new, **more)["allowed"]


def withdraw(harness, name, by):
    def annotate(request):
        request["metadata"]["annotations"][ANNOTATION_WITHDRAWN] = by

    harness.world.update("changerequests", name, annotate)
    reconcile_requests(OperatorHarness(harness.world))


def test_stopped_agent_writes_nothing_and_reviewers_see_its_attempts(harness):
    name = stop(harness)
    answers = [
        harness.change(mode="new"),
        harness.create("new", by=KIRO),
        harness.delete("mine"),
        harness.send_review("CONNECT", "pods", None, {}, subResource="exec", name="web"),
        harness.send_review("UPDATE", "pods", POD, POD, subResource="ephemeralcontainers"),
    ]
    for answer in answers:
        message = answer["status"]["message"]
        assert message.startswith(f"BLOCKED BY ANOTHER REQUEST: {name}. ")
        assert "Your sponsor (alice) can end this" in message
    annotations = harness.world.get("changerequests", name)["metadata"]["annotations"]
    assert annotations[ANNOTATION_MEANWHILE].splitlines() == [
        "update configmaps/settings",
        "create configmaps/new",
        "delete configmaps/mine",
        "exec pods/web",
        "ephemeralcontainers pods/web",
    ]


def test_stop_spares_dry_runs_other_namespaces_and_other_agents(harness):
    harness.story.add_namespace("other")
    stop(harness)
    assert not may_create(harness)
    assert may_create(harness, dryRun=True)
    assert may_create(harness, namespace="other")
    assert may_create(harness, by=harness.story.add_agent("other").username)


def test_exec_by_an_agent_that_is_not_stopped_is_left_to_the_agent_rules(harness):
    before = len(harness.changes())
    assert harness.send_review("CONNECT", "pods", None, {}, subResource="exec", name="web")[
        "allowed"
    ]
    assert len(harness.changes()) == before


def test_request_for_one_object_stops_only_once_it_is_rejected(harness):
    name = ask(harness, "deployments")
    assert may_create(harness)
    harness.story.sign(name, verdict="Reject")
    harness.story.wait(59 * MINUTE)
    assert not may_create(harness)
    harness.story.wait(MINUTE)
    assert may_create(harness)


def test_rejection_that_does_not_count_stops_nobody(harness):
    name = ask(harness, "deployments")
    spec = {"changeRequest": name, "reviewer": "bob", "decision": "Reject", "signature": "forged"}
    harness.world.create("approvals", "forged", spec=spec)
    assert may_create(harness)


def test_stopped_agent_can_ask_for_approvals_but_not_delete_its_own_work(harness):
    harness.story.update_spec("protectedenvironments", "default", ownWork="24h")
    stop(harness)
    assert harness.delete("web", "deployments", stored=False)["allowed"], "left to /validate"
    create_object(harness.story, "deployments", "own")
    assert request_deletion(harness.story, "deployments", "own").allowed
    assert not harness.delete("own", "deployments")["allowed"]


@pytest.mark.parametrize("plural", ["persistentvolumeclaims", "deployments"])
def test_stop_leaves_it_to_the_decision_if_only_the_cache_takes_it_for_own_work(harness, plural):
    """Otherwise the denial could name the stop's request instead of the one that it has opened."""
    story = harness.story
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    if plural == "deployments":  # The agent has created it, but not the Service that it owns.
        create_object(story, plural, "data")
        create_dependent(story, "services", "front", plural, "data", by=None)
    else:
        create_object(story, plural, "data", by=None)
    stop(harness)
    assert not request_deletion(story, plural, "data").allowed
    assert harness.delete("data", plural, stored=False)["allowed"], "left to /validate"


@pytest.mark.parametrize("is_own", [True, False])
def test_scale_to_zero_is_left_to_the_decision_only_if_that_denies_it(harness, is_own):
    harness.story.update_spec("protectedenvironments", "default", ownWork="24h")
    if is_own:
        harness.world.delete("deployments", "web", namespace="payments")
        create_object(harness.story, "deployments", spec={"replicas": 3})
    stop(harness)
    scale = build_scale_request(harness.story, "deployments", None)
    answer = harness.send_review(
        "UPDATE", "deployments", scale.old_object, scale.object, subResource="scale", name="web"
    )
    assert (answer["allowed"], harness.story.main.ask(scale).allowed) == (not is_own, is_own)


def test_approval_frees_only_its_own_object_and_lets_the_agent_create_it_again(harness):
    approved, rejected = ask(harness, "deployments"), ask(harness, "services")
    harness.story.sign(approved)
    harness.story.sign(rejected, verdict="Reject")
    assert harness.delete("web", "deployments")["allowed"]
    reconcile_requests(OperatorHarness(harness.world))
    assert may_create(harness, "web", "deployments")
    assert not may_create(harness, "other", "deployments")
    assert not may_create(harness, "web", "secrets")
    assert not harness.delete()["allowed"]


def test_old_approval_does_not_free_a_recreated_object_whose_deletion_is_rejected(harness):
    harness.story.sign(ask(harness, "deployments"))
    harness.world.delete("deployments", "web", namespace="payments")
    create_object(harness.story, "deployments", by=None)
    harness.story.sign(ask(harness, "deployments"), verdict="Reject")
    assert not harness.change("web", "deployments", image="new")["allowed"]


def test_approved_namespace_is_free_but_not_a_later_one_of_its_name(harness):
    harness.story.main = harness.story.add_replica(cool_off=MINUTE)
    harness.story.sign(ask(harness, "services"), verdict="Reject")
    harness.story.wait(MINUTE)
    harness.story.sign(stop(harness))
    assert may_create(harness)
    harness.world.delete("namespaces", "payments")
    harness.story.wait(MINUTE)
    harness.story.add_namespace("payments")
    assert may_create(harness)
    create_object(harness.story, "deployments", "second", by=None)
    second = request_deletion(harness.story, "deployments", "second")
    harness.story.sign(get_change_request_name(second), verdict="Reject")
    assert not may_create(harness)


def test_sponsors_withdrawal_ends_the_stop_after_a_rejection_but_not_the_cool_off(harness):
    name = stop(harness)
    harness.story.sign(name, verdict="Reject")
    assert not may_create(harness)
    withdraw(harness, name, ALICE)
    assert may_create(harness)
    assert harness.delete()["allowed"]
    assert harness.story.delete().message.startswith("REJECTED BY A HUMAN")


def test_stop_lasts_an_hour_after_the_agents_own_withdrawal(harness):
    withdraw(harness, stop(harness), KIRO)
    harness.story.wait(59 * MINUTE)
    assert not may_create(harness)
    harness.story.wait(MINUTE)
    assert may_create(harness)


def test_audit_mode_stops_nobody(harness):
    harness.story.sign(stop(harness), verdict="Reject")
    harness.story.update_spec("protectedenvironments", "default", mode="Audit")
    assert may_create(harness)


def test_helm_can_record_how_its_command_ended_but_begins_no_other(harness):
    record = "sh.helm.release.v1.shop.v1"
    harness.create(record)
    harness.create("pretender", labels={"owner": "helm", "status": "failed"})
    stop(harness)
    assert harness.change(record, release="failed")["allowed"]
    assert not harness.change("pretender", release="failed")["allowed"]
    assert not may_create(harness, "sh.helm.release.v1.shop.v2")
