"""Creates agents that a test can suspend on a real cluster, and builds the requests that suspend
and resume them.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from countersign.api.suspension import ANNOTATION_RESUMED
from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import ADMIN, unique_name


def build_suspension_patch(by: str = ADMIN["name"], **fields: Any) -> dict[str, Any]:
    """Returns a patch for an AgentIdentity's status that suspends the agent."""
    written = {"id": unique_name("id"), "by": by, "since": "2026-11-22T12:00:00Z", **fields}
    return {"status": {"suspension": written}}


def build_resume_patch(cluster: Cluster, name: str) -> dict[str, Any]:
    """Returns a patch for the AgentIdentity that resumes the agent."""
    return {
        "metadata": {
            "annotations": {ANNOTATION_RESUMED: get_stored_suspension(cluster, name)["id"]}
        }
    }


def get_stored_suspension(cluster: Cluster, name: str) -> dict[str, Any]:
    return dict(
        cluster.api.get(path("agentidentities", name)).get("status", {}).get("suspension", {})
    )


def suspend_agent(cluster: Cluster, name: str) -> None:
    """Suspends the agent, and returns once the operator has verified that the suspension is
    enforced.
    """
    url = path("agentidentities", name)
    cluster.patch("admin", f"{url}/status", build_suspension_patch()).passed()
    waiting.until(
        lambda: cluster.condition(url, "Suspended").get("status") == "True",
        f"{name} was to be suspended",
    )


def resume_agent(cluster: Cluster, name: str) -> None:
    if get_stored_suspension(cluster, name):
        url, patch = path("agentidentities", name), build_resume_patch(cluster, name)
        cluster.send_with_approval(lambda: cluster.patch("alice", url, patch)).passed()
        waiting.until(lambda: not get_stored_suspension(cluster, name), f"{name} was to be resumed")


@contextmanager
def create_temporary_agent(cluster: Cluster, role: str = people.AGENT_ROLE) -> Iterator[str]:
    """Yields the name of an agent that no other test uses. Its AgentIdentity and its user both have
    that name.
    """
    name = cluster.new_agent(unique_name("wild"), role)
    try:
        yield name
    finally:
        resume_agent(cluster, name)
        account = people.service_account(people.AGENTS, name)
        for binding in cluster.api.list(path("clusterrolebindings")):
            if account in binding.get("subjects", ()):
                cluster.api.delete(path("clusterrolebindings", binding["metadata"]["name"]))
        cluster.api.delete(path("serviceaccounts", name, namespace=people.AGENTS))
        cluster.remove(path("agentidentities", name))
