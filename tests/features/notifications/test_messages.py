"""What people read, also when an agent wants them to read something else."""

from dataclasses import replace

import pytest

from countersign.api.types import Change, Losses
from countersign.features.notifications.messages import news_of, together
from countersign.operator.reports import News
from countersign.presentation.markup import harmless
from tests.support.objects import NOW, change_request
from tests.support.signing_desk import looked_at

REQUEST = change_request()
WAITS = {"outcome": "Pending"}


def test_what_waits_says_all_that_one_needs_to_act():
    status = looked_at("Running", "3 of 3 pods ready", lost="load balancer payments/web")
    news = news_of(REQUEST, {**WAITS, **status}, 'the "stack" is wedged', NOW)
    assert news.title == "Approval needed: delete namespace payments on prod-eu-1"
    assert news.text.splitlines() == [
        "Environment: default",
        "Usage: In use: 3 of 3 pods ready. Checked just now.",
        "kiro, run by alice, requested it.",
        "Deletes: Permanently lost: load balancer payments/web. 1 Deployment. Restorable until 29 November, then lost. Secrets: cannot be listed.",
        "Review it before 2026-11-23 12:00 UTC:",
        f"kubectl countersign approve {REQUEST.meta.name}",
        "Reason given by the requester (not verified): \"the 'stack' is wedged\"",
    ]
    assert news.waits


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
def test_losses_without_names_are_counted_and_never_played_down(losses, sentence):
    assert sentence in news_of(replace(REQUEST, losses=losses), WAITS, "", NOW).text.splitlines()


def test_a_change_is_shown_by_its_lines():
    change = replace(
        REQUEST,
        operation="UPDATE",
        change=Change(lines=tuple(f"line {number}" for number in range(7))),
    )
    assert (
        "What changes: line 0; line 1; line 2; line 3; line 4; and 2 more"
        in news_of(change, WAITS, "", NOW).text
    )


def test_that_a_namespace_loses_protection_comes_before_what_else_changes():
    change = replace(
        REQUEST,
        operation="UPDATE",
        environments=("payments-prod",),
        change=Change(lines=("line " * 100,) * 7),
    )
    told = "The namespace leaves payments-prod, which no longer protects it. What changes: line"
    assert told in news_of(change, WAITS, "", NOW).text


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
def test_an_agents_words_are_never_a_mention_a_link_or_markup(attack):
    shown = harmless(attack)
    assert not set("<>@[]*`_~") & set(shown)
    assert "://" not in shown
    assert "evil.example" not in shown
    assert ":r" not in shown


def test_nor_lines_of_their_own():
    lie = 'x"\nkubectl delete namespace payments\r\n\u202e'
    lines = news_of(REQUEST, WAITS, lie, NOW).text.splitlines()
    assert [line for line in lines if line.startswith("kubectl")] == [
        f"kubectl countersign approve {REQUEST.meta.name}"
    ]
    assert lines[-1].endswith('"x\' kubectl delete namespace payments"')
    assert len(harmless("a" * 10_000)) == 500


def test_one_that_waits_is_no_list():
    assert (
        "one list"
        not in together(
            [News("Approved: a", "done"), News("Approval needed: b", "sign", waits=True)]
        ).text
    )


def test_several_begin_with_what_waits_and_a_flood_stays_readable():
    flood = together(
        [
            News("Approved: a", "done"),
            *(News(f"Approval needed: {number}", "sign", waits=True) for number in range(30)),
        ]
    )
    assert flood.title == "Approval needed: 0, and 30 more"
    assert flood.text.count("Approval needed") == 10
    assert flood.text.startswith("To review related requests together: kubectl countersign\n")
    assert flood.text.endswith(
        "And 21 more. To list all pending change requests: kubectl countersign"
    )


def test_with_a_page_messages_link_to_their_request():
    link = f"https://countersign.example.com/requests/{REQUEST.meta.name}"
    assert link in news_of(REQUEST, WAITS, "", NOW, "countersign.example.com").text.splitlines()
    assert (
        link
        in news_of(
            REQUEST,
            {"outcome": "Rejected", "message": "bob rejected it."},
            "",
            NOW,
            "countersign.example.com",
        ).text.splitlines()
    )
