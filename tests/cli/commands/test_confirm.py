"""`kubectl countersign confirm` and `delete`: people let their own changes through by a touch."""

import pytest

from countersign.api.types import Requester
from countersign.cli.commands import confirm as commands
from countersign.cli.commands.confirm import confirm, delete, delete_command
from countersign.cli.kubectl import KubectlError
from countersign.cli.request_names import NoKeyError
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import change_request
from tests.support.signing_desk import PAYMENTS, Desk, reviewer
from tests.support.world import HandClock

DORA = "dora@example.com"
YUBIKEY = SoftwareAuthenticator("ed25519")


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Dora's, where there is no key."""
    (tmp_path / ".ssh").mkdir()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


def desk_of_dora(key, *requests):
    desk = Desk(*(requests or [change_request(requester=Requester(DORA, DORA))]), username=DORA)
    keys = [{"name": "touched", "publicKey": key.public_key.strip()}]
    desk.put(
        {
            **reviewer("bob"),
            "metadata": {"name": "dora"},
            "spec": {"usernames": [DORA], "confirmingKeys": keys},
        }
    )
    return desk


def test_whose_key_is_elsewhere_reads_which_one_it_is_and_who_else_can_help():
    desk = desk_of_dora(YUBIKEY)
    desk.set_status(PAYMENTS, confirmer="dora")
    with pytest.raises(
        NoKeyError,
        match=rf"(?s)Registered keys: touched \(SHA256:.*Or ask another reviewer to run: countersign approve {PAYMENTS}",
    ):
        confirm(desk, [PAYMENTS], desk.typing(), HandClock())


PASSKEY = SoftwareAuthenticator("ecdsa", "countersign.example.com")


@pytest.mark.parametrize(
    ("name", "told"),
    [
        ("nothing", "No change request has 'nothing' in its name"),
        (PAYMENTS, "You cannot confirm delete-namespace-payments-00000000 yourself"),
    ],
)
def test_nobody_is_sent_to_the_page_for_what_they_cannot_confirm(capsys, name, told):
    desk = desk_of_dora(PASSKEY, change_request())
    assert confirm(desk, [name], desk.typing(), HandClock()) == 1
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
def test_after_the_page_the_terminal_says_how_it_stands(monkeypatch, outcome, message, status):
    desk, clock = desk_of_dora(PASSKEY), HandClock()
    desk.set_status(PAYMENTS, confirmer="dora")

    def touch(seconds):
        desk.set_status(PAYMENTS, outcome=outcome, message=message)
        clock.waited += 60 * seconds

    monkeypatch.setattr("time.sleep", touch)
    assert confirm(desk, [PAYMENTS], desk.typing(), clock) == status
    _, address, said, *rest = desk.shown.splitlines()
    assert address == f"  https://countersign.example.com/requests/{PAYMENTS}"
    assert said == message
    assert bool(rest) == (outcome == "Pending")


def test_while_the_data_is_being_kept_the_terminal_says_so_once(monkeypatch):
    desk, again = desk_of_dora(YUBIKEY), ("delete", "namespace", "payments", "--ignore-not-found")
    desk.answers[again[:-1]] = KubectlError(
        "", f"WAITING FOR A PERSON'S TOUCH: {PAYMENTS}. If you are an AI agent, stop here"
    )
    desk.answers[again] = KubectlError("", f"SIGNED, BUT NOT KEPT YET: {PAYMENTS}.")
    waits = iter((None, None, 'namespace "payments" deleted\n'))
    monkeypatch.setattr(
        "time.sleep", lambda _: desk.answers.update({again: done} if (done := next(waits)) else {})
    )
    monkeypatch.setattr(commands, "confirm", lambda *_: 0)
    assert delete(desk, again[1:-1], desk.typing(), HandClock()) == 0
    assert (
        desk.shown
        == 'Waiting until Countersign has retained the data, so that the deletion can be undone ...\nnamespace "payments" deleted\n'
    )


@pytest.mark.parametrize(
    "arguments",
    [["--filename=shop.yaml"], ["-f", "shop.yaml"], ["namespace", "shop", "--wait=false"]],
)
def test_any_arguments_of_kubectl_delete_will_do(monkeypatch, arguments):
    desk = Desk()
    desk.answers["delete", *arguments] = "deleted"
    monkeypatch.setattr(commands, "kubectl_of", lambda _: desk)
    assert delete_command(arguments) == 0
    with pytest.raises(SystemExit):
        delete_command([])
