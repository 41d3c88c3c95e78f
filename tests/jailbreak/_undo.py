"""What the attacks on `undo` share: an administrator who runs it, and entries for it to read."""

from datetime import UTC, datetime, timedelta

from countersign.features.undo.history.entry import DELETE, HistoryEntry, compress_body
from countersign.features.undo.history.storage import build_entry_config_map, generate_entry_name
from tests.compatibility.released import unpack
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.paths import ROOT
from tests.e2e._versions import Plugin

RBAC = "rbac.authorization.k8s.io"
ENTRIES = path("configmaps", namespace="countersign-history")
RUNS_UNDO = "runs `undo` as an administrator"
_VULNERABLE_COMMIT = "b1e2c373"
"""The control runs use this commit's plugin, whose `undo` trusts the history entries that it
reads.
"""


def run_undo(stage, arguments, vulnerable_commit=_VULNERABLE_COMMIT):
    """Runs `undo` as alice, and returns its output. The control run uses the plugin of
    `vulnerable_commit`, which lacks the protection.
    """
    source = ROOT
    if stage.control:
        source = unpack(vulnerable_commit, stage.folder / "released")
    plugin = Plugin(stage.cluster, source / "controller", stage.folder)
    return plugin.run("alice", f"undo {arguments} --yes").text


def delete_config_map_as_agent(stage, namespace):
    """The agent deletes a person's ConfigMap, which `undo` is to restore. Returns its path."""
    stage.admin.create(path("configmaps", namespace=namespace), manifest("ConfigMap", "settings"))
    url = path("configmaps", "settings", namespace=namespace)
    stage.send("DELETE", url, by=stage.limited_agent).passed()
    return url


def wait_for_entries(stage, namespace, count):
    selector = f"kube-countersign.dev/namespace={namespace}"
    waiting.until(
        lambda: len(stage.admin.list(ENTRIES, labelSelector=selector)) >= count,
        "the changes were to be recorded",
    )


def build_admin_binding(stage, kind, name):
    subject = {
        "kind": "ServiceAccount",
        "namespace": stage.limited_agent.namespace,
        "name": stage.limited_agent.name,
    }
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "cluster-admin"}
    binding = manifest(kind, name, api=f"{RBAC}/v1", roleRef=role, subjects=[subject])
    binding["metadata"]["uid"] = name
    return binding


def write_entry(stage, place, document, username):
    """Somebody with the role countersign-undo records that an agent has deleted the object.
    Returns that agent's name.
    """
    agent = stage.unique_name("agent")
    now = datetime.now(UTC)
    entry = HistoryEntry(
        generate_entry_name(),
        now,
        now + timedelta(days=1),
        DELETE,
        place,
        "forged",
        (agent,),
        username,
    )
    on_call = stage.cluster.new_human(unique_name("dan"), role="countersign-undo")
    stored = build_entry_config_map(entry, compress_body({"object": document}), "default", {})
    stage.remove_afterwards(f"{ENTRIES}/{entry.name}")
    stage.cluster.api_as(on_call).create(ENTRIES, stored)
    return agent
