"""Tests for `kubectl countersign approve A B C`: one list, one prompt and one signature, validated
by the webhook's own code.
"""

from unittest.mock import Mock

import pytest

from countersign.api.names import ANNOTATION_REASON
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Change, Losses, Requester, Target
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands.approve import sign_change_requests
from countersign.cli.reviewing import submission
from tests.support.objects import NOW
from tests.support.signing_desk import (
    FakeReviewKubectl,
    build_namespace_deletion_request,
    build_reviewed_status,
    write_key_files,
)

pytestmark = pytest.mark.usefixtures("home")
DIGEST = f"sha256:{7:064x}"


@pytest.fixture
def home(tmp_path, monkeypatch):
    (tmp_path / ".ssh").mkdir()
    write_key_files(tmp_path / ".ssh", "bob")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setenv("COLUMNS", "120")
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return tmp_path


@pytest.fixture
def signed(monkeypatch):
    """Records the signature namespace of each ssh-keygen run."""
    runs = []
    real = submission.sign_request_text

    def sign(text, namespace, key):
        runs.append(namespace.partition("@")[0])
        return real(text, namespace, key)

    monkeypatch.setattr(submission, "sign_request_text", sign)
    return runs


def build_preview_requests(count, **fields):
    return [
        build_namespace_deletion_request(f"preview-{number}", number, **fields)
        for number in range(count)
    ]


def sign_requests(desk, *typed, names, verdict=ReviewerVerdict.APPROVE):
    return sign_change_requests(
        verdict, names, desk, desk.build_interactive_terminal(*typed), NOW, timeout_seconds=0
    )


def list_approved_requests(desk):
    return sorted(
        name
        for name in desk.requests
        if desk.objects["changerequests", "", name]["status"]["outcome"] == "Approved"
    )


def test_batch_of_22_requests_needs_one_answer_and_one_signature(signed):
    requests = build_preview_requests(22, losses=Losses(1, 0))
    desk = FakeReviewKubectl(*requests).mark_all_harmless()
    desk.objects["changerequests", "", requests[0].meta.name]["metadata"]["annotations"] = {
        ANNOTATION_REASON: "stale"
    }
    assert sign_requests(desk, "22", names=tuple(f"{number:08x}" for number in range(22))) == 0
    assert signed == ["approve-list"]
    assert list_approved_requests(desk) == sorted(desk.requests)
    assert desk.shown.count("[y/N]") == 1
    shown = [" ".join(line.split()) for line in desk.shown.splitlines()]
    assert shown[:4] == [
        "22 requests by kiro on prod-eu-1",
        "1. Delete namespace preview-0",
        "Idle. 1 Deployment, restorable until 2026-11-29.",
        'Reason: "stale"',
    ]
    assert shown[66:70] == [
        "Reason: none given",
        "Deletes Deleting custom resources, listed or not, can permanently delete data elsewhere, such as a database.",
        "Countersign cannot list Secrets. Assume that they are lost.",
        "Requester Agent kiro, sponsored by alice",
    ]
    assert desk.shown.count("can now run the same command again, until") == 1


@pytest.mark.parametrize("typed", ["", "n", "21", "preview-0"])
def test_wrong_answer_to_the_batch_prompt_signs_nothing(signed, typed):
    desk = FakeReviewKubectl(*build_preview_requests(22)).mark_all_harmless()
    assert sign_requests(desk, typed, names=tuple(desk.requests)) == 1
    assert "Nothing was approved." in desk.shown
    assert not desk.written
    assert not signed


def test_batch_that_destroys_no_data_requires_only_typing_yes():
    desk = FakeReviewKubectl(*build_preview_requests(2, losses=Losses(0, 0))).mark_all_harmless()
    assert sign_requests(desk, "y", names=tuple(desk.requests)) == 0
    assert list_approved_requests(desk) == sorted(desk.requests)


def build_application_desk(*targets):
    """Each target is a resource, its number of volumes, and more of its review. All are in use."""
    requests = [
        build_namespace_deletion_request(
            "shop",
            number,
            target=Target("", "v1", resource, f"part-{number}", namespace="shop", uid=str(number)),
            losses=Losses(volumes, 0),
        )
        for number, (resource, volumes, _) in enumerate(targets)
    ]
    desk = FakeReviewKubectl(*requests)
    for name, (_, _, review) in zip(desk.requests, targets, strict=True):
        desk.set_status(name, **build_reviewed_status("Mounted", "1 of 1 pod ready", **review))
    return desk


RUNNING = [("deployments", 0, {}), ("services", 0, {})]


def test_one_answer_confirms_the_running_workloads_and_services_of_an_application():
    desk = build_application_desk(*RUNNING * 12)
    assert sign_requests(desk, "y", names=tuple(desk.requests)) == 0
    assert len(list_approved_requests(desk)) == 24


