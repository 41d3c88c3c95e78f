"""Status fields, and the sentences beside them that released plugins parse."""

from datetime import date

import pytest

from countersign.api import sentences
from countersign.api.retention import Retention
from countersign.api.status import (
    read_bypasses,
    read_cause,
    read_losses,
    read_progress,
    read_retention,
    write_bypasses,
    write_losses,
    write_retention,
)
from countersign.api.status_types import Cause, Loss, LossKind, LossList, ReportedBypass
from countersign.api.suspension import describe_suspension, is_suspension_enforced
from countersign.api.types import Suspension
from countersign.api.v1alpha1.agent_identity import AgentIdentityStatus
from countersign.api.v1alpha1.change_request import ChangeRequestStatus
from countersign.operator.truncate import truncate_status
from countersign.rbac.assess import OpenBypass
from countersign.rbac.bypasses import BYPASSES
from tests.support.objects import NOW

ALL = "every object in it, with Secrets"
TIME = "2026-11-22T12:00:00Z"
RETENTIONS = {
    "": Retention(),
    f"Lost for good: {ALL}.": Retention(lost=(ALL,), covers_all_objects=True),
    "Lost for good: 2 volumes, 1 TiB.": Retention(
        volume_count=2, volume_size="1 TiB", lost=("2 volumes, 1 TiB",)
    ),
    f"Kept for 7d after the deletion: 1 volume, 50 GiB; {ALL} (not counted).": Retention(
        "7d", None, 1, "50 GiB", f"{ALL} (not counted)", covers_all_objects=True
    ),
    "Kept until 2026-11-29: a copy of it. Lost for good: a; b.": Retention(
        until=date(2026, 11, 29), objects="a copy of it", lost=("a", "b")
    ),
    f"Brought back at {TIME}.": Retention(restored_at=TIME),
    f"No longer kept since {TIME}.": Retention(released_at=TIME),
}
LOSSES = {
    "claim shop/db, 500Gi": Loss(LossKind.CLAIM, "shop/db", "500Gi"),
    "claim shop/new, no volume yet": Loss(LossKind.CLAIM, "shop/new"),
    "claim shop/db, 1Gi, but its disk stays (Retain)": Loss(
        LossKind.CLAIM, "shop/db", "1Gi", is_disk_retained=True
    ),
    "volume pv-1 of claim shop/db, 1Gi": Loss(LossKind.VOLUME, "pv-1", "1Gi", "shop/db"),
    "load balancer shop/web, no address yet": Loss(LossKind.LOAD_BALANCER, "shop/web"),
    "load balancer shop/web, 203.0.113.7 and lb.example.com": Loss(
        LossKind.LOAD_BALANCER, "shop/web", addresses=("203.0.113.7", "lb.example.com")
    ),
}


@pytest.mark.parametrize(("sentence", "retention"), RETENTIONS.items())
def test_retention_round_trips_through_fields_and_through_the_sentence(sentence, retention):
    status = write_retention(retention)
    ChangeRequestStatus.model_validate(status)
    assert status["kept"] == sentence
    assert read_retention(status) == read_retention({"kept": sentence}) == retention


@pytest.mark.parametrize("count", [1, 60])
def test_retention_fields_keep_what_the_sentence_garbles_or_truncates(count):
    retention = Retention(lost=(f"widgets shop/a; b{'c' * 60}",) * count)
    status = truncate_status("changerequests", write_retention(retention))
    assert read_retention(status) == retention != sentences.parse_retention(status["kept"])


def test_a_sentence_that_an_earlier_operator_changed_overrides_stale_fields():
    promised = write_retention(Retention(span="7d", objects="a copy of it"))
    assert not read_retention(
        {**promised, "kept": f"No longer kept since {TIME}."}
    ).restorable_items
    assert not read_retention({**promised, "kept": ""}).restorable_items


@pytest.mark.parametrize("sentence", ["Archived: all.", "Kept until 2026-13-45: a copy of it."])
def test_an_unknown_retention_sentence_promises_nothing(sentence):
    assert read_retention({"kept": f"{sentence} Lost for good: a."}) == Retention(lost=("a",))


