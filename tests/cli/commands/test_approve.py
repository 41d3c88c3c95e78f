"""`kubectl countersign approve` and `reject`: signed by the real ssh-keygen, judged by the
webhook's own rule.
"""

import io
import os
import subprocess
import sys
from dataclasses import replace

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Losses, Meta, Requester, Target
from countersign.cli.commands.approve import sign_all
from countersign.cli.request_names import NoKeyError
from countersign.cli.terminal import NoTerminalError, Terminal
from countersign.kube.errors import CountersignError
from tests.controlplane.paths import ROOT
from tests.support.conversation import CTRL_C, converse
from tests.support.objects import HOUR, NOW, change_request, key_of
from tests.support.signing_desk import PAYMENTS, Desk, asked, key_file, reviewer

pytestmark = pytest.mark.usefixtures("home")


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Bob's: his registered key, and one more."""
    ssh = tmp_path / ".ssh"
    ssh.mkdir()
    key_file(ssh, "a-private-one")
    key_file(ssh, "bob")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return tmp_path


def approve(desk, *typed, names=("payments",), terminal=None, **more):
    return sign_all(
        ReviewerVerdict.APPROVE,
        names,
        desk,
        terminal or desk.typing(*typed),
        NOW,
        patience=0,
        **more,
    )


def refusal(capsys, desk, *typed, names=("payments",)):
    """What a person is told who cannot approve."""
    assert approve(desk, *typed, names=names) == 1
    assert not desk.written
    return capsys.readouterr().err


@pytest.mark.parametrize("typed", ["", "y", "yes", "payment", "Payments"])
def test_what_loses_data_takes_its_exact_name(typed):
    desk = Desk(change_request())
    assert approve(desk, typed) == 1
    assert ("That is not the target's name" in desk.shown) == bool(typed)
    assert "Nothing was approved." in desk.shown
    assert not desk.written


@pytest.mark.parametrize(("typed", "status"), [("y", 0), ("payments", 0), ("", 1), ("shop", 1)])
def test_what_loses_nothing_takes_a_yes(typed, status):
    desk = Desk(change_request(losses=Losses(0, 0))).harmless()
    assert approve(desk, typed) == status
    assert len(desk.written) == 1 - status


def test_a_definition_takes_its_objects_along_uncounted():
    target = Target(
        "apiextensions.k8s.io", "v1", "customresourcedefinitions", "databases.example.com", uid="1"
    )
    desk = Desk(change_request(losses=Losses(), target=target))
    assert approve(desk, "y") == 1
    assert approve(desk, "databases.example.com") == 0


_PROGRAM = """
import sys
from countersign.__main__ import main
from countersign.cli.commands import approve as verdict
from tests.support.objects import change_request
from tests.support.signing_desk import Desk

desk = Desk(change_request())
verdict.kubectl_of = lambda _: desk
status = main(["approve", "payments"])
print("Approvals:", len(desk.written))
sys.exit(status)
"""


def converse_about_payments(home, *answers):
    """The whole program at a real terminal; only kubectl is a fake."""
    return converse(
        [sys.executable, "-c", _PROGRAM],
        answers,
        folder=ROOT,
        env={"PATH": os.environ["PATH"], "HOME": str(home)},
    )


def test_ctrl_c_leaves_nothing_behind(home):
    ran = converse_about_payments(home, ("type the name of the target: ", CTRL_C))
    assert ran.code == 130, ran.text
    assert "Interrupted." in ran.text
    assert "Approvals: 0" in ran.text


@pytest.mark.parametrize(("passphrase", "code", "approvals"), [("secret", 0, 1), ("wrong", 1, 0)])
def test_ssh_keygen_asks_for_the_passphrase(home, passphrase, code, approvals):
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-N", "secret", "-f", home / ".ssh/id_bob"],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    ran = converse_about_payments(
        home, ("type the name of the target: ", "payments"), ("Enter passphrase", passphrase)
    )
    assert ran.code == code, ran.text
    assert ("ssh-keygen did not sign, so nothing was sent" in ran.text) == (code == 1)
    assert f"Approvals: {approvals}" in ran.text


def test_nobody_approves_without_a_terminal():
    desk = Desk(change_request())
    with pytest.raises(NoTerminalError):
        approve(desk, terminal=Terminal(io.StringIO(), io.StringIO("payments\n")))
    assert not desk.written


def test_a_claim_is_named_as_it_is_shown_or_by_its_name():
    claim = Target(
        "",
        "v1",
        "persistentvolumeclaims",
        "data",
        "payments",
        "6b1f0000-0000-4000-8000-000000000002",
    )
    for typed, status in (("payments/data", 0), ("data", 0), ("payments", 1)):
        assert approve(Desk(change_request(target=claim)), typed) == status


