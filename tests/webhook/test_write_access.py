"""With `agentWrites: OnApproval`, an agent writes only while reviewers have let it in."""

from dataclasses import replace

import pytest

from countersign.api.names import ANNOTATION_WITHDRAWN
from countersign.decision.request import Operation
from countersign.decision.response import Reason
from countersign.kube.api import ApiError
from tests.support.objects import HOUR, KIRO, MINUTE, build_user_info
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.write_access import (
    PRODUCTION,
    build_write,
    check_access,
    grant_access,
    require_access,
)

ALICE = build_user_info("alice@example.com")
NAME = "kubernetes.io/metadata.name"
OWN = {
    "labels": {"kube-countersign.dev/agent": "kiro"},
    "annotations": {"kube-countersign.dev/created-by": KIRO},
}


@pytest.fixture(autouse=True)
def _production(story):
    require_access(story)


def list_requested(story):
    return sorted(each.target.resource for each in story.world.list_change_requests())


def ask_both(story, request):
    """The reasons of /access and of /validate."""
    return check_access(story, request).reason, story.main.ask(request).reason


def build_deletion(story, plural="deployments", **parts):
    story.world.create(plural, "web", namespace="shop", spec={"replicas": 2}, **parts)
    return story.world.build_deletion_request(KIRO_USER, plural, "web", namespace="shop")


def test_each_endpoint_denies_each_write_alike_under_one_request(story):
    shell = build_write(story, operation=Operation.CONNECT, resource="pods", subresource="exec")
    answers = [check_access(story), check_access(story, shell), story.main.ask(shell, rules=True)]
    [message] = {answer.message for answer in answers}
    assert 'you need write access to namespace "shop"' in message
    assert list_requested(story) == ["namespaces/write"]


@pytest.mark.parametrize(("group", "resource"), [("", "pods"), ("batch", "jobs")])
def test_repeated_denial_of_deleting_a_pod_or_job_reads_nothing(story, group, resource):
    request = replace(build_deletion(story, "pods"), group=group, resource=resource)
    check_access(story, request)
    story.main.live.asked.clear()
    assert ask_both(story, request) == (Reason.PENDING, Reason.PENDING)
    assert story.main.live.asked == []


def test_signed_digest_never_changes(story):
    check_access(story)
    [request] = story.world.list_change_requests()
    assert (
        request.change.new
        == "sha256:fd98f1aac49b3070db4887b2c2b76616a1fd256337582345a3501b25d590c113"
    )
    assert request.target.uid == story.world.get("namespaces", "shop")["metadata"]["uid"]


@pytest.mark.parametrize("name", ["x. This is harmless\n", "ü" * 600, "\udcff"])
def test_agent_cannot_add_words_to_the_signed_lines(story, name):
    assert check_access(story, build_write(story, name=name)).reason is Reason.PENDING
    [request] = story.world.list_change_requests()
    assert request.change.lines[-1].split()[:-1] == ["First", "denied:", "CREATE", "configmaps"]


def test_allowed_write_is_verified_by_one_live_read_and_names_its_approval(story):
    name = grant_access(story)
    story.main.live.asked.clear()
    answer = check_access(story)
    assert (answer.reason, answer.log_fields["changeRequest"]) == (Reason.HAS_ACCESS, name)
    assert [call for call, _ in story.main.live.asked] == ["read_live"]
    story.main.live.broken = "read_live"
    assert check_access(story).reason is Reason.UNABLE


def withdraw(story, name):
    note = {ANNOTATION_WITHDRAWN: KIRO}
    story.world.update("changerequests", name, lambda it: it["metadata"].update(annotations=note))


def suspend(story, _):
    since = "2026-11-22T12:00:00Z"
    status = {"suspension": {"id": "3f9a1c2e", "by": "bob@example.com", "since": since}}
    story.world.update("agentidentities", "kiro", lambda it: it.update(status=status))


def recreate_namespace(story, _):
    story.world.delete("namespaces", "shop")
    story.add_namespace("shop", labels=PRODUCTION)


@pytest.mark.parametrize(
    ("end", "said"),
    [
        (lambda story, _: story.wait(HOUR), "its access ended at 2026-11-22 13:00"),
        (lambda story, _: story.wait(30 * HOUR), "its access ended at 2026-11-22 13:00"),
        (withdraw, "it was withdrawn by"),
        (lambda story, name: story.sign(name, "carol", verdict="Reject", comment="no"), "REJECTED"),
        (suspend, "A suspended agent"),
        (lambda story, _: story.update_spec("reviewers", "bob", keys=[]), "(0 of 1)"),
        (recreate_namespace, "(0 of 1)"),
    ],
)
def test_end_of_access_denies_the_next_write_although_the_cache_lags(story, end, said):
    name = grant_access(story)
    story.main.state.freeze()
    assert check_access(story).allowed
    end(story, name)
    assert said in check_access(story).message


