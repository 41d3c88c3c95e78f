"""`kubectl countersign approve A B C`: one list, one answer, one signature, judged by the webhook's
own rule.
"""

from unittest.mock import Mock

import pytest

from countersign.api.names import ANNOTATION_REASON
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Change, Losses, Requester, Target
from countersign.cli.commands import signing
from countersign.cli.commands.approve import sign_all
from countersign.cli.kubectl import KubectlError
from tests.support.objects import NOW
from tests.support.signing_desk import Desk, asked, key_file, looked_at

pytestmark = pytest.mark.usefixtures("home")
DIGEST = f"sha256:{7:064x}"


@pytest.fixture
def home(tmp_path, monkeypatch):
    (tmp_path / ".ssh").mkdir()
    key_file(tmp_path / ".ssh", "bob")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setenv("COLUMNS", "120")
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return tmp_path


@pytest.fixture
def signed(monkeypatch):
    """The signature namespace of each run of ssh-keygen."""
    runs = []
    real = signing.sign

    def sign(text, namespace, key):
        runs.append(namespace.partition("@")[0])
        return real(text, namespace, key)

    monkeypatch.setattr(signing, "sign", sign)
    return runs


def previews(count, **fields):
    return [asked(f"preview-{number}", number, **fields) for number in range(count)]


def decide(desk, *typed, names, verdict=ReviewerVerdict.APPROVE):
    return sign_all(verdict, names, desk, desk.typing(*typed), NOW, patience=0)


def approved(desk):
    return sorted(
        name
        for name in desk.requests
        if desk.objects["changerequests", "", name]["status"]["outcome"] == "Approved"
    )


def test_22_previews_take_one_answer_and_one_signature(signed):
    requests = previews(22, losses=Losses(1, 0))
    desk = Desk(*requests).harmless()
    desk.objects["changerequests", "", requests[0].meta.name]["metadata"]["annotations"] = {
        ANNOTATION_REASON: "stale"
    }
    assert decide(desk, "22", names=tuple(f"{number:08x}" for number in range(22))) == 0
    assert signed == ["approve-list"]
    assert approved(desk) == sorted(desk.requests)
    assert desk.shown.count("[y/N]") == 1
    shown = [" ".join(line.split()) for line in desk.shown.splitlines()]
    assert shown[:4] == [
        "22 requests by kiro on prod-eu-1",
        "1. Delete namespace preview-0",
        "Idle. 1 Deployment, restorable until 29 November.",
        'Reason: "stale"',
    ]
    assert shown[66:69] == [
        "Reason: none given",
        "Deletes Secrets: cannot be listed.",
        "Requester Agent kiro, sponsored by alice",
    ]
    assert desk.shown.count("can now run the same command again, until") == 1


@pytest.mark.parametrize("typed", ["", "n", "21", "preview-0"])
def test_any_other_answer_signs_nothing(signed, typed):
    desk = Desk(*previews(22)).harmless()
    assert decide(desk, typed, names=tuple(desk.requests)) == 1
    assert "Nothing was approved." in desk.shown
    assert not desk.written
    assert not signed


def test_what_loses_nothing_takes_a_yes():
    desk = Desk(*previews(2, losses=Losses(0, 0))).harmless()
    assert decide(desk, "y", names=tuple(desk.requests)) == 0
    assert approved(desk) == sorted(desk.requests)


@pytest.mark.parametrize("typed", ["payments", "", "y", "12", "preview-0"])
def test_a_target_in_use_comes_first_and_is_skipped_without_its_name(signed, typed):
    live = asked("payments", 0x77)
    desk = Desk(*previews(11), live).harmless()
    desk.set_status(live.meta.name, **looked_at("Serving", "3 of 3 pods ready"))
    is_named = typed == "payments"
    assert decide(desk, typed, "y", names=tuple(desk.requests)) == (not is_named)
    assert "payments" in desk.shown.splitlines()[1]
    assert (len(approved(desk)), live.meta.name in approved(desk)) == (11 + is_named, is_named)
    assert signed == ["approve-list"]


@pytest.mark.parametrize(
    ("typed", "signatures"), [("preview-api", ["approve", "approve-list"]), ("y", ["approve-list"])]
)
def test_production_is_approved_separately_and_only_by_its_name(signed, typed, signatures):
    production = asked("preview-api", 0x77)
    desk = Desk(*previews(2), production).harmless()
    desk.set_status(production.meta.name, **looked_at(labels={"env": "production"}))
    decide(desk, typed, "y", names=tuple(desk.requests))
    alone, _, batch = desk.shown.partition("2 requests by kiro")
    assert "Looks like production: label env=production" in alone
    assert "preview-api" not in batch
    assert (signed, production.meta.name in approved(desk)) == (signatures, typed != "y")


def test_no_to_the_last_question_signs_nothing_also_after_a_name():
    desk = Desk(*previews(2)).harmless()
    desk.set_status("delete-namespace-preview-1-00000001", **looked_at(protectedFromPeople=True))
    assert decide(desk, "preview-1", "n", names=tuple(desk.requests)) == 1
    assert not desk.written


