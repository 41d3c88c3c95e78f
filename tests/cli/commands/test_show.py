"""Tests for `kubectl countersign show`, which displays what a reviewer reads before approving."""

import json
import re

import pytest
import yaml

from countersign.api.types import Change, Losses, Requester, Target
from countersign.cli.commands.show import print_documents, show_change_requests
from countersign.signatures.change_lines import format_change_lines
from tests.support.objects import NOW, build_change_request
from tests.support.signing_desk import PAYMENTS, FakeReviewKubectl, build_namespace_deletion_request

REASON = "kube-countersign.dev/reason"


def test_show_prints_the_requests_details_and_the_text_to_sign():
    desk = FakeReviewKubectl(build_change_request(), build_namespace_deletion_request("old", 1))
    desk.set_status(
        PAYMENTS,
        impact={"pods": 3, "services": 1, "persistentvolumeclaims": 2},
        losses=["claim payments/data, 10Gi", "load balancer payments/front, 192.0.2.1"],
        kept="Kept for 7d after the deletion: 1 volume, 10 GiB; every object in it. Lost for good: load balancer payments/front.",
        review={
            "at": "2026-11-22T11:50:00Z",
            "protectedFromPeople": True,
            "use": "Running",
            "inUse": "3 of 3 pods ready",
            "madeAt": "2026-11-01T12:00:00Z",
            "madeBy": "dave",
            "secrets": ["tls"],
            "labels": {"env": "production", "team": "billing"},
            "objectNames": {"pods": ["web-0", "web-1"]},
        },
    )
    desk.set_status("delete-namespace-old-00000001", outcome="Rejected")
    desk.objects["changerequests", "", PAYMENTS]["metadata"]["annotations"] = {
        REASON: "the environment is stale"
    }
    show_change_requests(desk, desk.build_redirected_terminal(), [PAYMENTS], NOW)
    facts, _, statement = desk.shown.partition("\n\n")
    assert facts.splitlines() == [
        "Delete namespace payments on prod-eu-1",
        "Status           Pending, 0 of 1 approval, expires in 24h",
        "Environment      default, also protected from people",
        "Warning          Looks like production: label env=production",
        "Usage            In use: 3 of 3 pods ready. Checked 10 minutes ago.",
        "Created          21 days ago by dave",
        "Deletes          10 GiB on 1 volume. Restorable until 2026-11-29, then lost.",
        "                 Permanently lost: load balancer payments/front.",
        "                 3 Pods, 1 Service. Restorable until 2026-11-29.",
        "                 Deleting custom resources, listed or not, can permanently delete data elsewhere, such as a database.",
        "                 Countersign cannot list Secrets. Assume that they are lost.",
        "Requester        Agent kiro, sponsored by alice",
        'Reason           "the environment is stale" (not verified)',
        "Resources        PersistentVolumeClaim: payments/data (10 GiB)",
        "                 Load balancer: payments/front (192.0.2.1)",
        "                 Pod: web-0, web-1 and 1 more (3)",
        "                 Service: 1",
        "                 Secret: workloads use tls",
        "Labels           env=production",
        "                 team=billing",
        "Username         system:serviceaccount:agents:kiro",
        "Other requests   1 rejected, by the same requester",
        "Can approve      bob, carol",
        f"Request          {PAYMENTS}",
    ]
    assert statement == f"{build_change_request().statement}\n"


def test_show_continues_after_a_name_that_matches_no_request(capsys):
    desk = FakeReviewKubectl(build_change_request())
    assert (
        show_change_requests(desk, desk.build_redirected_terminal(), ["gone", "payments"], NOW) == 1
    )
    assert "Delete namespace payments on prod-eu-1" in desk.shown
    assert "error: No change request has 'gone' in its name." in capsys.readouterr().err


def test_show_escapes_the_username_in_its_field_selector():
    requester = Requester("CN=dave,O=a\\b", "CN=dave,O=a\\b")
    desk = FakeReviewKubectl(build_change_request(requester=requester))
    earlier = {"metadata": {"name": "earlier"}, "status": {"outcome": "Rejected"}}
    selector = r"--field-selector=spec.requester.username=CN\=dave\,O\=a\\b"
    desk.answers["get", "changerequests.kube-countersign.dev", selector] = {"items": [earlier]}
    assert show_change_requests(desk, desk.build_redirected_terminal(), ["payments"], NOW) == 0
    assert "Other requests   1 rejected" in desk.shown


