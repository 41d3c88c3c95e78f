"""Finds the changes of labels and annotations after which another tool may delete an object.

Such an update is judged like the deletion: the same environments apply, own work needs no approval,
and the volumes are retained first. But its act also has the digest of the new values. So the
approval covers these values, and not a deletion by the agent itself.

Some tools ignore letter case and others do not, so this module assumes the worse of the two. It
ignores case when it asks whether a new value deletes the object, or whether an old value spared it.
A new value spares the object only if it is spelled exactly as in the table.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final

from countersign.api.deletion_triggers import ANY, DeletionTrigger
from countersign.api.digests import hash_canonical_json
from countersign.decision.classify import Deletion
from countersign.decision.request import Request
from countersign.kube.document import Json, JsonObject, get_string_map
from countersign.signatures.change_lines import MAX_LINES, format_change_lines

_DELETES: Final = -1
_NEUTRAL: Final = 0
_DURATION: Final = re.compile(r"([0-9]{1,6})([smhdw])")
_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
_MAX_SECONDS: Final = 100 * 365 * _SECONDS["d"]
"""Go's durations overflow at 292 years, and Kyverno then takes the deadline to be in the past."""
# Such as `2030-01-31`, `2030-01-31T10:00` or `2030-01-31T10:00:00Z`
_TIME: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}(T[0-9:]{5,8}Z?)?")
_MAX_CONSEQUENCES: Final = 3


def find_triggers(request: Request, table: Iterable[DeletionTrigger]) -> list[DeletionTrigger]:
    """The rows for which the update adds a value that deletes, or takes away one that spares."""
    return [row for row in table if is_triggered(row, request.old_object, request.object)]


def drop_unknown_applications(
    request: Request, triggers: Iterable[DeletionTrigger], applications: Collection[str]
) -> list[DeletionTrigger]:
    """Drops the rows whose new value must name an Argo CD Application, but names none.

    `applications` has the label values by which Argo CD tracks its Applications' objects.
    """
    return [
        row
        for row in triggers
        if not row.names_application or _read_value(row, request.object) in applications
    ]


def bind_deletion_to_triggers(
    deletion: Deletion, request: Request, triggers: Sequence[DeletionTrigger]
) -> Deletion:
    """The deletion that reviewers approve. Its lines say what follows, and then what changes."""
    before = _select_values(triggers, request.old_object)
    after = _select_values(triggers, request.object)
    consequences = list(dict.fromkeys(f"{row.tool} {row.consequence}." for row in triggers))
    lines = (" ".join(consequences[:_MAX_CONSEQUENCES]), *format_change_lines(before, after))
    digest = f"sha256:{hash_canonical_json(after)}"
    digests = replace(deletion.digests, new=digest, lines=lines[:MAX_LINES])
    return replace(deletion, digests=digests)


def _select_values(triggers: Iterable[DeletionTrigger], document: JsonObject | None) -> Json:
    """The object reduced to these labels and annotations. An absent one has the value None."""
    metadata: Json = {}
    for row in triggers:
        metadata.setdefault(row.member, {})[row.key] = _read_value(row, document)
    return {"metadata": metadata}


def _read_value(row: DeletionTrigger, document: JsonObject | None) -> str | None:
    return get_string_map(document, "metadata", row.member).get(row.key)


def _list_values(row: DeletionTrigger, document: JsonObject | None) -> set[str]:
    """The value of the row's key or, if the row has an `option`, all values of that option.

    `Prune=false,Prune=true` names one option twice, and the tool may then use either value.
    """
    value = _read_value(row, document)
    if value is None:
        return set()
    if not row.option:
        return {value}
    items = (item.strip() for item in value.split(","))
    prefix = f"{row.option}="
    return {item.removeprefix(prefix) for item in items if item.startswith(prefix)}


def is_triggered(row: DeletionTrigger, old: JsonObject | None, new: JsonObject | None) -> bool:
    before = _list_values(row, old)
    after = _list_values(row, new)
    if before == after:
        return False
    if row.is_deadline and before and after and _is_postponed(min(before), min(after)):
        return False
    was = max((_rank_old_value(row, value) for value in before), default=_NEUTRAL)
    becomes = min((_rank_new_value(row, value) for value in after), default=_NEUTRAL)
    return becomes == _DELETES or becomes < was


def _rank_old_value(row: DeletionTrigger, value: str) -> int:
    """The most protection that the value may have given: 0 for none, and more for a better one."""
    spares = [each.lower() for each in row.spares]
    if value.lower() in spares:
        return 1 + spares.index(value.lower())
    if ANY in spares:
        return 1
    return _NEUTRAL


def _rank_new_value(row: DeletionTrigger, value: str) -> int:
    """The least protection that the value may give."""
    if value != ANY and value in row.spares:
        return 1 + row.spares.index(value)
    if ANY in row.deletes or value.lower() in (each.lower() for each in row.deletes):
        return _DELETES
    if ANY in row.spares:
        return 1
    return _NEUTRAL


def _is_postponed(before: str, after: str) -> bool:
    """Whether the new deadline is no earlier than the old one.

    Returns False unless both are plain durations of at most 100 years, or times in the same form.
    """
    old = _DURATION.fullmatch(before)
    new = _DURATION.fullmatch(after)
    if old and new:
        return int(old[1]) * _SECONDS[old[2]] <= int(new[1]) * _SECONDS[new[2]] <= _MAX_SECONDS
    have_same_form = re.sub(r"[0-9]", "0", before) == re.sub(r"[0-9]", "0", after)
    return have_same_form and _is_time(after) and after > before


def _is_time(text: str) -> bool:
    """Whether the text is a valid date or time in the plain form of `_TIME`.

    A tool that cannot parse a time may use an earlier one, such as the object's creation.
    """
    try:
        datetime.fromisoformat(text)
    except ValueError:
        return False
    return bool(_TIME.fullmatch(text))
