"""An immutable view of the cluster at one moment: the only input of a decision besides the
request.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from countersign.decision.covering import Covering
from countersign.decision.identify import Directory
from countersign.decision.page import Page
from countersign.decision.queues import Queues
from countersign.resources.names import DEFAULT_ENVIRONMENT
from countersign.resources.types import (
    AgentIdentity,
    Approval,
    ChangeRequest,
    Cluster,
    Namespace,
    ProtectedEnvironment,
    Reviewer,
)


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
