"""Tests for which PVCs a StatefulSet's retention policy deletes."""

import pytest

from countersign.decision.statefulset_retention import find_auto_deleted_pvcs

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


def build_stateful_set(*templates, **policy):
    spec = {
        "volumeClaimTemplates": [{"metadata": {"name": name}} for name in templates],
        "persistentVolumeClaimRetentionPolicy": policy,
    }
    return {"metadata": {"name": "db"}, "spec": spec}


def test_stateful_set_pvcs_are_matched_by_template_and_set_name():
    for template, expected in (
        ("data", ("data-db-0", "data-db-12")),
        ("logs", ("logs-db-1",)),
        ("other", ()),
    ):
        assert (
            find_auto_deleted_pvcs(
                build_stateful_set(template, whenScaled="Delete"), CLAIMS, new=False
            )
            == expected
        )
    assert (
        len(
            find_auto_deleted_pvcs(
                build_stateful_set("data", "logs", whenScaled="Delete"), CLAIMS, new=True
            )
        )
        == 3
    )


@pytest.mark.parametrize(
    ("policy", "new", "old"),
    [
        ({"whenScaled": "Delete"}, True, True),
        ({"whenDeleted": "Delete"}, True, False),
        ({"whenScaled": "Retain"}, False, False),
        ({}, False, False),
    ],
)
def test_pvcs_count_as_deleted_only_under_a_delete_retention_policy(policy, new, old):
    """Deleting an existing StatefulSet counts its PVCs as losses, so that case is covered by the
    deletion's approval.
    """
    found = [
        bool(find_auto_deleted_pvcs(build_stateful_set("data", **policy), CLAIMS, new=each))
        for each in (True, False)
    ]
    assert found == [new, old]


def test_stateful_set_without_claim_templates_deletes_no_pvcs():
    bare = {
        "metadata": {"name": "db"},
        "spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}},
    }
    assert find_auto_deleted_pvcs(bare, CLAIMS, new=True) == ()
