"""However many approvals somebody has piled up behind the webhook's back, few signatures are
verified, and nothing is let through for them.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Meta
from countersign.decision import votes
from countersign.decision.quorum import Phase, standing
from tests.support.objects import NOW, approval, change_request, key_of, person, snapshot

MOST = 50
TWO = change_request(required=2)
WORN = person("mallory", keys=tuple(key_of(f"mallory-{number}") for number in range(64)))
FORGED = approval(TWO, "mallory", key=key_of("not registered"))
VALID = approval(TWO, "mallory", key=key_of("mallory-63"))
STALE = approval(TWO, "mallory", key=key_of("mallory-63"), text="another statement")


@pytest.fixture(autouse=True)
def verified(monkeypatch):
    """Whose signatures are verified. Of 50 approvals, not of the 1000 that ship."""
    names = []

    def prove(brought, *rest, real=votes.prove):
        names.append(brought.reviewer)
        return real(brought, *rest)

    monkeypatch.setattr("countersign.decision.quorum.MOST_APPROVALS", MOST)
    monkeypatch.setattr("countersign.decision.quorum.prove", prove)
    return names


def pile(model, count=3 * MOST):
    return [replace(model, meta=Meta(f"pile-{number:05}", created=NOW)) for number in range(count)]


def phase(*objects):
    return standing(
        TWO,
        snapshot(TWO, person("bob"), person("carol"), WORN, *objects),
        NOW + timedelta(minutes=30),
    ).phase


@pytest.mark.parametrize(
    "model", [FORGED, VALID, STALE], ids=["forged", "valid", "over another text"]
)
def test_a_pile_is_one_person_at_the_most(verified, model):
    assert phase(*pile(model)) is Phase.PENDING
    assert 0 < len(verified) <= MOST


def test_what_was_signed_before_the_pile_counts():
    early = [
        replace(approval(TWO, who), meta=Meta(who, created=NOW - timedelta(minutes=1)))
        for who in ("bob", "carol")
    ]
    assert phase(*early, *pile(FORGED)) is Phase.USABLE


def test_what_comes_after_the_pile_does_not_and_nothing_is_let_through_for_it():
    late = [approval(TWO, who, at=NOW + timedelta(minutes=1)) for who in ("bob", "carol")]
    assert phase(*pile(FORGED), *late) is Phase.PENDING
    assert phase(*pile(FORGED, MOST - 2), *late) is Phase.USABLE


def test_a_rejection_counts_wherever_it_stands():
    late = approval(TWO, "bob", at=NOW + timedelta(minutes=1), verdict=ReviewerVerdict.REJECT)
    assert phase(*pile(VALID), late) is Phase.REJECTED