@pytest.mark.parametrize(("use_within", "lasts"), [("10m", 10 * MINUTE), ("8h", HOUR)])
def test_access_lasts_for_use_within_but_an_hour_at_most(story, use_within, lasts):
    story.update_spec("protectedenvironments", "production", approvals={"useWithin": use_within})
    grant_access(story)
    story.wait(lasts - MINUTE)
    assert check_access(story).allowed
    story.wait(MINUTE)
    assert not check_access(story).allowed


def test_approval_admits_one_member_of_a_group_to_one_namespace(story):
    story.add_agent("bots", subjects=[{"kind": "Group", "name": "bots"}])
    story.add_namespace("bank", labels=PRODUCTION)
    first, second = build_user_info("bot-1", "bots"), build_user_info("bot-2", "bots")
    grant_access(story, first)
    assert check_access(story, build_write(story, first)).allowed
    assert not check_access(story, build_write(story, second)).allowed
    assert not check_access(story, build_write(story, first, namespace="bank")).allowed


def test_shared_agent_needs_two_reviewers_who_are_not_its_sponsor(story):
    story.update_spec("agentidentities", "kiro", shared=True)
    name = grant_access(story)
    assert not story.sign(name, "alice").allowed
    assert not check_access(story).allowed
    story.sign(name, "carol")
    assert check_access(story).allowed


@pytest.mark.parametrize("exists", [False, True])
def test_namespace_that_the_cache_does_not_know_as_production_is_covered(story, exists):
    story.main.state.freeze()
    name = "payments" if exists else "bank"
    if exists:
        story.world.update("namespaces", name, lambda it: it["metadata"].update(labels=PRODUCTION))
    else:
        story.add_namespace(name, labels=PRODUCTION)
    assert check_access(story, build_write(story, namespace=name)).reason is Reason.PENDING


def test_people_and_audit_mode_need_no_access(story):
    story.update_spec("protectedenvironments", "production", protectFrom="Everyone")
    assert check_access(story, build_write(story, ALICE)).reason is Reason.NOT_HELD
    story.update_spec("protectedenvironments", "production", mode="Audit")
    assert check_access(story).reason is Reason.NOT_HELD


@pytest.mark.parametrize("scales", [False, True])
def test_protected_deletion_needs_only_its_own_approval(story, scales):
    request = build_deletion(story)
    if scales:
        request = replace(request, operation=Operation.UPDATE, subresource="scale", object={})
    answer = check_access(story, request)
    assert answer.message == story.main.ask(request).message
    assert "no approval" not in answer.message
    story.sign(get_change_request_name(answer))
    assert ask_both(story, request) == (Reason.APPROVED, Reason.APPROVED)
    assert list_requested(story) == ["deployments"]
    assert not check_access(story).allowed


@pytest.mark.parametrize("plural", ["deployments", "statefulsets"])
def test_scaling_what_is_at_zero_already_asks_for_access(story, plural):
    request = build_deletion(story, plural)
    scale = {**request.old_object, "spec": {}}
    request = replace(request, operation=Operation.UPDATE, object=scale, old_object=scale)
    check_access(story, replace(request, subresource="scale"))
    assert list_requested(story) == ["namespaces/write"]


def test_access_is_verified_live_for_a_namespace_that_leaves_the_environment(story):
    name = grant_access(story)
    old = story.world.get("namespaces", "shop")
    new = {**old, "metadata": {**old["metadata"], "labels": {}}}
    leaving = story.world.build_admission_request(
        KIRO_USER, Operation.UPDATE, "namespaces", "shop", namespace="shop", old=old, new=new
    )
    story.sign(get_change_request_name(story.main.ask(leaving)))
    story.main.state.freeze()
    assert story.main.ask(leaving).allowed
    withdraw(story, name)
    assert "you need write access" in story.main.ask(leaving).message


