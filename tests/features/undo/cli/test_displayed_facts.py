"""What `undo` displays about a deletion's time, and about who approved a change."""

import pytest

from countersign.features.undo.cli.report.approvers import describe_who_approved_changes
from countersign.features.undo.cli.report.deletions import describe_time_since_deletion
from countersign.features.undo.history.entry import DELETE, UPDATE, HistoryEntry, ObjectLocation
from countersign.kube.times import render_time
from countersign.presentation.request_view import parse_change_request_view
from tests.features.undo.cli._retained import build_record
from tests.support.objects import HOUR, KIRO, NOW

SHOP = ObjectLocation("", "v1", "namespaces", "", "shop")
TOLD = {
    "target": {"resource": "namespaces", "name": "shop", "uid": "shop-1"},
    "requester": KIRO,
    "signers": ["bob"],
    "approved": render_time(NOW),
    "volumes": [{"name": "pv"}],
    "history": {
        "uids": ["shop-1"],
        "since": render_time(NOW - HOUR),
        "usable": render_time(NOW + 9 * HOUR),
    },
}
RECORD = build_record(**TOLD)
RELEASED = {
    "pv": {"status": {"phase": "Released", "lastPhaseTransitionTime": render_time(NOW + 6 * HOUR)}}
}


def entry(hours, operation=DELETE, uid="shop-1"):
    return HistoryEntry("change-1", NOW + hours * HOUR, NOW, operation, SHOP, uid, ("kiro",), KIRO)


@pytest.mark.parametrize(
    ("entries", "volumes", "shown"),
    [
        ([entry(5)], {}, "5h ago"),
        ([entry(5)], RELEASED, "5h ago"),
        ([entry(1, UPDATE), entry(2, uid="earlier"), entry(5)], {}, "5h ago"),
        ([], RELEASED, "4h ago"),
        ([], {}, "at most 10h ago"),
    ],
)
def test_shown_time_of_a_past_deletion_comes_from_the_most_reliable_source(entries, volumes, shown):
    assert describe_time_since_deletion(RECORD, entries, volumes, NOW + 10 * HOUR) == shown


def test_an_approved_deletion_names_its_reviewers():
    assert describe_who_approved_changes([entry(5)], [RECORD], []) == "bob approved its deletion"
    assert describe_who_approved_changes([entry(5, uid="another")], [RECORD], []) == ""


@pytest.mark.parametrize(
    ("change", "is_named"),
    [
        (entry(1, UPDATE), True),
        (entry(-1, UPDATE), False),
        (entry(25, UPDATE), False),
        (entry(1, UPDATE)._replace(username="alice"), False),
        (entry(1, UPDATE)._replace(place=SHOP._replace(name="mail")), False),
    ],
    ids=["approved", "before", "after", "other requester", "other object"],
)
def test_undo_names_the_approving_reviewers_only_for_an_update_that_the_approval_covered(
    change, is_named
):
    settled = {"type": "Settled", "lastTransitionTime": render_time(NOW)}  # when it was approved
    request = {
        "metadata": {"name": "update-shop-1"},
        "spec": {"target": TOLD["target"], "requester": {"username": KIRO}},
        "status": {
            "outcome": "Executed",
            "approvals": [{"reviewer": "bob", "at": render_time(NOW)}],
            "conditions": [settled],
        },
    }
    note = describe_who_approved_changes([change], [], [parse_change_request_view(request)])
    assert note == ("may reverse what bob approved in update-shop-1" if is_named else "")
