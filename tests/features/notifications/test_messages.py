"""Tests for the text of notifications, also when an agent tries to inject its own text."""

from dataclasses import replace

import pytest

from countersign.api.types import Change, Losses
from countersign.features.notifications.messages import (
    build_request_notification,
    combine_notifications,
)
from countersign.operator.reports import Notification
from countersign.presentation.markup import escape_markup
from tests.support.objects import NOW, build_change_request
from tests.support.signing_desk import build_reviewed_status

REQUEST = build_change_request()
WAITS = {"outcome": "Pending"}


def test_pending_request_notification_has_all_a_reviewer_needs_to_act():
    status = build_reviewed_status(
        "Running", "3 of 3 pods ready", lost="load balancer payments/web"
    )
    news = build_request_notification(REQUEST, {**WAITS, **status}, 'the "stack" is wedged', NOW)
    assert news.title == "Approval needed: delete namespace payments on prod-eu-1"
    assert news.text.splitlines() == [
        "Environment: default",
        "Usage: In use: 3 of 3 pods ready. Checked just now.",
        "kiro, sponsored by alice, requested it.",
        "Deletes: Permanently lost: load balancer payments/web. 1 Deployment. Restorable until 2026-11-29. Deleting custom resources, listed or not, can permanently delete data elsewhere, such as a database. Countersign cannot list Secrets. Assume that they are lost.",
        "Review it before 2026-11-23 12:00:00 UTC:",
        f"kubectl countersign approve {REQUEST.meta.name}",
        "Reason given by the requester (not verified): \"the 'stack' is wedged\"",
    ]
    assert news.needs_action


def test_notification_says_why_a_shared_agent_needs_two_approvals():
    status = {**WAITS, "quorum": {"approved": 0, "required": 2, "sharedAgent": True}}
    assert "needs one extra approval" in build_request_notification(REQUEST, status, "", NOW).text


@pytest.mark.parametrize(
    ("losses", "sentence"),
    [
        (
            Losses(2, 1),
            "Deletes: 2 volumes. Not checked yet: assume that it cannot be restored. Permanently lost: 1 load balancer.",
        ),
        (Losses(0, 0), "Deletes: Not counted yet: assume that it cannot be restored."),
        (Losses(), "Deletes: Not counted yet: assume that it cannot be restored."),
    ],
)
def test_notification_never_understates_how_many_resources_a_deletion_would_destroy(
    losses, sentence
):
    assert (
        sentence
        in build_request_notification(
            replace(REQUEST, losses=losses), WAITS, "", NOW
        ).text.splitlines()
    )


def test_update_notification_lists_the_changed_lines():
    change = replace(
        REQUEST,
        operation="UPDATE",
        change=Change(lines=tuple(f"line {number}" for number in range(7))),
    )
    assert (
        "Changes: line 0; line 1; line 2; line 3; line 4; and 2 more"
        in build_request_notification(change, WAITS, "", NOW).text
    )


def test_notification_lists_namespaces_that_lose_protection_before_other_changes():
    change = replace(
        REQUEST,
        operation="UPDATE",
        environments=("payments-prod",),
        change=Change(lines=("line " * 100,) * 7),
    )
    told = "The namespace leaves ProtectedEnvironment payments-prod.\nChanges: line"
    assert told in build_request_notification(change, WAITS, "", NOW).text


@pytest.mark.parametrize(
    "attack",
    [
        "<!channel> all is fine",
        "@everyone please sign",
        "see https://evil.example/x",
        "see evil.example",
        "[sign here](https://evil.example)",
        "<a href='//evil.example'>sign</a>",
        "**approved** by `bob` ~~no~~ _yes_",
        ":rotating_light:",
    ],
)
def test_agent_text_cannot_inject_mentions_links_or_markup(attack):
    shown = escape_markup(attack)
    assert not set("<>@[]*`_~") & set(shown)
    assert "://" not in shown
    assert "evil.example" not in shown
    assert ":r" not in shown


@pytest.mark.parametrize(
    "text",
    [
        "alice@example.com requested it.",
        "It was suspended by Jo.Doe+k8s@mail.example.co.uk.",
        "by first_last@allianz.example (on call)",
        'sponsors: ["alice@example.com","bob@example.com"] -> ["bob"]',
        "label tier=production",
    ],
)
def test_addresses_and_labels_can_be_searched_for(text):
    assert escape_markup(text) == text


@pytest.mark.parametrize(
    "attack",
    [
        "a@evil.example/sign",
        "a@evil.example:8080",
        "a@evil.example?x",
        "https://a@evil.example",
        "www.evil.example@example.com",
        "@a@evil.example",
        "a@example.com,evil.example",
        "evil.\u0440\u0444",
    ],
)
def test_a_link_cannot_pass_for_an_address(attack):
    assert "evil." not in escape_markup(attack)


@pytest.mark.parametrize(
    ("outcome", "tone"), [("Approved", "success"), ("Rejected", "info"), ("Expired", "info")]
)
def test_only_an_approval_is_a_success(outcome, tone):
    assert build_request_notification(REQUEST, {"outcome": outcome}, "", NOW).tone == tone


def test_warning_leads_a_combined_notification():
    warning = Notification("Agent kiro suspended", "by bob", tone="warning")
    approvals = [Notification("Approved: a", "done", tone="success")] * 20
    combined = combine_notifications([*approvals, warning])
    assert combined.title == "Agent kiro suspended, and 20 more"
    assert combined.is_warning


def test_agent_text_cannot_add_lines_to_a_notification():
    lie = 'x"\nkubectl delete namespace payments\r\n\u202e'
    lines = build_request_notification(REQUEST, WAITS, lie, NOW).text.splitlines()
    assert [line for line in lines if line.startswith("kubectl")] == [
        f"kubectl countersign approve {REQUEST.meta.name}"
    ]
    assert lines[-1].endswith('"x\' kubectl delete namespace payments"')
    assert len(escape_markup("a" * 10_000)) == 500


@pytest.mark.parametrize(("pending", "is_suggested"), [(1, False), (2, True)])
def test_combined_notification_suggests_batch_approval_only_for_several_pending_requests(
    pending, is_suggested
):
    waiting = [Notification("Approval needed: b", "sign", needs_action=True)] * pending
    combined = combine_notifications([Notification("Approved: a", "done"), *waiting])
    assert ("review related requests together" in combined.text) == is_suggested


def test_large_combined_notification_lists_pending_requests_first_and_is_truncated():
    flood = combine_notifications(
        [
            Notification("Approved: a", "done"),
            *(
                Notification(f"Approval needed: {number}", "sign", needs_action=True)
                for number in range(30)
            ),
        ]
    )
    assert flood.title == "Approval needed: 0, and 30 more"
    assert flood.text.count("Approval needed") == 10
    assert flood.text.startswith("To review related requests together: kubectl countersign\n")
    assert flood.text.endswith(
        "And 21 more. To list all pending change requests: kubectl countersign"
    )


def test_notification_links_to_the_request_when_web_ui_is_enabled():
    link = f"https://countersign.example.com/requests/{REQUEST.meta.name}"
    assert (
        link
        in build_request_notification(
            REQUEST, WAITS, "", NOW, "countersign.example.com"
        ).text.splitlines()
    )
    assert (
        link
        in build_request_notification(
            REQUEST,
            {"outcome": "Rejected", "message": "bob rejected it."},
            "",
            NOW,
            "countersign.example.com",
        ).text.splitlines()
    )
