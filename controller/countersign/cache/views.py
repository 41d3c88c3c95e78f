"""The two views of the cluster that decisions use: the one in memory, and a live look at the API
server.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Protocol

from countersign.api.deployers import Consumer, Reference
from countersign.api.types import (
    Losses,
    Namespace,
    Target,
)
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject


class Watches(Protocol):
    """Lists and watches (cache/informer.py)."""

    @property
    def faults(self) -> Mapping[str, str]:
        """Why a collection cannot be followed at the moment, by its path."""

    def follow(self, path: str, listener: Callable[[str, JsonObject], None]) -> None:
        """Receive ADDED, MODIFIED or DELETED, with the object."""

    def check(self, paths: Collection[str]) -> None:
        """Raises UnableError if one of them was not listed yet, or was silent for too long."""


class State(Protocol):
    def snapshot(self) -> Snapshot:
        """The current view. Raises UnableError while it is not synced, or too old."""


@dataclass(frozen=True, slots=True)
class Question:
    """What a live look must read besides Reviewers, AgentIdentities and ProtectedEnvironments."""

    requests: tuple[str, ...] = ()
    """These change requests, with their approvals."""
    namespace: str = ""
    losses: tuple[Target, ...] = ()
    """The targets whose losses to count."""
    makers: bool = False
    """Whether to find out who created the lost objects."""
    all_requests: bool = False
    """Whether to read all change requests. They show whether registration is closed."""
    disks: Target | None = None
    """The target whose disks to check."""
    replaced: tuple[Target, ...] = ()
    """Read the requests to delete earlier objects of these names, with their approvals."""

    def and_also(self, other: "Question") -> "Question":
        """Both questions in one, since a verdict may need the answers to both."""
        return Question(
            requests=tuple(dict.fromkeys((*self.requests, *other.requests))),
            namespace=other.namespace,
            losses=tuple(dict.fromkeys((*self.losses, *other.losses))),
            makers=self.makers or other.makers,
            all_requests=self.all_requests or other.all_requests,
            disks=self.disks or other.disks,
            replaced=tuple(dict.fromkeys((*self.replaced, *other.replaced))),
        )

    def answers(self, other: "Question") -> bool:
        """Whether a look for this question also answers the other one."""
        return (
            set(other.requests) <= set(self.requests)
            and set(other.losses) <= set(self.losses)
            and other.namespace == self.namespace
            and (self.makers or not other.makers)
            and (self.all_requests or not other.all_requests)
            and other.disks in (None, self.disks)
            and set(other.replaced) <= set(self.replaced)
        )


@dataclass(frozen=True, slots=True)
class Look:
    """A consistent view that was read after the review arrived."""

    snapshot: Snapshot
    namespace: Namespace | None
    """None if it no longer exists."""
    losses: Mapping[Target, Losses]
    disks: tuple[str, ...] = ()
    """Volumes that would be deleted with the target, since they are not on Retain."""


class LiveLook(Protocol):
    async def look(self, question: Question, *, timeout: float) -> Look:
        """Read everything from the API server, without a resourceVersion.

        Raises UnableError if any read fails.
        """

    async def losses(self, target: Target, *, timeout: float) -> Losses:
        """Count the losses for people.

        The numbers may be as old as memory, so they never allow a request. Raises UnableError.
        """

    async def target(self, target: Target, *, timeout: float) -> JsonObject | None:
        """The live object; None if it no longer exists. Raises UnableError."""

    async def consumers(self, source: Reference, *, timeout: float) -> list[Consumer]:
        """The Kustomizations and HelmReleases that deploy from a source. Raises UnableError."""

    async def claims(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        """The names of all claims in a namespace. Raises UnableError."""
