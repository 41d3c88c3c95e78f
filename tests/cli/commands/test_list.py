"""Tests for `kubectl countersign` without a subcommand, which lists the pending change requests and
who can approve them.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.names import ANNOTATION_REASON
from countersign.api.types import Losses, Meta, Requester, Target
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands import list as pending
from countersign.cli.commands.list import list_command
from countersign.presentation.batches import can_be_approved_in_batch
from countersign.presentation.request_view import parse_change_request_view
from tests.support.objects import NOW, build_change_request
from tests.support.signing_desk import (
    PAYMENTS,
    FakeReviewKubectl,
    build_namespace_deletion_request,
    build_reviewed_status,
    build_reviewer_document,
)
from tests.support.world import InMemoryCluster, ManualClock

KIRA = Requester("kira", "kira", ("kira",), ("bob",))
BILLING = build_namespace_deletion_request(
    "billing", 0x7B01D4AA, requester=KIRA, losses=Losses(0, 0), required=2
)


@pytest.fixture
def listed(monkeypatch, capsys):
    def run(desk, *arguments):
        monkeypatch.setattr(pending, "build_kubectl", lambda _: desk)
        monkeypatch.setattr(pending, "SystemClock", lambda: ManualClock(InMemoryCluster(NOW)))
        assert list_command(arguments) == 0
        return capsys.readouterr().out

    return run


@pytest.mark.parametrize(
    ("reviewer", "title"),
    [("sam", "Waiting for you, sam:"), ("bob", "Waiting for other reviewers:")],
)
def test_request_waits_only_for_the_team_that_is_missing(listed, reviewer, title):
    request = build_change_request(environments=("default", "security"))
    desk = FakeReviewKubectl(request, username=f"{reviewer}@example.com").add_teams(security="sam")
    shown = listed(desk)
    assert shown.startswith(title)
    assert "security" in shown


@pytest.mark.parametrize(
    ("requester", "title"),
    [
        (Requester("kiro", "kiro", ("kiro",), ("alice",)), "Waiting for you, bob:"),
        (KIRA, "Waiting for other reviewers:"),
        (Requester("bob", "bob"), "Waiting for other reviewers:"),
    ],
    ids=["uninvolved", "sponsor", "requester"],
)
def test_request_that_the_operator_has_not_seen_waits_for_whoever_is_not_involved(
    listed, requester, title
):
    desk = FakeReviewKubectl(build_change_request(requester=requester))
    desk.objects["changerequests", "", PAYMENTS]["status"] = {"outcome": "Pending"}  # the default
    assert listed(desk).startswith(title)


def test_requests_that_the_user_can_approve_are_listed_first(listed):
    desk = FakeReviewKubectl(BILLING, build_change_request()).mark_all_harmless()
    desk.set_status(PAYMENTS, **build_reviewed_status("Serving", lost="load balancer payments/web"))
    assert listed(desk).splitlines() == [
        "Waiting for you, bob:",
        "NAME                                USAGE   DELETES                           REQUESTER  REASON  APPROVALS  EXPIRES",
        "delete-namespace-payments-00000000  In use  lost: load balancer payments/web  kiro       -       0 of 1     24h",
        "",
        "To review it:",
        "  countersign approve delete-namespace-payments-00000000",
        "",
        "Waiting for other reviewers:",
        "NAME                               USAGE  DELETES     REQUESTER  REASON  APPROVALS  EXPIRES",
        "delete-namespace-billing-7b01d4aa  Idle   restorable  kira       -       0 of 2     24h",
    ]


def test_suggested_approve_command_keeps_context_and_kubeconfig_flags(listed):
    shown = listed(
        FakeReviewKubectl(build_change_request()), "--context", "prod", "--kubeconfig=my clusters"
    )
    assert f"  countersign approve {PAYMENTS} --context=prod '--kubeconfig=my clusters'\n" in shown


def test_requests_that_the_user_can_confirm_without_a_reviewer_are_listed_separately(listed):
    desk = FakeReviewKubectl(
        BILLING,
        build_change_request(requester=Requester("dora@example.com", "dora@example.com")),
        username="dora@example.com",
    )
    desk.put(
        {
            **build_reviewer_document("bob"),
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


def test_only_the_newest_request_for_a_change_is_listed_even_across_api_versions(listed):
    target = build_change_request().target
    newer = build_change_request(
        meta=Meta("delete-namespace-payments-11111111", created=NOW),
        target=replace(target, version="v2"),
        round=2,
    )
    shown = listed(FakeReviewKubectl(build_change_request(), newer))
    assert ("payments-11111111" in shown, "payments-00000000" in shown) == (True, False)


def test_list_shows_the_increased_number_of_required_approvals_from_the_status(listed):
    """The agent's denial shows the same number."""
    desk = FakeReviewKubectl(build_change_request())
    desk.set_status(PAYMENTS, quorum={"approved": 1, "required": 2})
    assert "  1 of 2  " in listed(desk)


