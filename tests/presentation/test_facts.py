"""What reviewers read about one change, and about several."""

import pytest

from countersign.api.types import Change, Requester, Target
from countersign.api.v1alpha1.change_request import render_change_request
from countersign.features.notifications.messages import news_of
from countersign.presentation.change_requests import in_short, message_of
from countersign.presentation.facts import deciding, details, lost_with_each, rows_of, title_of
from countersign.presentation.severity import gravest_first, needs_name
from tests.support.objects import NOW, change_request
from tests.support.signing_desk import looked_at


def asked(username, name):
    """By one of the agents that an identity names by a glob: they have one key."""
    request = change_request(
        requester=Requester(username, '["kiro/User:kiro-*"]', ("kiro",), ("alice",)),
        target=Target("", "v1", "namespaces", name, uid=name),
    )
    return render_change_request(request)


def deletion(status, group="", resource="namespaces"):
    return {
        **render_change_request(change_request(target=Target(group, "v1", resource, "a", uid="a"))),
        "status": status,
    }


def read(request):
    return {fact.heading: " ".join(fact.lines) for fact in deciding(request, NOW) if fact.lines}


WEEK = "Kept for 7d after the deletion: "
NAMESPACE = ("", "namespaces")
UNCOPIED = "any Secrets (not counted); any accounts, policies, Jobs and custom resources"


@pytest.mark.parametrize(
    ("kind", "kept", "lost", "back"),
    [
        (NAMESPACE, f"{WEEK}3 volumes, 1.5 GiB.", UNCOPIED, "3 volumes, 1.5 GiB"),
        (
            NAMESPACE,
            f"{WEEK}a copy. Lost for good: load balancer a/web.",
            f"load balancer a/web; {UNCOPIED}",
            "a copy",
        ),
        (
            NAMESPACE,
            f"{WEEK}every object in it, with Secrets.",
            "nothing, if it is brought back in time",
            "every object in it, with Secrets",
        ),
        (
            NAMESPACE,
            f"{WEEK}1 volume. Lost for good: every object in it.",
            "every object in it",
            "1 volume",
        ),
        (
            NAMESPACE,
            "Lost for good: 1 volume, 50 GiB.",
            "1 volume, 50 GiB; every object in it",
            None,
        ),
        (NAMESPACE, "", "2 volumes, 1 load balancer; every object in it", None),
        (
            NAMESPACE,
            "Words of a later version.",
            "2 volumes, 1 load balancer; every object in it",
            None,
        ),
        (NAMESPACE, "Brought back at 2026-11-22T12:00:00Z.", None, None),
        (
            ("", "persistentvolumeclaims"),
            "Kept until 2026-11-29: 1 volume.",
            "nothing, if it is brought back in time",
            "1 volume",
        ),
        (
            ("", "nodes"),
            f"{WEEK}a copy of it.",
            "not known: what its controller deletes with it",
            "a copy of it",
        ),
        (
            ("argoproj.io", "applications"),
            f"{WEEK}a copy of it.",
            "not known: what its controller deletes with it",
            "a copy of it",
        ),
    ],
)
def test_only_what_the_operator_promises_comes_back(kind, kept, lost, back):
    shown = read(deletion({"losses": [], "kept": kept}, *kind))
    assert (shown.get("Lost for good"), shown.get("Can be brought back until 29 November")) == (
        lost,
        back,
    )


def test_the_only_copy_of_a_key_is_named():
    status = {**looked_at(secrets=["root-ca-key"]), "kept": f"{WEEK}a copy of what runs there."}
    assert read(deletion(status))["Lost for good"].startswith(
        "all its Secrets, among them root-ca-key;"
    )


@pytest.mark.parametrize(
    ("span", "when"), [("2h", "for 2h after the deletion"), ("365d", "until 22 November 2027")]
)
def test_a_day_is_named_only_so_that_it_cannot_mislead(span, when):
    assert f"Can be brought back {when}" in read(
        deletion({"losses": [], "kept": f"Kept for {span} after the deletion: a copy."})
    )


