"""`kubectl countersign`: what waits, and for whom."""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.names import ANNOTATION_REASON
from countersign.api.types import Losses, Meta, Requester, Target
from countersign.cli.commands import list as pending
from countersign.cli.commands.list import list_command
from countersign.cli.kubectl import KubectlError
from countersign.presentation.batches import is_batchable
from countersign.presentation.request_view import read_request
from tests.support.objects import NOW, change_request
from tests.support.signing_desk import PAYMENTS, Desk, asked, looked_at, reviewer
from tests.support.world import HandClock, World

KIRA = Requester("kira", "kira", ("kira",), ("bob",))
BILLING = asked("billing", 0x7B01D4AA, requester=KIRA, losses=Losses(0, 0), required=2)


@pytest.fixture
def listed(monkeypatch, capsys):
    def run(desk, *arguments):
        monkeypatch.setattr(pending, "kubectl_of", lambda _: desk)
        monkeypatch.setattr(pending, "SystemClock", lambda: HandClock(World(NOW)))
        assert list_command(arguments) == 0
        return capsys.readouterr().out

    return run


def test_what_waits_for_me_comes_first(listed):
    desk = Desk(BILLING, change_request()).harmless()
    desk.set_status(PAYMENTS, **looked_at("Serving", lost="load balancer payments/web"))
    assert listed(desk).splitlines() == [
        "Waiting for you, bob:",
        "NAME                                USAGE   DELETES      REQUESTER  REASON  APPROVALS  EXPIRES",
        "delete-namespace-payments-00000000  In use  partly lost  kiro       -       0 of 1     24h",
        "",
        "To review it:",
        "  countersign approve delete-namespace-payments-00000000",
        "",
        "Waiting for other reviewers:",
        "NAME                               USAGE  DELETES     REQUESTER  REASON  APPROVALS  EXPIRES",
        "delete-namespace-billing-7b01d4aa  Idle   restorable  kira       -       0 of 2     24h",
    ]


def test_the_command_to_copy_signs_on_the_same_cluster(listed):
    shown = listed(Desk(change_request()), "--context", "prod", "--kubeconfig=my clusters")
    assert f"  countersign approve {PAYMENTS} --context=prod '--kubeconfig=my clusters'\n" in shown


def test_what_somebody_can_confirm_is_theirs(listed):
    desk = Desk(
        BILLING,
        change_request(requester=Requester("dora@example.com", "dora@example.com")),
        username="dora@example.com",
    )
    desk.put(
        {
            **reviewer("bob"),
            "metadata": {"name": "dora"},
            "spec": {"usernames": ["dora@example.com"]},
        }
    )
    desk.set_status(PAYMENTS, confirmer="dora")
    own, _, others = listed(desk).partition("\nWaiting for other reviewers:\n")
    assert own.startswith("Requested with your credentials, dora:\nNAME")
    assert own.endswith(
        f"\nIf you requested this, confirm it with your hardware key:\n  countersign confirm {PAYMENTS}\n"
    )
    assert "billing" in others


def test_only_the_latest_round_is_listed_also_of_another_version_of_the_api(listed):
    target = change_request().target
    newer = change_request(
        meta=Meta("delete-namespace-payments-11111111", created=NOW),
        target=replace(target, version="v2"),
        round=2,
    )
    shown = listed(Desk(change_request(), newer))
    assert ("payments-11111111" in shown, "payments-00000000" in shown) == (True, False)


def test_an_environment_has_come_to_require_more(listed):
    """The agent is told the same number."""
    desk = Desk(change_request())
    desk.set_status(PAYMENTS, quorum={"approved": 1, "required": 2})
    assert "  1 of 2  " in listed(desk)


def test_nothing_tells_an_agent_to_sign(listed):
    desk = Desk(change_request(), username="system:serviceaccount:agents:kiro")
    desk.answers["get", "reviewers.kube-countersign.dev"] = KubectlError(
        "no", "Error from server (Forbidden): …"
    )
    shown = listed(desk)
    assert "approve" not in shown
    assert shown.startswith("Waiting for other reviewers:\nNAME")


def test_other_errors_are_told(listed):
    desk = Desk(change_request())
    desk.answers["get", "reviewers.kube-countersign.dev"] = KubectlError("The API server is away.")
    with pytest.raises(KubectlError, match="away"):
        listed(desk)


def test_scripts_get_what_kubectl_prints(listed):
    desk = Desk(change_request())
    desk.answers[
        "get",
        "changerequests.kube-countersign.dev",
        "--field-selector=status.outcome=Pending",
        "-o",
        "name",
    ] = "one\n"
    assert listed(desk, "-o", "name") == "one\n"


def test_live_until_ctrl_c(monkeypatch, listed, capsys):
    desk, naps = Desk(change_request()), iter([None])

    def sleep(_):
        if next(naps, KeyboardInterrupt) is KeyboardInterrupt:
            raise KeyboardInterrupt
        desk.set_status(PAYMENTS, outcome="Rejected")

    monkeypatch.setattr("time.sleep", sleep)
    with pytest.raises(KeyboardInterrupt):
        listed(desk, "-w")
    first, _, then = capsys.readouterr().out.partition("No change requests")
    assert first.startswith("Waiting for you, bob:")
    assert then == " are waiting for approval.\n"


REFUSED = KubectlError(
    "refused",
    "The connection to the server shop:6443 was refused - did you specify the right host or port?",
)
FORBIDDEN = KubectlError("may not", "Error from server (Forbidden): …")