def test_show_prints_the_changed_fields_of_a_request():
    change = Change("", f"sha256:{'1' * 64}", ('spec.usernames: absent -> ["erin@example.com"]',))
    target = Target("kube-countersign.dev", "v1alpha1", "reviewers", "erin")
    desk = FakeReviewKubectl(
        build_change_request(operation="CREATE", target=target, change=change, losses=Losses())
    )
    show_change_requests(desk, desk.build_redirected_terminal(), ["payments"], NOW)
    assert "Create Reviewer erin on prod-eu-1" in desk.shown
    assert 'Changes       spec.usernames: absent -> ["erin@example.com"]\n' in desk.shown
    assert "Deletes" not in desk.shown


def test_show_reports_that_a_change_removes_protection_even_if_the_diff_is_truncated():
    before = {"metadata": {"labels": {"tier": "prod"}}}
    after = {"metadata": {"labels": {f"a{number:02}": "tidy" for number in range(20)}}}
    change = Change(f"sha256:{'1' * 64}", f"sha256:{'2' * 64}", format_change_lines(before, after))
    desk = FakeReviewKubectl(
        build_change_request(
            operation="UPDATE", environments=("payments-prod",), change=change, losses=Losses()
        )
    )
    show_change_requests(desk, desk.build_redirected_terminal(), ["payments"], NOW)
    facts = desk.shown.partition("\n\n")[0]
    assert "tier" not in facts
    assert facts.splitlines()[3:6] == [
        "Warning       Looks like production: ProtectedEnvironment payments-prod",
        "              Removes protection: The namespace leaves ProtectedEnvironment payments-prod.",
        "              Partly hidden: The change is too long to show in full. Reject it, and ask for smaller changes.",
    ]


def test_show_does_not_describe_a_withdrawn_request_as_expired():
    desk = FakeReviewKubectl(build_change_request())
    document = desk.objects["changerequests", "", PAYMENTS]
    document["metadata"]["annotations"] = {"kube-countersign.dev/withdrawn-by": "alice"}
    desk.set_status(PAYMENTS, outcome="Expired", message="It was withdrawn by alice.")
    show_change_requests(desk, desk.build_redirected_terminal(), [PAYMENTS], NOW)
    assert desk.shown.splitlines()[1].split() == ["Status", "Withdrawn"]


@pytest.mark.parametrize(("output", "parse"), [("json", json.loads), ("yaml", yaml.safe_load)])
def test_output_is_the_object_for_one_name_and_a_list_for_several(capsys, output, parse):
    desk = FakeReviewKubectl(build_change_request(), build_namespace_deletion_request("shop", 1))
    stored = desk.objects["changerequests", "", PAYMENTS]
    assert print_documents(desk, ["payments"], output) == 0
    assert parse(capsys.readouterr().out) == stored
    assert print_documents(desk, ["payments", "gone"], output) == 1
    assert parse(capsys.readouterr().out) == {"apiVersion": "v1", "kind": "List", "items": [stored]}


@pytest.mark.parametrize(
    "reason",
    [
        "ok\nDeletes   nothing",
        "ok \x1b[2K\rDeletes   nothing",
        f"ok {'世' * 60} Deletes nothing",
    ],
)
def test_requesters_reason_text_cannot_imitate_a_line_of_shows_own_output(reason, monkeypatch):
    monkeypatch.setenv("COLUMNS", "60")
    desk = FakeReviewKubectl(build_change_request())
    desk.objects["changerequests", "", PAYMENTS]["metadata"]["annotations"] = {REASON: reason}
    show_change_requests(desk, desk.build_interactive_terminal(), [PAYMENTS], NOW)
    facts = desk.shown.partition("\n\n")[0]
    [lost] = [line for line in facts.splitlines() if "Deletes" in line[:15]]
    assert "2 volumes" in lost
    plain = re.sub("\x1b\\[\\d+m", "", facts)
    assert "\x1b" not in plain
    assert max(len(line) + line.count("世") for line in plain.splitlines()) <= 60