def test_list_never_suggests_approve_to_an_agent(listed):
    desk = FakeReviewKubectl(build_change_request(), username="system:serviceaccount:agents:kiro")
    desk.answers["get", "reviewers.kube-countersign.dev"] = KubectlError(
        "no", "Error from server (Forbidden): …"
    )
    shown = listed(desk)
    assert "approve" not in shown
    assert shown.startswith("Waiting for other reviewers:\nNAME")


def test_list_raises_api_errors_other_than_forbidden_when_reading_reviewers(listed):
    desk = FakeReviewKubectl(build_change_request())
    desk.answers["get", "reviewers.kube-countersign.dev"] = KubectlError("The API server is away.")
    with pytest.raises(KubectlError, match="away"):
        listed(desk)


def test_output_flag_prints_kubectls_output_unchanged(listed):
    desk = FakeReviewKubectl(build_change_request())
    desk.answers[
        "get",
        "changerequests.kube-countersign.dev",
        "--field-selector=status.outcome=Pending",
        "-o",
        "name",
    ] = "one\n"
    assert listed(desk, "-o", "name") == "one\n"


def test_watch_refreshes_the_list_until_ctrl_c(monkeypatch, listed, capsys):
    desk, naps = FakeReviewKubectl(build_change_request()), iter([None])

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


def test_watch_retries_during_an_outage_and_stops_on_repeated_forbidden(
    monkeypatch, listed, capsys
):
    desk, read = FakeReviewKubectl(build_change_request()), FakeReviewKubectl.run_json
    outages = iter([REFUSED, REFUSED, FORBIDDEN, None, *[FORBIDDEN] * 5])
    monkeypatch.setattr("time.sleep", lambda _: setattr(desk, "outage", next(outages)))

    def reading(*arguments):
        if outage := getattr(desk, "outage", None):
            raise outage
        return read(desk, *arguments)

    monkeypatch.setattr(desk, "run_json", reading)
    with pytest.raises(KubectlError, match="may not"):
        listed(desk, "-w")
    shown = capsys.readouterr().out
    assert shown.count("Retrying: refused\n") == 1
    assert shown.count("Waiting for you, bob:") == 2


@pytest.mark.parametrize(("last", "mine"), [("anna", True), ("dora", False)])
def test_reviewer_omitted_from_the_truncated_list_of_eligible_reviewers_is_still_eligible(
    listed, last, mine
):
    desk = FakeReviewKubectl(build_change_request())
    desk.set_status(PAYMENTS, remainingReviewers=["alma", last, "and 80 more"])
    assert ("Waiting for you, bob:" in listed(desk)) is mine


def compute_expiry(minutes):
    """Returns the expiry of a request that was created this many minutes later."""
    return NOW + timedelta(hours=24, minutes=minutes)


def test_related_requests_share_one_approve_command(listed):
    previews = [
        build_namespace_deletion_request(
            f"preview-{number}", number, expires_at=compute_expiry(number * 4)
        )
        for number in range(4)
    ]
    much_later = build_namespace_deletion_request("shop", 0x77, expires_at=compute_expiry(60))
    others = build_namespace_deletion_request(
        "crm",
        0x88,
        expires_at=compute_expiry(1),
        requester=Requester("kira", "kira", ("kira",), ("alice",)),
    )
    shown = listed(FakeReviewKubectl(much_later, *previews, others).mark_all_harmless())
    assert shown.count("together") == 1
    assert shown.endswith("together:\n  countersign approve 00000000 00000001 00000002 00000003\n")