def test_who_is_missing_gets_a_line():
    desk = Desk(change_request(required=2))
    assert approve(desk, "payments") == 0
    assert "1 of 2 so far" in desk.shown
    assert f"Ask carol to run:\n  countersign approve {PAYMENTS}\n" in desk.shown


def test_signed_already():
    """Whoever runs it again gets the line for the others again."""
    desk = Desk(change_request(required=2))
    approve(desk, "payments")
    assert approve(desk) == 0
    assert desk.shown.count(f"Ask carol to run:\n  countersign approve {PAYMENTS}\n") == 2
    assert len(desk.written) == 1


def test_others_have_signed_meanwhile():
    desk = Desk(change_request())
    desk.set_status(
        PAYMENTS, outcome="Approved", message="carol signed.", approvals=[{"reviewer": "carol"}]
    )
    assert approve(desk) == 0
    assert "no longer needs your review. carol signed." in desk.shown


@pytest.mark.parametrize("verdict", [ReviewerVerdict.APPROVE, ReviewerVerdict.REJECT])
def test_what_cannot_be_signed_leaves_the_others_their_turn(capsys, verdict):
    desk = Desk(
        asked("vault", 0x7B01D4AA, requester=Requester("kira", "kira", ("kira",), ("bob",))),
        change_request(),
    )
    names = ("gone", "vault", "payments")
    assert sign_all(verdict, names, desk, desk.typing("payments"), NOW, patience=0) == 1
    assert [each["spec"]["changeRequest"] for _, each in desk.written] == [PAYMENTS]
    told = capsys.readouterr().err
    assert "No change request has 'gone' in its name." in told
    assert f"bob cannot {verdict.lower()} delete-namespace-vault-7b01d4aa." in told


def test_a_part_of_several_names(capsys):
    other = asked("payments-v2", 0x7B01D4AA)
    told = refusal(capsys, Desk(change_request(), other))
    assert (
        told
        == f"error: 'payments' matches several change requests. Run the command again with one of these names:\n  {PAYMENTS}\n  {other.meta.name}\n"
    )
    assert "No change request has 'nothing'" in refusal(
        capsys, Desk(change_request()), names=("nothing",)
    )


def test_the_rules_refuse_in_the_webhook_s_words(capsys):
    """Nobody wrote a status yet, so the program cannot know early."""
    desk = Desk(
        replace(
            change_request(), expires_at=NOW, statement=change_request(expires_at=NOW).statement
        )
    )
    desk.set_status(PAYMENTS, outcome="Pending")
    assert "has ended: it expired at" in refusal(capsys, desk, "payments")


def test_more_would_be_lost_meanwhile():
    """Who types the old name reads the new request, and signs that."""
    later = change_request(
        round=2, losses=Losses(9, 1), meta=Meta("delete-namespace-payments-11111111", created=NOW)
    )
    desk = Desk(change_request(), later)
    assert approve(desk, "payments", names=(PAYMENTS,)) == 0
    assert "9 volumes" in desk.shown
    assert "2: an earlier request for this change has ended" in desk.shown
    assert [each["spec"]["changeRequest"] for _, each in desk.written] == [later.meta.name]


def test_ended_meanwhile():
    desk = Desk(change_request(expires_at=NOW - HOUR))
    assert approve(desk) == 1
    assert "its state is Expired. It expired at 2026-11-22T11:00:00Z." in " ".join(
        desk.shown.split()
    )


def test_a_sponsor_hears_it_before_typing(home, capsys):
    key_file(home / ".ssh", "alice")
    desk = Desk(change_request(), username="alice@example.com")
    assert f"alice cannot approve {PAYMENTS}. Ask an eligible reviewer: bob, carol." in refusal(
        capsys, desk
    )


@pytest.mark.parametrize("username", ["system:serviceaccount:agents:kiro", "mallory@example.com"])
def test_an_agent_or_a_stranger_signs_nothing_with_bob_s_key(username):
    desk = Desk(change_request(), username=username)
    with pytest.raises(
        CountersignError, match=f"authenticated as {username}, and no Reviewer has this username"
    ):
        approve(desk, "payments")
    assert not desk.written


def test_no_registered_key(home):
    for half in ("id_bob", "id_bob.pub"):
        (home / ".ssh" / half).unlink()
    (home / ".ssh/id_old.pub").symlink_to("/Volumes/backup/id_old.pub")
    with pytest.raises(
        NoKeyError,
        match=r"(?s)registered for Reviewer bob.*laptop \(SHA256:.*SSH_AUTH_SOCK.*\n\S+/id_old.pub cannot be read",
    ):
        approve(Desk(change_request()), "payments")


def test_a_registered_key_whose_private_half_is_elsewhere(home):
    (home / ".ssh/id_a-private-one").unlink()
    body = reviewer("bob")
    body["spec"]["keys"].insert(
        0, {"name": "desktop", "publicKey": key_of("a-private-one").public_key}
    )
    desk = Desk(change_request())
    desk.put(body)
    assert approve(desk, "payments") == 0


