"""Tests for `kubectl countersign approve` and `reject`. The real ssh-keygen signs, and the
webhook's own code validates the Approval.
"""

import io
import os
import subprocess
import sys
from dataclasses import replace

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.status_types import Cause
from countersign.api.types import Losses, Meta, Requester, Target
from countersign.cli.commands.approve import sign_change_requests
from countersign.cli.console.terminal import NoTerminalError, Terminal
from countersign.cli.reviewing.request_names import NoKeyError
from countersign.kube.errors import CountersignError
from tests.controlplane.paths import ROOT
from tests.support.conversation import CTRL_C, run_in_terminal
from tests.support.objects import HOUR, NOW, build_change_request, get_software_key
from tests.support.signing_desk import (
    PAYMENTS,
    FakeReviewKubectl,
    build_namespace_deletion_request,
    build_reviewer_document,
    write_key_files,
)

pytestmark = pytest.mark.usefixtures("home")


@pytest.fixture
def home(tmp_path, monkeypatch):
    """Bob's home directory, with his registered key and one other key."""
    ssh = tmp_path / ".ssh"
    ssh.mkdir()
    write_key_files(ssh, "a-private-one")
    write_key_files(ssh, "bob")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return tmp_path


def approve(desk, *typed, names=("payments",), terminal=None, **more):
    return sign_change_requests(
        ReviewerVerdict.APPROVE,
        names,
        desk,
        terminal or desk.build_interactive_terminal(*typed),
        NOW,
        timeout_seconds=0,
        **more,
    )


def approve_expecting_error(capsys, desk, *typed, names=("payments",)):
    """Returns the error shown to a user who cannot approve."""
    assert approve(desk, *typed, names=names) == 1
    assert not desk.written
    return capsys.readouterr().err


@pytest.mark.parametrize("name", ["", "changerequest/"])
def test_empty_name_does_not_select_the_only_open_request(capsys, name):
    desk = FakeReviewKubectl(build_change_request())
    assert "A NAME is empty" in approve_expecting_error(capsys, desk, "payments", names=[name])


@pytest.mark.parametrize("typed", ["", "y", "yes", "payment", "Payments"])
def test_approving_data_loss_requires_typing_the_exact_target_name(typed):
    desk = FakeReviewKubectl(build_change_request())
    assert approve(desk, typed) == 1
    assert ("That is not the target's name" in desk.shown) == bool(typed)
    assert "Nothing was approved." in desk.shown
    assert not desk.written


@pytest.mark.parametrize(("typed", "status"), [("y", 0), ("payments", 0), ("", 1), ("shop", 1)])
def test_approving_a_change_that_destroys_no_data_requires_only_typing_yes(typed, status):
    desk = FakeReviewKubectl(build_change_request(losses=Losses(0, 0))).mark_all_harmless()
    assert approve(desk, typed) == status
    assert len(desk.written) == 1 - status


def test_approving_a_crd_deletion_requires_typing_its_name():
    target = Target(
        "apiextensions.k8s.io", "v1", "customresourcedefinitions", "databases.example.com", uid="1"
    )
    desk = FakeReviewKubectl(build_change_request(losses=Losses(), target=target))
    assert approve(desk, "y") == 1
    assert approve(desk, "databases.example.com") == 0


_PROGRAM = """
import sys
from countersign.__main__ import main
from countersign.cli.commands import approve
from tests.support.objects import build_change_request
from tests.support.signing_desk import FakeReviewKubectl

desk = FakeReviewKubectl(build_change_request())
approve.build_kubectl = lambda _: desk
status = main(["approve", "payments"])
print("Approvals:", len(desk.written))
sys.exit(status)
"""


def approve_in_real_terminal(home, *answers):
    """Runs the whole program in a real terminal. Only kubectl is a fake."""
    return run_in_terminal(
        [sys.executable, "-c", _PROGRAM],
        answers,
        folder=ROOT,
        env={"PATH": os.environ["PATH"], "HOME": str(home)},
    )


