"""Agents that a test may suspend on a real cluster, and the requests that suspend and resume."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from countersign.api.suspension import ANNOTATION_RESUMED
from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import ADMIN, unique


def suspension(by: str = ADMIN["name"], **fields: Any) -> dict[str, Any]:
    """A patch for the status of an identity."""
    written = {"id": unique("id"), "by": by, "since": "2026-11-22T12:00:00Z", **fields}
    return {"status": {"suspension": written}}


def resumption(cluster: Cluster, name: str) -> dict[str, Any]:
    """A patch for the identity."""
    return {"metadata": {"annotations": {ANNOTATION_RESUMED: stored(cluster, name)["id"]}}}


def stored(cluster: Cluster, name: str) -> dict[str, Any]:
    return dict(
        cluster.api.get(path("agentidentities", name)).get("status", {}).get("suspension", {})
    )


def suspend(cluster: Cluster, name: str) -> None:
    """Returns once the operator has proven it."""
    url = path("agentidentities", name)
    cluster.patch("admin", f"{url}/status", suspension()).passed()
    waiting.until(
        lambda: cluster.condition(url, "Suspended").get("status") == "True",
        f"{name} was to be suspended",
    )


def resume(cluster: Cluster, name: str) -> None:
    if stored(cluster, name):
        url, patch = path("agentidentities", name), resumption(cluster, name)
        cluster.signed_for(lambda: cluster.patch("alice", url, patch)).passed()
        waiting.until(lambda: not stored(cluster, name), f"{name} was to be resumed")


@contextmanager
def spare_agent(cluster: Cluster, role: str = people.AGENT_ROLE) -> Iterator[str]:
    """An agent that no other test uses. Its name is that of its identity and of its user."""
    name = cluster.new_agent(unique("wild"), role)
    try:
        yield name
    finally:
        resume(cluster, name)
        account = people.service_account(people.AGENTS, name)
        for binding in cluster.api.list(path("clusterrolebindings")):
            if account in binding.get("subjects", ()):
                cluster.api.delete(path("clusterrolebindings", binding["metadata"]["name"]))
        cluster.api.delete(path("serviceaccounts", name, namespace=people.AGENTS))
        cluster.remove(path("agentidentities", name))
