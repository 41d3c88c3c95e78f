"""Which claims a StatefulSet drops."""

import pytest

from countersign.decision.statefulset_retention import dropped

CLAIMS = (
    "data-db-0",
    "data-db-12",
    "logs-db-1",
    "data-db",
    "data-db-x",
    "data-db-0-1",
    "data-dbs-0",
    "more-data-db-0",
    "db-0",
    "unrelated",
)


def stateful_set(*templates, **policy):
    spec = {
        "volumeClaimTemplates": [{"metadata": {"name": name}} for name in templates],
        "persistentVolumeClaimRetentionPolicy": policy,
    }
    return {"metadata": {"name": "db"}, "spec": spec}


def test_they_go_by_their_names():
    for template, expected in (
        ("data", ("data-db-0", "data-db-12")),
        ("logs", ("logs-db-1",)),
        ("other", ()),
    ):
        assert dropped(stateful_set(template, whenScaled="Delete"), CLAIMS, new=False) == expected
    assert len(dropped(stateful_set("data", "logs", whenScaled="Delete"), CLAIMS, new=True)) == 3


@pytest.mark.parametrize(
    ("policy", "new", "old"),
    [
        ({"whenScaled": "Delete"}, True, True),
        ({"whenDeleted": "Delete"}, True, False),
        ({"whenScaled": "Retain"}, False, False),
        ({}, False, False),
    ],
)
def test_only_where_the_set_says_so(policy, new, old):
    """With the deletion of a set that is there its claims are counted: that is signed for."""
    found = [
        bool(dropped(stateful_set("data", **policy), CLAIMS, new=each)) for each in (True, False)
    ]
    assert found == [new, old]


def test_a_set_without_claims():
    bare = {
        "metadata": {"name": "db"},
        "spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}},
    }
    assert dropped(bare, CLAIMS, new=True) == ()