def test_ctrl_c_at_the_prompt_creates_no_approval(home):
    ran = approve_in_real_terminal(home, ("type the name of the target: ", CTRL_C))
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
    ran = approve_in_real_terminal(
        home, ("type the name of the target: ", "payments"), ("Enter passphrase", passphrase)
    )
    assert ran.code == code, ran.text
    assert ("ssh-keygen did not sign, so nothing was sent" in ran.text) == (code == 1)
    assert f"Approvals: {approvals}" in ran.text


def test_approve_requires_a_terminal():
    desk = FakeReviewKubectl(build_change_request())
    with pytest.raises(NoTerminalError):
        approve(desk, terminal=Terminal(io.StringIO(), io.StringIO("payments\n")))
    assert not desk.written


def test_pvc_target_can_be_typed_with_or_without_its_namespace():
    claim = Target(
        "",
        "v1",
        "persistentvolumeclaims",
        "data",
        "payments",
        "6b1f0000-0000-4000-8000-000000000002",
    )
    for typed, status in (("payments/data", 0), ("data", 0), ("payments", 1)):
        assert approve(FakeReviewKubectl(build_change_request(target=claim)), typed) == status


def test_approve_below_quorum_prints_a_command_for_other_reviewers():
    desk = FakeReviewKubectl(build_change_request(required=2))
    assert approve(desk, "payments") == 0
    assert "1 of 2 so far" in desk.shown
    assert f"Ask carol to run:\n  countersign approve {PAYMENTS}\n" in desk.shown


def test_approve_asks_only_for_the_team_that_is_missing():
    request = build_change_request(environments=("default", "owners", "security"))
    desk = FakeReviewKubectl(request).add_teams(owners="bob", security="sam")
    assert approve(desk, "payments") == 0
    before, _, after = " ".join(desk.shown.split()).partition("You approved it.")
    assert "Environment owners lacks 1 approval from team owners." in before
    assert "bob, sam " in before
    assert "UTC. Environment security lacks 1 approval from team security. Ask sam to run:" in after


def test_approve_names_the_missing_reviewers_of_each_request_in_a_batch():
    shop = build_namespace_deletion_request("shop", 1, environments=("default", "owners"))
    cards = build_namespace_deletion_request("cards", 2, environments=("default", "security"))
    desk = FakeReviewKubectl(shop, cards).add_teams(owners="pat", security="sam")
    desk.mark_all_harmless()
    assert approve(desk, "y", names=("shop", "cards")) == 0
    assert f"Ask pat to run:\n  countersign approve {shop.meta.name}\n" in desk.shown
    assert f"Ask sam to run:\n  countersign approve {cards.meta.name}\n" in desk.shown


def test_sponsor_is_referred_to_the_team_that_is_missing(capsys):
    request = build_change_request(environments=("default", "owners"))
    desk = FakeReviewKubectl(request, username="alice@example.com").add_teams(owners="pat")
    assert "Ask an eligible reviewer: pat.\n" in approve_expecting_error(capsys, desk)


def test_reviewer_whose_approval_would_not_help_can_still_reject():
    request = build_change_request(environments=("default", "owners"))
    desk = FakeReviewKubectl(request).add_teams(owners="pat")
    terminal = desk.build_interactive_terminal()
    status = sign_change_requests(
        ReviewerVerdict.REJECT, [PAYMENTS], desk, terminal, NOW, comment="live", timeout_seconds=0
    )
    assert status == 0
    assert 'bob rejected it: "live"' in desk.shown


def test_approve_asks_for_no_other_reviewer_while_only_the_retention_is_missing():
    desk = FakeReviewKubectl(build_change_request())
    desk.set_status(PAYMENTS, cause=Cause.RETENTION_FAILED.value, approvals=[{"reviewer": "bob"}])
    assert approve(desk, "payments") == 0
    assert "could not retain the data yet" in desk.shown
    assert "Ask carol" not in desk.shown


