"""`kubectl countersign show`: what a reviewer reads before they sign."""

import pytest

from countersign.api.types import Change, Losses, Requester, Target
from countersign.cli.commands.show import show
from countersign.signatures.statement import change_lines
from tests.support.objects import NOW, change_request
from tests.support.signing_desk import PAYMENTS, Desk, asked

REASON = "kube-countersign.dev/reason"


def test_all_that_a_reviewer_needs():
    desk = Desk(change_request(), asked("old", 1))
    desk.set_status(
        PAYMENTS,
        impact={"pods": 3, "services": 1, "persistentvolumeclaims": 2},
        losses=["claim payments/data, 10Gi", "load balancer payments/front, 192.0.2.1"],
        kept="Kept for 7d after the deletion: 1 volume, 10 GiB; every object in it. Lost for good: load balancer payments/front.",
        review={
            "at": "2026-11-22T11:50:00Z",
            "protectedFromPeople": True,
            "use": "Running",
            "inUse": "running, 3 of 3 pods ready",
            "madeAt": "2026-11-01T12:00:00Z",
            "madeBy": "dave",
            "secrets": ["tls"],
        },
    )
    desk.set_status("delete-namespace-old-00000001", outcome="Rejected")
    desk.objects["changerequests", "", PAYMENTS]["metadata"]["annotations"] = {
        REASON: "the environment is stale"
    }
    show(desk, desk.printing(), [PAYMENTS], NOW)
    facts, _, statement = desk.shown.partition("\n\n")
    assert facts.splitlines() == [
        "Delete namespace payments on prod-eu-1",
        "Protected             also from people",
        "In use                yes, running, 3 of 3 pods ready (seen 10 minutes ago)",
        "Made                  21 days ago, by dave",
        "Asked by              system:serviceaccount:agents:kiro, run by alice",
        'Reason                "the environment is stale" (its own words)',
        "Lost for good         load balancer payments/front",
        "Can be brought back   until 29 November: 1 volume, 10 GiB; every object in it",
        "Contains              pods: 3, services: 1, persistentvolumeclaims: 2",
        "                      Secrets that its workloads name: tls",
        "Deletes               claim payments/data, 10Gi",
        "                      load balancer payments/front, 192.0.2.1",
        "Asked before          1 Rejected",
        "Signed                0 of 1",
        "Can sign              bob, carol",
        "State                 Pending, 24h left",
    ]
    assert statement == f"{change_request().statement}\n"


def test_each_request_is_shown_by_itself(capsys):
    desk = Desk(change_request())
    assert show(desk, desk.printing(), ["gone", "payments"], NOW) == 1
    assert "Delete namespace payments on prod-eu-1" in desk.shown
    assert "error: No change request has 'gone' in its name." in capsys.readouterr().err


def test_a_username_with_signs_that_selectors_know():
    requester = Requester("CN=dave,O=a\\b", "CN=dave,O=a\\b")
    desk = Desk(change_request(requester=requester))
    earlier = {"metadata": {"name": "earlier"}, "status": {"outcome": "Rejected"}}
    selector = r"--field-selector=spec.requester.username=CN\=dave\,O\=a\\b"
    desk.answers["get", "changerequests.kube-countersign.dev", selector] = {"items": [earlier]}
    assert show(desk, desk.printing(), ["payments"], NOW) == 0
    assert "Asked before    1 Rejected" in desk.shown


def test_a_change_shows_its_lines():
    change = Change("", f"sha256:{'1' * 64}", ('spec.usernames: absent -> ["erin@example.com"]',))
    target = Target("kube-countersign.dev", "v1alpha1", "reviewers", "erin")
    desk = Desk(change_request(operation="CREATE", target=target, change=change, losses=Losses()))
    show(desk, desk.printing(), ["payments"], NOW)
    assert "Create reviewer erin on prod-eu-1" in desk.shown
    assert 'Change         spec.usernames: absent -> ["erin@example.com"]\n' in desk.shown
    assert "Lost for good" not in desk.shown


def test_a_namespace_that_loses_protection_says_so_whatever_else_changes():
    before = {"metadata": {"labels": {"tier": "prod"}}}
    after = {"metadata": {"labels": {f"a{number:02}": "tidy" for number in range(20)}}}
    change = Change(f"sha256:{'1' * 64}", f"sha256:{'2' * 64}", change_lines(before, after))
    desk = Desk(
        change_request(
            operation="UPDATE", environments=("payments-prod",), change=change, losses=Losses()
        )
    )
    show(desk, desk.printing(), ["payments"], NOW)
    facts = desk.shown.partition("\n\n")[0]
    assert "tier" not in facts
    assert facts.splitlines()[1:3] == [
        "Leaves         the environment payments-prod, which then no longer protects it",
        "Left out       a part of this change, which you cannot read here: reject it, and ask for smaller changes",
    ]


@pytest.mark.parametrize(
    "reason",
    [
        "ok\nLost for good   nothing",
        "ok \x1b[2K\rLost for good   nothing",
        f"ok {'世' * 60} Lost for good nothing",
    ],
)
def test_a_reason_cannot_pass_for_a_fact(reason, monkeypatch):
    monkeypatch.setenv("COLUMNS", "60")
    desk = Desk(change_request())
    desk.objects["changerequests", "", PAYMENTS]["metadata"]["annotations"] = {REASON: reason}
    show(desk, desk.typing(), [PAYMENTS], NOW)
    facts = desk.shown.partition("\n\n")[0]
    [lost] = [line for line in facts.splitlines() if "Lost for good" in line[:20]]
    assert "2 volumes" in lost
    assert all(
        len(line) - line.count("\x1b") * 4 + line.count("世") <= 60 for line in facts.splitlines()
    )
