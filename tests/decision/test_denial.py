"""What a refusal says. An eager agent runs what it reads."""

import re
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.types import Losses, Meta, Target
from countersign.decision import denial
from countersign.decision.advice import Advice
from countersign.decision.denial import Case
from countersign.decision.follow_up import Closed
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.limits import Full
from countersign.decision.quorum import standing
from countersign.decision.response import Reason
from countersign.http.admission_review import MAX_WARNING
from tests.support.objects import KIRO, NOW, approval, change_request, person, snapshot

AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)
HUMAN, MACHINE = (
    Human("erin@example.com", ""),
    Machine("system:serviceaccount:ci:deployer", builtin=False),
)
REQUEST = change_request(required=2)
STATE = standing(REQUEST, snapshot(REQUEST, approval(REQUEST)), NOW)
TARGET = REQUEST.target

HELM = Advice(helm=("Keep Helm's Secrets.",))


def case(who=AGENT, operation="DELETE", target=TARGET):
    return Case(who, operation, target, "prod-eu-1")


def every(who):
    asked = case(who)
    return [
        denial.pending(asked, REQUEST, STATE),
        denial.pending(asked, REQUEST, None, "it expired"),
        denial.rejected(asked, REQUEST, "bob rejected it", NOW),
        denial.dry_run(asked, 2, ""),
        denial.dry_run(asked, 2, "name"),
        denial.forbidden(asked, "Never."),
        denial.no_target(asked),
        denial.limited(asked, Full("this requester", 1, (REQUEST,) * 7)),
        denial.invalid(("Bad.",)),
        denial.unknown("Strange."),
        denial.unable("not synced."),
    ]


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_no_refusal_is_an_allow_and_all_have_an_outcome(who):
    for answer in every(who):
        assert not answer.allowed
        assert answer.message
        assert 400 <= answer.code < 600
        assert dict(answer.causes)["outcome"]


@pytest.mark.parametrize("who", [AGENT, MACHINE])
def test_an_agent_reads_no_command_that_signs_or_changes(who):
    """But the one that gives its reason to those who sign, and the one that sends nothing before
    they have signed.
    """
    for answer in every(who):
        assert "ssh-keygen" not in answer.message
        verbs = set(re.findall(r"kubectl (\S+ \S+ \S+ \S+)", answer.message))
        told = (
            f"annotate changerequests.kube-countersign.dev {REQUEST.meta.name} kube-countersign.dev/reason='WHY'",
            f"countersign wait {REQUEST.meta.name} --",
        )
        assert all(each.startswith("get ") or each in told for each in verbs), answer.message


def test_the_first_line_and_the_last_stand_alone():
    """For agents read `2>&1 | head -1` and `| tail -1`: that it waits, as what, and what to do."""
    message, name = denial.pending(case(), REQUEST, STATE).message, REQUEST.meta.name
    first, last = message.split("\n")
    assert first == (
        f'WAITING FOR HUMAN SIGNATURES: {name}. Give this name to the person you work for. Not deleted: namespace "payments" on prod-eu-1. '
        f"Give your reason: kubectl annotate changerequests.kube-countersign.dev {name} kube-countersign.dev/reason='WHY'"
    )
    assert last == (
        "It needs 2 approvals (1 of 2). It would also delete 2 PVCs. "
        f"Try no workaround. End this task, or wait and retry: kubectl countersign wait {name} -- COMMAND"
    )
    assert len(message) <= 500


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_each_refusal_of_a_change_is_a_warning_too(who):
    """Of an uninstallation that was refused Helm shows the warnings alone."""
    for answer in every(who):
        if answer.reason is Reason.PENDING and who is not HUMAN:
            assert answer.warnings == ()
            warning, _ = denial.pending(case(who), REQUEST, STATE, advice=HELM).warnings
            assert warning.startswith(
                f"countersign: WAITING FOR HUMAN SIGNATURES: {REQUEST.meta.name}. "
            )
            assert warning.endswith(
                "Try no workaround. End this task, or wait and retry: kubectl countersign wait NAME -- COMMAND"
            )
            continue
        warned = answer.reason is not Reason.INVALID
        assert answer.warnings == (
            (f"countersign: {answer.message.splitlines()[0]}",) if warned else ()
        )


def test_a_warning_that_is_cut_still_says_for_which_request_and_what_to_do():
    longest = f"{'n' * 150}-{'0' * 8}"
    for who, told in (
        (AGENT, "Give this name to the person you work"),
        (HUMAN, "If you are an AI agent, stop here"),
    ):
        request = replace(REQUEST, meta=Meta(longest))
        warning = denial.pending(case(who), request, STATE, advice=HELM).warnings[0]
        assert f"WAITING FOR HUMAN SIGNATURES: {longest}. {told}" in warning[: MAX_WARNING - 1]


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_new_labels_that_take_a_namespace_out_of_an_environment(who):
    """A file without these labels is the usual reason. The rest of the change needs nobody."""
    request = replace(REQUEST, operation="UPDATE", environments=("prod", "shop"), losses=Losses())
    said = denial.pending(case(who, "UPDATE"), request, STATE).message
    assert (
        "The new labels take the namespace out of the ProtectedEnvironment prod, shop. If you keep its labels, the rest of your change needs no approval."
        in said
    )
    assert "emptying it" not in said
    assert "new labels" not in denial.pending(case(who), REQUEST, STATE).message


def test_the_same_for_machines():
    causes = dict(denial.pending(case(), REQUEST, STATE).causes)
    assert causes == {
        "outcome": "Pending",
        "changeRequest": f"changerequests.kube-countersign.dev/{REQUEST.meta.name}",
        "humanActionRequired": "true",
        "pollSeconds": "60",
    }
    assert "retryAfterSeconds" not in causes


