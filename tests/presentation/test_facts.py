"""What reviewers read about one change request, and about a batch."""

from datetime import timedelta

import pytest

from countersign.api.retention import Retention
from countersign.api.status import build_loss_status_fields, build_retention_status_fields
from countersign.api.status_types import Loss, LossKind, LossList
from countersign.api.types import Change, Losses, Target
from countersign.api.v1alpha1.change_request import render_change_request
from countersign.features.notifications.messages import build_request_notification
from countersign.kube.times import render_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.batches import describe_batch
from countersign.presentation.contents import list_deleted_resources_for_table
from countersign.presentation.details import (
    describe_status,
    format_status_message,
    list_request_details,
)
from countersign.presentation.facts import describe_deletion, list_key_facts_for_reviewer
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.severity import (
    is_low_risk,
    must_reviewer_type_target_name,
    sort_by_severity,
)
from countersign.presentation.summary import format_effect_for_table_cell
from countersign.presentation.text import Alert
from countersign.presentation.timeline import build_timeline
from countersign.presentation.titles import format_title_with_cluster
from tests.support.objects import KIRO, NOW, build_change_request
from tests.support.signing_desk import build_reviewed_status

WEEK = "Kept for 7d after the deletion: "
RESTORABLE = "Restorable until 2026-11-29."
RETAINED = "Restorable until 2026-11-29, then lost."
NAMESPACE = ("", "namespaces")
CLAIM = ("", "persistentvolumeclaims")
CUSTOM = "Deleting custom resources, listed or not, can permanently delete data elsewhere, such as a database."
LOST_SECRETS = "Countersign cannot list Secrets. Assume that they are lost."
RESTORED_SECRETS = "Countersign cannot list Secrets, but can restore them."
SECRETS = f"{CUSTOM} {LOST_SECRETS}"
UNCOPIED = "all Secrets; any ServiceAccounts, policies, Jobs and custom resources."
EVERYTHING = "every object in the namespace."


def make_deletion(status, group="", resource="namespaces", **fields):
    request = build_change_request(target=Target(group, "v1", resource, "a", uid="a"), **fields)
    return parse_change_request_view({**render_change_request(request), "status": status})


def read_facts(request):
    return {fact.title: fact.text for fact in list_key_facts_for_reviewer(request, NOW)}


@pytest.mark.parametrize(
    ("kind", "kept", "expected", "is_irreversible"),
    [
        (
            NAMESPACE,
            f"{WEEK}1 volume, 500 GiB; every object in it, with Secrets (not counted).",
            f"500 GiB on 1 volume. {RETAINED} 2 Pods. Also restorable. {CUSTOM} {RESTORED_SECRETS}",
            False,
        ),
        (
            NAMESPACE,
            f"{WEEK}every object in it but Secrets. Lost for good: the contents of Secrets.",
            f"Permanently lost: the contents of Secrets. 2 Pods. {RESTORABLE} {SECRETS}",
            True,
        ),
        (
            NAMESPACE,
            f"{WEEK}3 volumes, 1.5 GiB.",
            f"1.5 GiB on 3 volumes. {RETAINED} Permanently lost: {UNCOPIED} 2 Pods. {SECRETS}",
            True,
        ),
        (
            NAMESPACE,
            f"{WEEK}a copy. Lost for good: load balancer a/web.",
            f"Permanently lost: load balancer a/web; {UNCOPIED} 2 Pods. {RESTORABLE} {SECRETS}",
            True,
        ),
        (
            NAMESPACE,
            f"{WEEK}1 volume, 1 GiB. Lost for good: every object in it.",
            f"1 GiB on 1 volume. {RETAINED} Permanently lost: {EVERYTHING} 2 Pods. {SECRETS}",
            True,
        ),
        (
            NAMESPACE,
            "Lost for good: 1 volume, 50 GiB.",
            f"50 GiB on 1 volume. Permanently lost. Permanently lost: {EVERYTHING} 2 Pods. {SECRETS}",
            True,
        ),
        *(
            (
                NAMESPACE,
                unknown,
                f"2 volumes. Permanently lost. Permanently lost: 1 load balancer; {EVERYTHING} 2 Pods. {SECRETS}",
                True,
            )
            for unknown in ("", "Words of a later version.")
        ),
        (
            NAMESPACE,
            "Brought back at 2026-11-22T12:00:00Z.",
            "An undo began at 2026-11-22 12:00:00 UTC.",
            False,
        ),
        (
            CLAIM,
            "Kept until 2026-11-29: 1 volume, 1 GiB.",
            f"1 GiB on 1 volume. {RETAINED}",
            False,
        ),
        (
            ("", "nodes"),
            f"{WEEK}a copy of it.",
            f"Permanently lost: anything unrecorded that goes with it, such as cloud resources. 1 Node. {RESTORABLE}",
            True,
        ),
        (
            ("example.com", "widgets"),
            f"{WEEK}a copy of it.",
            f"Permanently lost: anything unrecorded that goes with it, such as cloud resources. 1 object. {RESTORABLE}",
            True,
        ),
    ],
)
def test_deletion_is_shown_as_restorable_only_if_the_operators_status_says_so(
    kind, kept, expected, is_irreversible
):
    request = make_deletion({**build_reviewed_status(), "impact": {"pods": 2}, "kept": kept}, *kind)
    assert read_facts(request)["Deletes"] == expected
    assert must_reviewer_type_target_name(request, NOW) is is_irreversible


