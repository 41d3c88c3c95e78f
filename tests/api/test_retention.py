"""The retention that the operator writes into a change request."""

import pytest

from countersign.api.sentences import parse_data_retention_message
from countersign.api.status import read_retention_from_status
from tests.features.undo.volumes._retaining import create_bound_pvc, reconcile_with_retention
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario

ALL_OBJECTS_TEXT = "every object in it, with Secrets"


def test_status_still_lists_unrecoverable_objects_after_a_pvc_is_bound():
    story = WebhookScenario()
    operator = OperatorHarness(story.world, history=False)
    pvc = story.world.create("persistentvolumeclaims", "ledger", namespace="payments", spec={})
    story.delete()
    assert reconcile_with_retention(operator)["kept"] == f"Lost for good: {ALL_OBJECTS_TEXT}."
    create_bound_pvc(story.world, uid=pvc["metadata"]["uid"])
    story.sign(story.world.list_change_requests()[0].meta.name, "bob")
    kept = read_retention_from_status(reconcile_with_retention(operator))
    assert (kept.volume_count_and_size, kept.lost) == ("1 volume, 50 GiB", (ALL_OBJECTS_TEXT,))


@pytest.mark.parametrize("records", [True, False])
@pytest.mark.parametrize("duration", ["168h", "0s"])
def test_retention_status_fields_match_the_status_text_before_and_after_approval(records, duration):
    story = WebhookScenario()
    story.update_spec("protectedenvironments", "default", keepDeleted=duration)
    operator = OperatorHarness(story.world, history=records)
    create_bound_pvc(story.world)
    story.delete()
    pending = reconcile_with_retention(operator)
    story.sign(story.world.list_change_requests()[0].meta.name, "bob")
    for status in (pending, reconcile_with_retention(operator)):
        assert (status["retention"]["volumeCount"], status["retention"]["volumeSize"]) == (
            1,
            "50 GiB",
        )
        assert read_retention_from_status(status) == parse_data_retention_message(status["kept"])