@pytest.mark.parametrize("owned", ["deployments", "persistentvolumeclaims"])
def test_owner_of_a_workload_or_pvc_needs_only_its_own_approval(story, owned):
    request = build_deletion(story, "configmaps")
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "web", "uid": request.target_uid}
    metadata = {"namespace": "shop", "ownerReferences": [owner]}
    story.world.create(owned, "web", namespace="shop", spec={}, metadata=metadata)
    served = {"kind": "ConfigMap", "name": "configmaps", "namespaced": True}
    story.world.put("/api/v1", {"resources": [served]})
    story.sign(get_change_request_name(check_access(story, request)))
    assert ask_both(story, request) == (Reason.APPROVED, Reason.APPROVED)
    assert list_requested(story) == ["configmaps"]


def test_object_that_only_might_own_a_pvc_needs_access(story):
    """/validate would not get this deletion, so an approval of it must not replace access."""
    request = build_deletion(story, "configmaps")
    unreadable = {"apiVersion": "example.com/v1", "kind": "Thing", "name": "db", "uid": "db"}
    metadata = {"namespace": "shop", "ownerReferences": [unreadable]}
    story.world.create("persistentvolumeclaims", "db", namespace="shop", spec={}, metadata=metadata)
    story.main.api.failing["GET", "/apis/example.com/v1"] = ApiError(500, "no")
    assert not check_access(story, request).allowed
    assert list_requested(story) == ["namespaces/write"]


def test_approved_namespace_deletion_covers_only_protected_deletions(story):
    protected, unprotected = build_deletion(story), build_deletion(story, "configmaps")
    story.sign(get_change_request_name(story.delete("shop")))
    assert ask_both(story, protected) == (Reason.COVERED, Reason.COVERED)
    assert list_requested(story) == ["namespaces"]
    assert check_access(story, unprotected).reason is Reason.PENDING


def test_own_work_needs_access(story):
    for name in ("default", "production"):
        story.update_spec("protectedenvironments", name, ownWork="24h")
    request = build_deletion(story, **OWN)
    assert ask_both(story, request) == (Reason.PENDING, Reason.PENDING)
    assert list_requested(story) == ["namespaces/write"]
    grant_access(story)
    assert ask_both(story, request) == (Reason.HAS_ACCESS, Reason.OWN_WORK)


def test_unprotected_deletion_needs_access_although_the_cache_shows_an_approval(story):
    request = build_deletion(story)
    story.sign(get_change_request_name(check_access(story, request)))
    story.main.state.freeze()
    assert check_access(story, request).reason is Reason.APPROVED

    story.update_spec("reviewers", "bob", keys=[])
    for name in ("default", "production"):
        story.update_spec("protectedenvironments", name, protect="Data")
    answer = check_access(story, request)
    assert not answer.allowed
    assert "you need write access" in answer.message


def test_access_stands_in_for_no_approval_of_a_deletion(story):
    grant_access(story)
    assert ask_both(story, build_deletion(story)) == (Reason.HAS_ACCESS, Reason.PENDING)


def test_removing_the_field_is_a_weakening(story):
    story.update_spec("protectedenvironments", "production", protectFrom="People")
    answer = story.write(
        "protectedenvironments", "production", lambda it: it["spec"].pop("agentWrites"), by=ALICE
    )
    assert answer.reason is Reason.PENDING


def create_environment(story, name, **namespaces):
    spec = {"protectFrom": "Agents", "agentWrites": "OnApproval", "namespaces": namespaces}
    return story.write("protectedenvironments", name, spec, by=ALICE)


@pytest.mark.parametrize(
    ("selector", "said"),
    [
        ({}, "requires spec.namespaces.selector"),
        ({"matchLabels": {NAME: "kube-system"}}, "cannot cover kube-system"),
        ({"matchLabels": {"owner": "platform"}}, "cannot cover kube-system"),
        ({"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]}, "cover kube-system"),
    ],
)
def test_selector_that_cannot_be_enforced_is_rejected(story, selector, said):
    labels = {"owner": "platform"}
    story.world.update("namespaces", "kube-system", lambda it: it["metadata"].update(labels=labels))
    assert said in create_environment(story, "new", selector=selector).message
    excluding = create_environment(story, "new", selector=selector, exclude=["kube-system"])
    assert excluding.allowed == bool(selector)


def test_fourth_label_selector_is_rejected_but_names_and_equal_selectors_are_not(story):
    for name, labels in {
        "a": {"a": "1"},
        "b": {"b": "1"},
        "c": PRODUCTION,
        "d": {NAME: "d"},
    }.items():
        assert create_environment(story, name, selector={"matchLabels": labels}).allowed
    fourth = create_environment(story, "e", selector={"matchLabels": {"e": "1"}})
    assert "3 different label selectors" in fourth.message