@pytest.mark.parametrize(
    ("kind", "sizes", "retention", "begins"),
    [
        (
            CLAIM,
            [""],
            {"span": "7d", "objects": "a copy of it"},
            f"1 PersistentVolumeClaim. {RESTORABLE}",
        ),
        (
            CLAIM,
            [""],
            {},
            "Permanently lost: the PersistentVolumeClaim manifest. 1 PersistentVolumeClaim.",
        ),
        (NAMESPACE, ["", ""], {}, f"Permanently lost: {EVERYTHING}"),
        (NAMESPACE, ["2Gi", ""], {}, "2 GiB on 1 volume. Permanently lost."),
    ],
    ids=["recorded", "not recorded", "in a namespace", "beside a bound one"],
)
def test_pvc_without_a_volume_is_not_counted_as_one(kind, sizes, retention, begins):
    pvcs = tuple(Loss(LossKind.CLAIM, f"a/data-{n}", size) for n, size in enumerate(sizes))
    status = {
        **build_reviewed_status(),
        **build_loss_status_fields(LossList(pvcs)),
        **build_retention_status_fields(Retention(**retention)),
    }
    request = make_deletion(status, *kind, losses=Losses(len(sizes), 0))
    assert read_facts(request)["Deletes"].startswith(begins)


def make_namespace_deletion_listed(minutes_ago):
    status = build_reviewed_status()
    status["review"]["at"] = render_time(NOW - timedelta(minutes=minutes_ago))
    return make_deletion(status)


def test_review_of_a_namespace_says_when_custom_resources_were_listed_once_that_is_long_ago():
    recent = make_namespace_deletion_listed(10)
    old = make_namespace_deletion_listed(11)
    assert SECRETS in read_facts(recent)["Deletes"]
    note = f"{CUSTOM} Checked 11 minutes ago."
    assert note in read_facts(old)["Deletes"]
    assert (note,) in describe_batch([recent, old], NOW).caveats


def test_volume_that_the_operator_does_not_retain_is_shown_as_permanently_lost():
    request = make_deletion(
        {**build_reviewed_status(), "losses": ["claim a/data, 2Ti"]}, losses=Losses(1, 0)
    )
    assert read_facts(request)["Deletes"].startswith("2 TiB on 1 volume. Permanently lost.")
    assert must_reviewer_type_target_name(request, NOW)


def test_disk_with_reclaim_policy_retain_is_not_shown_as_deleted():
    status = {
        "losses": ["claim a/data, 500Gi, but its disk stays (Retain)"],
        "kept": f"{WEEK}1 volume, 500 GiB.",
    }
    assert read_facts(make_deletion(status, *CLAIM))["Deletes"] == (
        "Access to 500 GiB on 1 volume. The data stays on its disk (reclaim policy Retain). Restorable until 2026-11-29."
    )


def test_request_with_a_warning_is_never_shown_as_routine():
    suspended = {"conditions": [{"type": "AgentSuspended", "message": "bob suspended kiro."}]}
    harmless, warned = (
        make_deletion(build_reviewed_status()),
        make_deletion({**build_reviewed_status(), **suspended}),
    )
    assert not must_reviewer_type_target_name(warned, NOW)
    assert (is_low_risk(harmless, NOW), is_low_risk(warned, NOW)) == (True, False)


def test_deletion_with_uncounted_contents_is_not_called_restorable():
    assert read_facts(make_deletion({}))["Deletes"] == (
        "2 volumes. Not checked yet: assume that it cannot be restored. Permanently lost: 1 load balancer."
    )


@pytest.mark.parametrize(("creator", "is_flagged"), [("dave", True), (KIRO, False)])
def test_seemingly_empty_namespace_gets_a_secrets_warning_unless_the_requester_created_it(
    creator, is_flagged
):
    status = build_reviewed_status(madeBy=creator, objectNames={"configmaps": ["kube-root-ca.crt"]})
    request = make_deletion({**status, "impact": {"configmaps": 1}}, losses=Losses(0, 0))
    deletes = read_facts(request)["Deletes"]
    assert ("may hold the only copy of a key" in deletes) is is_flagged
    assert "empty" not in deletes
    assert SECRETS in deletes
    assert "ConfigMap" not in deletes
    assert list_deleted_resources_for_table(request) == []


