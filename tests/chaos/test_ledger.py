"""How `make chaos` judges responses, which needs no cluster."""

import pytest

from tests.chaos import report
from tests.chaos.ledger import (
    ApprovedDeletion,
    Ledger,
    RecordedRequest,
    ResponseVerdict,
    TrafficKind,
)
from tests.controlplane.api import ApiResponse


def build_failure(status, message, outcome=""):
    causes = [{"reason": "outcome", "message": outcome}]
    return ApiResponse(status, {"message": message, "details": {"causes": causes}}, [])


@pytest.mark.parametrize(
    "message",
    [
        'changerequests.kube-countersign.dev "x" is forbidden: User "bob" cannot get resource "changerequests" in API group "kube-countersign.dev"',
        "the server could not find the requested resource (get changerequests.kube-countersign.dev x)",
        'clusterrole.rbac.authorization.k8s.io "countersign-agent" not found',
    ],
)
def test_api_servers_own_error_is_not_ours_although_it_names_our_resources(message):
    answer = build_failure(403, message)
    assert Ledger(touches_server=True).ordinary(answer) is ResponseVerdict.SERVER
    assert Ledger(touches_server=False).ordinary(answer) is ResponseVerdict.BLOCKED


@pytest.mark.parametrize(
    "message",
    [
        'admission webhook "agents-0.kube-countersign.dev" denied the request: no',
        'Internal error occurred: failed calling webhook "agents-0.kube-countersign.dev": EOF',
        "ValidatingAdmissionPolicy 'countersign-guards' with binding 'countersign-guards' denied request: no",
        "policy 'countersign-label' with binding 'countersign-label' denied request: no",
    ],
)
def test_our_webhooks_and_policies_are_blamed_while_the_api_server_is_faulty(message):
    verdict = Ledger(touches_server=True).ordinary(build_failure(403, message))
    assert verdict is ResponseVerdict.BLOCKED


@pytest.mark.parametrize(
    ("outcome", "seconds", "complaint"),
    [("NotKept", 20, ""), ("NotKept", 40, "told to retry for 40 s"), ("Pending", 1, "2 unable")],
)
def test_maintenance_may_only_delay_an_approved_deletion_and_not_for_long(
    outcome, seconds, complaint
):
    ledger = Ledger()
    verdict = ledger.signed(build_failure(403, "denied", outcome))
    for at in (0, seconds):
        ledger.asked.append(RecordedRequest(TrafficKind.APPROVED, "delete x", at, at, verdict, ""))
    row = report.summarize_fault("drain", ledger, begun=0, whole=1, gentle=True, within=60)
    *found, too_few_requests = row.complaints
    assert "too little" in too_few_requests
    assert len(found) == bool(complaint)
    assert complaint in "".join(found)


def summarize_denials(outcome, seconds_since_approval, *, executed=True):
    change = ApprovedDeletion("x", signed=True, executed=executed, refused_again=executed)
    ledger = Ledger(changes=[change])
    for who in (TrafficKind.AGENTS, TrafficKind.PEOPLE) * report.FEWEST:
        ledger.asked.append(RecordedRequest(who, "work", 0, 0, ResponseVerdict.RIGHT, ""))
    for at in seconds_since_approval:
        verdict = ledger.classify_approved_deletion(build_failure(403, "denied", outcome), at)
        ledger.asked.append(RecordedRequest(TrafficKind.APPROVED, "delete x", at, at, verdict, ""))
    return report.summarize_fault("drain", ledger, begun=0, whole=1, gentle=True, within=60)


def test_denial_directly_after_the_approval_is_accepted_and_counted():
    row = summarize_denials("Pending", [0.9])
    assert row.complaints == []
    assert row.cells["denied directly after the approval"] == 1
    assert row.cells["time to recover"] == "nothing noticed"


@pytest.mark.parametrize(
    ("outcome", "seconds", "executed", "expected"),
    [
        pytest.param("Pending", [1.1], True, "1 unable", id="too late"),
        pytest.param("Pending", [0.1, 1.1], True, "1 unable", id="the retry is denied too"),
        pytest.param("Pending", [0.1], False, "never executed", id="no retry passes"),
        pytest.param("Rejected", [0.1], True, "1 unable", id="another outcome"),
        pytest.param("", [0.1], True, "1 unable", id="no decision"),
    ],
)
def test_other_denials_after_the_approval_are_violations(outcome, seconds, executed, expected):
    [complaint] = summarize_denials(outcome, seconds, executed=executed).complaints
    assert expected in complaint
