"""What a deletion takes for good, and what people can bring back.

Page, terminal, lists and messages all ask `fate_of`.

Only the part of the operator that keeps data knows it, and says it in `status.kept`
(operator/kept_deletions.py). What it does not promise there is lost.
"""

import re
from collections.abc import Sequence
from datetime import date, datetime
from typing import Final, NamedTuple

from countersign.kube.document import JsonObject, items, mapping, text
from countersign.kube.durations import parse_duration
from countersign.resources.outcomes import Outcome
from countersign.reviewing.change_requests import (
    day_of,
    deletes,
    in_words,
    is_namespace,
    outcome_of,
)

BACK: Final = "Can be brought back"
LOST: Final = "Lost for good"

_KEPT: Final = re.compile(
    r"Kept (?:for (?P<span>(?:\d{1,5}[dhms]){1,4}) after the deletion|until (?P<day>\d{4}-\d\d-\d\d)): (?P<what>.*)\."
)
_WHOLE: Final = re.compile(r"[:;] (every object|the object and)")
"""Matches a sentence that speaks of all objects.

An operator that only copies workloads is silent about the others.
"""
_UNDONE: Final = "Brought back"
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
    promise, _, rest = said.partition(f"{LOST}: ")
    if promise.startswith(_UNDONE):
        return Fate(since=promise.strip())
    lost = rest.removesuffix(".").split("; ") if rest else []
    kept = _KEPT.fullmatch(promise.strip())
    if kept is None:
        whole = (
            []
            if _WHOLE.search(said)
            else ["every object in it" if is_namespace(request) else "the object itself"]
        )
        return Fate(
            [*(lost or filter(None, [counted])), *whole, *_unseen(request, lost)],
            since=promise.strip(),
        )
    back, is_whole = kept["what"].split("; "), bool(_WHOLE.search(said))
    if is_namespace(request) and not is_whole:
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
    kept = _KEPT.match(said)
    if kept is None:
        return ""
    if kept["day"]:
        return f"until {day_of(date.fromisoformat(kept['day']), now)}"
    span = parse_duration(kept["span"])
    if outcome != Outcome.PENDING or not span.days:
        return f"for {kept['span']} after the deletion"
    return f"until {day_of(now + span, now)}"
