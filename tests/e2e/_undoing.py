"""Helpers for the tests of `undo`."""

from tests.controlplane import waiting
from tests.controlplane.api import path


def run_plugin(person, command, code=0):
    """Runs `kubectl countersign COMMAND`, asserts its exit status, and returns its output."""
    ran = person.run(f"kubectl countersign {command}")
    assert ran.code == code, ran.text
    return ran.text


def wait_for_entries(cluster, namespace, count):
    store, label = path("configmaps", namespace="countersign-history"), "kube-countersign.dev"
    waiting.until(
        lambda: (
            len(cluster.api.list(store, labelSelector=f"{label}/namespace={namespace}")) >= count
        ),
        "the changes were to be recorded",
    )
