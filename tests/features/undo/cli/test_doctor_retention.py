"""`doctor` warns where `undo` would restore a namespace without its disks."""

import pytest

from countersign.cli.commands.doctor_setup import ClusterObjects, FindingState
from countersign.features.undo.cli.doctor import check_undo
from tests.cli.commands._team import NOW, build_environment
from tests.features.undo.cli._history import HistoryCluster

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