def test_approving_twice_creates_only_one_approval():
    """Running it again prints the command for the other reviewers again."""
    desk = FakeReviewKubectl(build_change_request(required=2))
    approve(desk, "payments")
    assert approve(desk) == 0
    assert desk.shown.count(f"Ask carol to run:\n  countersign approve {PAYMENTS}\n") == 2
    assert len(desk.written) == 1


@pytest.mark.parametrize("outcome", ["Expired", "Rejected"])
def test_approving_again_fails_if_the_request_has_ended_since(outcome):
    desk = FakeReviewKubectl(build_change_request())
    desk.set_status(PAYMENTS, outcome=outcome, message="It ended.", approvals=[{"reviewer": "bob"}])
    assert approve(desk) == 1
    assert "can no longer be approved" in desk.shown


def test_approve_says_when_others_have_already_approved():
    desk = FakeReviewKubectl(build_change_request())
    desk.set_status(
        PAYMENTS, outcome="Approved", message="carol signed.", approvals=[{"reviewer": "carol"}]
    )
    assert approve(desk) == 0
    assert "no longer needs your review. carol signed." in desk.shown


@pytest.mark.parametrize("verdict", [ReviewerVerdict.APPROVE, ReviewerVerdict.REJECT])
def test_request_that_cannot_be_approved_does_not_block_approving_the_others(capsys, verdict):
    desk = FakeReviewKubectl(
        build_namespace_deletion_request(
            "vault", 0x7B01D4AA, requester=Requester("kira", "kira", ("kira",), ("bob",))
        ),
        build_change_request(),
    )
    names = ("gone", "vault", "payments")
    assert (
        sign_change_requests(
            verdict,
            names,
            desk,
            desk.build_interactive_terminal("payments"),
            NOW,
            timeout_seconds=0,
        )
        == 1
    )
    assert [each["spec"]["changeRequest"] for _, each in desk.written] == [PAYMENTS]
    told = capsys.readouterr().err
    assert "No change request has 'gone' in its name." in told
    assert f"bob cannot {verdict.lower()} delete-namespace-vault-7b01d4aa." in told


def test_approve_fails_for_an_ambiguous_or_unknown_partial_name(capsys):
    other = build_namespace_deletion_request("payments-v2", 0x7B01D4AA)
    told = approve_expecting_error(capsys, FakeReviewKubectl(build_change_request(), other))
    assert (
        told
        == f"error: 'payments' matches several change requests. Run the command again with one of these names:\n  {PAYMENTS}\n  {other.meta.name}\n"
    )
    assert "No change request has 'nothing'" in approve_expecting_error(
        capsys, FakeReviewKubectl(build_change_request()), names=("nothing",)
    )


def test_approve_shows_the_webhooks_denial_of_the_approval(capsys):
    """The status does not show the expiry yet, so the CLI cannot detect it in advance."""
    desk = FakeReviewKubectl(
        replace(
            build_change_request(),
            expires_at=NOW,
            statement=build_change_request(expires_at=NOW).statement,
        )
    )
    desk.set_status(PAYMENTS, outcome="Pending")
    assert "has ended: it expired at" in approve_expecting_error(capsys, desk, "payments")


def test_approve_switches_to_the_newer_request_when_the_deletion_would_destroy_more():
    """A reviewer who types the old name is told the new one. Until the operator has ended the old
    request, they see the new one instead, and approve that.
    """
    later = build_change_request(
        round=2, losses=Losses(9, 1), meta=Meta("delete-namespace-payments-11111111", created=NOW)
    )
    desk = FakeReviewKubectl(build_change_request(), later)
    assert approve(desk, names=(PAYMENTS,)) == 1
    assert later.meta.name in desk.shown
    desk.set_status(PAYMENTS, outcome="Pending")
    assert approve(desk, "payments", names=(PAYMENTS,)) == 0
    assert "9 volumes" in desk.shown
    assert "2: an earlier request for this change has ended" in desk.shown
    assert [each["spec"]["changeRequest"] for _, each in desk.written] == [later.meta.name]


