"""How grave a change request is: where it stands in a list, and whether people type its name before
they sign.
"""

from collections.abc import Iterable
from datetime import datetime
from typing import Final

from countersign.api.outcomes import Use
from countersign.kube.document import JsonObject, mapping, text
from countersign.presentation.change_requests import called, deletes, is_stop
from countersign.presentation.recoverability import fate_of

_PLACES: Final = {use.value: place for place, use in enumerate(Use)}


def is_protected(request: JsonObject) -> bool:
    """Whether people need signatures there, too."""
    return mapping(request, "status", "review").get("protectedFromPeople") is True


def use_of(request: JsonObject) -> Use:
    """Only the target of a deletion or a stop counts as in use."""
    said = text(request, "status", "review", "use")
    return (
        Use.UNUSED
        if not (deletes(request) or is_stop(request))
        else Use(said)
        if said in _PLACES
        else Use.UNKNOWN
    )


def needs_name(request: JsonObject, now: datetime) -> bool:
    """Whether the target is protected from people, is in use, or takes with it what cannot be
    brought back. What nobody knows counts as yes.
    """
    fate = fate_of(request, now)
    return is_protected(request) or use_of(request) is not Use.UNUSED or bool(fate and fate.lost)


def names_to_type(request: JsonObject) -> tuple[str, str]:
    """Without and with the namespace."""
    return " ".join(text(request, "spec", "target", "name").split()), called(request)


def rank(request: JsonObject, now: datetime) -> tuple[int, ...]:
    """The gravest request has the smallest."""
    losses = sum(mapping(request, "spec", "losses").values())
    return (
        not is_protected(request),
        _PLACES[use_of(request)],
        not needs_name(request, now),
        -losses,
    )


def gravest_first(requests: Iterable[JsonObject], now: datetime) -> list[JsonObject]:
    return sorted(requests, key=lambda request: rank(request, now))
