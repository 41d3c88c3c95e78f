"""Complete admission reviews: who requires approval, own work, what an approval covers, and what
the webhook writes.
"""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.metrics import read_metric_samples
from tests.support.objects import HOUR, build_user_info
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.webhook._reviews import PROD, request_and_approve_deletion, set_owner_reference


def test_audit_mode_allows_the_deletion_and_records_that_it_would_have_been_denied(story):
    story.update_spec("protectedenvironments", "default", mode="Audit")
    answer = story.delete()
    assert (answer.allowed, answer.reason) == (True, Reason.AUDIT)
    assert answer.audit["reason"] == "WouldRefuse"
    assert answer.warnings == (), "it holds nobody, nor whoever takes warnings for errors"
    assert "would be refused" in story.delete(dry_run=True).warnings[0]
    assert story.world.list_change_requests() == []


@pytest.mark.parametrize(
    ("plural", "name", "home"),
    [
        ("namespaces", "payments", ""),
        ("persistentvolumeclaims", "ledger", "payments"),
        ("deployments", "web", "payments"),
        ("configmaps", "web", "payments"),
        ("customresourcedefinitions", "rollouts.argoproj.io", ""),
        ("agentidentities", "kiro", ""),
    ],
)
def test_reviewers_of_an_environment_created_after_the_request_can_approve(
    story, plural, name, home
):
    """The new environment now also requires approval, so the round could never complete if its
    reviewers could not approve.
    """
    listed = [
        {"group": "", "resource": "configmaps"},
        {"group": "argoproj.io", "resource": "rollouts"},
    ]
    rules = {"protectFrom": "People", "resources": listed}
    story.update_spec("protectedenvironments", "default", **rules, approvals={"teams": ["storage"]})
    story.add_reviewer("sam", teams=["storage"])
    story.add_reviewer("dave", teams=["vault"])
    if story.world.get(plural, name) is None:
        story.world.create(plural, name, namespace=home, spec={})
    asked = story.world.build_deletion_request(
        build_user_info("carol@example.com"), plural, name, namespace=home
    )
    request = get_change_request_name(story.main.ask(asked))
    story.add_environment("vault", **rules, approvals={"teams": ["vault"]})
    assert story.sign(request, "sam").allowed
    assert story.main.ask(asked).reason is Reason.PENDING
    story.wait(HOUR)
    assert story.sign(request, "dave").allowed
    assert story.main.ask(asked).reason is Reason.APPROVED


def request_pvc_deletion(story, name="data-0", *, within="shop", by=KIRO_USER):
    return story.main.ask(
        story.world.build_deletion_request(by, "persistentvolumeclaims", name, namespace=within)
    ).reason


def test_approved_namespace_deletion_covers_the_same_agents_deletions_inside_it(story):
    rogue = story.add_agent("rogue")
    story.add_namespace("shop", claims=2)
    story.add_namespace("orders", claims=1)
    assert request_pvc_deletion(story) is Reason.PENDING
    request_and_approve_deletion(story, "shop")
    assert request_pvc_deletion(story) is Reason.COVERED
    assert request_pvc_deletion(story, by=rogue) is Reason.PENDING
    assert request_pvc_deletion(story, within="orders") is Reason.PENDING
    story.world.delete("persistentvolumeclaims", "data-1", namespace="shop")
    assert request_pvc_deletion(story) is Reason.COVERED, "less to lose"
    story.wait(HOUR)
    assert request_pvc_deletion(story) is Reason.PENDING


def test_pvc_or_volume_approval_covers_only_that_object(story):
    story.add_namespace("shop", claims=1)
    story.world.create("persistentvolumes", "pv", spec={"claimRef": {"namespace": "shop"}})
    for plural, name, home in (
        ("persistentvolumeclaims", "data-0", "shop"),
        ("persistentvolumes", "pv", ""),
    ):
        asked = story.world.build_deletion_request(KIRO_USER, plural, name, namespace=home)
        request = get_change_request_name(story.main.ask(asked))
        assert story.world.snapshot().requests[request].losses.volumes == 1
        assert story.sign(request).allowed
        assert story.main.ask(asked).reason is Reason.APPROVED
    assert story.delete("shop").reason is Reason.PENDING


@pytest.mark.parametrize(
    ("group", "plural"), [("autoscaling", "horizontalpodautoscalers"), ("argoproj.io", "rollouts")]
)
def test_adding_an_owner_reference_to_a_protected_object_needs_approval_like_deleting_it(
    story, group, plural
):
    """The garbage collector would delete the object together with that owner."""
    story.add_environment(
        "apps", protectFrom="People", resources=[{"group": group, "resource": plural}]
    )
    dave = build_user_info("dave@example.com")
    old = story.world.create(plural, "web", namespace="payments", spec={})
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "any", "uid": "any"}
    new = {**old, "metadata": {**old["metadata"], "ownerReferences": [owner]}}
    asked = story.world.build_admission_request(
        dave, Operation.UPDATE, plural, "web", namespace="payments", old=old, new=new
    )
    request = get_change_request_name(story.main.ask(asked))
    assert story.world.snapshot().requests[request].operation == "DELETE"
    for reviewer in ("alice", "bob"):
        assert story.sign(request, by=reviewer).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED
    unchanged = story.world.build_admission_request(
        dave, Operation.UPDATE, plural, "web", namespace="payments", old=new, new=new
    )
    if plural != "rollouts":  # for other kinds, the API server sends only updates that add an owner
        assert story.main.ask(unchanged).reason is Reason.NOT_HELD


