"""The main flow of a protected request: denied, approved, allowed. Also everything that must keep
it from being allowed.
"""

import json
from datetime import timedelta

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.metrics import read_metric_samples
from tests.support.objects import HOUR, build_user_info, get_software_key
from tests.support.replicas import KIRO_USER, get_change_request_name, get_status_cause
from tests.support.world import build_api_path
from tests.webhook._reviews import SECOND, request_and_approve_deletion

DAY = 24 * HOUR
WOULD_REFUSE_METRIC = 'countersign_would_refuse_total{environment="trial"}'


def test_agents_deletion_is_denied_and_opens_a_change_request(story):
    story.add_namespace("shop", claims=6, balancers=2)
    answer = story.delete("shop")
    assert (answer.allowed, answer.code, answer.reason) == (False, 403, Reason.PENDING)
    (request,) = story.world.list_change_requests()
    first = answer.message.splitlines()[0]
    assert first.startswith(f"WAITING FOR HUMAN SIGNATURES: {request.meta.name}. ")
    assert request.meta.name == get_change_request_name(answer)
    assert (request.losses.volumes, request.losses.load_balancers) == (6, 2)
    assert (request.requester.agents, request.requester.sponsors) == (("kiro",), ("alice",))
    assert (request.environments, request.required, request.round) == (("default",), 1, 1)
    assert request.expires_at == story.world.now + DAY
    assert answer.warnings == (), "kubectl's first line is the refusal itself"
    assert answer.audit["agents"] == "kiro"


def test_approved_deletion_is_allowed_every_time_the_api_server_asks(story):
    request = request_and_approve_deletion(story)
    for _ in range(3):
        answer = story.delete()
        assert (answer.allowed, answer.reason) == (True, Reason.APPROVED)
        assert answer.warnings == (), "kubectl's --warnings-as-errors would fail"
        assert answer.audit["reviewers"] == "bob"
        assert answer.log_fields["changeRequest"] == request
        assert answer.log_fields["approvals"]
    assert len(story.world.list_change_requests()) == 1


def test_change_request_timestamps_are_whole_seconds(story):
    story.wait(timedelta(microseconds=654_321))
    assert story.main.clock.now().microsecond
    written = story.world.objects[
        build_api_path("changerequests", get_change_request_name(story.delete()))
    ]
    (request,) = story.world.list_change_requests()
    assert request.expires_at.microsecond == 0
    assert f'expiresAt: "{written["spec"]["expiresAt"]}"' in request.statement
    assert [written.expires_at for _, written in story.main.requests.asked] == [
        request.expires_at
    ], "it is what was answered from"


def test_deletion_that_would_destroy_more_than_was_approved_opens_a_new_change_request(story):
    request_and_approve_deletion(story)
    story.world.create("persistentvolumeclaims", "late", namespace="payments", spec={})
    answer = story.delete()
    assert answer.reason is Reason.PENDING
    assert "the deletion would now destroy more than the request lists" in answer.message
    assert [request.round for request in story.world.list_change_requests()] == [1, 2]
    assert story.world.list_change_requests()[1].losses.volumes == 1


def test_denied_approval_is_not_stored(story):
    request = get_change_request_name(story.delete())
    for answer, fault in (
        (story.sign(request, "alice"), "IsASponsor"),
        (story.sign(request, creator=build_user_info("mallory")), "NotRegistered"),
        (story.sign(request, key=get_software_key("lost")), "KeyNotRegistered"),
        (story.sign(request, text="something else"), "SignatureRefused"),
        (story.sign("delete-namespace-none-00000000"), "NoSuchChangeRequest"),
    ):
        assert (answer.allowed, answer.reason, get_status_cause(answer, "fault")) == (
            False,
            Reason.INVALID,
            fault,
        )
    assert story.world.list_objects("approvals") == []
    assert story.delete().reason is Reason.PENDING


def test_malformed_approval_is_denied(story):
    asked = story.world.build_admission_request(
        build_user_info("bob@example.com"),
        Operation.CREATE,
        "approvals",
        "x",
        new={"metadata": {"name": "x"}, "spec": {}},
    )
    answer = story.main.ask(asked)
    assert (answer.allowed, answer.reason) == (False, Reason.INVALID)
    missing = story.main.ask(
        story.world.build_admission_request(
            build_user_info("bob@example.com"), Operation.CREATE, "approvals", "x"
        )
    )
    assert (missing.allowed, missing.reason) == (False, Reason.UNKNOWN)


