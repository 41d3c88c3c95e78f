"""What a live read has found: an object is `Present`, `Absent` or `Unreadable`.

A read that has failed proves nothing. So a server's error must never add a write, or turn the exit
status 1 into 0.
"""

from collections.abc import Mapping
from typing import Final, Protocol, TypeGuard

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


type Live = Present | Absent | Unreadable
type LiveObjects = Mapping[ObjectLocation, Live]


def is_deleted(live: Live) -> bool:
    """Whether the object is known to be gone or terminating."""
    if isinstance(live, Present):
        return is_terminating(live.document)
    return isinstance(live, Absent)


def is_alive(live: Live) -> TypeGuard[Present]:
    """Whether the object is known to exist, and is not terminating."""
    return isinstance(live, Present) and not is_terminating(live.document)


def is_server_error(live: Live | None) -> TypeGuard[Unreadable]:
    return isinstance(live, Unreadable) and not live.is_denied


def get_document(live: Present | Absent) -> JsonObject:
    """Returns the live object, or {} if it is absent."""
    return live.document if isinstance(live, Present) else {}


def select_present(live: LiveObjects) -> dict[ObjectLocation, JsonObject]:
    """Returns the objects that were found. An unreadable one is left out, but may still exist."""
    return {place: state.document for place, state in live.items() if isinstance(state, Present)}
