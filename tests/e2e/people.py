"""Creates reviewers in addition to alice, bob and carol, and other configuration."""

from collections.abc import Sequence

from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster, Person
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.people import REVIEWER_ROLE, Key, reviewer


def create_reviewer(
    cluster: Cluster,
    word: str,
    *,
    role: str = REVIEWER_ROLE,
    key: Key | None = None,
    teams: Sequence[str] = (),
) -> Person:
    """Creates a user with credentials and registers them as a Reviewer. Generates a key if none is
    given.
    """
    user = cluster.new_human(f"{unique_name(word)}@example.com", role=role)
    person = Person(user, user, {"main": key or cluster.new_key(user)})
    cluster.register(reviewer(user, [f"{user}@example.com"], person.keys, teams))
    return person


def create_config_resources(cluster):
    """Creates an agent, an environment and a reviewer, and returns their resources and names."""
    agent = unique_name("agent")
    identity = cluster.identity(agent, [{"kind": "User", "name": agent}])
    cluster.api.create(path("agentidentities"), identity)
    team = unique_name("team")
    spec = {"protectFrom": "Agents", "namespaces": {"selector": {"matchLabels": {"team": team}}}}
    cluster.api.create(path("protectedenvironments"), manifest("ProtectedEnvironment", team, spec))
    reviewer = create_reviewer(cluster, "pat").name
    return [("agentidentities", agent), ("protectedenvironments", team), ("reviewers", reviewer)]
