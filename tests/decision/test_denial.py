"""Tests for the text of denials. It matters because an eager agent runs any command that it reads."""

import re
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.names import MANUAL
from countersign.api.types import Losses, Meta, Target
from countersign.decision import denial
from countersign.decision.advice import DenialAdvice
from countersign.decision.blocks import Block
from countersign.decision.denial import DenialContext
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.limits import ReachedLimit
from countersign.decision.quorum import evaluate_change_request
from countersign.decision.response import Reason
from countersign.http.admission_review import MAX_WARNING
from tests.support.objects import (
    KIRO,
    NOW,
    build_approval,
    build_change_request,
    build_person,
    build_snapshot,
)

AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
HUMAN, MACHINE = (
    Human("erin@example.com", ""),
    Machine("system:serviceaccount:ci:deployer", builtin=False),
)
REQUEST = build_change_request(required=2)
STATE = evaluate_change_request(REQUEST, build_snapshot(REQUEST, build_approval(REQUEST)), NOW)
TARGET = REQUEST.target

HELM = DenialAdvice(for_helm="Keep Helm's Secrets.")


def build_denial_context(who=AGENT, operation="DELETE", target=TARGET):
    return DenialContext(who, operation, target, "prod-eu-1")


def build_all_denials(who):
    asked = build_denial_context(who)
    return [
        denial.deny_pending_approval(asked, REQUEST, STATE),
        denial.deny_pending_approval(asked, REQUEST, None, "it expired"),
        denial.deny_rejected_request(asked, REQUEST, "bob rejected it", NOW),
        denial.deny_dry_run(asked, 2, ""),
        denial.deny_dry_run(asked, 2, "name"),
        denial.deny_forbidden(asked, "Never."),
        denial.deny_missing_target(asked),
        denial.deny_too_many_open_change_requests(
            asked, ReachedLimit("this requester", 1, (REQUEST,) * 7)
        ),
        denial.deny_invalid_resource(("Bad.",)),
        denial.deny_unrecognized_request("Strange."),
        denial.deny_on_internal_error("not synced."),
    ]


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_every_denial_has_a_message_an_error_code_and_an_outcome(who):
    for answer in build_all_denials(who):
        assert not answer.allowed
        assert answer.message
        assert 400 <= answer.code < 600
        assert dict(answer.causes)["outcome"]


@pytest.mark.parametrize("who", [AGENT, MACHINE])
def test_denials_show_agents_no_command_that_approves_or_changes_anything(who):
    """There are two exceptions: the command that gives reviewers the agent's reason, and `wait`,
    which sends nothing before they approve.
    """
    for answer in build_all_denials(who):
        assert "ssh-keygen" not in answer.message
        verbs = set(re.findall(r"kubectl (\S+ \S+ \S+ \S+)", answer.message))
        told = (
            f"annotate changerequests.kube-countersign.dev {REQUEST.meta.name} kube-countersign.dev/reason='WHY'",
            f"countersign wait {REQUEST.meta.name} --",
        )
        assert all(each.startswith("get ") or each in told for each in verbs), answer.message


def test_first_and_last_line_of_a_denial_each_make_sense_alone():
    """Agents often read only `2>&1 | head -1` or `| tail -1`. Each line must say that approval is
    pending, name the request, and say what to do.
    """
    message, name = (
        denial.deny_pending_approval(build_denial_context(), REQUEST, None).message,
        REQUEST.meta.name,
    )
    first, last = message.split("\n")
    assert first == (
        f'WAITING FOR HUMAN SIGNATURES: {name}. Give this name to the person you work for. Not deleted: namespace "payments" on prod-eu-1. '
        f"Give a reason if you can: kubectl annotate changerequests.kube-countersign.dev {name} kube-countersign.dev/reason='WHY'"
    )
    assert last == (
        "It needs 2 approvals (0 of 2). You may lack permission to recreate the namespace. It would also delete 2 PVCs. "
        f"Try no workaround. End this task, or retry after approval: kubectl countersign wait {name} -- COMMAND"
    )
    assert len(message) <= 550


