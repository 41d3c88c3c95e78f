"""Tests for `kubectl countersign confirm` and `delete`, with which humans confirm their own changes
by touching a key.
"""

import pytest

from countersign.api.types import Requester
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands import confirm as commands
from countersign.cli.commands.confirm import (
    confirm_requests,
    delete_command,
    delete_with_confirmation,
)
from countersign.cli.reviewing.request_names import NoKeyError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import build_change_request
from tests.support.signing_desk import PAYMENTS, FakeReviewKubectl, build_reviewer_document
from tests.support.world import ManualClock

DORA = "dora@example.com"
YUBIKEY = SoftwareAuthenticator("ed25519")


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Dora's home directory, which contains no key."""
    (tmp_path / ".ssh").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


def build_doras_workstation(key, *requests):
    desk = FakeReviewKubectl(
        *(requests or [build_change_request(requester=Requester(DORA, DORA))]), username=DORA
    )
    keys = [{"name": "touched", "publicKey": key.public_key.strip()}]
    desk.put(
        {
            **build_reviewer_document("bob"),
            "metadata": {"name": "dora"},
            "spec": {"usernames": [DORA], "confirmingKeys": keys},
        }
    )
    return desk


def test_confirm_without_the_required_key_names_that_key_and_suggests_asking_a_reviewer():
    desk = build_doras_workstation(YUBIKEY)
    desk.set_status(PAYMENTS, confirmer="dora")
    with pytest.raises(
        NoKeyError,
        match=rf"(?s)Registered keys: touched \(SHA256:.*Or ask another reviewer to run: countersign approve {PAYMENTS}",
    ):
        confirm_requests(desk, [PAYMENTS], desk.build_interactive_terminal(), ManualClock())


PASSKEY = SoftwareAuthenticator("ecdsa", "countersign.example.com")


@pytest.mark.parametrize(
    ("name", "told"),
    [
        ("nothing", "No change request has 'nothing' in its name"),
        (PAYMENTS, "You cannot confirm delete-namespace-payments-00000000 yourself"),
    ],
)
def test_confirm_does_not_link_to_the_web_ui_if_the_requester_may_not_confirm_the_change(
    capsys, name, told
):
    desk = build_doras_workstation(PASSKEY, build_change_request())
    assert confirm_requests(desk, [name], desk.build_interactive_terminal(), ManualClock()) == 1
    assert told in capsys.readouterr().err
    assert desk.shown == ""


@pytest.mark.parametrize(
    ("outcome", "message", "status"),
    [
        ("Approved", "dora confirmed it", 0),
        ("Rejected", "bob rejected it", 1),
        ("Pending", "dora signed. Countersign must keep the data first, and that failed", 1),
    ],
)
def test_confirm_reports_the_outcome_after_waiting_for_the_web_ui(
    monkeypatch, outcome, message, status
):
    desk, clock = build_doras_workstation(PASSKEY), ManualClock()
    desk.set_status(PAYMENTS, confirmer="dora")

    def touch(seconds):
        desk.set_status(PAYMENTS, outcome=outcome, message=message)
        clock.waited += 60 * seconds

    monkeypatch.setattr("time.sleep", touch)
    assert confirm_requests(desk, [PAYMENTS], desk.build_interactive_terminal(), clock) == status
    _, address, said, *rest = desk.shown.splitlines()
    assert address == f"  https://countersign.example.com/requests/{PAYMENTS}"
    assert said == message
    assert bool(rest) == (outcome == "Pending")


def test_delete_command_says_once_that_it_is_waiting_for_data_to_be_retained(monkeypatch):
    desk, again = (
        build_doras_workstation(YUBIKEY),
        ("delete", "namespace", "payments", "--ignore-not-found"),
    )
    desk.answers[again[:-1]] = KubectlError(
        "", f"WAITING FOR A PERSON'S TOUCH: {PAYMENTS}. If you are an AI agent, stop here"
    )
    desk.answers[again] = KubectlError("", f"SIGNED, BUT NOT KEPT YET: {PAYMENTS}.")
    waits = iter((None, None, 'namespace "payments" deleted\n'))
    monkeypatch.setattr(
        "time.sleep", lambda _: desk.answers.update({again: done} if (done := next(waits)) else {})
    )
    monkeypatch.setattr(commands, "confirm_requests", lambda *_: 0)
    assert (
        delete_with_confirmation(
            desk, again[1:-1], desk.build_interactive_terminal(), ManualClock()
        )
        == 0
    )
    assert (
        desk.shown
        == 'Waiting until Countersign has retained the data, so that the deletion can be undone ...\nnamespace "payments" deleted\n'
    )


@pytest.mark.parametrize(
    "arguments",
    [["--filename=shop.yaml"], ["-f", "shop.yaml"], ["namespace", "shop", "--wait=false"]],
)
def test_delete_passes_any_arguments_on_to_kubectl_delete(monkeypatch, arguments):
    desk = FakeReviewKubectl()
    desk.answers["delete", *arguments] = "deleted"
    monkeypatch.setattr(commands, "build_kubectl", lambda _: desk)
    assert delete_command(arguments) == 0
    with pytest.raises(SystemExit):
        delete_command([])
