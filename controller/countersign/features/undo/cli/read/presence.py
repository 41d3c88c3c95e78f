"""What a live read has found: an object is `Present`, `Absent` or `Unreadable`.

A read that has failed proves nothing. So a server's error must never add a write, or turn the exit
status 1 into 0.
"""

from collections.abc import Mapping
from typing import Final, Protocol, TypeAlias, TypeGuard

from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, is_terminating


class _ReadFailure(Protocol):
    @property
    def is_forbidden(self) -> bool: ...


# Plain classes: with tuples, mypy would accept a truth test, and dataclasses are slow to import.
class Present:
    def __init__(self, document: JsonObject) -> None:
        self.document: Final = document


class Absent:
    pass


class Unreadable:
    """A failed read: the user lacks the permission (`is_denied`), or the server had an error."""

    def __init__(self, error: _ReadFailure) -> None:
        self.error: Final = " ".join(str(error).split())
        self.is_denied: Final = error.is_forbidden


Live: TypeAlias = Present | Absent | Unreadable
LiveObjects: TypeAlias = Mapping[ObjectLocation, Live]


def is_deleted(found: Live) -> bool:
    """Whether the object is known to be gone or terminating."""
    if isinstance(found, Present):
        return is_terminating(found.document)
    return isinstance(found, Absent)


def is_alive(found: Live) -> TypeGuard[Present]:
    """Whether the object is known to exist, and is not terminating."""
    return isinstance(found, Present) and not is_terminating(found.document)


def is_server_error(found: Live | None) -> TypeGuard[Unreadable]:
    return isinstance(found, Unreadable) and not found.is_denied


def get_document(found: Present | Absent) -> JsonObject:
    """Returns the live object, or {} if it is absent."""
    return found.document if isinstance(found, Present) else {}


def select_present(live: LiveObjects) -> dict[ObjectLocation, JsonObject]:
    """Returns the objects that were found. An unreadable one is left out, but may still exist."""
    return {place: found.document for place, found in live.items() if isinstance(found, Present)}