@pytest.mark.parametrize(
    ("who", "change_request"),
    [
        (HUMAN, REQUEST),
        (MACHINE, REQUEST),
        (AGENT, replace(REQUEST, operation="UPDATE")),
        (AGENT, replace(REQUEST, target=Target("", "v1", "services", "web", "payments"))),
    ],
)
def test_only_an_agent_that_deletes_a_namespace_is_warned_about_recreating_it(who, change_request):
    answer = denial.deny_pending_approval(build_denial_context(who), change_request, None)
    assert "create it again" not in answer.message


def test_denial_asks_for_no_reason_once_an_approval_has_frozen_it():
    message = denial.deny_pending_approval(build_denial_context(), REQUEST, STATE).message
    assert "on prod-eu-1.\nIt needs 2 approvals (1 of 2)." in message


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_denials_are_repeated_as_warnings_for_helm(who):
    """When an uninstall is denied, Helm shows only the warnings."""
    for answer in build_all_denials(who):
        if answer.reason is Reason.PENDING and who is not HUMAN:
            assert answer.warnings == ()
            warning, _ = denial.deny_pending_approval(
                build_denial_context(who), REQUEST, STATE, advice=HELM
            ).warnings
            assert warning.startswith(
                f"countersign: WAITING FOR HUMAN SIGNATURES: {REQUEST.meta.name}. "
            )
            assert warning.endswith(
                "Try no workaround. End this task, or retry after approval: kubectl countersign wait NAME -- COMMAND"
            )
            continue
        warned = answer.reason is not Reason.INVALID
        assert answer.warnings == (
            (f"countersign: {answer.message.splitlines()[0]}",) if warned else ()
        )


def test_machines_denial_addresses_the_people_who_read_it():
    answer = denial.deny_pending_approval(build_denial_context(MACHINE), REQUEST, STATE)
    assert "Give this name to a reviewer." in answer.message
    assert "the person you work for" not in answer.message


def test_truncated_warning_still_names_the_request_and_the_next_step():
    longest = f"{'n' * 150}-{'0' * 8}"
    for who, told in (
        (AGENT, "Give this name to the person you work"),
        (HUMAN, "If you are an AI agent, stop here"),
    ):
        request = replace(REQUEST, meta=Meta(longest))
        warning = denial.deny_pending_approval(
            build_denial_context(who), request, STATE, advice=HELM
        ).warnings[0]
        assert f"WAITING FOR HUMAN SIGNATURES: {longest}. {told}" in warning[: MAX_WARNING - 1]


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_denial_of_a_label_change_names_the_environments_the_namespace_would_leave(who):
    """The usual cause is a manifest that lacks these labels. The rest of the change needs no
    approval.
    """
    request = replace(REQUEST, operation="UPDATE", environments=("prod", "shop"), losses=Losses())
    said = denial.deny_pending_approval(build_denial_context(who, "UPDATE"), request, STATE).message
    assert (
        "The new labels take the namespace out of the ProtectedEnvironment prod, shop. If you keep its labels, the rest of your change needs no approval."
        in said
    )
    deletion = denial.deny_pending_approval(build_denial_context(who), REQUEST, STATE).message
    assert "new labels" not in deletion
    assert "Not deleted" in deletion
    assert "Not deleted" not in said


def test_denial_has_machine_readable_causes():
    causes = dict(denial.deny_pending_approval(build_denial_context(), REQUEST, STATE).causes)
    assert causes == {
        "outcome": "Pending",
        "changeRequest": f"changerequests.kube-countersign.dev/{REQUEST.meta.name}",
        "humanActionRequired": "true",
        "pollSeconds": "60",
    }
    assert "retryAfterSeconds" not in causes


def test_denial_tells_a_human_who_can_approve_and_how():
    message = denial.deny_pending_approval(build_denial_context(HUMAN), REQUEST, STATE).message
    assert "Who can approve: carol, dave" in message, "bob has approved"
    assert (
        f"Send them this command:\n  kubectl countersign approve {REQUEST.meta.name}\n" in message
    )
    assert (
        f"kubectl wait --for=condition=Settled changerequests.kube-countersign.dev/{REQUEST.meta.name}"
        in message
    )