@pytest.mark.parametrize(
    ("outcome", "kept", "offered"),
    [
        ("Executed", "Kept until 2026-11-29: a copy.", True),
        ("Approved", "Kept until 2026-11-29: a copy.", False),
        ("Executed", "No longer kept since 2026-11-22T12:00:00Z.", False),
        ("Executed", "Brought back at 2026-11-22T12:00:00Z.", False),
    ],
)
def test_undo_is_offered_only_while_it_works(outcome, kept, offered):
    assert ("Undo" in read(deletion({"outcome": outcome, "losses": [], "kept": kept}))) == offered


def test_the_gravest_comes_first_and_only_the_harmless_takes_no_name():
    uses = map(looked_at, ("Mounted", "Serving", "Running"))
    requests = list(
        map(
            deletion,
            [
                looked_at(protectedFromPeople=True),
                *uses,
                {},
                looked_at(lost="Kafka topic a"),
                looked_at(),
            ],
        )
    )
    assert gravest_first(reversed(requests), NOW) == requests
    assert [needs_name(each, NOW) for each in requests] == [True] * 6 + [False]


def test_what_all_lose_is_said_once_and_the_odd_loss_in_its_line():
    requests = [deletion(looked_at(lost=lost)) for lost in ("Secrets", "Kafka topic a; Secrets")]
    assert lost_with_each(requests, NOW).sentence == "Lost for good with each: Secrets"
    assert [row.warnings for row in rows_of(requests, NOW)] == [
        [],
        ["Lost for good: Kafka topic a"],
    ]


@pytest.mark.parametrize(
    ("group", "resource", "words"),
    [
        ("", "pods/exec", "Enter pod"),
        ("", "serviceaccounts/token", "Get a token of ServiceAccount"),
        ("apps", "deployments/run", "Run Deployment"),
        ("batch", "jobs/run", "Run Job"),
    ],
)
def test_the_use_of_an_account_is_said_in_words(group, resource, words):
    change = Change(new=f"sha256:{7:064x}", lines=("The agent could do this.", "image: a"))
    request = change_request(
        operation="CREATE", target=Target(group, "v1", resource, "a", "shop"), change=change
    )
    document, news = (
        render_change_request(request),
        news_of(request, {"outcome": "Pending"}, "", NOW),
    )
    assert title_of(document) == f"{words} shop/a on prod-eu-1"
    assert (read(document)["Allows"], read(document)["With"]) == change.lines
    assert news.title.lower() == f"approval needed: {title_of(document).lower()}"
    assert news.text.startswith("The agent could do this. image: a\n")


def test_why_keeping_failed_is_not_for_reviewers():
    said = message_of(
        deletion(
            {
                "message": "bob signed. Countersign must keep the data first, and that failed: etcdserver: timeout"
            }
        )
    )
    assert ("etcd" in said, "tell your platform team" in said) == (False, True)


@pytest.mark.parametrize(
    ("status", "shown"),
    [
        ({}, "Pending, 24h left"),
        ({"outcome": "Pending"}, "Pending, 24h left"),
        ({"outcome": "Approved"}, "Approved"),
        ({"outcome": "Rejected"}, "Rejected"),
    ],
)
def test_time_is_left_only_while_people_can_sign(status, shown):
    """An approved change may be made for an hour, mostly. Its message says until when."""
    request = {**asked("kiro-1", "a"), "status": status}
    assert [fact.lines for fact in details(request, NOW) if fact.title == "State"] == [[shown]]


def test_many_reviewers_are_not_listed_and_nobody_takes_the_list_for_whole():
    request = {
        **asked("kiro-1", "a"),
        "status": {"eligibleReviewers": [f"person-{number}" for number in range(1000)]},
    }
    [able] = [fact.lines for fact in details(request, NOW) if fact.title == "Can sign"]
    assert able[0].endswith(", person-18, person-19, and more")
    assert in_short(["bob", "carol"], 2) == "bob, carol"
