"""What a deletion takes for good, and what people can bring back.

Page, terminal, lists and messages all ask `fate_of`.

Only the part of the operator that keeps data knows it, and says it in `status.kept`
(features/undo/volumes/reconciler.py). What it does not promise there is lost.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.outcomes import Outcome
from countersign.api.sentences import parse_retention
from countersign.kube.document import JsonObject, items, mapping, text
from countersign.kube.durations import parse_duration
from countersign.presentation.change_requests import (
    day_of,
    deletes,
    in_words,
    is_namespace,
    outcome_of,
)

BACK: Final = "Can be brought back"
LOST: Final = "Lost for good"

_KNOWN: Final = frozenset(
    {"", "apps", "batch", "networking.k8s.io", "rbac.authorization.k8s.io", "policy", "autoscaling"}
)
"""For these API groups, we know what a deletion takes along.

Other kinds have controllers that may delete anything, also outside the cluster.
"""


class Fate(NamedTuple):
    lost: Sequence[str] = ()
    """Empty only if the operator has looked."""
    back: Sequence[str] = ()
    when: str = ""
    """Such as "until 29 December"."""
    since: str = ""
    """What became of the kept data."""


def fate_of(request: JsonObject, now: datetime) -> Fate | None:
    """None if the request deletes nothing, or has ended without a deletion."""
    said = text(request, "status", "kept")
    if text(request, "spec", "target", "resource") == "secrets/erase":
        is_over = outcome_of(request) in (Outcome.REJECTED, Outcome.EXPIRED)
        return None if is_over else Fate(["the values of this Secret"])
    if not deletes(request) or (
        outcome_of(request) in (Outcome.REJECTED, Outcome.EXPIRED) and not said
    ):
        return None
    counted = in_words(mapping(request, "spec", "losses"))
    if "losses" not in mapping(request, "status"):
        return Fate([f"not known (it deletes {counted})" if counted else "not known"])
    retention = parse_retention(said)
    if retention.is_restored:
        return Fate(since=retention.ended)
    lost, back = list(retention.lost), list(retention.restorable)
    if not back:
        whole = (
            []
            if retention.covers_all_objects
            else ["every object in it" if is_namespace(request) else "the object itself"]
        )
        return Fate(
            [*(lost or filter(None, [counted])), *whole, *_unseen(request, lost)],
            since=retention.ended,
        )
    if is_namespace(request) and not retention.covers_all_objects:
        used = items(request, "status", "review", "secrets")
        secrets = (
            f"all its Secrets, among them {' and '.join(used[:2])}"
            if used
            else "any Secrets (not counted)"
        )
        lost += [secrets, "any accounts, policies, Jobs and custom resources"]
    return Fate([*lost, *_unseen(request, lost)], back, back_until(said, outcome_of(request), now))


def _unseen(request: JsonObject, lost: Sequence[str]) -> list[str]:
    group, resource = (text(request, "spec", "target", field) for field in ("group", "resource"))
    is_known = (
        resource.endswith("routes")
        if group == "gateway.networking.k8s.io"
        else group in _KNOWN and resource != "nodes"
    )
    return [] if lost or is_known else ["not known: what its controller deletes with it"]


def back_until(said: str, outcome: str, now: datetime) -> str:
    """How long people can bring it back, by the sentence `kept`; "" if they cannot.

    Before the signature, the day is that of a deletion made now. A later one is kept longer. For
    less than a day, a day would promise too much.
    """
    retention = parse_retention(said)
    if retention.until:
        return f"until {day_of(retention.until, now)}"
    if not retention.span:
        return ""
    span = parse_duration(retention.span)
    if outcome != Outcome.PENDING or not span.days:
        return f"for {retention.span} after the deletion"
    return f"until {day_of(now + span, now)}"