@pytest.mark.parametrize(("line", "loss"), LOSSES.items())
def test_a_loss_round_trips_through_fields_and_through_its_line(line, loss):
    status = write_losses(LossList((loss,)))
    ChangeRequestStatus.model_validate(status)
    assert status["losses"] == [line]
    assert read_losses({**status, "losses": []}).items == (loss,)
    assert read_losses({"losses": [line]}).items == (loss,)


def test_unlisted_losses_are_counted_after_their_kind():
    claim, *_, balancer = LOSSES.values()
    losses = LossList((claim, balancer), more_claims=7, more_load_balancers=2)
    status = write_losses(losses)
    assert status["losses"][1::2] == ["and 7 more claims", "and 2 more load balancers"]
    assert read_losses(status) == read_losses({"losses": status["losses"]}) == losses


@pytest.mark.parametrize("bypass", BYPASSES, ids=lambda each: each.name)
@pytest.mark.parametrize(
    ("where", "by", "namespaces"),
    [
        ("everywhere", (), ()),
        ("everywhere", ("ClusterRoleBinding a:b",), ()),
        ("in a, b and for c", ("RoleBinding a/x",), ("a", "b")),
    ],
)
def test_a_bypass_round_trips_through_fields_and_through_the_sentence(
    bypass, where, by, namespaces
):
    report = OpenBypass(bypass, where, by, namespaces=namespaces).report
    status = write_bypasses([report])
    AgentIdentityStatus.model_validate(status)
    assert read_bypasses(status) == read_bypasses({"bypasses": status["bypasses"]}) == [report]


def test_bypass_fields_name_the_namespaces_that_the_sentence_only_counts():
    description = "CanReadSecrets in a, b, c and 1 more: it may read Secrets."
    status = write_bypasses(
        [ReportedBypass("CanReadSecrets", description, "x.", namespaces=tuple("abcd"))]
    )
    assert read_bypasses(status)[0].namespaces == tuple("abcd")
    assert read_bypasses({"bypasses": status["bypasses"]})[0].namespaces == tuple("abc")
    assert read_bypasses({**status, "bypasses": []}) == []


@pytest.mark.parametrize(
    ("outcome", "message", "cause"),
    [
        ("Expired", sentences.TARGET_DELETED, Cause.TARGET_DELETED),
        ("Pending", sentences.render_retention_failure("bob", "quota"), Cause.RETENTION_FAILED),
        (
            "Pending",
            "bob signed. Countersign must keep the data first, and that failed: x",
            Cause.RETENTION_FAILED,
        ),
        ("Rejected", 'bob rejected it: "we tried, and that failed: twice"', None),
    ],
)
def test_the_cause_is_parsed_only_if_the_field_is_absent(outcome, message, cause):
    status = {"outcome": outcome, "message": message}
    assert read_cause(status) is cause
    assert read_cause({**status, "cause": ""}) is None
    assert read_cause({"outcome": outcome, "cause": cause or ""}) is cause


def test_the_default_outcome_does_not_count_as_reconciled():
    assert read_progress({"outcome": "Pending"}).outcome is None
    assert read_progress({"outcome": "Pending", "message": "."}).outcome == "Pending"


def test_a_suspension_is_enforced_only_if_the_status_names_that_suspension():
    earlier, current = Suspension("1a", "bob", NOW), Suspension("2b", "carol", NOW)

    def status(state="True", about=earlier, **fields):
        message = sentences.render_enforced_suspension(describe_suspension(about))
        return {
            "conditions": [{"type": "Suspended", "status": state, "message": message}],
            **fields,
        }

    assert is_suspension_enforced(status(enforcedSuspension="2b"), current)
    assert is_suspension_enforced(status(about=current), current)
    assert not is_suspension_enforced(status(enforcedSuspension="1a"), current)
    assert not is_suspension_enforced(status("False", current, enforcedSuspension="2b"), current)