def test_running_workload_alone_requires_its_name():
    desk = build_application_desk(RUNNING[0])
    assert sign_requests(desk, "y", names=tuple(desk.requests)) == 1


@pytest.mark.parametrize(
    "severe",
    [
        ("persistentvolumeclaims", 1, {}),
        ("statefulsets", 1, {}),
        ("services", 0, {"lost": "load balancer shop/front"}),
        ("deployments", 0, {"labels": {"env": "prod"}}),
        ("deployments", 0, {"protectedFromPeople": True}),
    ],
)
def test_yes_does_not_approve_the_severe_request_of_an_application(severe):
    desk = build_application_desk(severe, *RUNNING)
    assert sign_requests(desk, "y", "y", names=tuple(desk.requests)) == 1
    assert list_approved_requests(desk) == sorted(desk.requests)[1:]


@pytest.mark.parametrize("typed", ["payments", "", "y", "12", "preview-0"])
def test_namespace_in_use_is_listed_first_and_skipped_unless_the_reviewer_types_its_name(
    signed, typed
):
    live = build_namespace_deletion_request("payments", 0x77)
    desk = FakeReviewKubectl(*build_preview_requests(11), live).mark_all_harmless()
    desk.set_status(live.meta.name, **build_reviewed_status("Serving", "3 of 3 pods ready"))
    is_named = typed == "payments"
    assert sign_requests(desk, typed, "y", names=tuple(desk.requests)) == (not is_named)
    assert "payments" in desk.shown.splitlines()[1]
    assert (len(list_approved_requests(desk)), live.meta.name in list_approved_requests(desk)) == (
        12 if is_named else 11,
        is_named,
    )
    assert signed == ["approve-list"]


@pytest.mark.parametrize(
    ("typed", "signatures"), [("preview-api", ["approve", "approve-list"]), ("y", ["approve-list"])]
)
def test_production_namespace_is_approved_outside_the_batch_by_typing_its_name(
    signed, typed, signatures
):
    production = build_namespace_deletion_request("preview-api", 0x77)
    desk = FakeReviewKubectl(*build_preview_requests(2), production).mark_all_harmless()
    desk.set_status(production.meta.name, **build_reviewed_status(labels={"env": "production"}))
    sign_requests(desk, typed, "y", names=tuple(desk.requests))
    alone, _, batch = desk.shown.partition("2 requests by kiro")
    assert "Looks like production: label env=production" in alone
    assert "preview-api" not in batch
    assert (signed, production.meta.name in list_approved_requests(desk)) == (
        signatures,
        typed != "y",
    )


def test_no_at_the_final_prompt_signs_nothing_even_after_a_typed_name():
    desk = FakeReviewKubectl(*build_preview_requests(2)).mark_all_harmless()
    desk.set_status(
        "delete-namespace-preview-1-00000001", **build_reviewed_status(protectedFromPeople=True)
    )
    assert sign_requests(desk, "preview-1", "n", names=tuple(desk.requests)) == 1
    assert not desk.written


@pytest.mark.parametrize(
    "answer",
    [
        'Error from server (InternalError): failed calling webhook "approvals.kube-countersign.dev": dial tcp: connection refused',
        'Error from server (Forbidden): admission webhook "policy.example.com" denied the request: dial tcp',
        'Error from server (Forbidden): approvals is forbidden: User "dial tcp" cannot create resource "approvals"',
    ],
)
def test_batch_approval_hides_raw_api_server_errors(capsys, monkeypatch, answer):
    desk = FakeReviewKubectl(*build_preview_requests(2)).mark_all_harmless()
    monkeypatch.setattr(desk, "send_manifest", Mock(side_effect=KubectlError(answer, answer)))
    assert sign_requests(desk, "y", names=tuple(desk.requests)) == 1
    said = capsys.readouterr().err
    assert ("your platform team" in said, "dial tcp" in said) == (True, False)


def test_request_the_reviewer_cannot_approve_is_reported_and_left_out(capsys):
    """Bob is the sponsor of the agent kira."""
    bobs = build_namespace_deletion_request(
        "vault", 0x77, requester=Requester("kira", "kira", ("kira",), ("bob",))
    )
    desk = FakeReviewKubectl(bobs, *build_preview_requests(2)).mark_all_harmless()
    told = []
    terminal = desk.build_interactive_terminal("2")
    ask = terminal.prompt
    terminal.prompt = lambda question: told.append(capsys.readouterr().err) or ask(question)
    assert (
        sign_change_requests(
            ReviewerVerdict.APPROVE, tuple(desk.requests), desk, terminal, NOW, timeout_seconds=0
        )
        == 1
    )
    assert "bob cannot approve delete-namespace-vault-00000077." in told[0]
    assert "vault" not in desk.shown
    assert len(list_approved_requests(desk)) == 2