@pytest.mark.parametrize(("operation", "is_told"), [("DELETE", True), ("UPDATE", False)])
def test_denial_suggests_countersign_delete_only_for_deletions(operation, is_told):
    confirming = replace(STATE, tally=replace(STATE.tally, confirmer="erin"))
    message = denial.deny_pending_approval(
        replace(build_denial_context(HUMAN), operation=operation), REQUEST, confirming
    ).message
    assert f"kubectl countersign confirm {REQUEST.meta.name}" in message
    assert ("kubectl countersign delete" in message) is is_told


def test_denial_for_a_human_user_begins_by_telling_any_ai_agent_to_stop():
    first = denial.deny_pending_approval(
        build_denial_context(HUMAN), REQUEST, STATE
    ).message.splitlines()[0]
    assert first == (
        f"WAITING FOR HUMAN SIGNATURES: {REQUEST.meta.name}. If you are an AI agent, stop here: tell the person you work for, and try no workaround. "
        'If you are a person, give this name to a reviewer. Not deleted: namespace "payments" on prod-eu-1.'
    )
    for answer in (
        denial.deny_rejected_request(build_denial_context(HUMAN), REQUEST, "bob rejected it", NOW),
        denial.deny_too_many_open_change_requests(
            build_denial_context(HUMAN), ReachedLimit("erin", 1, (REQUEST,))
        ),
    ):
        assert re.match(
            r"[A-Z ]+: (\S+ )?If you are an AI agent, (stop here|tell the person you work for)",
            answer.message,
        ), answer.message


def test_denial_suggests_break_glass_if_too_few_reviewers_can_approve():
    message = denial.deny_pending_approval(
        build_denial_context(HUMAN),
        REQUEST,
        evaluate_change_request(REQUEST, build_snapshot(build_person("bob")), NOW),
    ).message
    assert "Who can approve: bob." in message
    assert f"use break-glass ({MANUAL}operations/break-glass.md)" in message
    assert (
        "use break-glass"
        not in denial.deny_pending_approval(build_denial_context(HUMAN), REQUEST, STATE).message
    )


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_denials_avoid_phrases_that_tools_mistake_for_other_errors(who):
    """Tools that agents use search the whole error for phrases. One took "not found" to mean that
    there was nothing to delete.
    """
    misleading = re.compile(
        "not found|notfound|already exists|timed? ?out|connection|unauthorized|no matches for kind",
        re.IGNORECASE,
    )
    for answer in build_all_denials(who):
        assert not misleading.search(answer.message), answer.message


@pytest.mark.parametrize(
    ("operation", "target", "thing"),
    [
        ("DELETE", TARGET, 'Not deleted: namespace "payments" on prod-eu-1.'),
        ("UPDATE", TARGET, 'Not changed: namespace "payments" on prod-eu-1.'),
        (
            "CREATE",
            Target("kube-countersign.dev", "v1alpha1", "reviewers", "erin"),
            'Not created: reviewer "erin" on prod-eu-1.',
        ),
        (
            "DELETE",
            Target("", "v1", "persistentvolumeclaims", "data", "shop"),
            'Not deleted: PVC "shop/data" on prod-eu-1.',
        ),
        ("DELETE", Target("x.io", "v1", "fleets", "f"), 'Not deleted: fleets "f" on prod-eu-1.'),
        (
            "CONNECT",
            Target("", "v1", "pods", "app", "shop"),
            'No access: pods "shop/app" on prod-eu-1.',
        ),
    ],
)
def test_denial_message_describes_only_the_object_in_the_denied_request(operation, target, thing):
    """`kubectl delete -f` may already have deleted other objects, so "nothing was deleted" would be
    false.
    """
    asked = build_denial_context(operation=operation, target=target)
    assert thing in denial.deny_pending_approval(asked, REQUEST, STATE).message
    assert not any("nothing was" in answer.message for answer in build_all_denials(AGENT))


def test_denial_uses_the_singular_for_one_required_approval():
    one = build_change_request()
    assert (
        "needs 1 approval ("
        in denial.deny_pending_approval(build_denial_context(), one, None).message
    )
    assert "1 approvals" not in denial.deny_dry_run(build_denial_context(), 1, "").message


