"""The retention that the operator writes into a change request."""

import pytest

from countersign.api.sentences import parse_retention
from countersign.api.status import read_retention
from tests.features.undo.volumes._retaining import disk, see
from tests.support.operator import Operator
from tests.support.replicas import Story

ALL = "every object in it, with Secrets"


def test_a_loss_is_still_named_after_a_claim_has_been_bound():
    story = Story()
    operator = Operator(story.world, history=False)
    story.delete()
    assert see(operator)["kept"] == f"Lost for good: {ALL}."
    disk(story.world)
    story.sign(story.world.requests()[0].meta.name, "bob")
    kept = read_retention(see(operator))
    assert (kept.volumes, kept.lost) == ("1 volume, 50 GiB", (ALL,))


@pytest.mark.parametrize("records", [True, False])
@pytest.mark.parametrize("duration", ["168h", "0s"])
def test_the_fields_and_the_sentence_agree_before_and_after_approval(records, duration):
    story = Story()
    story.change("protectedenvironments", "default", keepDeleted=duration)
    operator = Operator(story.world, history=records)
    disk(story.world)
    story.delete()
    pending = see(operator)
    story.sign(story.world.requests()[0].meta.name, "bob")
    for status in (pending, see(operator)):
        assert (status["retention"]["volumeCount"], status["retention"]["volumeSize"]) == (
            1,
            "50 GiB",
        )
        assert read_retention(status) == parse_retention(status["kept"])
