"""The lines that tell reviewers what a change does: `spec.change.lines` of a ChangeRequest.

They are part of the signed statement (statement.py). Their number and length are limited, so they
may not show the whole change. A line that is cut ends with a short digest of the whole line.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from countersign.api.digests import has_countersign_prefix
from countersign.api.types import OwnedWorkload
from countersign.kube.document import (
    Json,
    JsonObject,
    get_mapping,
    get_string,
    render_canonical_json,
)
from countersign.kube.errors import MalformedObjectError
from countersign.signatures.ssh_key import InvalidKeyError, parse_public_key

MAX_LINES: Final = 20

_MAX_LINE_LENGTH: Final = 240
"""Enough for a line of `spec.keys`: the longest name of a key, and two fingerprints with dates."""

# Each field repeats its whole path, so the fields can be far larger than the object.
_MAX_INDEX_BYTES: Final = 16 * 2**20
_BYTES_PER_FIELD: Final = 400

_LAST_APPLIED_ANNOTATIONS: Final = (
    "kubectl.kubernetes.io/last-applied-configuration",
    "kapp.k14s.io/original",
    "objectset.rio.cattle.io/applied",
)
"""Annotations in which kubectl, Argo CD, kapp and Fleet store a copy of the whole object.

The digest of a creation or update covers them, but they are too long to show in a diff line.
"""

type _Path = tuple[str, ...]


class _DisplayText(str):
    """A string that is shown to reviewers as it is, without JSON quoting."""

    __slots__ = ()


_ABSENT: Final = _DisplayText("absent")


def format_change_lines(old: JsonObject, new: JsonObject) -> tuple[str, ...]:
    """Return a human-readable diff with one `path: old -> new` per line.

    It is limited to 20 lines of 240 characters, plus a count of the omitted lines.

    The fields of the spec come first, and among them those that need only one line. So many labels,
    or a long list of names, cannot push a Reviewer's new key out of the diff.

    Raises MalformedObjectError if an object has too many fields to compare.
    """
    before = _index_displayed_fields(old)
    after = _index_displayed_fields(new)
    lines: dict[_Path, Sequence[str]] = {}
    for path in before.keys() | after.keys():
        old_value = before.get(path, _ABSENT)
        new_value = after.get(path, _ABSENT)
        if _format_value(old_value) != _format_value(new_value):
            lines[path] = _format_field_diff(".".join(path), old_value, new_value)

    def compute_sort_key(path: _Path) -> tuple[object, ...]:
        is_outside_spec = path[0] != "spec"
        is_long_list = len(lines[path]) > 1
        is_annotation = "annotations" in path[:2]
        is_removed = path not in after
        return is_outside_spec, is_long_list, is_annotation, len(path), is_removed, path

    in_order = sorted(lines, key=compute_sort_key)
    return _limit_line_count([line for path in in_order for line in lines[path]])


def format_owned_object_lines(
    pvc_names: Sequence[str], workloads: Sequence[OwnedWorkload]
) -> tuple[str, ...]:
    """Return a line for each PVC and workload that is deleted with the target, up to the limit."""
    names = [f"claim {name}" for name in pvc_names]
    names += [f"{each.kind} {each.namespace}/{each.name}" for each in workloads]
    return _limit_line_count([_join_and_truncate(name, ": ", "deleted with it") for name in names])


def format_value_lines(values: Sequence[tuple[str, Any]]) -> tuple[str, ...]:
    """Return a human-readable `name: value` line for each pair."""
    return _limit_line_count(
        [_join_and_truncate(name, ": ", render_canonical_json(value)) for name, value in values]
    )


def _limit_line_count(lines: Sequence[str]) -> tuple[str, ...]:
    listed = list(lines[:MAX_LINES])
    if len(lines) > MAX_LINES:
        listed.append(f"and {len(lines) - MAX_LINES} more lines")
    return tuple(listed)


def _index_displayed_fields(obj: JsonObject) -> dict[_Path, Any]:
    fields = {}
    size = 0
    for path, value in _iter_leaf_fields(_select_displayed_fields(obj)):
        size += _BYTES_PER_FIELD + 2 * len(repr(path))
        if size > _MAX_INDEX_BYTES:
            raise MalformedObjectError(
                "The object has too many fields to show to reviewers. Make it smaller, then retry."
            )
        fields[path] = value
    return fields


def _select_displayed_fields(obj: JsonObject) -> Json:
    """Return the parts of an object that the diff shows.

    Countersign's own labels and annotations are omitted, since the digest does not cover them.
    """
    metadata = {
        key: value
        for key, value in get_mapping(obj, "metadata").items()
        if key in ("finalizers", "ownerReferences")
    }
    for member in ("labels", "annotations"):
        hidden = _LAST_APPLIED_ANNOTATIONS if member == "annotations" else ()
        remaining = {
            key: value
            for key, value in get_mapping(obj, "metadata", member).items()
            if not has_countersign_prefix(key) and key not in hidden
        }
        if remaining:
            metadata[member] = remaining
    omitted = ("status", "metadata", "apiVersion", "kind")
    displayed = {key: value for key, value in obj.items() if key not in omitted}
    displayed["metadata"] = metadata
    return displayed


def _iter_leaf_fields(value: Any, path: _Path = ()) -> Iterator[tuple[_Path, Any]]:
    """Yield each value that has no fields of its own, with its path. A list is one value."""
    if path in (("spec", "keys"), ("spec", "confirmingKeys")):
        value = _summarize_reviewer_keys(value)
    # An empty object is a value too, except for `metadata` with nothing to display.
    if not isinstance(value, Mapping) or (not value and path != ("metadata",)):
        yield path, value
        return
    for key in value:
        step = key if re.fullmatch(r"[A-Za-z0-9_-]+", key) else json.dumps(key)
        yield from _iter_leaf_fields(value[key], (*path, step))


def _summarize_reviewer_keys(keys: Any) -> Any:
    """Map a Reviewer's keys from name to fingerprint, so that the approver sees both."""
    # Another kind's `spec.keys`, or that in a forged AdmissionReview, may have any shape.
    if not isinstance(keys, list | tuple):
        return keys
    if not all(get_string(key, "name") and get_string(key, "publicKey") for key in keys):
        return keys
    return {key["name"]: _summarize_reviewer_key(key) for key in keys}


