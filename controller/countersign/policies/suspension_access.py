"""CEL that limits who may suspend and resume an agent.

It is used in policies and webhook entries that always exist. A separate policy would make the API
server do one more comparison for every request in the cluster.
"""

from typing import Final

from countersign.api.suspension import ANNOTATION_RESUMED
from countersign.kube.cel import join_with_and, join_with_or, negate, quote_string
from countersign.policies.matching import USERNAME
from countersign.policies.objects import (
    build_resource_in_cel,
    build_subresource_is_cel,
    build_validation,
)


def _build_suspension_id_cel(object_variable: str) -> str:
    return f'{object_variable}.?status.suspension.id.orValue("")'


def _build_resumed_suspension_id_cel(object_variable: str) -> str:
    return (
        f'{object_variable}.metadata.?annotations[?{quote_string(ANNOTATION_RESUMED)}].orValue("")'
    )


def _build_only_suspension_changed_cel() -> str:
    old, new = (f"{tree}.?status.orValue({{}})" for tree in ("oldObject", "object"))
    return join_with_and(
        f'{new}.all(key, key == "suspension" || (key in {old} && {old}[key] == {new}[key]))',
        f"{old}.all(key, key in {new})",
    )


_IS_IDENTITY_STATUS: Final = join_with_and(
    build_resource_in_cel(["agentidentities"]), build_subresource_is_cel("status")
)
_WAS_SUSPENDED: Final = join_with_and(
    f'{_build_suspension_id_cel("oldObject")} != ""',
    f"{_build_suspension_id_cel('oldObject')} != {_build_resumed_suspension_id_cel('oldObject')}",
)
_UNCHANGED: Final = "object.?status.suspension == oldObject.?status.suspension"

ONLY_ADDS_SUSPENSION: Final = join_with_and(
    _IS_IDENTITY_STATUS,
    _build_only_suspension_changed_cel(),
    join_with_or(
        join_with_and(_UNCHANGED, "request.?dryRun.orValue(false)"),
        join_with_and(
            f'object.?status.suspension.by.orValue("") == {USERNAME}',
            f"{_build_suspension_id_cel('object')} != {_build_resumed_suspension_id_cel('oldObject')}",
        ),
    ),
)
"""CEL: whether a write to a status only adds a suspension in the requester's own name.

It is also true for the dry run that checks whether a suspension is enforced.
"""

SUSPENSION_IMMUTABLE_VALIDATION: Final = build_validation(
    join_with_or(negate(_IS_IDENTITY_STATUS), negate(_WAS_SUSPENDED), _UNCHANGED),
    "This agent is suspended already. Nobody may change or remove a suspension: end it with `kubectl countersign resume`.",
)
"""Denies changing or removing an active suspension.

It applies to the operator too, because a mutating policy could change the operator's writes.
"""

ENDS_SUSPENSION: Final = join_with_and(
    _WAS_SUSPENDED,
    f"{_build_resumed_suspension_id_cel('object')} == {_build_suspension_id_cel('oldObject')}",
)
"""CEL: whether an update ends a suspension, so that the webhook must decide on it."""
