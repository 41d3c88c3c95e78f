"""Creates the kubeconfig with which an agent logs in, without the person's credentials, and checks
that the API server recognises the agent.
"""

import tempfile
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from countersign.api.names import MANUAL
from countersign.cli.agent_token import (
    LATEST,
    Account,
    Token,
    account_in,
    identity_of,
    new_token,
    renewal_in,
    write_private,
)
from countersign.cli.current_context import current_context
from countersign.cli.kubectl import Cluster, KubectlError, username_of
from countersign.kube.document import Json, JsonObject, items, mapping, text
from countersign.kube.errors import CountersignError


@dataclass(frozen=True, slots=True)
class Context:
    """A context in the agent's kubeconfig."""

    name: str
    place: JsonObject
    """A cluster from the person's kubeconfig."""
    namespace: str
    user: JsonObject
    """The agent's credentials for it."""


def kubeconfig(agent: str, contexts: Sequence[Context]) -> Json:
    """The first context is the current one. Those of the same cluster share a login."""
    places = {text(each.place, "name"): each for each in reversed(contexts)}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [
            {"name": name, "cluster": mapping(each.place, "cluster")}
            for name, each in places.items()
        ],
        "users": [{"name": f"{agent}@{name}", "user": each.user} for name, each in places.items()],
        "contexts": [{"name": each.name, "context": _members(agent, each)} for each in contexts],
        "current-context": contexts[0].name,
    }


def _members(agent: str, context: Context) -> Json:
    place = text(context.place, "name")
    return {"cluster": place, "user": f"{agent}@{place}"} | (
        {"namespace": context.namespace} if context.namespace else {}
    )


def check_login(cluster: Cluster, account: Account) -> str:
    """The username. Raises CountersignError if the API server does not know the user of `cluster`
    as the agent.
    """
    direct = "Choose a context that connects directly to the API server: --context NAME (`kubectl config get-contexts` lists them)."
    try:
        seen = username_of(cluster)
    except KubectlError as error:
        if f'"{account.username}"' in error.answer:
            # The agent may not use `whoami`, but the API server's error names its username.
            return account.username
        if "plugin" in error.answer and "allow" in error.answer:
            raise KubectlError(
                f"{error.answer}\nYour kuberc file does not allow this credential plugin. Allow `cat`, and for autorun also `kubectl-countersign`: {MANUAL}agents.md",
                error.answer,
            ) from None
        if "Unauthorized" in error.answer or "logged in" in error.answer:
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


def check_mark(cluster: Cluster, identity: JsonObject) -> str:
    """The username with which `cluster` logs in.

    Raises CountersignError if that login is not the agent's.
    """
    from countersign.api.v1alpha1 import parse_agent_identity  # noqa: PLC0415  # as above
    from countersign.decision.identify import matches, shown  # noqa: PLC0415  # few agents log in with marks, and schemas take long to load
    from countersign.decision.request import UserInfo  # noqa: PLC0415  # as above

    seen = mapping(cluster.read("auth", "whoami"), "status", "userInfo")
    user = UserInfo(
        text(seen, "username"),
        groups=frozenset(items(seen, "groups")),
        extra={key: tuple(values) for key, values in mapping(seen, "extra").items()},
    )
    agent = parse_agent_identity(identity)
    if not any(matches(subject, user) for subject in agent.subjects):
        raise CountersignError(
            f"This context authenticates as {user.username}, which does not match AgentIdentity {agent.meta.name!a}. That expects "
            f"{' or '.join(map(shown, agent.subjects))}.\n"
            f"Choose the context that has the agent's credentials: --context NAME. To set one up, see {MANUAL}agent-logins.md"
        )
    return user.username


def private_folder() -> tempfile.TemporaryDirectory[str]:
    """A folder for an agent's login. Raises CountersignError if there is no place for one."""
    try:
        return tempfile.TemporaryDirectory(prefix="countersign-")
    except OSError as error:
        raise CountersignError(
            f"Cannot create a temporary folder for the agent's credentials: {error}. Free some space, or set TMPDIR to another folder."
        ) from None


