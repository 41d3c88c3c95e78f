"""The main flows: refused, signed, let through; and everything that must not let it through."""

import json
from datetime import timedelta

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.metrics import shown
from tests.support.objects import HOUR, key_of, user
from tests.support.replicas import KIRO_USER, cause, request_in
from tests.support.world import path_of
from tests.webhook._reviews import SECOND, approved

DAY = 24 * HOUR
TRIED = 'countersign_would_refuse_total{environment="trial"}'


def test_an_agent_is_refused_and_the_request_is_recorded(story):
    story.namespace("shop", claims=6, balancers=2)
    answer = story.delete("shop")
    assert (answer.allowed, answer.code, answer.reason) == (False, 403, Reason.PENDING)
    (request,) = story.world.requests()
    first = answer.message.splitlines()[0]
    assert first.startswith(f"WAITING FOR HUMAN SIGNATURES: {request.meta.name}. ")
    assert request.meta.name == request_in(answer)
    assert (request.losses.volumes, request.losses.load_balancers) == (6, 2)
    assert (request.requester.agents, request.requester.sponsors) == (("kiro",), ("alice",))
    assert (request.environments, request.required, request.round) == (("default",), 1, 1)
    assert request.expires_at == story.world.now + DAY
    assert answer.warnings == (), "kubectl's first line is the refusal itself"
    assert (
        "countersign: recognised as agent kiro, run by alice" in story.delete(dry_run=True).warnings
    )
    assert answer.audit["agents"] == "kiro"


def test_signed_for_it_passes_as_often_as_the_api_server_asks(story):
    request = approved(story)
    for _ in range(3):
        answer = story.delete()
        assert (answer.allowed, answer.reason) == (True, Reason.APPROVED)
        assert answer.warnings == (), "kubectl's --warnings-as-errors would fail"
        assert answer.audit["reviewers"] == "bob"
        assert answer.chain["changeRequest"] == request
        assert answer.chain["approvals"]
    assert len(story.world.requests()) == 1


def test_times_in_a_request_are_whole_seconds(story):
    story.wait(timedelta(microseconds=654_321))
    assert story.main.clock.now().microsecond
    written = story.world.objects[path_of("changerequests", request_in(story.delete()))]
    (request,) = story.world.requests()
    assert request.expires_at.microsecond == 0
    assert f'expiresAt: "{written["spec"]["expiresAt"]}"' in request.statement
    assert [written.expires_at for _, written in story.main.requests.asked] == [
        request.expires_at
    ], "it is what was answered from"


def test_more_to_lose_than_was_signed_for(story):
    approved(story)
    story.world.create("persistentvolumeclaims", "late", namespace="payments", spec={})
    answer = story.delete()
    assert answer.reason is Reason.PENDING
    assert "the deletion would now destroy more than was approved" in answer.message
    assert [request.round for request in story.world.requests()] == [1, 2]
    assert story.world.requests()[1].losses.volumes == 1


def test_an_approval_that_is_refused_is_not_stored(story):
    request = request_in(story.delete())
    for answer, fault in (
        (story.sign(request, "alice"), "IsASponsor"),
        (story.sign(request, creator=user("mallory")), "NotRegistered"),
        (story.sign(request, key=key_of("lost")), "KeyNotRegistered"),
        (story.sign(request, text="something else"), "SignatureRefused"),
        (story.sign("delete-namespace-none-00000000"), "NoSuchChangeRequest"),
    ):
        assert (answer.allowed, answer.reason, cause(answer, "fault")) == (
            False,
            Reason.INVALID,
            fault,
        )
    assert story.world.listed("approvals") == []
    assert story.delete().reason is Reason.PENDING


def test_an_approval_that_cannot_be_read(story):
    asked = story.world.review(
        user("bob@example.com"),
        Operation.CREATE,
        "approvals",
        "x",
        new={"metadata": {"name": "x"}, "spec": {}},
    )
    answer = story.main.ask(asked)
    assert (answer.allowed, answer.reason) == (False, Reason.INVALID)
    missing = story.main.ask(
        story.world.review(user("bob@example.com"), Operation.CREATE, "approvals", "x")
    )
    assert (missing.allowed, missing.reason) == (False, Reason.UNKNOWN)


