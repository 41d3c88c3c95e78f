"""Creates an agent's kubeconfig, and checks that the API server authenticates it as the agent.

An agent with a ServiceAccount gets none of the user's own credentials. An agent without one gets
the credentials of the selected context, which must match its AgentIdentity.
"""

import tempfile
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from countersign.api.names import MANUAL
from countersign.cli.cluster.current_context import load_current_context
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, fetch_username
from countersign.cli.running.agent_token import (
    LATEST,
    AgentServiceAccount,
    AgentTokenFile,
    compute_renewal_delay,
    fetch_agent_identity,
    find_agent_service_account,
    request_agent_token,
    write_private_json,
)
from countersign.kube.document import Json, JsonObject, get_list, get_mapping, get_string
from countersign.kube.errors import CountersignError


@dataclass(frozen=True, slots=True)
class AgentContext:
    """A context in the agent's kubeconfig."""

    name: str
    cluster_entry: JsonObject
    """A `clusters` entry from the user's kubeconfig."""
    namespace: str
    user: JsonObject
    """The agent's credentials for that cluster."""


def build_agent_kubeconfig(agent: str, contexts: Sequence[AgentContext]) -> Json:
    """Builds a kubeconfig whose first context is the current one.

    Contexts of the same cluster share one user entry.
    """
    contexts_by_cluster = {
        get_string(each.cluster_entry, "name"): each for each in reversed(contexts)
    }
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [
            {"name": name, "cluster": get_mapping(each.cluster_entry, "cluster")}
            for name, each in contexts_by_cluster.items()
        ],
        "users": [
            {"name": f"{agent}@{name}", "user": each.user}
            for name, each in contexts_by_cluster.items()
        ],
        "contexts": [
            {"name": each.name, "context": _build_context_entry(agent, each)} for each in contexts
        ],
        "current-context": contexts[0].name,
    }


def _build_context_entry(agent: str, context: AgentContext) -> Json:
    cluster_entry = get_string(context.cluster_entry, "name")
    return {"cluster": cluster_entry, "user": f"{agent}@{cluster_entry}"} | (
        {"namespace": context.namespace} if context.namespace else {}
    )


def verify_service_account_identity(cluster: KubectlClient, account: AgentServiceAccount) -> str:
    """Checks that `cluster` authenticates as the agent's ServiceAccount, and returns the username.

    Raises CountersignError if it does not authenticate as that ServiceAccount.
    """
    direct = "Choose a context that connects directly to the API server: --context NAME (`kubectl config get-contexts` lists them)."
    try:
        seen = fetch_username(cluster)
    except KubectlError as error:
        if f'"{account.username}"' in error.answer:
            # The agent is not allowed to call `whoami`, but the API server's error names its
            # username.
            return account.username
        if "plugin" in error.answer and "allow" in error.answer:
            raise KubectlError(
                f"{error.answer}\nYour kuberc file does not allow this credential plugin. Allow `cat`, and for autorun also `kubectl-countersign`: {MANUAL}agents/register-and-run.md",
                error.answer,
            ) from None
        if error.status.reason == "Unauthorized":
            raise KubectlError(
                f"{account.username} cannot authenticate: a proxy in front of the API server accepts only its own credentials. {direct}",
                error.answer,
            ) from None
        raise
    if seen != account.username:
        raise CountersignError(
            f"The agent would act as {seen}: a proxy in front of the API server authenticates you, and ignores the agent's token. {direct}"
        )
    return seen


def verify_credentials_match_agent(cluster: KubectlClient, identity: JsonObject) -> str:
    """Return the username with which `cluster` authenticates.

    Raises CountersignError if that user matches no subject of the AgentIdentity.
    """
    from countersign.api.v1alpha1 import parse_agent_identity  # noqa: PLC0415  # Imported lazily: the schemas are slow to import
    from countersign.decision.identify import format_subject, subject_matches_user  # noqa: PLC0415  # imported lazily: few agents are identified by a group or extra field, and the schemas are slow to import
    from countersign.decision.request import UserInfo  # noqa: PLC0415  # Imported lazily: the schemas are slow to import

    seen = get_mapping(cluster.run_json("auth", "whoami"), "status", "userInfo")
    user = UserInfo(
        get_string(seen, "username"),
        groups=frozenset(get_list(seen, "groups")),
        extra={key: tuple(values) for key, values in get_mapping(seen, "extra").items()},
    )
    agent = parse_agent_identity(identity)
    if not any(subject_matches_user(subject, user) for subject in agent.subjects):
        raise CountersignError(
            f"This context authenticates as {user.username}, which does not match AgentIdentity {agent.meta.name!a}. That expects "
            f"{' or '.join(map(format_subject, agent.subjects))}.\n"
            f"Choose the context that has the agent's credentials: --context NAME. To set one up, see {MANUAL}agents/identify-by-group.md"
        )
    return user.username


def create_private_temp_dir() -> tempfile.TemporaryDirectory[str]:
    """Creates a temporary directory for an agent's credentials.

    Raises CountersignError if that fails.
    """
    try:
        return tempfile.TemporaryDirectory(prefix="countersign-")
    except OSError as error:
        raise CountersignError(
            f"Cannot create a temporary folder for the agent's credentials: {error}. Free some space, or set TMPDIR to another folder."
        ) from None


