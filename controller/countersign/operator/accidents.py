"""What the history tells the notifications about deletions that nobody approved.

features/undo/accidents finds them, and features/notifications/deletions.py announces them. A *key*
is a short text that identifies a deleted namespace, PVC or CRD.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Protocol


@dataclass(frozen=True, slots=True)
class Accident:
    """Deletions that went together. `who`, `objects` and `causes` are untrusted text."""

    who: str
    objects: Sequence[str]
    """The namespaces, PVCs and CRDs that are gone, such as `namespace shop`."""
    at: datetime
    until: datetime
    """When the first of the copies expires."""
    lifetime: timedelta
    """That of the longest-lived of the `objects`."""
    undo_arguments: str
    """They contain nothing that a shell or a chat service would interpret."""
    causes: Sequence[str] = ()
    """What `who` deleted, if Kubernetes then deleted some of the `objects` as dependents."""


class AccidentFinder(Protocol):
    def list_attempts(self) -> Mapping[str, datetime]:
        """When somebody last tried to delete each long-lived object, by its key.

        Raises CannotDecideError while the history is not known.
        """

    async def confirm_deletions(self, keys: Collection[str]) -> Mapping[str, bool]:
        """Returns, for each object that a live read shows to be gone, whether it was an accident.

        Ask again later for the others. Raises CountersignError.
        """

    def describe_accidents(self, keys: Collection[str]) -> Sequence[Accident]:
        """The accidents that took these objects."""