def test_one_rejection_ends_it_until_the_cool_off_is_over(story):
    request = approved(story)
    assert story.sign(request, "carol", verdict="Reject", comment="we need it\nstill").allowed
    answer = story.delete()
    assert (answer.allowed, answer.reason) == (False, Reason.REJECTED)
    assert "\ncarol rejected it. " in answer.message
    assert "we need it" not in str(answer), (
        "what people write may mean something to a tool that reads refusals"
    )
    assert (
        f"changerequests.kube-countersign.dev {request} -o jsonpath='{{.status.message}}'"
        in answer.message
    )
    story.wait(HOUR - SECOND)
    assert story.delete().reason is Reason.REJECTED
    assert len(story.world.requests()) == 1
    story.wait(SECOND)
    again = story.delete()
    assert again.reason is Reason.PENDING
    assert "we need it" not in str(again)
    assert request_in(again) != request
    assert [each.round for each in story.world.requests()] == [1, 2]
    assert cause(story.sign(request, "bob"), "fault") == "RequestEnded"
    assert story.sign(request_in(again)).allowed
    assert story.delete().allowed


def test_a_signature_from_before_a_change_of_the_target_does_not_fit_and_the_agent_is_told(story):
    """Somebody deploys between the signature and the retry."""
    story.world.create("deployments", "web", namespace="payments", spec={"replicas": 2})
    story.world.create("deployments", "api", namespace="payments", spec={"replicas": 2})

    def delete(name="web"):
        return story.main.ask(
            story.world.deletion(KIRO_USER, "deployments", name, namespace="payments")
        )

    first = request_in(delete())
    assert "previous round" not in delete().message
    assert story.sign(first).allowed
    story.world.update(
        "deployments", "web", lambda each: each["spec"].update(paused=True), namespace="payments"
    )
    for answer in (delete(), delete()):
        assert answer.reason is Reason.PENDING
        assert request_in(answer) != first
        assert (
            f"The previous round has ended: {first} was approved, but the object has changed since then."
            in answer.message
        )
    assert "previous round" not in delete("api").message, "nobody has signed for that one"


def test_nobody_signs_for_the_deletion_of_what_was_changed_since(story):
    story.world.create("deployments", "web", namespace="payments", spec={"replicas": 2})
    request = request_in(
        story.main.ask(story.world.deletion(KIRO_USER, "deployments", "web", namespace="payments"))
    )
    story.world.update(
        "deployments", "web", lambda each: each["spec"].update(paused=True), namespace="payments"
    )
    answer = story.sign(request)
    assert (answer.allowed, answer.audit["fault"]) == (False, "RequestEnded")
    assert "web was changed after the request to delete it" in answer.message
    story.main.live.broken = "target"
    assert story.sign(request, "carol").allowed, (
        "we may have no right to read it; the deletion is compared all the same"
    )
    story.main.live.broken = ""
    story.world.update(
        "deployments", "web", lambda each: each["spec"].pop("paused"), namespace="payments"
    )
    assert story.sign(request).allowed


def test_the_log_and_a_metric_say_who_would_be_held(story):
    story.environment("trial", protectFrom="People", mode="Audit")
    assert story.delete(by=user("alice@example.com"), dry_run=True).reason is Reason.AUDIT
    assert shown(story.main.metrics).get(TRIED, 0) == 0, "a dry run changes nothing"
    assert story.delete(by=user("alice@example.com")).reason is Reason.AUDIT
    assert shown(story.main.metrics)[TRIED] == 1
    record = json.loads(story.main.log.lines[-1])
    assert (record["reason"], record["environments"], record["dryRun"]) == (
        "WouldRefuse",
        ["trial"],
        False,
    )
    assert (record["user"], record["kind"], record["operation"]) == (
        "alice@example.com",
        "Human",
        "DELETE",
    )
    assert (record["target"]["resource"], record["target"]["name"]) == ("namespaces", "payments")


def test_the_log_says_what_goes_with_a_deletion_that_a_trial_lets_through(story):
    story.environment("trial", protectFrom="People", mode="Audit")
    story.namespace("shop", claims=2, balancers=1)
    alice = user("alice@example.com")
    for deletion, losses in (
        (
            story.world.deletion(alice, "persistentvolumeclaims", "data-0", namespace="shop"),
            {"volumes": 1},
        ),
        (story.world.deletion(alice, "namespaces", "shop"), {"volumes": 2, "loadBalancers": 1}),
    ):
        assert story.main.ask(deletion).reason is Reason.AUDIT
        assert json.loads(story.main.log.lines[-1])["losses"] == losses


def test_what_another_environment_decides_is_not_counted(story):
    story.environment("trial", protectFrom="Everyone", mode="Audit")
    assert story.delete().reason is Reason.PENDING, "default holds the agent"
    approved(story)
    assert story.delete().reason is Reason.APPROVED
    assert TRIED not in shown(story.main.metrics)