def _summarize_reviewer_key(key: JsonObject) -> _DisplayText:
    try:
        summary = parse_public_key(key["publicKey"]).fingerprint
    except InvalidKeyError:
        summary = render_canonical_json(key["publicKey"])
    if "notAfter" in key:
        summary += f" until {render_canonical_json(key['notAfter'])}"
    return _DisplayText(summary)


def _format_value(value: Any) -> str:
    if isinstance(value, _DisplayText):
        return str(value)
    return render_canonical_json(value)


def _format_field_diff(path: str, before: Any, after: Any) -> Sequence[str]:
    """Return the diff lines for one field.

    If both values are lists, and too long for one line, only the added and removed items are shown.
    """
    old = _format_value(before)
    new = _format_value(after)
    are_lists = isinstance(before, list | tuple) and isinstance(after, list | tuple)
    if are_lists and len(path) + len(old) + len(new) > _MAX_LINE_LENGTH - 10:
        added = [item for item in after if item not in before]
        removed = [item for item in before if item not in after]
        if added or removed:
            return _format_list_diff(path, added, removed)
    return [_join_and_truncate(f"{path}: {old}", " -> ", new)]


def _format_list_diff(path: str, added: Sequence[Any], removed: Sequence[Any]) -> Sequence[str]:
    """Return one line, or one for each item if a list in the spec would otherwise be cut.

    So reviewers can read the exceptions that an environment gains, up to the limit on lines.
    """
    left = f"{path}: added {render_canonical_json(added)}"
    right = f"removed {render_canonical_json(removed)}"
    if len(left) + len(right) + 2 <= _MAX_LINE_LENGTH or not path.startswith("spec."):
        return [_join_and_truncate(left, ", ", right)]
    changes = [("added", item) for item in added] + [("removed", item) for item in removed]
    return [
        _join_and_truncate(f"{path}: ", f"{verb} ", render_canonical_json(item))
        for verb, item in changes
    ]


def _join_and_truncate(left: str, separator: str, right: str) -> str:
    """Join both sides into a line.

    If it is too long, shorten both sides and append a digest of the full line.
    """
    line = f"{left}{separator}{right}"
    if len(line) <= _MAX_LINE_LENGTH:
        return line
    end = f" (cut, {hashlib.sha256(line.encode()).hexdigest()[:8]})"
    available = _MAX_LINE_LENGTH - len(separator) - len(end)
    # Each side may use half of the line, and whatever the other side does not need.
    left = _truncate_with_ellipsis(left, max(available // 2, available - len(right)))
    right = _truncate_with_ellipsis(right, available - len(left))
    return f"{left}{separator}{right}{end}"


def _truncate_with_ellipsis(value: str, length: int) -> str:
    if len(value) <= length:
        return value
    return f"{value[: length - 3]}..."
