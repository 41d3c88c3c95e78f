"""Determines whether an agent itself suspended a Flux or Argo CD object.

The object cannot prove it, since the requester controls its managedFields (invariant 5). So the
history entry of each such write is named after the generation that the write creates.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from countersign.agent_rules.deployer_changes import ENDS_SKIPPING, is_sync_suspended
from countersign.agent_rules.rule import build_expression_variables
from countersign.api.deployers import APPLICATIONS, FLUX, SOURCES
from countersign.api.history import build_creation_entry_name
from countersign.decision.request import Request
from countersign.kube.document import JsonObject, get_mapping
from countersign.kube.terms import NEW, OLD

SUSPENDABLE: Final = (*FLUX, *SOURCES.values(), APPLICATIONS)
_MAX_EDITS: Final = 10  # the most spec edits between suspending and resuming
_SUSPENDED, _EDITED = "suspended", "edited"


def build_suspension_entry_name(request: Request) -> str:
    """Return the history entry's name for an update that leaves its object suspended, or "" for any
    other request.
    """
    if request.kind not in SUSPENDABLE or request.old_object is None or request.object is None:
        return ""
    scope, generation = build_expression_variables(request), _get_generation(request.object)
    if generation == _get_generation(request.old_object) or not is_sync_suspended(NEW).evaluate(
        scope
    ):
        return ""
    return _build_entry_name(
        request, _EDITED if is_sync_suspended(OLD).evaluate(scope) else _SUSPENDED, generation
    )


async def is_suspended_by_requester(
    request: Request, is_recorded: Callable[[str], Awaitable[bool]]
) -> bool:
    """Whether the requester suspended the object, and nobody else has changed its spec since."""
    if ENDS_SKIPPING.evaluate(build_expression_variables(request)):
        # changing an annotation does not increase the generation, so its author is unknown
        return False
    latest = _get_generation(request.old_object)
    for generation in range(latest, max(latest - _MAX_EDITS, 0), -1):
        if generation == 1:
            return await is_recorded(
                build_creation_entry_name(request.target_uid, request.user.username)
            )
        if await is_recorded(_build_entry_name(request, _SUSPENDED, generation)):
            return True
        if not await is_recorded(_build_entry_name(request, _EDITED, generation)):
            break
    return False


def _build_entry_name(request: Request, action: str, generation: int) -> str:
    return build_creation_entry_name(
        f"{request.target_uid}/{action}/{generation}", request.user.username
    )


def _get_generation(document: JsonObject | None) -> int:
    return int(get_mapping(document, "metadata").get("generation", 0))