def build_token_kubeconfig(
    cluster: KubectlClient, agent: str, duration: str, namespace: str
) -> tuple[Json, str]:
    """Returns a self-contained kubeconfig with the agent's token, and the token's expiry time.

    The time is in RFC 3339 format. Raises CountersignError.
    """
    account = find_agent_service_account(fetch_agent_identity(cluster, agent))
    if account is None:
        raise CountersignError(
            f"The agent {agent!a} has no ServiceAccount, so no token can be issued for it. Use the kubeconfig that has its own credentials."
        )
    token, ends = request_agent_token(cluster, agent, account, duration)
    own = load_current_context(cluster)
    cluster_entry = get_list(own, "clusters")[0]
    # Give the agent's context a distinct name, since users merge the agent's kubeconfig with their
    # own.
    context = AgentContext(
        f"{agent}@{get_string(cluster_entry, 'name')}",
        cluster_entry,
        namespace or _get_context_namespace(own),
        {"token": token},
    )
    made = build_agent_kubeconfig(agent, [context])
    with create_private_temp_dir() as folder:
        file = Path(folder) / "config"
        write_private_json(file, made)
        verify_service_account_identity(cluster.with_kubeconfig(str(file)), account)
    return made, ends


class AgentCredentialFiles:
    """Holds the credential files for one run of an agent.

    They are a kubeconfig with a context for each cluster, and the token files next to it.

    The kubeconfig is not rewritten after the agent has started, since the agent may have changed
    the namespace in it.
    """

    def __init__(self, agent: str, folder: Path, removed_variables: Collection[str] = ()) -> None:
        """`removed_variables` are the user's environment variables that the agent does not get."""
        self.kubeconfig = folder / "config"
        self.tokens: list[AgentTokenFile] = []
        self._agent = agent
        self._chosen: dict[str, AgentContext] = {}
        self._others: dict[str, AgentContext] = {}
        self._removed_variables = removed_variables

    def add_cluster(self, cluster: KubectlClient, identity: JsonObject, namespace: str = "") -> str:
        """Add a context for this cluster, and return the agent's username there.

        Raises CountersignError, also if the API server does not authenticate the credentials as the
        agent.
        """
        own = load_current_context(cluster)
        account = find_agent_service_account(identity)
        if account:
            self.tokens.append(
                AgentTokenFile(
                    cluster,
                    self._agent,
                    account,
                    self.kubeconfig.with_name(f"credential-{len(self.tokens)}.json"),
                )
            )
            user = self.tokens[-1].build_user_entry()
        else:
            user = dict(get_mapping((get_list(own, "users") or [{}])[0], "user"))
        cluster_entry = get_list(own, "clusters")[0]
        context = AgentContext(
            get_string(get_list(own, "contexts")[0], "name"),
            cluster_entry,
            namespace or _get_context_namespace(own),
            user,
        )
        write_private_json(self.kubeconfig, build_agent_kubeconfig(self._agent, [context]))
        agents = cluster.with_kubeconfig(str(self.kubeconfig), self._removed_variables)
        try:
            username = (
                verify_service_account_identity(agents, account)
                if account
                else verify_credentials_match_agent(agents, identity)
            )
        except KubectlError as error:
            if account or not self._removed_variables:
                raise
            left_out = f"These variables were removed from the agent's environment: {', '.join(self._removed_variables)}. If its credential plugin needs one, add --keep NAME."
            raise KubectlError(f"{error}\n{left_out}", error.answer) from None
        self._chosen[context.name] = context
        # Also add the user's other contexts for this cluster, since Makefiles and Terraform may
        # refer to them by name.
        for each in _find_same_cluster_contexts(
            cluster.run_json("config", "view", "--raw"), context.name
        ):
            self._others[get_string(each, "name")] = AgentContext(
                get_string(each, "name"),
                cluster_entry,
                get_string(each, "context", "namespace"),
                user,
            )
        write_private_json(self.kubeconfig, build_agent_kubeconfig(self._agent, self.contexts))
        return username

    @property
    def contexts(self) -> list[AgentContext]:
        """All contexts, starting with those that the user selected."""
        # The first `_chosen` sets the order. The second wins over `_others` with the same name.
        return list({**self._chosen, **self._others, **self._chosen}.values())

    def get_seconds_until_renewal(self, now: datetime) -> float:
        """Seconds until the tokens should be renewed."""
        return min(
            (compute_renewal_delay(token.expires_at, now) for token in self.tokens), default=LATEST
        )


def _find_same_cluster_contexts(config: JsonObject, name: str) -> list[JsonObject]:
    """Return all contexts that point to the same cluster as the context `name`, including that one.

    Their cluster entries may have different names.
    """
    clusters, users = (
        {get_string(each, "name"): each for each in get_list(config, kind)}
        for kind in ("clusters", "users")
    )

    def identify_cluster(context: JsonObject) -> object:
        cluster_entry = get_mapping(
            clusters.get(get_string(context, "context", "cluster")), "cluster"
        )
        login = get_list(users.get(get_string(context, "context", "user")), "user", "exec", "args")
        # Behind Teleport, all clusters share one address, and an argument of the exec plugin
        # selects the cluster.
        return {**cluster_entry, "extensions": None}, [
            each for each in login if each.startswith("--kube-cluster=")
        ]

    contexts = {get_string(each, "name"): each for each in get_list(config, "contexts")}
    return (
        [
            each
            for each in contexts.values()
            if identify_cluster(each) == identify_cluster(contexts[name])
        ]
        if name in contexts
        else []
    )


def _get_context_namespace(config: JsonObject) -> str:
    return get_string(get_list(config, "contexts")[0], "context", "namespace")