def kubeconfig_with_token(
    cluster: Cluster, agent: str, duration: str, namespace: str
) -> tuple[Json, str]:
    """A kubeconfig that needs no other file, and the time when its token ends (RFC 3339).

    Raises CountersignError.
    """
    account = account_in(identity_of(cluster, agent))
    if account is None:
        raise CountersignError(
            f"The agent {agent!a} has no ServiceAccount, so no token can be issued for it. Use the kubeconfig that has its own credentials."
        )
    token, ends = new_token(cluster, agent, account, duration)
    own = current_context(cluster)
    place = items(own, "clusters")[0]
    # Its own name: people merge such files with theirs.
    context = Context(
        f"{agent}@{text(place, 'name')}", place, namespace or _namespace(own), {"token": token}
    )
    made = kubeconfig(agent, [context])
    with private_folder() as folder:
        file = Path(folder) / "config"
        write_private(file, made)
        check_login(cluster.logged_in_by(str(file)), account)
    return made, ends


class Login:
    """The files of one run: a kubeconfig with a context for each cluster, and the tokens beside it.

    Once the agent has started, the kubeconfig is not written again: the agent may have chosen
    another namespace in it.
    """

    def __init__(self, agent: str, folder: Path, left_out: Collection[str] = ()) -> None:
        """`left_out`: variables of the person's that the agent's environment lacks."""
        self.kubeconfig = folder / "config"
        self.tokens: list[Token] = []
        self._agent = agent
        self._chosen: dict[str, Context] = {}
        self._others: dict[str, Context] = {}
        self._left_out = left_out

    def add(self, cluster: Cluster, identity: JsonObject, namespace: str = "") -> str:
        """The agent's username there.

        Raises CountersignError, also if the API server does not know the login as the agent.
        """
        own = current_context(cluster)
        account = account_in(identity)
        if account:
            self.tokens.append(
                Token(
                    cluster,
                    self._agent,
                    account,
                    self.kubeconfig.with_name(f"credential-{len(self.tokens)}.json"),
                )
            )
            user = self.tokens[-1].user()
        else:
            user = dict(mapping((items(own, "users") or [{}])[0], "user"))
        place = items(own, "clusters")[0]
        context = Context(
            text(items(own, "contexts")[0], "name"), place, namespace or _namespace(own), user
        )
        write_private(self.kubeconfig, kubeconfig(self._agent, [context]))
        agents = cluster.logged_in_by(str(self.kubeconfig), self._left_out)
        try:
            username = check_login(agents, account) if account else check_mark(agents, identity)
        except KubectlError as error:
            if account or not self._left_out:
                raise
            left_out = f"These variables were removed from the agent's environment: {', '.join(self._left_out)}. If its credential plugin needs one, add --keep NAME."
            raise KubectlError(f"{error}\n{left_out}", error.answer) from None
        self._chosen[context.name] = context
        # Makefiles and Terraform name the person's usual context, which may be another one of this
        # cluster.
        for each in _contexts_beside(cluster.read("config", "view", "--raw"), context.name):
            self._others[text(each, "name")] = Context(
                text(each, "name"), place, text(each, "context", "namespace"), user
            )
        write_private(self.kubeconfig, kubeconfig(self._agent, self.contexts))
        return username

    @property
    def contexts(self) -> list[Context]:
        """The chosen ones first."""
        return list({**self._chosen, **self._others, **self._chosen}.values())

    def due(self, now: datetime) -> float:
        """Seconds until the tokens should be renewed."""
        return min((renewal_in(token.ends, now) for token in self.tokens), default=LATEST)


def _contexts_beside(config: JsonObject, name: str) -> list[JsonObject]:
    """The contexts that lead to the same cluster as the context `name`, with that one.

    Their cluster entries may have different names.
    """
    clusters, users = (
        {text(each, "name"): each for each in items(config, kind)} for kind in ("clusters", "users")
    )

    def way(context: JsonObject) -> object:
        place = mapping(clusters.get(text(context, "context", "cluster")), "cluster")
        login = items(users.get(text(context, "context", "user")), "user", "exec", "args")
        # Behind Teleport, all clusters have one address, and the login program chooses one.
        return {**place, "extensions": None}, [
            each for each in login if each.startswith("--kube-cluster=")
        ]

    contexts = {text(each, "name"): each for each in items(config, "contexts")}
    return (
        [each for each in contexts.values() if way(each) == way(contexts[name])]
        if name in contexts
        else []
    )


def _namespace(own: JsonObject) -> str:
    return text(items(own, "contexts")[0], "context", "namespace")
