"""An immutable view of the cluster at one moment: the only input of a decision besides the
request.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.api.types import (
    AgentIdentity,
    Approval,
    ChangeRequest,
    Cluster,
    Namespace,
    ProtectedEnvironment,
    Reviewer,
)
from countersign.decision.identify import Directory
from countersign.decision.passkeys import Page
from countersign.decision.queues import Queues


class Covering:
    """Finds the environments that cover a namespace without asking each of thousands.

    It sorts them by the first label of their selector. Those without one are asked each time.
    """

    __slots__ = ("_by_label", "_others")

    def __init__(self, environments: Iterable[ProtectedEnvironment]) -> None:
        self._by_label: dict[tuple[str, str], list[tuple[int, ProtectedEnvironment]]] = {}
        self._others: list[tuple[int, ProtectedEnvironment]] = []
        for place, environment in enumerate(environments):
            first = next(iter(environment.selector.match_labels.items()), None)
            found = self._others if first is None else self._by_label.setdefault(first, [])
            found.append((place, environment))

    def of(self, namespace: str, labels: Mapping[str, str]) -> tuple[ProtectedEnvironment, ...]:
        """In the order in which they were given."""
        asked = chain(self._others, *(self._by_label.get(label, ()) for label in labels.items()))
        found = sorted((place, each) for place, each in asked if each.covers(namespace, labels))
        return tuple(each for _, each in found)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """Objects by name. Read a snapshot before the next await.

    A missing object does not exist: snapshots come from synced caches only.
    """

    cluster: Cluster
    identities: Mapping[str, AgentIdentity] = field(default_factory=dict)
    reviewers: Mapping[str, Reviewer] = field(default_factory=dict)
    environments: Mapping[str, ProtectedEnvironment] = field(default_factory=dict)
    requests: Mapping[str, ChangeRequest] = field(default_factory=dict)
    rounds: Mapping[str, Sequence[ChangeRequest]] = field(default_factory=dict)
    """By the digest of an act."""
    approvals: Mapping[str, Sequence[Approval]] = field(default_factory=dict)
    """By change request."""
    queues: Queues = field(default_factory=Queues)
    """By requester."""
    namespaces: Mapping[str, Namespace] = field(default_factory=dict)
    page: Page | None = None
    directory: Directory = field(init=False, repr=False, compare=False)
    covering: Covering = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        object.__setattr__(
            self, "directory", Directory(self.identities.values(), self.reviewers.values())
        )
        object.__setattr__(self, "covering", Covering(self.environments.values()))

    @property
    def default(self) -> ProtectedEnvironment | None:
        return self.environments.get(DEFAULT_ENVIRONMENT)
