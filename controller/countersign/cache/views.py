"""The two views of the cluster that decisions use: the cache, and a live read."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from countersign.api.deployers import FluxSourceConsumer
from countersign.api.types import Losses, Target
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject
from countersign.kube.owner_references import OwnerReference


class Watches(Protocol):
    """The interface of the informer, which lists and watches collections (cache/informer.py)."""

    @property
    def watch_errors_by_path(self) -> Mapping[str, str]:
        """The current watch error of each collection, by API path."""

    def add_listener(
        self, path: str, listener: Callable[[str, JsonObject], None], *, metadata: bool = False
    ) -> None:
        """The listener receives the event type (ADDED, MODIFIED or DELETED) and the object.

        With `metadata`, it may receive only the object's metadata.
        """

    def check(self, paths: Collection[str]) -> None:
        """Raises CannotDecideError if a collection is unsynced, or its watch is silent too long."""


class CachedState(Protocol):
    def snapshot(self) -> Snapshot:
        """The current view of the cache.

        Raises CannotDecideError while it is unsynced or stale, or cannot parse an AgentIdentity or
        a ProtectedEnvironment.
        """


class PvcsAtRisk(NamedTuple):
    """The PVCs whose disks a deletion must retain, each as NAMESPACE/NAME."""

    deleted: frozenset[str] = frozenset()
    """Kubernetes deletes these with the target."""
    used: frozenset[str] = frozenset()
    """The other PVCs that a custom resource's workloads use. Its operator may delete them."""
    assumed: frozenset[str] = frozenset()
    """Those of `used` whose workloads have an unreadable owner, and may be anybody's."""

    @property
    def names(self) -> frozenset[str]:
        return self.deleted | self.used


@dataclass(frozen=True, slots=True)
class LiveReadQuery:
    """What a live read must fetch besides Reviewers, AgentIdentities and ProtectedEnvironments."""

    requests: tuple[str, ...] = ()
    """The names of the change requests to read, with their approvals."""
    new_rejections: bool = False
    """Whether to read the rejections that the cache lacks, with their change requests."""
    namespace: str = ""
    losses: tuple[Target, ...] = ()
    """The targets whose losses to count."""
    with_creators: bool = False
    """Whether to find out who created the lost objects."""
    all_requests: bool = False
    """Whether to read all change requests. They show whether registration is closed."""
    volumes_of: Target | None = None
    """The target for which to check that its volumes are retained."""
    is_approved: bool = False
    """Whether that check is for an approval, which needs Retain, also for `PvcsAtRisk.used`."""
    recreated: tuple[Target, ...] = ()
    """The targets that may have been recreated after an approved deletion.

    The change requests to delete earlier objects with their names are read, with their approvals.
    """
    requester: str = ""
    """If this username is a ServiceAccount's, its namespace is read: that may make it an agent."""

    def merge_with(self, other: LiveReadQuery) -> LiveReadQuery:
        """A query for what either of the two reads.

        Three fields hold only one value: `namespace` is taken from `other`, and `requester` and
        `volumes_of` from `other` only if this query has none.
        """
        return LiveReadQuery(
            requests=tuple(dict.fromkeys((*self.requests, *other.requests))),
            new_rejections=self.new_rejections or other.new_rejections,
            namespace=other.namespace,
            requester=self.requester or other.requester,
            losses=tuple(dict.fromkeys((*self.losses, *other.losses))),
            with_creators=self.with_creators or other.with_creators,
            all_requests=self.all_requests or other.all_requests,
            volumes_of=self.volumes_of or other.volumes_of,
            is_approved=self.is_approved or other.is_approved,
            recreated=tuple(dict.fromkeys((*self.recreated, *other.recreated))),
        )

    def is_superset_of(self, other: LiveReadQuery) -> bool:
        """Whether the result of this query also contains everything that the other one asks for."""
        return (
            set(other.requests) <= set(self.requests)
            and (self.new_rejections or not other.new_rejections)
            and set(other.losses) <= set(self.losses)
            and other.namespace == self.namespace
            and other.requester in ("", self.requester)
            and (self.with_creators or not other.with_creators)
            and (self.all_requests or not other.all_requests)
            and other.volumes_of in (None, self.volumes_of)
            and (self.is_approved or not other.is_approved)
            and set(other.recreated) <= set(self.recreated)
        )


@dataclass(frozen=True, slots=True)
class LiveReadResult:
    """What was read from the API server after the admission request arrived."""

    snapshot: Snapshot
    """Change requests and namespaces that the query did not ask for still come from the cache.

    So does `queues`, unless all change requests were read.
    """
    losses: Mapping[Target, Losses]
    unretained_volumes: tuple[str, ...] = ()
    """Some of the volumes whose disks would be deleted with `volumes_of`; empty if none would."""


class LiveReader(Protocol):
    async def read_live(self, query: LiveReadQuery, *, timeout: float) -> LiveReadResult:
        """Read the current state from the API server, as cache/live_read.py describes.

        Raises CannotDecideError if the live read fails.
        """

    async def count_losses(self, target: Target, *, timeout: float) -> Losses:
        """Counts the losses quickly, as for a new change request. Raises CannotDecideError.

        The API server may answer from its own cache, so the numbers can be stale. A live read
        counts again before a protected deletion is allowed.
        """

    async def find_pvcs_at_risk(self, target: Target, *, timeout: float) -> PvcsAtRisk:
        """What the webhook checks before an approved deletion. Raises CannotDecideError."""

    async def read_target(self, target: Target, *, timeout: float) -> JsonObject | None:
        """The live object with the target's name, or None. Raises CannotDecideError.

        Its UID may differ from the target's. If only its metadata can be read, that is an error.
        """

    async def read_partial(self, target: Target, *, timeout: float) -> JsonObject | None:
        """Like `read_target`, but it may return only the metadata (`is_metadata_only`)."""

    async def resolve_owner(
        self, reference: OwnerReference, namespace: str, *, timeout: float
    ) -> Target | None:
        """The object that a reference in this namespace names, or None if its kind is not served.

        Raises CannotDecideError.
        """

    async def list_flux_consumers(
        self, source: FluxSourceConsumer, *, timeout: float
    ) -> list[FluxSourceConsumer]:
        """The Kustomizations and HelmReleases that use a source. Raises CannotDecideError."""

    async def list_application_labels(self, *, timeout: float) -> frozenset[str]:
        """The label values by which Argo CD may track objects. Raises CannotDecideError."""

    async def list_pvc_names(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        """The names of all PVCs in a namespace. Raises CannotDecideError."""