def make_empty_namespace_deletion(objects):
    status = {**build_reviewed_status(madeBy="dave"), "impact": {}, "kept": f"{WEEK}{objects}."}
    return make_deletion(status, losses=Losses(0, 0))


def list_red_parts(lines):
    return [part for line in lines for part in line if isinstance(part, Alert)]


def test_restorable_secrets_are_not_red_and_a_batch_mentions_them_once():
    request = make_empty_namespace_deletion("every object in it, with Secrets (not counted)")
    deletes = describe_deletion(request, NOW)
    assert deletes.text == (
        f"The namespace, which has no workloads or Services. {RESTORABLE} {CUSTOM} {RESTORED_SECRETS}"
    )
    assert list_red_parts(deletes.lines) == []
    assert format_effect_for_table_cell(request, NOW) == ("restorable",)
    assert is_low_risk(request, NOW)
    batch = describe_batch([request] * 3, NOW)
    assert (RESTORED_SECRETS,) in batch.caveats
    assert "Secrets" not in str([row.lines for row in batch.rows])


def test_unrestorable_secrets_are_red_in_the_review_and_in_their_own_rows_of_a_batch():
    lost = make_empty_namespace_deletion("every object in it but Secrets")
    restorable = make_empty_namespace_deletion("every object in it, with Secrets (not counted)")
    assert list_red_parts(describe_deletion(lost, NOW).lines) == [LOST_SECRETS]
    assert list_red_parts([format_effect_for_table_cell(lost, NOW)]) == ["Secrets unknown"]
    assert not is_low_risk(lost, NOW)
    rows = describe_batch([lost, restorable, lost], NOW).rows
    assert [list_red_parts(row.lines) for row in rows] == [[LOST_SECRETS], [], [LOST_SECRETS]]


def test_reviewers_see_that_an_agent_modified_the_object_even_if_the_history_lost_the_write():
    status = build_reviewed_status(madeAt="2026-11-01T12:00:00Z", madeBy="dave", modifiedBy="kiro")
    assert (
        read_facts(make_deletion(status))["Created"]
        == "21 days ago by dave; modified by agent kiro"
    )


def test_reviewers_see_the_names_of_secrets_that_workloads_use():
    request = make_deletion(build_reviewed_status(secrets=["root-ca-key"]))
    assert list_deleted_resources_for_table(request)[-1] == (
        "Secret",
        "workloads use root-ca-key",
        "",
    )


@pytest.mark.parametrize(
    ("span", "when"), [("2h", "for 2h after the deletion"), ("365d", "until 2027-11-22")]
)
def test_restore_deadline_is_shown_as_a_date_only_if_the_date_is_unambiguous(span, when):
    request = make_deletion({"losses": [], "kept": f"Kept for {span} after the deletion: a copy."})
    assert f"Restorable {when}." in read_facts(request)["Deletes"]


@pytest.mark.parametrize(
    ("outcome", "kept", "offered"),
    [
        ("Executed", "Kept until 2026-11-29: a copy.", True),
        ("Approved", "Kept until 2026-11-29: a copy.", False),
        ("Executed", "No longer kept since 2026-11-22T12:00:00Z.", False),
        ("Executed", "Brought back at 2026-11-22T12:00:00Z.", False),
    ],
)
def test_undo_is_offered_only_while_the_deletion_can_be_restored(outcome, kept, offered):
    facts = read_facts(make_deletion({"outcome": outcome, "losses": [], "kept": kept}))
    assert ("Undo" in facts) == offered


def test_requests_sort_by_severity_and_only_harmless_ones_need_no_typed_name():
    statuses = [
        build_reviewed_status(protectedFromPeople=True),
        build_reviewed_status(labels={"env": "prod"}),
        *map(build_reviewed_status, ("Mounted", "Serving", "Running")),
        {},
        build_reviewed_status(lost="Kafka topic a"),
        build_reviewed_status(),
    ]
    requests = list(map(make_deletion, statuses))
    assert sort_by_severity(reversed(requests), NOW) == requests
    assert [must_reviewer_type_target_name(each, NOW) for each in requests] == [True] * 7 + [False]


def test_only_key_warning_phrases_are_red_and_a_harmless_request_has_none():
    def list_alerts(status):
        facts = list_key_facts_for_reviewer(make_deletion(status), NOW)
        return [
            part
            for fact in facts
            for line in fact.lines
            for part in line
            if isinstance(part, Alert)
        ]

    assert list_alerts(build_reviewed_status()) == []
    severe = build_reviewed_status("Serving", lost="load balancer a/web", labels={"env": "prod"})
    assert list_alerts(severe) == ["Looks like production:", "In use", "Permanently lost:"]


