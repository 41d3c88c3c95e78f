"""Where an update does not change the agent label, the history says who modified a target."""

import pytest

from countersign.api.types import Target
from countersign.features.undo.history.label_writes import RecordedLabelWrites
from countersign.operator.change_request.labels import describe_last_writer
from tests.features.undo.history._recorded import HistoryHarness
from tests.support.replicas import run_sync

OWNED = {"ownerReferences": [{"apiVersion": "v1", "kind": "Thing", "name": "a", "uid": "2"}]}


@pytest.mark.parametrize(
    ("group", "plural", "metadata", "review"),
    [
        ("example.com", "things", {}, {"modifiedBy": "kiro"}),
        ("apps", "deployments", OWNED, {"modifiedBy": "kiro"}),
        ("apps", "deployments", {}, {}),  # The label is exact, also while the history is down.
    ],
)
def test_review_names_the_agent_that_last_updated_the_target(group, plural, metadata, review):
    history = HistoryHarness()
    old = {"metadata": {"name": "web", "uid": "1", **metadata}, "spec": {"size": 1}}
    new = {**old, "spec": {"size": 2}}
    history.send_review("UPDATE", plural, old, new)
    updates = run_sync(RecordedLabelWrites(history.api, namespace="countersign")("payments", ["1"]))
    target = Target(group, "v1", plural, "web", "payments")
    assert describe_last_writer(target, new, updates.last_agents) == review
