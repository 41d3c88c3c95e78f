"""Describes how fields would change, when `undo` asks before a write that may lose data.

A line such as "spec.shards would change from 3 to 2" lets the user judge that write (losses.py).
Any text may be a password. So only numbers, quantities, durations, booleans and the lengths of
lists are shown, and not even those where a name suggests a password.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.history.fields import format_field_path
from countersign.kube.document import JsonObject, get_mapping, get_string

_NUMBER: Final = r"[0-9]{1,20}(\.[0-9]{1,20})?"
_QUANTITY: Final = rf"-?{_NUMBER}([kKMGTPE]i?B?|[mun%]|[eE][-+]?[0-9]{{1,2}})?"
_DURATION: Final = rf"({_NUMBER}(ns|us|ms|min|[smhdwy])){{1,4}}"
_HARMLESS_VALUE: Final = re.compile(f"{_QUANTITY}|{_DURATION}|true|false")
_SENSITIVE_NAME: Final = re.compile(r"pass|pwd|token|secret|credential|key\b|pin\b", re.IGNORECASE)


def describe_fields(step: UndoStep, latest: JsonObject, fields: Iterable[JsonObject]) -> list[str]:
    """Returns lines that say how the `fields` would change from `latest` to `step.wanted`."""
    lines: list[str] = []
    for field in fields:
        path = field["path"]
        if not isinstance(path[-1], str):  # A list has gained or lost this item.
            path = path[:-1]
        lines += _describe_change(
            resource=step.place.resource,
            name=format_field_path({"path": path}),
            current=_find_value(latest, path),
            wanted=_find_value(step.wanted, path),
        )
    return list(dict.fromkeys(lines))


def _find_value(document: JsonObject, path: Sequence[Any]) -> object:
    """Returns the value at a path of history/fields.py, or None if a map lacks the key.

    A list or list item on the path must exist, or this raises one of `MALFORMED_DATA_ERRORS`.
    """
    value: Any = document
    for part in path:
        if isinstance(part, str):
            value = get_mapping(value).get(part)
        else:
            items = {get_string(item, "name"): item for item in value}
            value = items[part["name"]]
    return value


def _describe_change(resource: str, name: str, current: object, wanted: object) -> Iterator[str]:
    """Yields one line, or for a map that is added or removed, one for each of its fields."""
    whole = wanted if current is None else current
    is_added_or_removed = current is None or wanted is None
    if is_added_or_removed and whole and isinstance(whole, Mapping):
        for key in whole:
            yield from _describe_change(
                resource=resource,
                name=f"{name}.{key}",
                current=get_mapping(current).get(key),
                wanted=get_mapping(wanted).get(key),
            )
        return
    before = _format_value(current)
    after = _format_value(wanted)
    if before is None or after is None or _SENSITIVE_NAME.search(f"{resource} {name}"):
        yield f"{name} would change (values not shown)"
    else:
        yield f"{name} would change from {before} to {after}"


def _format_value(value: object) -> str | None:
    """Returns the value as text, or None if it could be a password."""
    if value is None:
        return "unset"
    if isinstance(value, list):
        return f"a list of {len(value)}"
    text = value if isinstance(value, str) else json.dumps(value)
    return text if _HARMLESS_VALUE.fullmatch(text) else None