def test_deleting_an_owner_of_pvcs_requires_approval_whatever_its_kind(story):
    story.add_namespace("shop", claims=2)
    story.world.create("configmaps", "owner", namespace="shop")
    asked = story.world.build_deletion_request(KIRO_USER, "configmaps", "owner", namespace="shop")
    assert story.main.ask(asked).reason is Reason.NOT_HELD
    set_owner_reference(
        story, "persistentvolumeclaims", "data-0", "configmaps", "owner", within="shop"
    )
    request = get_change_request_name(story.main.ask(asked))
    spec = story.world.snapshot().requests[request]
    assert (spec.losses.volumes, spec.change.lines) == (1, ("claim data-0: deleted with it",))
    assert story.sign(request).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED
    set_owner_reference(
        story, "persistentvolumeclaims", "data-1", "configmaps", "owner", within="shop"
    )
    assert story.main.ask(asked).reason is Reason.PENDING, "more would be lost than was signed for"
    request_and_approve_deletion(story, "shop")
    assert story.main.ask(asked).reason is Reason.COVERED


def test_change_request_names_every_environment_that_protects_something_it_would_delete(story):
    """A listed kind is protected by the environments that list it, and its PVCs by all environments
    of the namespace. The reviewers of all of them must be able to approve.
    """
    story.add_environment("apps", resources=[{"group": "argoproj.io", "resource": "rollouts"}])
    story.add_namespace("shop", claims=1)
    story.world.create("rollouts", "web", namespace="shop", spec={})
    set_owner_reference(story, "persistentvolumeclaims", "data-0", "rollouts", within="shop")
    request = get_change_request_name(
        story.main.ask(
            story.world.build_deletion_request(KIRO_USER, "rollouts", "web", namespace="shop")
        )
    )
    assert story.world.snapshot().requests[request].environments == ("apps", "default")


def test_dry_run_opens_no_change_request(story):
    answer = story.delete(dry_run=True)
    assert (answer.allowed, answer.reason) == (False, Reason.DRY_RUN)
    assert "creates no change request" in answer.message
    assert story.world.list_change_requests() == []
    request = get_change_request_name(story.delete())
    assert request in story.delete(dry_run=True).message
    story.sign(request)
    assert story.delete(dry_run=True).allowed
    story.wait(2 * HOUR)
    assert story.delete(dry_run=True).reason is Reason.DRY_RUN
    assert len(story.world.list_change_requests()) == 1


def test_dry_run_denial_mentions_confirming_with_a_key_only_if_the_requester_can_do_so(story):
    story.update_spec("protectedenvironments", "default", protectFrom="People", peopleConfirm=True)
    alice = build_user_info("alice@example.com")
    assert "touched" not in story.delete(by=alice, dry_run=True).message
    key = {"name": "yubikey", "publicKey": SoftwareAuthenticator("ed25519").public_key}
    story.update_spec("reviewers", "alice", confirmingKeys=[key])
    assert (
        "or your own confirmation with a confirming key"
        in story.delete(by=alice, dry_run=True).message
    )
    assert "touched" not in story.delete(dry_run=True).message


def test_deleted_or_replaced_target_opens_no_change_request(story):
    asked = story.world.build_deletion_request(KIRO_USER, "namespaces", "payments")
    story.world.delete("namespaces", "payments")
    assert story.main.ask(asked).reason is Reason.NO_TARGET
    story.add_namespace("payments")
    assert story.main.ask(asked).reason is Reason.NO_TARGET, "another object of that name"
    assert story.world.list_change_requests() == []


def begin_deletion(story, plural, name, namespace=""):
    started = {"deletionTimestamp": "2026-11-22T11:59:00Z"}
    story.world.update(
        plural, name, lambda old: old["metadata"].update(started), namespace=namespace
    )


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("was_requested", [False, True])
def test_deletion_of_a_terminating_object_asks_for_no_approval(story, was_requested, dry_run):
    if was_requested:
        story.delete()
    before = story.world.list_change_requests()
    begin_deletion(story, "namespaces", "payments")
    answer = story.delete(dry_run=dry_run)
    assert (answer.allowed, answer.reason) == (False, Reason.NO_TARGET)
    assert dict(answer.causes) == {"outcome": "NoTarget", "humanActionRequired": "false"}
    assert answer.message.startswith('ALREADY BEING DELETED: namespace "payments"')
    assert (answer.audit["reason"], answer.audit["environments"]) == ("NoTarget", "default")
    assert story.world.list_change_requests() == before


