"""`status.kept`: its sentences are those that released plugins parse."""

from datetime import date

import pytest

from countersign.api.retention import Retention, parse_retention, released_at, restored_at
from tests.features.undo.volumes._retaining import disk, see
from tests.support.operator import Operator
from tests.support.replicas import Story

ALL = "every object in it, with Secrets"


@pytest.mark.parametrize(
    ("retention", "sentence"),
    [
        (Retention(), ""),
        (Retention(lost=(ALL,)), f"Lost for good: {ALL}."),
        (
            Retention(span="7d", volumes="1 volume, 50 GiB", objects=f"{ALL} (not counted)"),
            f"Kept for 7d after the deletion: 1 volume, 50 GiB; {ALL} (not counted).",
        ),
        (
            Retention(until=date(2026, 11, 29), objects="a copy of it", lost=("a", "b")),
            "Kept until 2026-11-29: a copy of it. Lost for good: a; b.",
        ),
        (restored_at("2026-11-22T12:00:00Z"), "Brought back at 2026-11-22T12:00:00Z."),
        (released_at("2026-11-22T12:00:00Z"), "No longer kept since 2026-11-22T12:00:00Z."),
    ],
)
def test_round_trip(retention, sentence):
    assert (retention.render(), parse_retention(sentence)) == (sentence, retention)


def test_a_loss_is_still_named_after_a_claim_has_been_bound():
    story = Story()
    operator = Operator(story.world, history=False)
    story.delete()
    assert see(operator)["kept"] == f"Lost for good: {ALL}."
    disk(story.world)
    story.sign(story.world.requests()[0].meta.name, "bob")
    kept = parse_retention(see(operator)["kept"])
    assert (kept.volumes, kept.lost) == ("1 volume, 50 GiB", (ALL,))
