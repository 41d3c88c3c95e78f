"""Builds the manifests for a new agent: its ServiceAccount, its AgentIdentity and its RBAC."""

from collections.abc import Collection, Sequence
from typing import Final

from countersign.api.names import ALL_AGENTS, API_VERSION, GROUP, LABEL_ACCOUNTS, RBAC
from countersign.cli.registering.resource_names import derive_agent_name, derive_reviewer_name
from countersign.kube.document import Json, JsonObject

AGENTS_NAMESPACE: Final = "agents"
AGENT_ROLE: Final = "countersign-agent"
SECRETS_ROLE: Final = "countersign-agent-secrets"
_REQUESTS_ROLE: Final = "countersign-agent-requests"
READ_ROLE: Final = "view"
_READ_IDENTITY: Final = {"apiGroups": [GROUP], "resources": ["agentidentities"], "verbs": ["get"]}
_GET_TOKEN: Final = {"apiGroups": [""], "resources": ["serviceaccounts/token"], "verbs": ["create"]}
_WATCH_NAMESPACE: Final = {
    "apiGroups": [""],
    "resources": ["namespaces"],
    "verbs": ["get", "list", "watch"],
}


def build_agent_manifests(
    name: str,
    sponsors: Sequence[str],
    *,
    namespace: str = AGENTS_NAMESPACE,
    create_namespace: bool = False,
    allowed_namespaces: Sequence[str] = (),
    read_namespaces: Sequence[str] = (),
    helm_namespaces: Sequence[str] = (),
    users_who_may_run: Sequence[str] = (),
    shared: bool = False,
) -> list[Json]:
    """Returns the agent's manifests in the order in which they must be created.

    The order matters, because Countersign must know the agent before it gets permissions.

    `sponsors` are usernames or names of Reviewers. `allowed_namespaces` are the namespaces in which
    the agent works, and `read_namespaces` those in which it only reads. If both are empty, it works
    in the whole cluster. In `helm_namespaces` it also gets the Secrets. `users_who_may_run` are the
    usernames of people who may start it with `run`, and withdraw its requests.
    """
    account = {"kind": "ServiceAccount", "namespace": namespace, "name": name}
    named_namespaces = [*allowed_namespaces, *read_namespaces]
    write_scopes = allowed_namespaces if named_namespaces else [""]
    return [
        # With this label, every ServiceAccount in the namespace counts as an agent from its first
        # request.
        *(
            [
                {
                    "apiVersion": "v1",
                    "kind": "Namespace",
                    "metadata": {"name": namespace, "labels": {LABEL_ACCOUNTS: ALL_AGENTS}},
                }
            ]
            if create_namespace
            else []
        ),
        {
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": {"name": name, "namespace": namespace},
        },
        _build_identity(name, sponsors, [account], shared=shared),
        *(
            _build_role_binding(f"agent-{name}", AGENT_ROLE, [account], place)
            for place in write_scopes
        ),
        *(
            _build_role_binding(f"helm-agent-{name}", SECRETS_ROLE, [account], place)
            for place in helm_namespaces
        ),
        # deploy/remove-records finds these bindings by their prefix.
        *(
            _build_role_binding(f"read-agent-{name}", READ_ROLE, [account], place)
            for place in read_namespaces
        ),
        # Change requests are cluster-scoped. Without this binding, the agent could not read whether
        # its requests were approved.
        *([build_change_request_role_binding(name, account)] if named_namespaces else []),
        *(
            _build_rbac_for_running_agent(name, namespace, users_who_may_run)
            if users_who_may_run
            else []
        ),
        *build_sponsor_bindings(name, users_who_may_run),
        *_build_rbac_for_watching_namespaces(name, account, named_namespaces),
    ]


def build_possible_agent_manifests(name: str, namespaces: Collection[str]) -> list[Json]:
    """Returns the manifests of `add agent` with -n, --helm or --read, and for the whole cluster."""
    places = [AGENTS_NAMESPACE, *namespaces]
    return [
        *build_agent_manifests(name, [], users_who_may_run=["anybody"]),
        *build_agent_manifests(name, [], allowed_namespaces=places, helm_namespaces=places),
        *build_agent_manifests(name, [], read_namespaces=places),
    ]


def build_existing_account_manifests(
    name: str, sponsors: Sequence[str], account: str, *, shared: bool = False
) -> tuple[Json, Json]:
    """Returns the AgentIdentity for NAMESPACE/NAME, and its binding for change requests."""
    namespace, _, account_name = account.partition("/")
    subject = {"kind": "ServiceAccount", "namespace": namespace, "name": account_name}
    identity = _build_identity(name, sponsors, [subject], shared=shared)
    if account_name == "*":  # RBAC has no wildcard for subjects
        subject = {"apiGroup": RBAC, "kind": "Group", "name": f"system:serviceaccounts:{namespace}"}
    return identity, build_change_request_role_binding(name, subject)


def build_user_agent_manifests(
    name: str,
    sponsors: Sequence[str],
    users: Sequence[str],
    *,
    bind_group: str = "",
    shared: bool = False,
) -> tuple[Json, Json | None]:
    """Returns the AgentIdentity for usernames or patterns, and its binding for change requests.

    RBAC has no wildcard for subjects, so a pattern has a binding only with `bind_group`. That group
    stays out of the AgentIdentity: a session without it must still be an agent.
    """
    subjects = [{"kind": "User", "name": user} for user in users]
    identity = _build_identity(name, sponsors, subjects, shared=shared)
    bound = [{"apiGroup": RBAC, **subject} for subject in subjects if "*" not in subject["name"]]
    if bind_group:
        bound.append({"apiGroup": RBAC, "kind": "Group", "name": bind_group})
    if not bound:
        return identity, None
    return identity, build_change_request_role_binding(name, *bound)