def give_reason(desk, name, reason):
    desk.objects["changerequests", "", name]["metadata"]["annotations"] = {
        ANNOTATION_REASON: reason
    }


def test_list_suggests_no_batch_approval_for_unrelated_or_risky_requests(listed):
    desk = FakeReviewKubectl(
        *(build_namespace_deletion_request(f"app-{number}", number) for number in range(7))
    ).mark_all_harmless()
    names = list(desk.requests)
    desk.set_status(names[0], **build_reviewed_status("Running"))
    desk.set_status(names[1], **build_reviewed_status(labels={"env": "prod"}))
    desk.set_status(names[2], **build_reviewed_status(lost="load balancer app-2/web"))
    desk.set_status(names[3], impact={})
    desk.objects["changerequests", "", names[3]]["spec"]["losses"] = {}
    give_reason(desk, names[4], "another reason")
    assert listed(desk).endswith("together:\n  countersign approve 00000005 00000006\n")


@pytest.mark.parametrize(("width", "is_table"), [(60, False), (80, False), (140, True)])
def test_list_output_fits_the_terminal_width_without_dropping_information(
    monkeypatch, width, is_table
):
    monkeypatch.setenv("COLUMNS", str(width))
    monkeypatch.setenv("NO_COLOR", "1")
    desk = FakeReviewKubectl(build_change_request())
    kept = "Kept for 7d after the deletion: 2 volumes, 500 GiB; every object in it."
    desk.set_status(
        PAYMENTS, **build_reviewed_status("Mounted", labels={"env": "prod"}) | {"kept": kept}
    )
    give_reason(desk, PAYMENTS, "stale 世界\n" * 50)
    request = parse_change_request_view(desk.objects["changerequests", "", PAYMENTS])
    pending.print_pending_requests([request], "bob", desk.build_interactive_terminal(), NOW)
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


def test_requests_in_one_namespace_are_grouped_for_approval(listed):
    claims = [
        build_namespace_deletion_request(
            name,
            number,
            expires_at=compute_expiry(number * 60),
            target=Target("", "v1", "persistentvolumeclaims", name, "shop", uid=name),
        )
        for number, name in enumerate(("data-0", "data-1"))
    ]
    assert "approve 00000000 00000001\n" in listed(FakeReviewKubectl(*claims).mark_all_harmless())


def test_change_to_a_protected_environment_is_never_grouped_for_batch_approval(listed):
    setting = Target(
        "kube-countersign.dev", "v1alpha1", "protectedenvironments", "default", uid="7"
    )
    assert "together" not in listed(
        FakeReviewKubectl(
            build_namespace_deletion_request("shop", 1),
            build_namespace_deletion_request("default", 2, target=setting),
        ).mark_all_harmless()
    )


def test_requests_to_register_self_confirmation_keys_can_be_approved_in_one_batch():
    """This applies to keys with which humans confirm their own changes. A key that approves other
    people's changes is reviewed separately.
    """
    key = (
        "spec.confirmingKeys.yubikey: absent -> SHA256:D9T3DWeVKCd26brA0bfwsI6ywlgW+Yll1hXzDTzxi0c"
    )
    registered = 'spec.usernames: absent -> ["dave@example.com"]'

    def can_be_batched(*lines, operation="CREATE"):
        target = {"group": "kube-countersign.dev", "resource": "reviewers", "name": "dave"}
        return can_be_approved_in_batch(
            parse_change_request_view(
                {"spec": {"operation": operation, "target": target, "change": {"lines": lines}}}
            )
        )

    assert can_be_batched(registered, key)
    assert can_be_batched(key, operation="UPDATE")
    assert not can_be_batched(registered)
    assert not can_be_batched(registered, key, key.replace("confirmingKeys", "keys"))
    assert not can_be_batched(key, 'spec.usernames: added "root"', operation="UPDATE")
    assert not can_be_batched(key, "and 7 more lines")