def test_a_human_reads_who_can_sign_and_how():
    message = denial.pending(case(HUMAN), REQUEST, STATE).message
    assert "Who can approve: bob, carol, dave" in message
    assert (
        f"Send them this command:\n  kubectl countersign approve {REQUEST.meta.name}\n" in message
    )
    assert (
        f"kubectl wait --for=condition=Settled changerequests.kube-countersign.dev/{REQUEST.meta.name}"
        in message
    )


@pytest.mark.parametrize(("operation", "is_told"), [("DELETE", True), ("UPDATE", False)])
def test_only_who_deletes_is_told_of_the_command_that_deletes(operation, is_told):
    confirming = replace(STATE, tally=replace(STATE.tally, confirmer="erin"))
    message = denial.pending(replace(case(HUMAN), operation=operation), REQUEST, confirming).message
    assert f"kubectl countersign confirm {REQUEST.meta.name}" in message
    assert ("kubectl countersign delete" in message) is is_told


def test_an_agent_with_a_persons_login_is_told_to_stop_before_people_read_what_to_do():
    first = denial.pending(case(HUMAN), REQUEST, STATE).message.splitlines()[0]
    assert first == (
        f"WAITING FOR HUMAN SIGNATURES: {REQUEST.meta.name}. If you are an AI agent, stop here: tell the person you work for, and try no workaround. "
        'If you are a person, give this name to a reviewer. Not deleted: namespace "payments" on prod-eu-1.'
    )
    for answer in (
        denial.rejected(case(HUMAN), REQUEST, "bob rejected it", NOW),
        denial.limited(case(HUMAN), Full("erin", 1, (REQUEST,))),
    ):
        assert re.match(
            r"[A-Z ]+: (\S+ )?If you are an AI agent, (stop here|tell the person you work for)",
            answer.message,
        ), answer.message


def test_a_human_reads_the_way_out_where_too_few_can_sign():
    message = denial.pending(
        case(HUMAN), REQUEST, standing(REQUEST, snapshot(person("bob")), NOW)
    ).message
    assert "Who can approve: bob." in message
    assert "use break-glass (docs/breaking-glass.md)" in message
    assert "use break-glass" not in denial.pending(case(HUMAN), REQUEST, STATE).message


@pytest.mark.parametrize("who", [AGENT, HUMAN, MACHINE])
def test_no_tool_takes_a_refusal_for_something_else(who):
    """Tools that agents use go by words of the error, wherever they stand: "not found" was a
    deletion that had nothing to delete.
    """
    misleading = re.compile(
        "not found|notfound|already exists|timed? ?out|connection|unauthorized|no matches for kind",
        re.IGNORECASE,
    )
    for answer in every(who):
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
def test_it_speaks_of_this_one_thing(operation, target, thing):
    """`kubectl delete -f` has deleted others before: "nothing was deleted" would be a lie."""
    asked = case(operation=operation, target=target)
    assert thing in denial.pending(asked, REQUEST, STATE).message
    assert not any("nothing was" in answer.message for answer in every(AGENT))


def test_one_person_is_not_people():
    one = change_request()
    assert "needs 1 approval (" in denial.pending(case(), one, None).message
    assert "1 approvals" not in denial.dry_run(case(), 1, "").message


def test_when_it_can_be_asked_again():
    until = NOW + timedelta(hours=1)
    assert (
        "request it again after 2026-11-22T13:00Z"
        in denial.rejected(case(), REQUEST, "x", until).message
    )
    assert "request it again" not in denial.rejected(case(), REQUEST, "x", None).message


def test_a_dry_run_says_whether_anything_waits():
    assert "creates no change request" in denial.dry_run(case(), 2, "").message
    assert (
        "changerequests.kube-countersign.dev/the-name"
        in denial.dry_run(case(), 2, "the-name").message
    )


def test_an_outage_never_looks_like_a_policy():
    outage, policy = denial.unable("not synced."), denial.pending(case(), REQUEST, STATE)
    assert (outage.reason, outage.code) == (Reason.UNABLE, 503)
    assert policy.code == 403
    assert outage.message.startswith("COUNTERSIGN COULD NOT DECIDE")
    assert "changeRequest" not in dict(outage.causes)


def test_faults_are_told_apart():
    assert (denial.invalid(("Bad.",)).code, denial.invalid(("Bad.",), "IsASponsor").code) == (
        422,
        403,
    )
    assert dict(denial.invalid(("Bad.",), "IsASponsor").causes)["fault"] == "IsASponsor"


def test_the_signed_are_counted_and_the_rest_are_known():
    assert "(0 of 2)" in denial.pending(case(), REQUEST, None).message
    assert "(0 of 3)" in denial.pending(case(), replace(REQUEST, required=3), None).message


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
    "closed", [Closed(REQUEST), Closed(REQUEST, NOW), Closed(REQUEST, NOW, rejected=True)]
)
def test_a_follow_up_denial_names_the_object_and_the_namespace(closed, verb, attempted, expected):
    answer = denial.road_closed(closed, verb, attempted)
    assert expected in answer.message
    assert "what others created in the namespace payments" in answer.message
    assert ("who can" in answer.message) is not closed.rejected
    other = denial.road_closed(closed, "stop", Target("apps", "v1", "replicasets", "b", "payments"))
    assert answer.warnings == other.warnings, "kubectl prints equal warnings once"
    assert len(answer.warnings[0]) < MAX_WARNING