def test_reviewer_is_told_at_once_if_the_request_has_ended_instead(monkeypatch):
    desk = FakeReviewKubectl(build_change_request())
    monkeypatch.setattr(
        desk,
        "write_status",
        lambda: desk.set_status(PAYMENTS, outcome="Expired", message="Too late."),
    )
    assert approve(desk, "payments") == 0
    assert "Too late." in desk.shown


def test_expired_request_cannot_be_approved():
    desk = FakeReviewKubectl(build_change_request(expires_at=NOW - HOUR))
    assert approve(desk) == 1
    assert "its state is Expired. It expired at 2026-11-22 11:00:00 UTC." in " ".join(
        desk.shown.split()
    )


def test_sponsor_is_told_before_the_prompt_that_they_cannot_approve(home, capsys):
    write_key_files(home / ".ssh", "alice")
    desk = FakeReviewKubectl(build_change_request(), username="alice@example.com")
    assert (
        f"alice cannot approve {PAYMENTS}. Ask an eligible reviewer: bob, carol."
        in approve_expecting_error(capsys, desk)
    )


@pytest.mark.parametrize("username", ["system:serviceaccount:agents:kiro", "mallory@example.com"])
def test_agent_or_non_reviewer_cannot_approve_with_a_reviewers_key(username):
    desk = FakeReviewKubectl(build_change_request(), username=username)
    with pytest.raises(
        CountersignError, match=f"authenticated as {username}, and no Reviewer has this username"
    ):
        approve(desk, "payments")
    assert not desk.written


def test_approve_fails_without_a_registered_key_on_the_machine(home):
    for half in ("id_bob", "id_bob.pub"):
        (home / ".ssh" / half).unlink()
    (home / ".ssh/id_old.pub").symlink_to("/Volumes/backup/id_old.pub")
    with pytest.raises(
        NoKeyError,
        match=r"(?s)registered for Reviewer bob.*laptop \(SHA256:.*SSH_AUTH_SOCK.*\n\S+/id_old.pub cannot be read",
    ):
        approve(FakeReviewKubectl(build_change_request()), "payments")


def test_approve_skips_a_registered_key_whose_private_key_is_missing(home):
    (home / ".ssh/id_a-private-one").unlink()
    body = build_reviewer_document("bob")
    body["spec"]["keys"].insert(
        0, {"name": "desktop", "publicKey": get_software_key("a-private-one").public_key}
    )
    desk = FakeReviewKubectl(build_change_request())
    desk.put(body)
    assert approve(desk, "payments") == 0


def test_explicit_key_is_used_only_if_registered_for_the_reviewer(home):
    other = home / "elsewhere"
    other.mkdir()
    for half in ("id_bob", "id_bob.pub"):
        (home / ".ssh" / half).unlink()
    assert (
        approve(
            FakeReviewKubectl(build_change_request()), "payments", key=write_key_files(other, "bob")
        )
        == 0
    )
    carols = write_key_files(other, "carol")
    desk = FakeReviewKubectl(build_change_request())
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
            {"statement": build_change_request().statement.replace("payments", "scratch")},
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
def test_approve_fails_if_the_text_to_sign_does_not_match_the_requests_fields(
    capsys, forged, words
):
    desk = FakeReviewKubectl(build_change_request())
    desk.objects["changerequests", "", PAYMENTS]["spec"] |= forged
    assert words in approve_expecting_error(capsys, desk, "payments", "scratch", "y")


def test_approve_does_not_use_an_expired_key(home):
    desk = FakeReviewKubectl(build_change_request())
    body = build_reviewer_document("bob")
    body["spec"]["keys"][0]["notAfter"] = "2026-01-01T00:00:00Z"
    desk.put(body)
    with pytest.raises(
        NoKeyError, match=r"No key on this machine is registered for Reviewer bob.*until 2026-01-01"
    ):
        approve(desk, "payments")


