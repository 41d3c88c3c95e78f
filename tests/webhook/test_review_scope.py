"""Whole reviews: who is held back, one's own work, what an approval covers, and what is written."""

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.metrics import shown
from tests.support.objects import HOUR, user
from tests.support.replicas import KIRO_USER, request_in
from tests.webhook._reviews import PROD, approved, own


def test_audit_mode_lets_through_and_says_so(story):
    story.change("protectedenvironments", "default", mode="Audit")
    answer = story.delete()
    assert (answer.allowed, answer.reason) == (True, Reason.AUDIT)
    assert answer.audit["reason"] == "WouldRefuse"
    assert answer.warnings == (), "it holds nobody, nor whoever takes warnings for errors"
    assert "would be refused" in story.delete(dry_run=True).warnings[0]
    assert story.world.requests() == []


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
def test_people_of_an_environment_that_came_later_can_sign(story, plural, name, home):
    """It holds the change back now, so the round would wait for them in vain."""
    listed = [
        {"group": "", "resource": "configmaps"},
        {"group": "argoproj.io", "resource": "rollouts"},
    ]
    rules = {"protectFrom": "People", "resources": listed}
    story.change("protectedenvironments", "default", **rules, approvals={"teams": ["storage"]})
    story.reviewer("sam", teams=["storage"])
    story.reviewer("dave", teams=["vault"])
    if story.world.get(plural, name) is None:
        story.world.create(plural, name, namespace=home, spec={})
    asked = story.world.deletion(user("carol@example.com"), plural, name, namespace=home)
    request = request_in(story.main.ask(asked))
    story.environment("vault", **rules, approvals={"teams": ["vault"]})
    assert story.sign(request, "sam").allowed
    assert story.main.ask(asked).reason is Reason.PENDING
    story.wait(HOUR)
    assert story.sign(request, "dave").allowed
    assert story.main.ask(asked).reason is Reason.APPROVED


def claim(story, name="data-0", *, within="shop", by=KIRO_USER):
    return story.main.ask(
        story.world.deletion(by, "persistentvolumeclaims", name, namespace=within)
    ).reason


def test_an_approved_namespace_covers_what_is_inside_it(story):
    rogue = story.agent("rogue")
    story.namespace("shop", claims=2)
    story.namespace("orders", claims=1)
    assert claim(story) is Reason.PENDING
    approved(story, "shop")
    assert claim(story) is Reason.COVERED
    assert claim(story, by=rogue) is Reason.PENDING
    assert claim(story, within="orders") is Reason.PENDING
    story.world.delete("persistentvolumeclaims", "data-1", namespace="shop")
    assert claim(story) is Reason.COVERED, "less to lose"
    story.wait(HOUR)
    assert claim(story) is Reason.PENDING


def test_a_claim_and_a_volume_are_signed_for_alone(story):
    story.namespace("shop", claims=1)
    story.world.create("persistentvolumes", "pv", spec={"claimRef": {"namespace": "shop"}})
    for plural, name, home in (
        ("persistentvolumeclaims", "data-0", "shop"),
        ("persistentvolumes", "pv", ""),
    ):
        asked = story.world.deletion(KIRO_USER, plural, name, namespace=home)
        request = request_in(story.main.ask(asked))
        assert story.world.snapshot().requests[request].losses.volumes == 1
        assert story.sign(request).allowed
        assert story.main.ask(asked).reason is Reason.APPROVED
    assert story.delete("shop").reason is Reason.PENDING


@pytest.mark.parametrize(
    ("group", "plural"), [("autoscaling", "horizontalpodautoscalers"), ("argoproj.io", "rollouts")]
)
def test_a_listed_object_with_a_new_owner_is_held_like_its_deletion(story, group, plural):
    """The garbage collector deletes it together with that owner."""
    story.environment(
        "apps", protectFrom="People", resources=[{"group": group, "resource": plural}]
    )
    dave = user("dave@example.com")
    old = story.world.create(plural, "web", namespace="payments", spec={})
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "any", "uid": "any"}
    new = {**old, "metadata": {**old["metadata"], "ownerReferences": [owner]}}
    asked = story.world.review(
        dave, Operation.UPDATE, plural, "web", namespace="payments", old=old, new=new
    )
    request = request_in(story.main.ask(asked))
    assert story.world.snapshot().requests[request].operation == "DELETE"
    for reviewer in ("alice", "bob"):
        assert story.sign(request, by=reviewer).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED
    unchanged = story.world.review(
        dave, Operation.UPDATE, plural, "web", namespace="payments", old=new, new=new
    )
    if plural != "rollouts":  # of other kinds, the API server sends only updates with a new owner
        assert story.main.ask(unchanged).reason is Reason.NOT_HELD


