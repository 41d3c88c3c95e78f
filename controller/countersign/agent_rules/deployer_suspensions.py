"""Finds out whether an agent itself suspended an object of Flux or Argo CD.

The object does not say so: its managedFields are the requester's own word (invariant 5). So the
history names the entries of such writes after the generation that they create.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from countersign.agent_rules.deployer_changes import ENDS_SKIPPING, is_suspended
from countersign.agent_rules.rule import variables
from countersign.api.deployers import APPLICATIONS, FLUX, SOURCES
from countersign.api.history import name_of_creation
from countersign.decision.request import Request
from countersign.kube.document import JsonObject, mapping
from countersign.kube.terms import NEW, OLD

SUSPENDABLE: Final = (*FLUX, *SOURCES.values(), APPLICATIONS)
_MOST_EDITS: Final = 10  # between suspending and resuming
_SUSPENDED, _EDITED = "suspended", "edited"


def entry_name(request: Request) -> str:
    """The name for the history's entry of an update that leaves its object suspended; else ""."""
    if request.kind not in SUSPENDABLE or request.old_object is None or request.object is None:
        return ""
    scope, generation = variables(request), _generation(request.object)
    if generation == _generation(request.old_object) or not is_suspended(NEW).of(scope):
        return ""
    return _name(request, _EDITED if is_suspended(OLD).of(scope) else _SUSPENDED, generation)


async def is_own(request: Request, is_recorded: Callable[[str], Awaitable[bool]]) -> bool:
    """Whether the requester suspended the object, and nobody else has changed its spec since."""
    if ENDS_SKIPPING.of(variables(request)):
        return False  # an annotation has no generation
    latest = _generation(request.old_object)
    for generation in range(latest, max(latest - _MOST_EDITS, 0), -1):
        if generation == 1:
            return await is_recorded(name_of_creation(request.target_uid, request.user.username))
        if await is_recorded(_name(request, _SUSPENDED, generation)):
            return True
        if not await is_recorded(_name(request, _EDITED, generation)):
            break
    return False


def _name(request: Request, what: str, generation: int) -> str:
    return name_of_creation(f"{request.target_uid}/{what}/{generation}", request.user.username)


def _generation(document: JsonObject | None) -> int:
    return int(mapping(document, "metadata").get("generation", 0))