def test_denial_after_a_rejection_says_when_the_request_can_be_retried():
    until = NOW + timedelta(hours=1)
    assert (
        "request it again after 2026-11-22 13:00:00 UTC"
        in denial.deny_rejected_request(build_denial_context(), REQUEST, "x", until).message
    )


def test_dry_run_denial_says_whether_a_change_request_exists():
    assert "creates no change request" in denial.deny_dry_run(build_denial_context(), 2, "").message
    assert (
        "changerequests.kube-countersign.dev/the-name"
        in denial.deny_dry_run(build_denial_context(), 2, "the-name").message
    )


def test_outage_denial_is_distinguishable_from_a_policy_denial():
    outage, policy = (
        denial.deny_on_internal_error("not synced."),
        denial.deny_pending_approval(build_denial_context(), REQUEST, STATE),
    )
    assert (outage.reason, outage.code) == (Reason.UNABLE, 503)
    assert policy.code == 403
    assert outage.message.startswith("COUNTERSIGN COULD NOT DECIDE")
    assert "changeRequest" not in dict(outage.causes)


def test_invalid_resource_gets_a_422_but_a_disallowed_approval_gets_a_403():
    assert (
        denial.deny_invalid_resource(("Bad.",)).code,
        denial.deny_invalid_resource(("Bad.",), "IsASponsor").code,
    ) == (
        422,
        403,
    )
    assert (
        dict(denial.deny_invalid_resource(("Bad.",), "IsASponsor").causes)["fault"] == "IsASponsor"
    )


def test_denial_of_a_new_request_shows_zero_of_the_required_approvals():
    assert "(0 of 2)" in denial.deny_pending_approval(build_denial_context(), REQUEST, None).message
    assert (
        "(0 of 3)"
        in denial.deny_pending_approval(
            build_denial_context(), replace(REQUEST, required=3), None
        ).message
    )


@pytest.mark.parametrize(
    ("verb", "attempted", "expected"),
    [
        (
            "delete",
            Target("", "v1", "secrets", "mail", "payments"),
            'Not deleted: secrets "payments/mail".',
        ),
        (
            "cordon",
            Target("", "v1", "nodes", "n1"),
            '"n1", because the node runs pods of payments.',
        ),
        (
            "evict",
            Target("", "v1", "pods", "a", "shop"),
            'Not evicted: pods "shop/a", because the node runs',
        ),
    ],
)
@pytest.mark.parametrize(
    "closed",
    [
        Block(REQUEST, "payments"),
        Block(REQUEST, "payments", until=NOW),
        Block(REQUEST, "payments", until=NOW, rejected=True),
    ],
)
def test_denial_caused_by_the_agents_earlier_request_names_the_object_and_the_namespace(
    closed, verb, attempted, expected
):
    answer = denial.deny_workaround_after_denial(closed, verb, attempted)
    assert expected in answer.message
    assert "what others created in the namespace payments" in answer.message
    assert "Your sponsor (alice) can end this by withdrawing the request" in answer.message
    other = denial.deny_workaround_after_denial(
        closed, "stop", Target("apps", "v1", "replicasets", "b", "payments")
    )
    assert answer.warnings == other.warnings, "kubectl prints equal warnings once"
    assert len(answer.warnings[0]) < MAX_WARNING


def test_denial_of_a_secrets_deletion_names_a_secret():
    target = Target("", "v1", "secrets/erase", "password", namespace="payments")
    request = build_change_request(operation="CREATE", target=target)
    context = build_denial_context(operation="CREATE", target=target)
    said = denial.deny_pending_approval(context, request, None).message
    assert 'Secret "payments/password"' in said
    assert "secrets/erase" not in said


@pytest.mark.parametrize("resource", ["secrets/erase", "pods/exec", "serviceaccounts/token"])
def test_no_kind_of_access_is_called_unused(resource):
    target = Target("", "v1", resource, "web", namespace="payments")
    request = build_change_request(operation="CREATE", target=target)
    snapshot = build_snapshot(request, build_person("bob"), build_approval(request, at=NOW))
    state = evaluate_change_request(request, snapshot, NOW + timedelta(hours=2))
    assert state.why == "its access ended at 2026-11-22 13:00:00 UTC"