def test_one_rejection_blocks_the_change_until_the_cool_off_period_ends(story):
    request = request_and_approve_deletion(story)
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
    assert len(story.world.list_change_requests()) == 1
    story.wait(SECOND)
    again = story.delete()
    assert again.reason is Reason.PENDING
    assert "we need it" not in str(again)
    assert get_change_request_name(again) != request
    assert [each.round for each in story.world.list_change_requests()] == [1, 2]
    assert get_status_cause(story.sign(request, "bob"), "fault") == "RequestEnded"
    assert story.sign(get_change_request_name(again)).allowed
    assert story.delete().allowed


def test_changing_the_target_invalidates_the_approval_and_the_denial_says_so(story):
    """Somebody deploys between the approval and the agent's retry."""
    story.world.create("deployments", "web", namespace="payments", spec={"replicas": 2})
    story.world.create("deployments", "api", namespace="payments", spec={"replicas": 2})

    def request_deletion(name="web"):
        return story.main.ask(
            story.world.build_deletion_request(KIRO_USER, "deployments", name, namespace="payments")
        )

    first = get_change_request_name(request_deletion())
    assert "previous round" not in request_deletion().message
    assert story.sign(first).allowed
    story.world.update(
        "deployments", "web", lambda each: each["spec"].update(paused=True), namespace="payments"
    )
    for answer in (request_deletion(), request_deletion()):
        assert answer.reason is Reason.PENDING
        assert get_change_request_name(answer) != first
        assert (
            f"The previous round has ended: {first} was approved, but the object has changed since then."
            in answer.message
        )
    assert "previous round" not in request_deletion("api").message, "nobody has signed for that one"


def test_approval_is_denied_if_the_target_changed_since_the_request(story):
    story.world.create("deployments", "web", namespace="payments", spec={"replicas": 2})
    request = get_change_request_name(
        story.main.ask(
            story.world.build_deletion_request(
                KIRO_USER, "deployments", "web", namespace="payments"
            )
        )
    )
    story.world.update(
        "deployments", "web", lambda each: each["spec"].update(paused=True), namespace="payments"
    )
    answer = story.sign(request)
    assert (answer.allowed, answer.audit["fault"]) == (False, "RequestEnded")
    assert "has ended: its target object was changed" in answer.message
    story.main.live.broken = "read_target"
    assert story.sign(request, "carol").allowed, (
        "we may have no right to read it; the deletion is compared all the same"
    )
    story.main.live.broken = ""
    story.world.update(
        "deployments", "web", lambda each: each["spec"].pop("paused"), namespace="payments"
    )
    assert story.sign(request).allowed


def test_audit_mode_records_would_be_denials_in_the_log_and_a_metric(story):
    story.add_environment("trial", protectFrom="People", mode="Audit")
    assert (
        story.delete(by=build_user_info("alice@example.com"), dry_run=True).reason is Reason.AUDIT
    )
    assert read_metric_samples(story.main.metrics).get(WOULD_REFUSE_METRIC, 0) == 0, (
        "a dry run changes nothing"
    )
    assert story.delete(by=build_user_info("alice@example.com")).reason is Reason.AUDIT
    assert read_metric_samples(story.main.metrics)[WOULD_REFUSE_METRIC] == 1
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


def test_audit_mode_allows_a_deletion_and_logs_what_it_destroys(story):
    story.add_environment("trial", protectFrom="People", mode="Audit")
    story.add_namespace("shop", claims=2, balancers=1)
    alice = build_user_info("alice@example.com")
    for deletion, losses in (
        (
            story.world.build_deletion_request(
                alice, "persistentvolumeclaims", "data-0", namespace="shop"
            ),
            {"volumes": 1},
        ),
        (
            story.world.build_deletion_request(alice, "namespaces", "shop"),
            {"volumes": 2, "loadBalancers": 1},
        ),
    ):
        assert story.main.ask(deletion).reason is Reason.AUDIT
        assert json.loads(story.main.log.lines[-1])["losses"] == losses


def test_audit_mode_metric_skips_requests_that_an_enforcing_environment_decides(story):
    story.add_environment("trial", protectFrom="Everyone", mode="Audit")
    assert story.delete().reason is Reason.PENDING, "default holds the agent"
    request_and_approve_deletion(story)
    assert story.delete().reason is Reason.APPROVED
    assert WOULD_REFUSE_METRIC not in read_metric_samples(story.main.metrics)
