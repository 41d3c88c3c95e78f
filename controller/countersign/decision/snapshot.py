"""The read-only view of the cluster from which a decision is made.

A snapshot shares its mappings with the cache, instead of copying them (cache/store.py).
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from countersign.api.names import ALL_AGENTS, DEFAULT_ENVIRONMENT, LABEL_ACCOUNTS
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    AgentIdentity,
    Approval,
    ChangeRequest,
    Cluster,
    Namespace,
    ProtectedEnvironment,
    Reviewer,
)
from countersign.decision.identify import (
    Actor,
    ActorDirectory,
    Agent,
    Machine,
    get_service_account_namespace,
)
from countersign.decision.passkeys import WebUiConfig
from countersign.decision.queues import RequestQueues
from countersign.decision.request import UserInfo


class EnvironmentIndex:
    """Finds the environments that cover a namespace, without testing each of possibly thousands.

    It indexes them by the first entry of their selector's `matchLabels`. Those without such an
    entry are tested every time.
    """

    __slots__ = ("_by_label", "_others")

    def __init__(self, environments: Iterable[ProtectedEnvironment]) -> None:
        self._by_label: dict[tuple[str, str], list[tuple[int, ProtectedEnvironment]]] = {}
        self._others: list[tuple[int, ProtectedEnvironment]] = []
        for place, environment in enumerate(environments):
            first = next(iter(environment.selector.match_labels.items()), None)
            if first is None:
                self._others.append((place, environment))
            else:
                self._by_label.setdefault(first, []).append((place, environment))

    def find_for_namespace(
        self, namespace: str, labels: Mapping[str, str]
    ) -> tuple[ProtectedEnvironment, ...]:
        """The environments that cover the namespace, in their original order."""
        candidates = list(self._others)
        for label in labels.items():
            candidates += self._by_label.get(label, ())
        found = sorted(
            (place, each) for place, each in candidates if each.covers_namespace(namespace, labels)
        )
        return tuple(each for _, each in found)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The cluster's objects by name.

    Across an await, its mappings may come to show newer objects. So a decision, which needs one
    consistent state, never awaits. Later steps, such as counting pending requests, may read it
    after an await, since newer objects do them no harm.

    The cache may lag a little behind the API server, so only a live read proves that an object does
    not exist. Even then, the change requests and namespaces that it did not ask for come from the
    cache.
    """

    cluster: Cluster
    identities: Mapping[str, AgentIdentity] = field(default_factory=dict)
    reviewers: Mapping[str, Reviewer] = field(default_factory=dict)
    environments: Mapping[str, ProtectedEnvironment] = field(default_factory=dict)
    requests: Mapping[str, ChangeRequest] = field(default_factory=dict)
    rounds: Mapping[str, Sequence[ChangeRequest]] = field(default_factory=dict)
    """The change requests of each act, by the act's digest."""
    approvals: Mapping[str, Sequence[Approval]] = field(default_factory=dict)
    """The Approvals, valid or not, by the name of their change request."""
    rejections: Mapping[str, Sequence[Approval]] = field(default_factory=dict)
    """Those of `approvals` that reject. A request without one has no entry."""
    queues: RequestQueues = field(default_factory=RequestQueues)
    """The change requests, indexed by requester and by AgentIdentity."""
    namespaces: Mapping[str, Namespace] = field(default_factory=dict)
    web_ui: WebUiConfig | None = None
    """None if the web UI is turned off."""
    own_namespace: str = ""
    """The namespace in which Countersign runs."""
    exempt_finalizers: tuple[str, ...] = ()
    """The finalizers that administrators have declared harmless (api/finalizers.py)."""
    is_live: bool = False
    """Whether a live read has just listed `identities`, `reviewers` and `environments`."""
    directory: ActorDirectory = field(init=False, repr=False, compare=False)
    """Finds the AgentIdentities and the Reviewer of a user."""
    covering: EnvironmentIndex = field(init=False, repr=False, compare=False)
    """Finds the environments that cover a namespace."""

    def __post_init__(self) -> None:
        directory = ActorDirectory(self.identities.values(), self.reviewers.values())
        object.__setattr__(self, "directory", directory)
        object.__setattr__(self, "covering", EnvironmentIndex(self.environments.values()))

    @property
    def default_environment(self) -> ProtectedEnvironment | None:
        return self.environments.get(DEFAULT_ENVIRONMENT)

    def identify(self, user: UserInfo) -> Actor:
        """Whether the user is a registered agent, an unregistered one, a human or a machine.

        An unregistered agent is a ServiceAccount in a namespace of agents that no AgentIdentity
        matches. It is restricted like any agent, but has no sponsor.
        """
        who = self.directory.identify_user(user)
        home = get_service_account_namespace(user.username)
        if isinstance(who, Machine) and self.is_namespace_of_agents(home):
            return Agent(user.username, identities=(), sponsors=(), key=who.key)
        return who

    def is_namespace_of_agents(self, name: str) -> bool:
        """Whether a label makes all its ServiceAccounts agents.

        The label has no effect on Kubernetes' namespaces or ours, whose accounts must keep working.
        """
        namespace = self.namespaces.get(name)
        if namespace is None or name == self.own_namespace or name.startswith("kube-"):
            return False
        return namespace.labels.get(LABEL_ACCOUNTS) == ALL_AGENTS


def select_rejections(approvals: Mapping[str, Sequence[Approval]]) -> dict[str, list[Approval]]:
    """Builds `Snapshot.rejections` from `Snapshot.approvals`."""
    rejections: dict[str, list[Approval]] = {}
    for approval in chain.from_iterable(approvals.values()):
        if approval.verdict is ReviewerVerdict.REJECT:
            rejections.setdefault(approval.change_request, []).append(approval)
    return rejections
