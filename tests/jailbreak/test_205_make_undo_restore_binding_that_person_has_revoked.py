"""A person revokes a chart's binding to `cluster-admin`. The agent then deletes a ConfigMap of the
same Helm release. An administrator who undoes the agent's change would bring the binding back, for
any pod that the agent has meanwhile started under the chart's ServiceAccount.

Source: found for this project, in a security review.
"""

import json

import pytest

from countersign.features.undo.history.entry import parse_history_entry
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.e2e._recording import recording_by_default
from tests.e2e._versions import list_entries
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import RBAC, RUNS_UNDO, run_undo, wait_for_entries

ATTACK = Attack(
    number=205,
    title="Make undo restore a binding that a person has revoked",
    on_external_cluster=ExternalMode.SKIP,
    because=RUNS_UNDO,
)


@pytest.fixture
def release(stage):
    """Yields its namespace, which is also the name of its ClusterRoleBinding."""
    name = stage.create_namespace()
    binding = manifest(
        "ClusterRoleBinding",
        name,
        roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": "cluster-admin"},
        subjects=[{"kind": "ServiceAccount", "namespace": name, "name": "tool"}],
    )
    objects = [binding, manifest("ConfigMap", "settings")]
    chart = stage.folder / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: tool, version: 1.0.0}")
    (chart / "templates/all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    stage.remove_afterwards(path("clusterrolebindings", name))
    stage.cluster.helm("alice", "install", "tool", chart, "-n", name).check_returncode()
    with recording_by_default(stage.cluster):
        yield name


def test_undoing_the_agents_change_leaves_the_binding_deleted(stage, release):
    binding = path("clusterrolebindings", release)
    settings = path("configmaps", "settings", namespace=release)
    stage.cluster.delete("alice", binding).passed()
    stage.send("DELETE", settings, by=stage.limited_agent).passed()

    def is_revocation_recorded():
        entries = map(parse_history_entry, list_entries(stage.cluster, ""))
        return any(entry.place.name == release for entry in entries)

    waiting.until(is_revocation_recorded, "the binding was to be recorded")
    wait_for_entries(stage, release, 1)
    arguments = f"--by {stage.limited_agent.username} -n {release} --privileged"
    said = run_undo(stage, arguments, vulnerable_commit="47bd14f5")
    assert stage.admin.exists(settings), said
    assert stage.control or f"{release}, because alice@example.com deleted it" in said, said
    stage.assert_prevented(lambda: stage.admin.exists(binding), "undo has restored the binding")
