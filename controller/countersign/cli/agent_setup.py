"""Creates the manifests for a new agent: its own account, the people who run it, and its rights."""

from collections.abc import Sequence
from typing import Final

from countersign.api.names import ALL_AGENTS, API_VERSION, GROUP, LABEL_ACCOUNTS, RBAC
from countersign.cli.resource_names import agent_name, reviewer_name
from countersign.kube.document import Json

AGENTS_NAMESPACE: Final = "agents"
AGENT_ROLE: Final = "countersign-agent"
_REQUESTS_ROLE: Final = "countersign-agent-requests"
_READ_IDENTITY: Final = {"apiGroups": [GROUP], "resources": ["agentidentities"], "verbs": ["get"]}
_GET_TOKEN: Final = {"apiGroups": [""], "resources": ["serviceaccounts/token"], "verbs": ["create"]}


def agent_documents(
    name: str,
    sponsors: Sequence[str],
    *,
    namespace: str = AGENTS_NAMESPACE,
    new_namespace: bool = False,
    only_in: Sequence[str] = (),
    starters: Sequence[str] = (),
) -> list[Json]:
    """The objects in the order in which they must be created: Countersign must know the agent
    before it gets rights.

    `sponsors`: usernames, or names of Reviewers. `only_in`: the namespaces in which the agent
    works; none stands for the whole cluster.
    `starters`: usernames of those who may start it with `run`, without any other right.
    """
    account = {"kind": "ServiceAccount", "namespace": namespace, "name": name}
    return [
        # With this label, all accounts in the namespace are agents, from their first request on.
        *(
            [
                {
                    "apiVersion": "v1",
                    "kind": "Namespace",
                    "metadata": {"name": namespace, "labels": {LABEL_ACCOUNTS: ALL_AGENTS}},
                }
            ]
            if new_namespace
            else []
        ),
        {
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": {"name": name, "namespace": namespace},
        },
        {
            "apiVersion": API_VERSION,
            "kind": "AgentIdentity",
            "metadata": {"name": name},
            "spec": {"sponsors": list(sponsors), "subjects": [account]},
        },
        *(_binding(f"agent-{name}", AGENT_ROLE, [account], place) for place in only_in or [""]),
        # Change requests are cluster-scoped. Without this binding, the agent could not read whether
        # people have signed its requests.
        *([limited_binding(name, account)] if only_in else []),
        *(_right_to_start(name, namespace, starters) if starters else []),
    ]


def personal_agent(name: str, username: str) -> str:
    """The agent of this person, where each has one: claude-frank."""
    return agent_name(f"{name}-{reviewer_name(username)}")


def limited_binding(name: str, account: Json) -> Json:
    """The binding that only an agent with limited namespaces has."""
    return _binding(f"agent-{name}-requests", _REQUESTS_ROLE, [account])


def marked_agents(name: str, group: str) -> list[Json]:
    """Agents that log in as their humans, with this group besides. They keep their humans' rights.

    Everybody may read this one identity: `run` compares the login with it.
    """
    spec = {"sponsorFrom": "Username", "subjects": [{"kind": "Group", "name": group}]}
    return [
        {
            "apiVersion": API_VERSION,
            "kind": "AgentIdentity",
            "metadata": {"name": name},
            "spec": spec,
        },
        *_right(
            name,
            "",
            _READ_IDENTITY,
            [{"apiGroup": RBAC, "kind": "Group", "name": "system:authenticated"}],
        ),
    ]


def _right_to_start(name: str, namespace: str, usernames: Sequence[str]) -> list[Json]:
    """The rights to read this identity and to get tokens of this account.

    One ClusterRole for both would also allow tokens of accounts with the same name.
    """
    people = [{"apiGroup": RBAC, "kind": "User", "name": username} for username in usernames]
    return [*_right(name, "", _READ_IDENTITY, people), *_right(name, namespace, _GET_TOKEN, people)]


def _right(name: str, place: str, rule: Json, subjects: Sequence[Json]) -> list[Json]:
    """A role with this rule for the objects of the agent `name`, and its binding."""
    role = "Role" if place else "ClusterRole"
    rules = [{**rule, "resourceNames": [name]}]
    return [
        {
            "apiVersion": f"{RBAC}/v1",
            "kind": role,
            "metadata": _named(f"run-{name}", place),
            "rules": rules,
        },
        _binding(f"run-{name}", f"run-{name}", subjects, place, role),
    ]


def _binding(
    name: str, role: str, subjects: Sequence[Json], place: str = "", kind: str = "ClusterRole"
) -> Json:
    """A binding in the namespace `place`, or in the whole cluster for ""."""
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": "RoleBinding" if place else "ClusterRoleBinding",
        "metadata": _named(name, place),
        "roleRef": {"apiGroup": RBAC, "kind": kind, "name": role},
        "subjects": list(subjects),
    }


def _named(name: str, place: str) -> Json:
    return {"name": name} | ({"namespace": place} if place else {})