def test_a_key_named_by_hand(home):
    other = home / "elsewhere"
    other.mkdir()
    for half in ("id_bob", "id_bob.pub"):
        (home / ".ssh" / half).unlink()
    assert approve(Desk(change_request()), "payments", key=key_file(other, "bob")) == 0
    carols = key_file(other, "carol")
    desk = Desk(change_request())
    with pytest.raises(
        NoKeyError,
        match=r"id_carol is not registered for Reviewer bob, or has expired\. Registered keys: laptop",
    ):
        approve(desk, "payments", key=carols)
    carols.with_suffix(".pub").unlink()
    with pytest.raises(NoKeyError, match="is not registered for Reviewer bob"):
        approve(desk, "payments", key=carols)
    assert desk.shown == "", "nothing was asked"
    with pytest.raises(CountersignError, match="There is no key file"):
        approve(desk, "payments", key=other / "nothing")


@pytest.mark.parametrize(
    ("forged", "words"),
    [
        (
            {"statement": change_request().statement.replace("payments", "scratch")},
            "contradicts its other fields. Do not approve it",
        ),
        ({"losses": {"volumes": 0, "loadBalancers": 0}}, "contradicts its other fields"),
        (
            {"target": {"group": "", "version": "v1", "resource": "namespaces", "name": "scratch"}},
            "contradicts its other fields",
        ),
        ({"target": {"name": "scratch"}}, "does not know all fields"),
        ({"news": 1}, "Update it"),
    ],
)
def test_a_statement_that_says_something_else(capsys, forged, words):
    desk = Desk(change_request())
    desk.objects["changerequests", "", PAYMENTS]["spec"] |= forged
    assert words in refusal(capsys, desk, "payments", "scratch", "y")


def test_an_expired_key_is_not_taken(home):
    desk = Desk(change_request())
    body = reviewer("bob")
    body["spec"]["keys"][0]["notAfter"] = "2026-01-01T00:00:00Z"
    desk.put(body)
    with pytest.raises(
        NoKeyError, match=r"No key on this machine is registered for Reviewer bob.*until 2026-01-01"
    ):
        approve(desk, "payments")


def test_a_rejection_says_why():
    desk = Desk(change_request())
    assert (
        sign_all(
            ReviewerVerdict.REJECT, ["payments"], desk, desk.typing("it is live"), NOW, patience=0
        )
        == 0
    )
    assert 'bob rejected it: "it is live"' in desk.shown
    assert desk.written[0][1]["metadata"]["name"] == f"{PAYMENTS}-bob-rejects"


def test_a_script_that_rejects_hears_of_the_comment():
    desk = Desk(change_request())
    with pytest.raises(NoTerminalError, match="--comment TEXT"):
        sign_all(ReviewerVerdict.REJECT, ["payments"], desk, desk.printing(), NOW, patience=0)
    assert not desk.approvals


def test_an_approval_is_withdrawn_by_a_rejection():
    desk = Desk(change_request())
    approve(desk, "payments")
    terminal = Terminal(io.StringIO(), io.StringIO())
    assert (
        sign_all(
            ReviewerVerdict.REJECT, ["payments"], desk, terminal, NOW, comment="no", patience=0
        )
        == 0
    )
    assert desk.objects["changerequests", "", PAYMENTS]["status"]["outcome"] == "Rejected"


def test_the_name_of_the_approval_is_taken():
    """Somebody else has used it, or the person's own Approval there does not count any more."""
    desk = Desk(change_request())
    desk.put(
        {
            "apiVersion": "v1",
            "kind": "Approval",
            "metadata": {"name": f"{PAYMENTS}-bob"},
            "spec": {},
        }
    )
    assert approve(desk, "payments") == 0
    assert desk.written[0][1]["metadata"]["name"].startswith(f"{PAYMENTS}-bob-")


def test_a_long_name_is_cut():
    long = f"delete-namespace-{'a' * 215}.{'b' * 11}-00000000"
    desk = Desk(change_request(meta=Meta(long, created=NOW)))
    assert approve(desk, "payments", names=(long,)) == 0
    name = desk.written[0][1]["metadata"]["name"]
    assert len(name) <= 253
    assert name.startswith(f"delete-namespace-{'a' * 215}")


def test_the_operator_is_asleep():
    desk = Desk(change_request())
    desk.operator_works = False
    assert approve(desk, "payments") == 0
    assert "The operator has not counted it yet" in desk.shown


def test_who_comes_after_the_names_of_a_long_list_can_sign():
    desk = Desk(change_request())
    desk.set_status(PAYMENTS, eligibleReviewers=["alma", "anna", "and 80 more"])
    assert approve(desk, "payments") == 0