def _build_identity(
    name: str, sponsors: Sequence[str], subjects: Sequence[Json], *, shared: bool
) -> Json:
    spec: Json = {"sponsors": list(sponsors), "subjects": list(subjects)}
    if shared:  # Never false, so that repeating `add agent` without --shared removes no protection
        spec["shared"] = True
    return {
        "apiVersion": API_VERSION,
        "kind": "AgentIdentity",
        "metadata": {"name": name},
        "spec": spec,
    }


def derive_personal_agent_name(name: str, username: str) -> str:
    """Returns a name such as claude-frank, for setups in which each person has their own agent."""
    return derive_agent_name(f"{name}-{derive_reviewer_name(username)}")


def build_change_request_role_binding(name: str, *subjects: Json) -> Json:
    """Returns the ClusterRoleBinding that gives an agent access to change requests.

    An agent that has `AGENT_ROLE` in the whole cluster does not need it.
    """
    return _build_role_binding(f"agent-{name}-requests", _REQUESTS_ROLE, subjects)


def build_sponsor_bindings(name: str, usernames: Sequence[str]) -> list[Json]:
    """Returns the binding with which sponsors withdraw the agent's requests, or none for nobody.

    An admission policy keeps them from changing other agents' requests.
    """
    people = [{"apiGroup": RBAC, "kind": "User", "name": username} for username in usernames]
    return [_build_role_binding(f"sponsor-{name}", _REQUESTS_ROLE, people)] if people else []


def omit_cluster_wide_grants[T: JsonObject](documents: Sequence[T]) -> list[T]:
    """Returns the manifests without the ClusterRoleBindings to `AGENT_ROLE`."""
    return [
        document
        for document in documents
        if document["kind"] != "ClusterRoleBinding" or document["roleRef"]["name"] != AGENT_ROLE
    ]


def build_group_agent_manifests(name: str, group: str) -> list[Json]:
    """Returns the manifests for agents that authenticate as their sponsor plus this group.

    These agents have their sponsor's permissions.

    Every authenticated user may read this one AgentIdentity, since `run` checks the credentials
    against it.
    """
    spec = {"sponsorFrom": "Username", "subjects": [{"kind": "Group", "name": group}]}
    return [
        {
            "apiVersion": API_VERSION,
            "kind": "AgentIdentity",
            "metadata": {"name": name},
            "spec": spec,
        },
        *_build_role_and_binding(
            name,
            "",
            _READ_IDENTITY,
            [{"apiGroup": RBAC, "kind": "Group", "name": "system:authenticated"}],
        ),
    ]


def _build_rbac_for_watching_namespaces(
    name: str, account: Json, namespaces: Sequence[str]
) -> list[Json]:
    """Returns the RBAC objects that let the agent read these Namespace objects, and no others.

    `kubectl delete namespace` watches the namespace until it is gone. A RoleBinding cannot allow
    that, because the watch is a cluster-wide request, and the binding goes with the namespace.
    """
    if not namespaces:
        return []
    # deploy/remove-records finds the role by its prefix.
    role = f"{AGENT_ROLE}-{name}-namespaces"
    # One rule for each namespace, so that a later `add agent` adds only what is missing.
    rules = [{**_WATCH_NAMESPACE, "resourceNames": [each]} for each in namespaces]
    return [
        {
            "apiVersion": f"{RBAC}/v1",
            "kind": "ClusterRole",
            "metadata": {"name": role},
            "rules": rules,
        },
        _build_role_binding(role, role, [account]),
    ]


def _build_rbac_for_running_agent(
    name: str, namespace: str, usernames: Sequence[str]
) -> list[Json]:
    """Returns the RBAC objects that let these users start the agent.

    The users may then read the AgentIdentity, and request tokens of its ServiceAccount.

    A single ClusterRole for both would also allow tokens of ServiceAccounts with the same name in
    other namespaces.
    """
    people = [{"apiGroup": RBAC, "kind": "User", "name": username} for username in usernames]
    return [
        *_build_role_and_binding(name, "", _READ_IDENTITY, people),
        *_build_role_and_binding(name, namespace, _GET_TOKEN, people),
    ]


def _build_role_and_binding(
    name: str, namespace: str, rule: Json, subjects: Sequence[Json]
) -> list[Json]:
    """Returns a role with this rule, limited to objects with the agent's name, and its binding."""
    role = "Role" if namespace else "ClusterRole"
    rules = [{**rule, "resourceNames": [name]}]
    return [
        {
            "apiVersion": f"{RBAC}/v1",
            "kind": role,
            "metadata": _build_metadata(f"run-{name}", namespace),
            "rules": rules,
        },
        _build_role_binding(f"run-{name}", f"run-{name}", subjects, namespace, role),
    ]


def _build_role_binding(
    name: str, role: str, subjects: Sequence[Json], place: str = "", kind: str = "ClusterRole"
) -> Json:
    """Return a RoleBinding in the namespace, or a ClusterRoleBinding if the namespace is ""."""
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": "RoleBinding" if place else "ClusterRoleBinding",
        "metadata": _build_metadata(name, place),
        "roleRef": {"apiGroup": RBAC, "kind": kind, "name": role},
        "subjects": list(subjects),
    }


def _build_metadata(name: str, namespace: str) -> Json:
    return {"name": name} | ({"namespace": namespace} if namespace else {})