@pytest.mark.parametrize(
    ("finalizer", "options", "is_allowed"),
    [
        ("kubernetes.io/pvc-protection", {}, True),
        ("kubernetes.io/pvc-protection", {"propagationPolicy": "Background"}, True),
        ("kubernetes.io/pvc-protection", {"propagationPolicy": "Foreground"}, False),
        ("kubernetes.io/pvc-protection", {"gracePeriodSeconds": 0}, False),
        ("kubernetes.io/pvc-protection", None, False),
        ("foregroundDeletion", {"propagationPolicy": "Foreground"}, True),
        ("orphan", {"propagationPolicy": "Background"}, False),
    ],
    ids=str,
)
def test_terminating_object_is_deleted_again_only_if_that_changes_nothing(
    story, finalizer, options, is_allowed
):
    plural = "persistentvolumeclaims"
    story.world.create(plural, "data", namespace="payments", spec={})
    ending = {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": [finalizer]}
    story.world.update(
        plural, "data", lambda it: it["metadata"].update(ending), namespace="payments"
    )
    request = story.world.build_deletion_request(KIRO_USER, plural, "data", namespace="payments")
    assert story.main.ask(replace(request, options=options)).allowed is is_allowed
    assert story.world.list_change_requests() == []


def test_deletion_of_a_terminating_object_passes_if_it_is_approved_or_needs_no_approval(story):
    story.sign(get_change_request_name(story.delete()), "bob")
    begin_deletion(story, "namespaces", "payments")
    assert story.delete().reason is Reason.APPROVED
    assert story.delete(by=build_user_info("alice")).reason is Reason.NOT_HELD


def test_update_that_counts_as_the_deletion_of_a_terminating_object_asks_for_no_approval(story):
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    story.world.create("services", "web", namespace="payments", spec={})
    begin_deletion(story, "services", "web", "payments")
    old = story.world.get("services", "web", namespace="payments")
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "u"}
    new = {**old, "metadata": {**old["metadata"], "ownerReferences": [owner]}}
    dave = build_user_info("dave")
    update = story.world.build_admission_request(
        dave, Operation.UPDATE, "services", "web", namespace="payments", old=old, new=new
    )
    assert story.main.ask(update).reason is Reason.NO_TARGET
    assert story.world.list_change_requests() == []


def test_terminating_environment_opens_no_change_request_and_its_dry_run_still_passes(story):
    story.add_environment(
        "prod", protectFrom="People", namespaces={"selector": {"matchLabels": PROD}}
    )
    begin_deletion(story, "protectedenvironments", "prod")
    alice = build_user_info("alice")
    for dry_run, reason in ((True, Reason.DRY_RUN), (False, Reason.NO_TARGET)):
        request = story.world.build_deletion_request(
            alice, "protectedenvironments", "prod", dry_run=dry_run
        )
        assert story.main.ask(request).reason is reason
    assert story.world.list_change_requests() == []


def test_relabelling_a_namespace_out_of_an_environment_requires_approval(story):
    story.add_environment("prod", namespaces={"selector": {"matchLabels": PROD}})
    story.add_namespace("shop", labels=PROD)
    out = lambda doc: doc["metadata"].update(labels={})  # noqa: E731  # a change to an object reads best on one line
    other = lambda doc: doc["metadata"]["labels"].update(owner="kiro")  # noqa: E731  # a change to an object reads best on one line
    assert story.write("namespaces", "shop", other, by=KIRO_USER).reason is Reason.NOT_HELD
    answer = story.write("namespaces", "shop", out, by=KIRO_USER)
    assert answer.reason is Reason.PENDING
    request = story.world.snapshot().requests[get_change_request_name(answer)]
    assert (request.operation, request.environments) == ("UPDATE", ("prod",))
    assert 'metadata.labels.tier: "prod" -> absent' in request.change.lines
    assert story.sign(request.meta.name).allowed
    elsewhere = lambda doc: doc["metadata"].update(labels={"tier": "dev"})  # noqa: E731  # a change to an object reads best on one line
    assert story.write("namespaces", "shop", elsewhere, by=KIRO_USER).reason is Reason.PENDING, (
        "another change"
    )
    assert story.write("namespaces", "shop", out, by=KIRO_USER).reason is Reason.APPROVED
    story.world.update(
        "changerequests", request.meta.name, lambda doc: doc.update(status={"outcome": "Executed"})
    )
    story.world.update(
        "namespaces", "shop", lambda doc: doc["metadata"].update(labels=PROD | {"owner": "kiro"})
    )
    assert story.write("namespaces", "shop", out, by=KIRO_USER).reason is Reason.PENDING, (
        "a person has undone it"
    )


def test_every_decision_is_logged_and_counted_in_metrics(story):
    before = len(story.main.log.lines)
    request_and_approve_deletion(story)
    assert story.delete().allowed
    assert (
        len(story.main.log.lines) - before
        == read_metric_samples(story.main.metrics)["countersign_decision_seconds_count"]
        == 3
    )
    assert '"decision":"Allow"' in story.main.log.lines[-1].replace(" ", "")