@pytest.mark.parametrize(
    "answer",
    [
        'Error from server (InternalError): failed calling webhook "approvals.kube-countersign.dev": dial tcp: connection refused',
        'Error from server (Forbidden): admission webhook "policy.example.com" denied the request: dial tcp',
        'Error from server (Forbidden): approvals is forbidden: User "dial tcp" cannot create resource "approvals"',
    ],
)
def test_no_error_of_the_api_server_is_shown(capsys, monkeypatch, answer):
    desk = Desk(*previews(2)).harmless()
    monkeypatch.setattr(desk, "write", Mock(side_effect=KubectlError(answer, answer)))
    assert decide(desk, "y", names=tuple(desk.requests)) == 1
    said = capsys.readouterr().err
    assert ("your platform team" in said, "dial tcp" in said) == (True, False)


def test_what_this_person_cannot_sign_is_named_first_and_left_out(capsys):
    """Bob runs kira."""
    bobs = asked("vault", 0x77, requester=Requester("kira", "kira", ("kira",), ("bob",)))
    desk = Desk(bobs, *previews(2)).harmless()
    told = []
    terminal = desk.typing("2")
    ask = terminal.ask
    terminal.ask = lambda question: told.append(capsys.readouterr().err) or ask(question)
    assert (
        sign_all(ReviewerVerdict.APPROVE, tuple(desk.requests), desk, terminal, NOW, patience=0)
        == 1
    )
    assert "bob cannot approve delete-namespace-vault-00000077." in told[0]
    assert "vault" not in desk.shown
    assert len(approved(desk)) == 2


def test_of_several_requesters_each_line_names_its_own():
    kiras = asked("shop", 0x77, requester=Requester("kira", "kira", ("kira",), ("carol",)))
    desk = Desk(*previews(2), kiras).harmless()
    assert decide(desk, "3", names=tuple(desk.requests)) == 0
    row = desk.shown.partition("Delete namespace shop")[2].splitlines()[:3]
    assert row[2].strip() == "Requester: Agent kira, sponsored by carol"


PROTECTION = asked(
    "default",
    0x77,
    target=Target("kube-countersign.dev", "v1alpha1", "protectedenvironments", "default", uid="7"),
)
LEAVING = asked(
    "shop",
    0x77,
    operation="UPDATE",
    change=Change(DIGEST, DIGEST, ("metadata.labels.env: prod -> absent",)),
)


@pytest.mark.parametrize("alone", [PROTECTION, LEAVING])
def test_what_removes_protection_is_read_by_itself(signed, alone):
    desk = Desk(alone, *previews(2)).harmless()
    assert decide(desk, "2", "n", names=tuple(desk.requests)) == 1
    assert signed == ["approve-list"]
    assert len(approved(desk)) == 2


def scaled(lines):
    target = Target("apps", "v1", "deployments", "web", "shop", uid="9")
    return asked(
        "web",
        0x99,
        operation="UPDATE",
        target=target,
        change=Change(DIGEST, DIGEST, lines),
        losses=Losses(),
    )


def test_a_change_that_one_line_tells_is_in_the_list(signed):
    desk = Desk(scaled(("spec.replicas: 3 -> 0",)), *previews(1)).harmless()
    assert decide(desk, "2", names=tuple(desk.requests)) == 0
    assert signed == ["approve-list"]
    assert "Scale Deployment shop/web from 3 replicas to zero" in desk.shown


@pytest.mark.parametrize(
    "lines",
    [("spec.replicas: 3 -> 0", "and 7 more lines"), ("spec.template: x -> y (cut, 0123abcd)",)],
)
def test_a_change_that_is_shown_in_part_is_not(signed, lines):
    desk = Desk(scaled(lines), *previews(1)).harmless()
    assert decide(desk, "preview-0", "y", names=tuple(desk.requests)) == 0
    assert signed == ["approve", "approve"]


def test_one_reason_and_one_signature_reject_several(signed):
    desk = Desk(*previews(3)).harmless()
    assert (
        decide(desk, "they are in use", names=tuple(desk.requests), verdict=ReviewerVerdict.REJECT)
        == 0
    )
    assert signed == ["reject-list"]
    assert {
        desk.objects["changerequests", "", name]["status"]["outcome"] for name in desk.requests
    } == {"Rejected"}


def test_who_is_missing_gets_one_line_for_all():
    desk = Desk(*previews(2, required=2)).harmless()
    assert decide(desk, "2", names=tuple(desk.requests)) == 0
    assert "Ask carol to run:\n  countersign approve 00000000 00000001\n" in desk.shown


def test_one_that_fails_is_told_and_the_others_count(capsys, monkeypatch):
    desk = Desk(*previews(3)).harmless()
    write = desk.write

    def refusing(verb, document, *arguments):
        if document["spec"]["changeRequest"].endswith("1"):
            raise KubectlError("preview-1 has ended.")
        return write(verb, document, *arguments)

    monkeypatch.setattr(desk, "write", refusing)
    assert decide(desk, "3", names=tuple(desk.requests)) == 1
    assert (
        capsys.readouterr().err
        == "error: delete-namespace-preview-1-00000001: preview-1 has ended.\n"
    )
    assert ("You approved 2 of 3 requests." in desk.shown, "has not counted" in desk.shown) == (
        True,
        False,
    )
    assert len(approved(desk)) == 2


def test_an_older_cluster_takes_no_list(capsys, monkeypatch):
    desk = Desk(*previews(2)).harmless()

    def refusing(*_):
        answer = 'Approval in version "v1alpha1" cannot be handled as a Approval: strict decoding error: unknown field "spec.statements"'
        raise KubectlError(answer, answer)

    monkeypatch.setattr(desk, "write", refusing)
    assert decide(desk, "2", names=tuple(desk.requests)) == 1
    assert (
        "does not accept one signature for several requests. Review each request separately."
        in capsys.readouterr().err
    )
