"""Determines whether an agent itself suspended a Flux or Argo CD object.

The object cannot prove it, since the requester controls its managedFields
(invariant "the requester's identity"). So the history proves it. If a change of the spec leaves the
object suspended, the name of its history entry is derived from the requester and the new
generation. `was_sync_suspended_by_requester` looks up these names, from the current generation
backwards.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from countersign.agent_rules.deployer_changes import ENDS_SKIPPING, is_sync_suspended
from countersign.agent_rules.rule import build_cel_variables_for_request
from countersign.api.deployers import APPLICATIONS, FLUX, SOURCES
from countersign.api.history import build_history_name_for_creation
from countersign.decision.request import Request
from countersign.kube.document import JsonObject, get_mapping
from countersign.kube.terms import NEW, OLD

SUSPENDABLE: Final = (*FLUX, *SOURCES.values(), APPLICATIONS)
_MAX_EDITS: Final = 10  # how many spec edits to search back for who suspended the GitOps object
_SUSPENDED, _EDITED = "suspended", "edited"


def build_sync_suspension_history_name(request: Request) -> str:
    """Return the history entry's name for a change of the spec that leaves its object suspended.

    Return "" for any other request.
    """
    if request.kind not in SUSPENDABLE or request.old_object is None or request.object is None:
        return ""
    scope, generation = build_cel_variables_for_request(request), _get_generation(request.object)
    if generation == _get_generation(request.old_object) or not is_sync_suspended(NEW).evaluate(
        scope
    ):
        return ""
    return _build_history_entry_name(
        request, _EDITED if is_sync_suspended(OLD).evaluate(scope) else _SUSPENDED, generation
    )


async def was_sync_suspended_by_requester(
    request: Request, has_history_entry: Callable[[str], Awaitable[bool]]
) -> bool:
    """Whether the requester suspended the object, and nobody else has changed its spec since."""
    if ENDS_SKIPPING.evaluate(build_cel_variables_for_request(request)):
        # An annotation suspended this object. Changing an annotation does not increase
        # `metadata.generation`, so we cannot tell who did it.
        return False
    latest = _get_generation(request.old_object)
    for generation in range(latest, max(latest - _MAX_EDITS, 0), -1):
        if generation == 1:
            return await has_history_entry(
                build_history_name_for_creation(request.target_uid, request.user.username)
            )
        if await has_history_entry(_build_history_entry_name(request, _SUSPENDED, generation)):
            return True
        if not await has_history_entry(_build_history_entry_name(request, _EDITED, generation)):
            break
    return False


def _build_history_entry_name(request: Request, action: str, generation: int) -> str:
    return build_history_name_for_creation(
        f"{request.target_uid}/{action}/{generation}", request.user.username
    )


def _get_generation(document: JsonObject | None) -> int:
    return int(get_mapping(document, "metadata").get("generation", 0))