def test_batch_shows_losses_common_to_all_requests_once_and_other_losses_per_request():
    requests = [
        make_deletion(build_reviewed_status(lost=lost))
        for lost in ("Secrets", "Kafka topic a; Secrets")
    ]
    batch = describe_batch(requests, NOW)
    assert batch.shared[0].text.startswith("Permanently lost with each: Secrets.")
    assert ["".join(row.lines[0]).partition("Permanently lost:")[2] for row in batch.rows] == [
        "",
        " Kafka topic a.",
    ]


@pytest.mark.parametrize(
    ("group", "resource", "words"),
    [
        ("", "pods/exec", "Exec into Pod"),
        ("", "serviceaccounts/token", "Get a token of ServiceAccount"),
        ("apps", "deployments/run", "Run Deployment"),
        ("batch", "jobs/run", "Run Job"),
    ],
)
def test_request_that_grants_access_says_so_in_its_title_and_in_a_warning(group, resource, words):
    change = Change(new=f"sha256:{7:064x}", lines=("The agent could do this.", "image: a"))
    request = build_change_request(
        operation="CREATE", target=Target(group, "v1", resource, "a", "shop"), change=change
    )
    view = parse_change_request_view(render_change_request(request))
    news = build_request_notification(request, {"outcome": "Pending"}, "", NOW)
    title, facts = format_title_with_cluster(view), read_facts(view)
    assert title == f"{words} shop/a on prod-eu-1"
    assert (facts["Warning"], facts["Details"]) == (
        "Grants access: The agent could do this.",
        "image: a",
    )
    assert news.title.lower() == f"approval needed: {title.lower()}"
    assert "Grants access: The agent could do this.\nDetails: image: a\n" in news.text


def test_reviewers_do_not_see_the_raw_error_of_a_failed_volume_retention():
    message = (
        "bob signed. Countersign must keep the data first, and that failed: etcdserver: timeout"
    )
    shown = format_status_message(make_deletion({"message": message}))
    assert ("etcd" in shown, "tell your platform team" in shown) == (False, True)


@pytest.mark.parametrize(
    ("status", "shown"),
    [
        ({}, "Pending, 0 of 1 approval, expires in 24h"),
        (
            {"quorum": {"approved": 1, "required": 3}, "approvals": [{"reviewer": "bob"}]},
            "Pending, 1 of 3 approvals (bob), expires in 24h",
        ),
        ({"outcome": "Approved"}, "Approved"),
        ({"outcome": "Rejected"}, "Rejected"),
    ],
)
def test_the_expiry_is_shown_only_while_the_request_is_pending(status, shown):
    assert describe_status(make_deletion(status), NOW).text == shown


@pytest.mark.parametrize(
    ("outcome", "last"),
    [
        ("Pending", "Waiting for 1 more approval"),
        ("Approved", "Waiting for the requester to retry"),
        ("Executed", "The change was made"),
        ("Rejected", "Rejected"),
    ],
)
def test_the_timeline_ends_with_the_current_state(outcome, last):
    approvals = [{"reviewer": "bob", "at": "2026-11-22T12:01:00Z"}]
    request = make_deletion({"outcome": outcome, "approvals": approvals}, required=2)
    events = [event.text for event in build_timeline(request, NOW)]
    assert events == ["kiro requested the change", "bob approved", last]


def test_long_list_of_reviewers_is_truncated_with_a_note():
    reviewers = [f"person-{number}" for number in range(1000)]
    request = make_deletion({"eligibleReviewers": reviewers, "remainingReviewers": reviewers})
    [eligible] = [
        fact.text for fact in list_request_details(request, (), NOW) if fact.title == "Can approve"
    ]
    assert eligible.endswith(", person-18, person-19 and 980 more")
    assert format_truncated_list(["bob", "carol"], 2) == "bob, carol"


def test_review_of_a_namespace_names_its_databases_first():
    kind = "postgresqls.acid.zalan.do"
    status = build_reviewed_status(objectNames={kind: ["db"]})
    request = make_deletion({**status, "impact": {"statefulsets": 1, kind: 1}}, losses=Losses(0, 0))
    assert "1 PostgreSQL cluster, 1 StatefulSet" in read_facts(request)["Deletes"]
    assert ("PostgreSQL cluster", "db", "1") in list_deleted_resources_for_table(request)


def test_sponsor_who_is_stored_by_name_and_username_is_shown_once():
    request = make_deletion(build_reviewed_status())
    requester = request.requester._replace(sponsors=("alice", "alice@example.com", "bob"))
    shown = read_facts(request._replace(requester=requester))["Requester"]
    assert shown.endswith("sponsored by alice@example.com, bob")
