"""Status fields, and the sentences beside them that released plugins parse."""

from datetime import date

import pytest

from countersign.api import sentences
from countersign.api.retention import Retention
from countersign.api.status import (
    build_bypass_status_fields,
    build_loss_status_fields,
    build_retention_status_fields,
    read_bypasses_from_status,
    read_change_request_progress,
    read_change_request_status_cause,
    read_losses_from_status,
    read_retention_from_status,
)
from countersign.api.status_types import Cause, Loss, LossKind, LossList, ReportedBypass
from countersign.api.suspension import (
    is_suspension_enforced,
)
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
def test_retention_round_trips_through_both_structured_status_fields_and_status_text(
    sentence, retention
):
    status = build_retention_status_fields(retention)
    ChangeRequestStatus.model_validate(status)
    assert status["kept"] == sentence
    assert (
        read_retention_from_status(status)
        == read_retention_from_status({"kept": sentence})
        == retention
    )


@pytest.mark.parametrize("count", [1, 60])
def test_structured_retention_fields_preserve_names_that_the_status_text_truncates(count):
    retention = Retention(lost=(f"widgets shop/a; b{'c' * 60}",) * count)
    status = truncate_status("changerequests", build_retention_status_fields(retention))
    assert (
        read_retention_from_status(status)
        == retention
        != sentences.parse_data_retention_message(status["kept"])
    )


@pytest.mark.parametrize("sentence", ["Archived: all.", "Kept until 2026-13-45: a copy of it."])
def test_unrecognised_retention_text_is_not_read_as_meaning_that_data_is_restorable(sentence):
    assert read_retention_from_status({"kept": f"{sentence} Lost for good: a."}) == Retention(
        lost=("a",)
    )


@pytest.mark.parametrize(("line", "loss"), LOSSES.items())
def test_resource_lost_in_a_deletion_round_trips_through_status_fields_and_status_text(line, loss):
    status = build_loss_status_fields(LossList((loss,)))
    ChangeRequestStatus.model_validate(status)
    assert status["losses"] == [line]
    assert read_losses_from_status({**status, "losses": []}).items == (loss,)
    assert read_losses_from_status({"losses": [line]}).items == (loss,)


def test_truncated_list_of_lost_resources_counts_omitted_pvcs_and_load_balancers_separately():
    claim, *_, balancer = LOSSES.values()
    losses = LossList((claim, balancer), more_claims=7, more_load_balancers=2)
    status = build_loss_status_fields(losses)
    assert status["losses"][1::2] == ["and 7 more claims", "and 2 more load balancers"]
    assert (
        read_losses_from_status(status)
        == read_losses_from_status({"losses": status["losses"]})
        == losses
    )


@pytest.mark.parametrize("bypass", BYPASSES, ids=lambda each: each.name)
@pytest.mark.parametrize(
    ("where", "by", "namespaces"),
    [
        ("everywhere", (), ()),
        ("everywhere", ("ClusterRoleBinding a:b",), ()),
        ("in a, b and for c", ("RoleBinding a/x",), ("a", "b")),
    ],
)
def test_reported_agent_bypass_round_trips_through_status_fields_and_status_text(
    bypass, where, by, namespaces
):
    report = OpenBypass(bypass, where, by, namespaces=namespaces).report
    status = build_bypass_status_fields([report])
    AgentIdentityStatus.model_validate(status)
    assert (
        read_bypasses_from_status(status)
        == read_bypasses_from_status({"bypasses": status["bypasses"]})
        == [report]
    )


def test_bypass_status_fields_list_all_namespaces_even_if_the_status_text_omits_some():
    description = "CanReadSecrets in a, b, c and 1 more: it may read Secrets."
    status = build_bypass_status_fields(
        [ReportedBypass("CanReadSecrets", description, "x.", namespaces=tuple("abcd"))]
    )
    assert read_bypasses_from_status(status)[0].namespaces == tuple("abcd")
    assert read_bypasses_from_status({"bypasses": status["bypasses"]})[0].namespaces == tuple("abc")
    reworded = {**status, "bypasses": ["in other words"]}
    assert read_bypasses_from_status(reworded) == read_bypasses_from_status(status)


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
def test_cause_is_parsed_from_the_status_message_only_if_the_cause_field_is_absent(
    outcome, message, cause
):
    status = {"outcome": outcome, "message": message}
    assert read_change_request_status_cause(status) is cause
    assert read_change_request_status_cause({**status, "cause": ""}) is None
    assert read_change_request_status_cause({"outcome": outcome, "cause": cause or ""}) is cause


def test_default_pending_status_is_not_mistaken_for_one_written_by_the_operator():
    assert read_change_request_progress({"outcome": "Pending"}).outcome is None
    assert read_change_request_progress({"outcome": "Pending", "message": "."}).outcome == "Pending"


def test_agent_suspension_counts_as_enforced_only_if_the_status_names_that_same_suspension():
    suspension = Suspension("2b", "carol", NOW)

    def is_enforced(state, **fields):
        status = {"conditions": [{"type": "Suspended", "status": state}], **fields}
        return is_suspension_enforced(status, suspension)

    assert is_enforced("True", enforcedSuspension="2b")
    assert not is_enforced("True", enforcedSuspension="1a")
    assert not is_enforced("True")
    assert not is_enforced("False", enforcedSuspension="2b")


def test_retention_is_read_from_its_fields_however_the_sentence_is_worded():
    retention = Retention(span="7d", objects="a copy of it")
    status = {**build_retention_status_fields(retention), "kept": "Other words."}
    assert read_retention_from_status(status) == retention