def test_watching_outlasts_an_outage_and_ends_where_trying_again_is_no_use(
    monkeypatch, listed, capsys
):
    desk, read = Desk(change_request()), Desk.read
    outages = iter([REFUSED, REFUSED, FORBIDDEN, None, *[FORBIDDEN] * 5])
    monkeypatch.setattr("time.sleep", lambda _: setattr(desk, "outage", next(outages)))

    def reading(*arguments):
        if outage := getattr(desk, "outage", None):
            raise outage
        return read(desk, *arguments)

    monkeypatch.setattr(desk, "read", reading)
    with pytest.raises(KubectlError, match="may not"):
        listed(desk, "-w")
    shown = capsys.readouterr().out
    assert shown.count("Retrying: refused\n") == 1
    assert shown.count("Waiting for you, bob:") == 2


@pytest.mark.parametrize(("last", "mine"), [("anna", True), ("dora", False)])
def test_who_comes_after_the_names_of_a_long_list_may_be_meant(listed, last, mine):
    desk = Desk(change_request())
    desk.set_status(PAYMENTS, eligibleReviewers=["alma", last, "and 80 more"])
    assert ("Waiting for you, bob:" in listed(desk)) is mine


def after(minutes):
    """When a request ends that was made so much later."""
    return NOW + timedelta(hours=24, minutes=minutes)


def test_what_belongs_together_has_one_command(listed):
    previews = [
        asked(f"preview-{number}", number, expires_at=after(number * 4)) for number in range(4)
    ]
    much_later = asked("shop", 0x77, expires_at=after(60))
    others = asked(
        "crm", 0x88, expires_at=after(1), requester=Requester("kira", "kira", ("kira",), ("alice",))
    )
    shown = listed(Desk(much_later, *previews, others).harmless())
    assert shown.count("together") == 1
    assert shown.endswith("together:\n  countersign approve 00000000 00000001 00000002 00000003\n")


def give_reason(desk, name, reason):
    desk.objects["changerequests", "", name]["metadata"]["annotations"] = {
        ANNOTATION_REASON: reason
    }


def test_no_command_is_suggested_for_unrelated_or_risky_requests(listed):
    desk = Desk(*(asked(f"app-{number}", number) for number in range(7))).harmless()
    names = list(desk.requests)
    desk.set_status(names[0], **looked_at("Running"))
    desk.set_status(names[1], **looked_at(labels={"env": "prod"}))
    desk.set_status(names[2], **looked_at(lost="load balancer app-2/web"))
    desk.set_status(names[3], impact={})
    desk.objects["changerequests", "", names[3]]["spec"]["losses"] = {}
    give_reason(desk, names[4], "another reason")
    assert listed(desk).endswith("together:\n  countersign approve 00000005 00000006\n")


@pytest.mark.parametrize(("width", "is_table"), [(60, False), (80, False), (140, True)])
def test_the_list_fits_the_terminal_and_keeps_every_fact(monkeypatch, width, is_table):
    monkeypatch.setenv("COLUMNS", str(width))
    monkeypatch.setenv("NO_COLOR", "1")
    desk = Desk(change_request())
    kept = "Kept for 7d after the deletion: 2 volumes, 500 GiB; every object in it."
    desk.set_status(PAYMENTS, **looked_at("Mounted", labels={"env": "prod"}) | {"kept": kept})
    give_reason(desk, PAYMENTS, "stale 世界\n" * 50)
    request = read_request(desk.objects["changerequests", "", PAYMENTS])
    pending.show_pending([request], "bob", desk.typing(), NOW)
    lines = desk.shown.splitlines()
    assert max(len(line) + 2 * line.count("世") for line in lines) <= width
    assert lines[1].startswith("NAME") is is_table
    facts = (
        PAYMENTS,
        "Looks like production",
        "In use",
        "500 GiB, restorable",
        "kiro",
        "stale",
    )
    places = [desk.shown.index(fact) for fact in facts]
    assert places == sorted(places)
    assert all(fact in desk.shown for fact in ("0 of 1", "24h"))


def test_one_namespace_is_one_piece_of_work(listed):
    claims = [
        asked(
            name,
            number,
            expires_at=after(number * 60),
            target=Target("", "v1", "persistentvolumeclaims", name, "shop", uid=name),
        )
        for number, name in enumerate(("data-0", "data-1"))
    ]
    assert "approve 00000000 00000001\n" in listed(Desk(*claims).harmless())


def test_a_change_of_protection_belongs_to_nothing(listed):
    setting = Target(
        "kube-countersign.dev", "v1alpha1", "protectedenvironments", "default", uid="7"
    )
    assert "together" not in listed(
        Desk(asked("shop", 1), asked("default", 2, target=setting)).harmless()
    )


def test_the_keys_of_forty_people_need_one_signature():
    """Of those who confirm their own changes. A key that signs for others is read alone."""
    key = (
        "spec.confirmingKeys.yubikey: absent -> SHA256:D9T3DWeVKCd26brA0bfwsI6ywlgW+Yll1hXzDTzxi0c"
    )
    registered = 'spec.usernames: absent -> ["dave@example.com"]'

    def fits(*lines, operation="CREATE"):
        target = {"group": "kube-countersign.dev", "resource": "reviewers", "name": "dave"}
        return is_batchable(
            read_request(
                {"spec": {"operation": operation, "target": target, "change": {"lines": lines}}}
            )
        )

    assert fits(registered, key)
    assert fits(key, operation="UPDATE")
    assert not fits(registered)
    assert not fits(registered, key, key.replace("confirmingKeys", "keys"))
    assert not fits(key, 'spec.usernames: added "root"', operation="UPDATE")
    assert not fits(key, "and 7 more lines")
