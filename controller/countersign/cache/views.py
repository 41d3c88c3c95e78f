"""The two views of the cluster that decisions use: the in-memory cache, and a live read from the
API server.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Protocol

from countersign.api.deployers import FluxSourceConsumer
from countersign.api.types import (
    Losses,
    Namespace,
    Target,
)
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject


class Watches(Protocol):
    """The interface of the informer, which lists and watches collections (cache/informer.py)."""

    @property
    def watch_errors_by_path(self) -> Mapping[str, str]:
        """The current watch error of each collection, by API path."""

    def add_listener(self, path: str, listener: Callable[[str, JsonObject], None]) -> None:
        """Registers a listener that receives the event type (ADDED, MODIFIED or DELETED) and the
        object.
        """

    def check(self, paths: Collection[str]) -> None:
        """Raises CannotDecideError if one of the collections is not synced yet, or its watch was silent
        for too long.
        """


class CachedState(Protocol):
    def snapshot(self) -> Snapshot:
        """The current view of the cache. Raises CannotDecideError while it is not synced, or is stale."""


@dataclass(frozen=True, slots=True)
class LiveReadQuery:
    """What a live read must fetch besides Reviewers, AgentIdentities and ProtectedEnvironments."""

    requests: tuple[str, ...] = ()
    """The names of the change requests to read, with their approvals."""
    namespace: str = ""
    losses: tuple[Target, ...] = ()
    """The targets whose losses to count."""
    with_creators: bool = False
    """Whether to find out who created the lost objects."""
    all_requests: bool = False
    """Whether to read all change requests. They show whether registration is closed."""
    disks: Target | None = None
    """The target for which to check that its volumes are retained."""
    replaced: tuple[Target, ...] = ()
    """For these targets, read the requests to delete earlier objects with the same name, and their
    approvals.
    """

    def merge_with(self, other_query: "LiveReadQuery") -> "LiveReadQuery":
        """Combines two queries, because a decision may need the results of both."""
        return LiveReadQuery(
            requests=tuple(dict.fromkeys((*self.requests, *other_query.requests))),
            namespace=other_query.namespace,
            losses=tuple(dict.fromkeys((*self.losses, *other_query.losses))),
            with_creators=self.with_creators or other_query.with_creators,
            all_requests=self.all_requests or other_query.all_requests,
            disks=self.disks or other_query.disks,
            replaced=tuple(dict.fromkeys((*self.replaced, *other_query.replaced))),
        )

    def is_superset_of(self, other_query: "LiveReadQuery") -> bool:
        """Whether the result of this query also contains everything that the other one asks for."""
        return (
            set(other_query.requests) <= set(self.requests)
            and set(other_query.losses) <= set(self.losses)
            and other_query.namespace == self.namespace
            and (self.with_creators or not other_query.with_creators)
            and (self.all_requests or not other_query.all_requests)
            and other_query.disks in (None, self.disks)
            and set(other_query.replaced) <= set(self.replaced)
        )


@dataclass(frozen=True, slots=True)
class LiveReadResult:
    """A consistent view of the cluster that was read after the admission request arrived."""

    snapshot: Snapshot
    namespace: Namespace | None
    """None if the namespace no longer exists."""
    losses: Mapping[Target, Losses]
    disks: tuple[str, ...] = ()
    """Volumes that would be deleted with the target, because their reclaim policy is not Retain."""


class LiveReader(Protocol):
    async def read_live(self, query: LiveReadQuery, *, timeout: float) -> LiveReadResult:
        """Read everything from the API server, without a resourceVersion.

        Raises CannotDecideError if any read fails.
        """

    async def count_losses(self, target: Target, *, timeout: float) -> Losses:
        """Counts the losses to show to reviewers.

        The numbers may be as stale as the cache, so they are never used to allow a request. Raises
        CannotDecideError.
        """

    async def read_target(self, target: Target, *, timeout: float) -> JsonObject | None:
        """The live object; None if it no longer exists. Raises CannotDecideError."""

    async def list_flux_consumers(
        self, source: FluxSourceConsumer, *, timeout: float
    ) -> list[FluxSourceConsumer]:
        """The Kustomizations and HelmReleases that deploy from a source. Raises CannotDecideError."""

    async def list_application_labels(self, *, timeout: float) -> frozenset[str]:
        """The label values by which Argo CD may track objects. Raises CannotDecideError."""

    async def list_pvc_names(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        """The names of all PVCs in a namespace. Raises CannotDecideError."""
