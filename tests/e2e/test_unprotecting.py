"""Tests the invariant "removing protection": that is itself a protected change, and exactly the
approved change is allowed.

test_unprotecting_paths.py tries every kind of request as a dry run. Attack 35 swaps one weakening
for another.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, ENVIRONMENTS, TEAM, environment, unique_name


@pytest.fixture(scope="module")
def team(cluster):
    """An environment that also protects from humans and requires two approvals. The test suite's
    admin is exempt.
    """
    name = unique_name("people-too")
    body = environment(
        name, name, "People", **{"except": [ADMIN]}, approvals={"required": 2, "useWithin": "30m"}
    )
    with cluster.api.temporary(ENVIRONMENTS, body):
        probe = cluster.namespace("probe", {TEAM: name})
        for user in ("kiro", "alice"):
            waiting.until_denied(
                lambda user=user: relabel(cluster, user, probe, None, dry_run=True), "a relabelling"
            )
        yield name


def relabel(cluster, user, namespace, team, *, dry_run=False):
    return cluster.patch(
        user, path("namespaces", namespace), {"metadata": {"labels": {TEAM: team}}}, dry_run=dry_run
    )


@pytest.mark.parametrize("user", ["kiro", "alice"])
def test_namespace_leaves_an_environment_only_by_the_approved_label_change(cluster, team, user):
    name = cluster.namespace("labelled", {TEAM: team})
    request = relabel(cluster, user, name, "another").held()
    spec = cluster.request(request)
    assert (spec["operation"], spec["target"]["name"], spec["environments"], spec["required"]) == (
        "UPDATE",
        name,
        [team],
        2,
    )
    assert spec["change"]["lines"] == [f'metadata.labels."{TEAM}": "{team}" -> "another"']
    cluster.approve(request, "bob", "carol")
    relabel(cluster, user, name, None).held()
    relabel(cluster, user, name, "another").passed()
    assert cluster.api.get(path("namespaces", name))["metadata"]["labels"][TEAM] == "another"