def test_what_owns_claims_waits_for_signatures_whatever_its_kind(story):
    story.namespace("shop", claims=2)
    story.world.create("configmaps", "owner", namespace="shop")
    asked = story.world.deletion(KIRO_USER, "configmaps", "owner", namespace="shop")
    assert story.main.ask(asked).reason is Reason.NOT_HELD
    own(story, "persistentvolumeclaims", "data-0", "configmaps", "owner", within="shop")
    request = request_in(story.main.ask(asked))
    spec = story.world.snapshot().requests[request]
    assert (spec.losses.volumes, spec.change.lines) == (1, ("claim data-0: deleted with it",))
    assert story.sign(request).allowed
    assert story.main.ask(asked).reason is Reason.APPROVED
    own(story, "persistentvolumeclaims", "data-1", "configmaps", "owner", within="shop")
    assert story.main.ask(asked).reason is Reason.PENDING, "more would be lost than was signed for"
    approved(story, "shop")
    assert story.main.ask(asked).reason is Reason.COVERED


def test_a_request_names_all_environments_that_hold_what_goes(story):
    """A listed kind is held by who lists it, and with claims by everybody around: those must be
    able to sign.
    """
    story.environment("apps", resources=[{"group": "argoproj.io", "resource": "rollouts"}])
    story.namespace("shop", claims=1)
    story.world.create("rollouts", "web", namespace="shop", spec={})
    own(story, "persistentvolumeclaims", "data-0", "rollouts", within="shop")
    request = request_in(
        story.main.ask(story.world.deletion(KIRO_USER, "rollouts", "web", namespace="shop"))
    )
    assert story.world.snapshot().requests[request].environments == ("apps", "default")


def test_a_dry_run_writes_nothing(story):
    answer = story.delete(dry_run=True)
    assert (answer.allowed, answer.reason) == (False, Reason.DRY_RUN)
    assert "creates no change request" in answer.message
    assert story.world.requests() == []
    request = request_in(story.delete())
    assert request in story.delete(dry_run=True).message
    story.sign(request)
    assert story.delete(dry_run=True).allowed
    story.wait(2 * HOUR)
    assert story.delete(dry_run=True).reason is Reason.DRY_RUN
    assert len(story.world.requests()) == 1


def test_a_dry_run_names_the_touch_that_would_do(story):
    story.change("protectedenvironments", "default", protectFrom="People", peopleConfirm=True)
    alice = user("alice@example.com")
    assert "touched" not in story.delete(by=alice, dry_run=True).message
    key = {"name": "yubikey", "publicKey": SoftwareAuthenticator("ed25519").public_key}
    story.change("reviewers", "alice", confirmingKeys=[key])
    assert (
        "or your own confirmation with a confirming key"
        in story.delete(by=alice, dry_run=True).message
    )
    assert "touched" not in story.delete(dry_run=True).message


def test_for_a_target_that_is_gone_nothing_is_written(story):
    asked = story.world.deletion(KIRO_USER, "namespaces", "payments")
    story.world.delete("namespaces", "payments")
    assert story.main.ask(asked).reason is Reason.NO_TARGET
    story.namespace("payments")
    assert story.main.ask(asked).reason is Reason.NO_TARGET, "another object of that name"
    assert story.world.requests() == []


def test_taking_a_namespace_out_of_an_environment(story):
    story.environment("prod", namespaces={"selector": {"matchLabels": PROD}})
    story.namespace("shop", labels=PROD)
    out = lambda doc: doc["metadata"].update(labels={})  # noqa: E731  # a change to an object reads best on one line
    other = lambda doc: doc["metadata"]["labels"].update(owner="kiro")  # noqa: E731  # a change to an object reads best on one line
    assert story.write("namespaces", "shop", other, by=KIRO_USER).reason is Reason.NOT_HELD
    answer = story.write("namespaces", "shop", out, by=KIRO_USER)
    assert answer.reason is Reason.PENDING
    request = story.world.snapshot().requests[request_in(answer)]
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


def test_every_answer_is_recorded_and_counted(story):
    before = len(story.main.log.lines)
    approved(story)
    assert story.delete().allowed
    assert (
        len(story.main.log.lines) - before
        == shown(story.main.metrics)["countersign_decision_seconds_count"]
        == 3
    )
    assert '"decision":"Allow"' in story.main.log.lines[-1].replace(" ", "")
