"""`doctor` warns where `undo` would restore a namespace without its disks."""

import pytest

from countersign.cli.commands.doctor.setup import ClusterObjects, FindingState
from countersign.features.undo.cli.doctor import check_undo
from tests.cli.commands._team import NOW, build_environment
from tests.features.undo.cli._history import HistoryCluster, build

RECORDS = {"recordDeletions": "Always"}
RETAINS = {"retainVolumes": "Always"}
NAMESPACES = [
    {"metadata": {"name": name, "labels": {"name": name}}}
    for name in ("kube-system", "shop", "vault")
]


@pytest.mark.parametrize(
    ("default", "of_shop", "named"),
    [
        (RECORDS, {}, "shop, vault"),
        (RECORDS, RETAINS, "vault"),
        ({}, RECORDS, "shop"),
        (RETAINS, RECORDS, ""),
        (RECORDS | RETAINS, {}, ""),
        ({}, {}, ""),
    ],
)
def test_namespaces_that_record_deletions_and_retain_no_disks_are_named(
    monkeypatch, default, of_shop, named
):
    only_shop = {"selector": {"matchLabels": {"name": "shop"}}}
    environments = [
        build_environment("default", **default),
        build_environment("shop", namespaces=only_shop, **of_shop),
    ]
    cluster = HistoryCluster(monkeypatch)
    objects = ClusterObjects("countersign", environments, (), NAMESPACES, (), cluster, NOW)
    findings = list(check_undo(objects))
    assert len(findings) == bool(named)
    for finding in findings:
        assert f"disks are not retained, in {named}." in finding.message
        assert (finding.state, finding.bypass) == (FindingState.CHECK, False)


def test_only_bound_volumes_that_are_being_deleted_are_named(shop):
    ending = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
    for name, metadata, phase in (
        ("deleted", ending, "Bound"),
        ("healthy", {}, "Bound"),
        ("released", ending, "Released"),
    ):
        shop.create(build("PersistentVolume", name, "", metadata=metadata, status={"phase": phase}))
    [finding] = check_undo(ClusterObjects("countersign", (), (), (), (), shop, NOW))
    assert "are being deleted: deleted." in finding.message