def test_rejection_records_the_reviewers_comment():
    desk = FakeReviewKubectl(build_change_request())
    assert (
        sign_change_requests(
            ReviewerVerdict.REJECT,
            ["payments"],
            desk,
            desk.build_interactive_terminal("it is live"),
            NOW,
            timeout_seconds=0,
        )
        == 0
    )
    assert 'bob rejected it: "it is live"' in desk.shown
    assert desk.written[0][1]["metadata"]["name"] == f"{PAYMENTS}-bob-rejects"


def test_approver_who_rejects_waits_until_the_rejection_is_counted():
    desk = FakeReviewKubectl(build_change_request())
    approve(desk, "payments")
    desk.operator_works = False
    terminal = desk.build_interactive_terminal("enough")
    sign_change_requests(ReviewerVerdict.REJECT, [PAYMENTS], desk, terminal, NOW, timeout_seconds=0)
    assert "The operator has not counted it yet" in desk.shown


def test_reject_without_a_terminal_asks_for_the_comment_flag():
    desk = FakeReviewKubectl(build_change_request())
    with pytest.raises(NoTerminalError, match="--comment TEXT"):
        sign_change_requests(
            ReviewerVerdict.REJECT,
            ["payments"],
            desk,
            desk.build_redirected_terminal(),
            NOW,
            timeout_seconds=0,
        )
    assert not desk.approvals


def test_reviewer_can_withdraw_an_approval_by_rejecting():
    desk = FakeReviewKubectl(build_change_request())
    approve(desk, "payments")
    terminal = Terminal(io.StringIO(), io.StringIO())
    assert (
        sign_change_requests(
            ReviewerVerdict.REJECT,
            ["payments"],
            desk,
            terminal,
            NOW,
            comment="no",
            timeout_seconds=0,
        )
        == 0
    )
    assert desk.objects["changerequests", "", PAYMENTS]["status"]["outcome"] == "Rejected"


def test_approval_gets_a_name_suffix_if_its_name_is_taken():
    """Somebody else has used the name, or the reviewer's own Approval with that name no longer
    counts.
    """
    desk = FakeReviewKubectl(build_change_request())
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


def test_approval_name_is_truncated_to_253_characters():
    long = f"delete-namespace-{'a' * 215}.{'b' * 11}-00000000"
    desk = FakeReviewKubectl(build_change_request(meta=Meta(long, created=NOW)))
    assert approve(desk, "payments", names=(long,)) == 0
    name = desk.written[0][1]["metadata"]["name"]
    assert len(name) <= 253
    assert name.startswith(f"delete-namespace-{'a' * 215}")


def test_approve_says_when_the_operator_has_not_counted_the_approval():
    desk = FakeReviewKubectl(build_change_request())
    desk.operator_works = False
    assert approve(desk, "payments") == 0
    assert "The operator has not counted it yet" in desk.shown


def test_reviewer_omitted_from_the_truncated_list_of_eligible_reviewers_can_approve():
    desk = FakeReviewKubectl(build_change_request())
    desk.set_status(PAYMENTS, eligibleReviewers=["alma", "anna", "and 80 more"])
    assert approve(desk, "payments") == 0


def test_rejection_names_the_approved_request_that_would_still_delete_the_object():
    pvc = Target("", "v1", "persistentvolumeclaims", "orders", "payments", "uid-of-orders")
    rejected = build_change_request(target=pvc, meta=Meta("delete-orders-11111111", created=NOW))
    other_agent = Requester("other", "other", ("other",), ("alice",))
    desk = FakeReviewKubectl(build_change_request(requester=other_agent), rejected)

    def sign(verdict, name, *answers):
        terminal = desk.build_interactive_terminal(*answers)
        return sign_change_requests(
            verdict, [name], desk, terminal, NOW, comment="no", flags=["--context=prod"]
        )

    assert sign(ReviewerVerdict.APPROVE, PAYMENTS, "payments") == 0
    assert sign(ReviewerVerdict.REJECT, "11111111") == 0
    assert "payments/orders can still be deleted" in desk.shown
    assert desk.shown.endswith(f" reject {PAYMENTS} --context=prod\n")
