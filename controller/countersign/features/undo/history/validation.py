"""Checks history entries before the plugin uses them.

Entries can be forged (docs/reference/restoring.md, Forged entries), and the plugin puts their
contents into URLs, label selectors and objects that it writes with a person's permissions. So it
accepts only the shapes that the webhook writes.
"""

import re
from typing import Any, Final

from countersign.features.undo.history.entry import (
    CONNECT,
    CREATE,
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.fields import is_countersign_metadata_key
from countersign.kube.document import JsonObject, get_mapping

MALFORMED_DATA_ERRORS: Final = (AttributeError, LookupError, RecursionError, TypeError, ValueError)
"""What code raises when a value inside an object has an unexpected type.

No check rules that out, since a custom resource may hold anything. Catch these around the work on
one object.
"""
_LABEL: Final = "[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?"
_DOMAIN: Final = rf"{_LABEL}(?:\.{_LABEL}){{0,30}}"
# The API server decodes a path before it routes it, so escaping a slash does not make it harmless.
# This matches any name without `/`, `%` and lone surrogates, except `.` and `..`.
_OBJECT_NAME: Final = r"(?!\.\.?\Z)[^/%\ud800-\udfff]{1,4096}"
_VERBS_IN_PATHS: Final = ("proxy", "watch")
_MAX_VERSION_LENGTH: Final = 256
_MAX_LIST_INDEX: Final = 2**31


def is_valid_place(place: ObjectLocation) -> bool:
    names = [
        (f"(?:{_DOMAIN})?", place.group),
        (_LABEL, place.version),
        (_LABEL, place.resource),
        (f"(?:{_LABEL})?", place.namespace),
        (f"(?:{_LABEL})?", place.effective_namespace),
        (_OBJECT_NAME, place.name),
    ]
    is_well_formed = all(re.fullmatch(pattern, name) for pattern, name in names)
    return is_well_formed and place.resource not in _VERBS_IN_PATHS


def is_valid_header(entry: HistoryEntry) -> bool:
    return (
        is_valid_place(entry.place)
        and bool(re.fullmatch(_LABEL, entry.name))
        and bool(re.fullmatch(f"(?:{_LABEL})?", entry.subresource))
        and entry.operation in (CREATE, UPDATE, DELETE, CONNECT)
        and all(isinstance(owner, str) for owner in entry.owners)
        and len(entry.based_on) <= _MAX_VERSION_LENGTH
    )


def is_valid_body(entry: HistoryEntry, body: JsonObject) -> bool:
    if entry.operation == CONNECT:
        return False  # Such a body holds the arguments of an `exec`, which must not be shown.
    if entry.operation == CREATE:
        return body.keys().isdisjoint({"object", "fields", "generation"})
    if entry.operation == DELETE:
        generation = get_mapping(body, "object", "metadata").get("generation", 0)
        return (
            bool(get_mapping(body, "object"))
            and isinstance(generation, int)
            and "fields" not in body
        )
    fields = body.get("fields")
    generations = body.get("generation", [])
    return (
        isinstance(fields, list)
        and all(map(_is_valid_field, fields))
        and isinstance(generations, list)
        and all(isinstance(each, int) for each in generations)
    )


def _is_valid_field(field: Any) -> bool:
    """Whether this is a field that `diff_fields` returns, and so one that clients write."""
    path = get_mapping(field).get("path")
    if not isinstance(path, list) or not all(map(_is_valid_step, path)) or "whole" in field:
        return False
    match path:
        case ["metadata", "labels" | "annotations", str(key)]:
            return not is_countersign_metadata_key(key)
        case ["metadata", "ownerReferences" | "finalizers", *_]:
            return True
        case [str(first), *_]:
            return first not in ("apiVersion", "kind", "metadata", "status")
        case _:
            return False


def _is_valid_step(step: Any) -> bool:
    match step:
        case {"name": str(), "at": int(index)}:
            return 0 <= index < _MAX_LIST_INDEX
        case _:
            return isinstance(step, str)