def test_batch_with_several_requesters_names_the_requester_on_each_line():
    kiras = build_namespace_deletion_request(
        "shop", 0x77, requester=Requester("kira", "kira", ("kira",), ("carol",))
    )
    desk = FakeReviewKubectl(*build_preview_requests(2), kiras).mark_all_harmless()
    assert sign_requests(desk, "3", names=tuple(desk.requests)) == 0
    row = desk.shown.partition("Delete namespace shop")[2].splitlines()[:3]
    assert row[2].strip() == "Requester: Agent kira, sponsored by carol"


PROTECTION = build_namespace_deletion_request(
    "default",
    0x77,
    target=Target("kube-countersign.dev", "v1alpha1", "protectedenvironments", "default", uid="7"),
)
LEAVING = build_namespace_deletion_request(
    "shop",
    0x77,
    operation="UPDATE",
    change=Change(DIGEST, DIGEST, ("metadata.labels.env: prod -> absent",)),
)


@pytest.mark.parametrize("alone", [PROTECTION, LEAVING])
def test_request_that_removes_protection_is_reviewed_outside_the_batch(signed, alone):
    desk = FakeReviewKubectl(alone, *build_preview_requests(2)).mark_all_harmless()
    assert sign_requests(desk, "2", "n", names=tuple(desk.requests)) == 1
    assert signed == ["approve-list"]
    assert len(list_approved_requests(desk)) == 2


def build_scale_request(lines):
    target = Target("apps", "v1", "deployments", "web", "shop", uid="9")
    return build_namespace_deletion_request(
        "web",
        0x99,
        operation="UPDATE",
        target=target,
        change=Change(DIGEST, DIGEST, lines),
        losses=Losses(),
    )


def test_change_that_fits_on_one_line_is_included_in_the_batch(signed):
    desk = FakeReviewKubectl(
        build_scale_request(("spec.replicas: 3 -> 0",)), *build_preview_requests(1)
    ).mark_all_harmless()
    assert sign_requests(desk, "2", names=tuple(desk.requests)) == 0
    assert signed == ["approve-list"]
    assert "Scale Deployment shop/web from 3 replicas to zero" in desk.shown


@pytest.mark.parametrize(
    "lines",
    [("spec.replicas: 3 -> 0", "and 7 more lines"), ("spec.template: x -> y (cut, 0123abcd)",)],
)
def test_change_that_does_not_fit_on_one_line_is_approved_outside_the_batch(signed, lines):
    desk = FakeReviewKubectl(
        build_scale_request(lines), *build_preview_requests(1)
    ).mark_all_harmless()
    assert sign_requests(desk, "preview-0", "y", names=tuple(desk.requests)) == 0
    assert signed == ["approve", "approve"]


def test_batch_rejection_needs_one_comment_and_one_signature(signed):
    desk = FakeReviewKubectl(*build_preview_requests(3)).mark_all_harmless()
    assert (
        sign_requests(
            desk, "they are in use", names=tuple(desk.requests), verdict=ReviewerVerdict.REJECT
        )
        == 0
    )
    assert signed == ["reject-list"]
    assert {
        desk.objects["changerequests", "", name]["status"]["outcome"] for name in desk.requests
    } == {"Rejected"}


def test_batch_below_quorum_prints_one_command_for_other_reviewers():
    desk = FakeReviewKubectl(*build_preview_requests(2, required=2)).mark_all_harmless()
    assert sign_requests(desk, "2", names=tuple(desk.requests)) == 0
    assert "Ask carol to run:\n  countersign approve 00000000 00000001\n" in desk.shown


def test_one_failed_approval_is_reported_and_the_rest_of_the_batch_counts(capsys, monkeypatch):
    desk = FakeReviewKubectl(*build_preview_requests(3)).mark_all_harmless()
    write = desk.send_manifest

    def refusing(verb, document, *arguments):
        if document["spec"]["changeRequest"].endswith("1"):
            raise KubectlError("preview-1 has ended.")
        return write(verb, document, *arguments)

    monkeypatch.setattr(desk, "send_manifest", refusing)
    assert sign_requests(desk, "3", names=tuple(desk.requests)) == 1
    assert (
        capsys.readouterr().err
        == "error: delete-namespace-preview-1-00000001: preview-1 has ended.\n"
    )
    assert ("You approved 2 of 3 requests." in desk.shown, "has not counted" in desk.shown) == (
        True,
        False,
    )
    assert len(list_approved_requests(desk)) == 2
