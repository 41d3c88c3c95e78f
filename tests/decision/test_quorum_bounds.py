"""Tests that a flood of Approvals that bypassed the webhook causes few signature verifications, and
never gets a change allowed.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Meta
from countersign.decision import votes
from countersign.decision.quorum import RequestPhase, evaluate_change_request
from tests.support.objects import (
    NOW,
    build_approval,
    build_change_request,
    build_person,
    build_snapshot,
    get_software_key,
)

MOST = 50
TWO = build_change_request(required=2)
WORN = build_person(
    "mallory", keys=tuple(get_software_key(f"mallory-{number}") for number in range(64))
)
FORGED = build_approval(TWO, "mallory", key=get_software_key("not registered"))
VALID = build_approval(TWO, "mallory", key=get_software_key("mallory-63"))
STALE = build_approval(TWO, "mallory", key=get_software_key("mallory-63"), text="another statement")


@pytest.fixture(autouse=True)
def verified(monkeypatch):
    """Records whose signatures are verified. The limit here is 50 approvals, instead of the default
    of 1000.
    """
    names = []

    def prove(brought, *rest, real=votes.verify_approval_signature):
        names.append(brought.reviewer)
        return real(brought, *rest)

    monkeypatch.setattr("countersign.decision.quorum.MAX_APPROVALS", MOST)
    monkeypatch.setattr("countersign.decision.approvers.verify_approval_signature", prove)
    return names


def build_approval_flood(model, count=3 * MOST):
    return [replace(model, meta=Meta(f"pile-{number:05}", created=NOW)) for number in range(count)]


def compute_phase(*objects):
    return evaluate_change_request(
        TWO,
        build_snapshot(TWO, build_person("bob"), build_person("carol"), WORN, *objects),
        NOW + timedelta(minutes=30),
    ).phase


@pytest.mark.parametrize(
    "model", [FORGED, VALID, STALE], ids=["forged", "valid", "over another text"]
)
def test_flood_of_approvals_by_one_reviewer_counts_once_and_not_all_signatures_are_checked(
    verified, model
):
    assert compute_phase(*build_approval_flood(model)) is RequestPhase.PENDING
    assert 0 < len(verified) <= MOST


def test_valid_approvals_created_before_a_flood_of_approvals_still_count():
    early = [
        replace(build_approval(TWO, who), meta=Meta(who, created=NOW - timedelta(minutes=1)))
        for who in ("bob", "carol")
    ]
    assert compute_phase(*early, *build_approval_flood(FORGED)) is RequestPhase.USABLE


def test_valid_approvals_do_not_count_once_a_flood_of_approvals_has_reached_the_limit():
    late = [build_approval(TWO, who, at=NOW + timedelta(minutes=1)) for who in ("bob", "carol")]
    assert compute_phase(*build_approval_flood(FORGED), *late) is RequestPhase.PENDING
    assert compute_phase(*build_approval_flood(FORGED, MOST - 2), *late) is RequestPhase.USABLE


def test_rejection_counts_even_after_an_approval_flood():
    late = build_approval(TWO, "bob", at=NOW + timedelta(minutes=1), verdict=ReviewerVerdict.REJECT)
    assert compute_phase(*build_approval_flood(VALID), late) is RequestPhase.REJECTED
