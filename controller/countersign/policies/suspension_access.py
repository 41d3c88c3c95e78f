"""Who may suspend and resume an agent: CEL for policies and webhook entries that always exist.

A policy of its own would cost every request of the cluster a comparison.
"""

from typing import Final

from countersign.api.suspension import ANNOTATION_RESUMED
from countersign.kube.cel import every, literal, negated, some
from countersign.policies.matching import USERNAME
from countersign.policies.objects import has_subresource, refusal, resource_in


def _id(tree: str) -> str:
    return f'{tree}.?status.suspension.id.orValue("")'


def _resumed(tree: str) -> str:
    return f'{tree}.metadata.?annotations[?{literal(ANNOTATION_RESUMED)}].orValue("")'


def _only_the_suspension_differs() -> str:
    old, new = (f"{tree}.?status.orValue({{}})" for tree in ("oldObject", "object"))
    return every(
        f'{new}.all(key, key == "suspension" || (key in {old} && {old}[key] == {new}[key]))',
        f"{old}.all(key, key in {new})",
    )


_STATUS: Final = every(resource_in(["agentidentities"]), has_subresource("status"))
_WAS_SUSPENDED: Final = every(
    f'{_id("oldObject")} != ""', f"{_id('oldObject')} != {_resumed('oldObject')}"
)
_UNCHANGED: Final = "object.?status.suspension == oldObject.?status.suspension"

SUSPENDS: Final = every(
    _STATUS,
    _only_the_suspension_differs(),
    some(
        every(_UNCHANGED, "request.?dryRun.orValue(false)"),
        every(
            f'object.?status.suspension.by.orValue("") == {USERNAME}',
            f"{_id('object')} != {_resumed('oldObject')}",
        ),
    ),
)
"""Whether a write to a status only adds a suspension in the requester's own name, or is the dry
run that proves one.
"""

SUSPENSION_STAYS: Final = refusal(
    some(negated(_STATUS), negated(_WAS_SUSPENDED), _UNCHANGED),
    "This agent is suspended already. Nobody may change or remove a suspension: end it with `kubectl countersign resume`.",
)
"""Also for the operator, whose writes a mutating policy could change."""

RESUMES: Final = every(_WAS_SUSPENDED, f"{_resumed('object')} == {_id('oldObject')}")
"""Whether an update ends a suspension, so that the webhook must decide on it."""
