"""The act's digest, the names of its change requests, and the statement that a reviewer signs.

docs/reference/signature-format.md specifies them. Existing signatures cannot be migrated, so never
change what this module computes for a given input.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import Any, Final

from countersign.api.digests import _has_countersign_prefix, hash_canonical_json
from countersign.api.names import SIGNED_API_VERSION
from countersign.api.protected_kinds import KINDS
from countersign.api.types import Change, ChangeRequest, OwnedWorkload, Target
from countersign.kube.document import JsonObject, get_mapping, get_string, render_canonical_json
from countersign.signatures.ssh_key import InvalidKeyError, parse_public_key

MAX_LINES: Final = 20

# the maximum line length: enough for two key fingerprints with their dates, and the longest key
# name
MAX_LINE: Final = 240

_NAME_DIGEST_LENGTHS: Final = (8, 16, 32, 64)

_MAX_NAME_PREFIX_LENGTH: Final = 150

_KIND_NAMES: Final = {
    row.resource.resource: row.name_in_request for row in KINDS.values() if row.name_in_request
}


@dataclass(frozen=True)  # cached_property needs a class without slots
class Act:
    """What an approval covers: one change of one object, as the object is now, by one requester."""

    cluster_uid: str
    operation: str
    target: Target
    change: Change
    requester_key: str

    @classmethod
    def from_request(cls, request: ChangeRequest) -> "Act":
        return cls(
            request.cluster.uid,
            request.operation,
            request.target,
            request.change,
            request.requester.key,
        )

    @cached_property
    def digest(self) -> str:
        """The act's SHA-256 as 64 hex digits. Every replica and client computes the same value."""
        return hash_canonical_json(
            [
                self.cluster_uid,
                self.operation,
                self.target.group,
                self.target.resource,
                self.target.namespace,
                self.target.name,
                self.target.uid,
                self.change.old,
                self.change.new,
                self.requester_key,
            ]
        )

    def list_request_names(self, round_number: int) -> Iterator[str]:
        """Yield the names that this round's change request may have.

        If another act already uses a name, the caller tries the next one.
        """
        target = self.target
        kind = _KIND_NAMES.get(target.resource, target.resource)
        words = "-".join(filter(None, (self.operation, kind, target.namespace, target.name)))
        readable = re.sub(r"[^a-z0-9]+", "-", words.lower())[:_MAX_NAME_PREFIX_LENGTH].strip("-")
        digest = hash_canonical_json([self.digest, round_number])
        for digits in _NAME_DIGEST_LENGTHS:
            yield f"{readable}-{digest[:digits]}"


def compute_act_digest(request: ChangeRequest) -> str:
    """The digest of the act that a change request is about."""
    return Act.from_request(request).digest


def list_request_names(request: ChangeRequest) -> Iterator[str]:
    """The names that this change request may have."""
    return Act.from_request(request).list_request_names(request.round)


def format_change_lines(old: JsonObject, new: JsonObject) -> tuple[str, ...]:
    """Return a human-readable diff with one `path: old -> new` per line.

    It is limited to 20 lines of 240 characters, plus a count of the omitted lines.

    Changes that affect protection come first, so that a long list of labels or names cannot hide a
    new key.
    """
    before = dict(_iter_leaf_fields(_select_displayed_fields(old)))
    after = dict(_iter_leaf_fields(_select_displayed_fields(new)))
    lines = {
        path: _format_field_diff(
            ".".join(path), before.get(path, _ABSENT), after.get(path, _ABSENT)
        )
        for path in before.keys() | after.keys()
        if _format_field_at_path(before, path) != _format_field_at_path(after, path)
    }

    def compute_sort_key(path: tuple[str, ...]) -> tuple[object, ...]:
        return (
            path[0] != "spec",
            len(lines[path]) > 1,
            "annotations" in path[:2],
            len(path),
            path not in after,
            path,
        )

    return _limit_line_count(
        [line for path in sorted(lines, key=compute_sort_key) for line in lines[path]]
    )


def format_owned_object_lines(
    pvc_names: Sequence[str], workloads: Sequence[OwnedWorkload]
) -> tuple[str, ...]:
    """Return a human-readable line for each object that is deleted with the target."""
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


def render_text_to_sign(request: ChangeRequest) -> str:
    """Render the text that reviewers sign.

    It has one `path: JSON` line in printable ASCII for each signed field of the spec, in schema
    order, with `null` for absent values.

    Different values never give the same text: the paths are fixed, each value is JSON, and each list
    item has its own line.
    """
    lines = [SIGNED_API_VERSION]
    for path, value in _iter_fields_to_sign(request):
        if not isinstance(value, tuple):
            lines.append(f"{path}: {_to_printable_json(value)}")
        elif not value:
            lines.append(f"{path}: null")
        else:
            for index, item in enumerate(value):
                lines.append(f"{path}[{index}]: {_to_printable_json(item)}")
    return "\n".join(lines) + "\n"


def format_timestamp(moment: datetime) -> str:
    """RFC 3339, whole seconds, UTC."""
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _iter_fields_to_sign(request: ChangeRequest) -> Iterator[tuple[str, object]]:
    target = request.target
    change = request.change
    losses = request.losses
    requester = request.requester
    yield "cluster.name", request.cluster.name
    yield "cluster.uid", request.cluster.uid
    yield "operation", request.operation
    yield "target.group", target.group
    yield "target.version", target.version
    yield "target.resource", target.resource
    yield "target.namespace", target.namespace or None
    yield "target.name", target.name
    yield "target.uid", target.uid or None
    yield "change.old", change.old or None
    yield "change.new", change.new or None
    yield "change.lines", change.lines
    yield "losses.volumes", losses.volumes
    yield "losses.loadBalancers", losses.load_balancers
    yield "requester.username", requester.username
    yield "requester.key", requester.key
    yield "requester.agents", requester.agents
    yield "requester.sponsors", requester.sponsors
    yield "environments", request.environments
    yield "required", request.required
    yield "round", request.round
    yield "expiresAt", format_timestamp(request.expires_at)


def _to_printable_json(value: object) -> str:
    return json.dumps(value).replace("\x7f", "\\u007f")


_LAST_APPLIED_ANNOTATIONS: Final = (
    "kubectl.kubernetes.io/last-applied-configuration",
    "kapp.k14s.io/original",
    "objectset.rio.cattle.io/applied",
)
"""Annotations in which kubectl, Argo CD, kapp and Fleet store a copy of the whole object.

The digest covers them, but they are too long to show in a diff line.
"""


def _select_displayed_fields(obj: JsonObject) -> dict[str, Any]:
    """Return the parts of an object that the diff shows.

    Countersign's own labels and annotations are omitted, since the digest does not cover them.
    """
    metadata = {
        key: value
        for key, value in get_mapping(obj, "metadata").items()
        if key in ("finalizers", "ownerReferences")
    }
    for metadata_key in ("labels", "annotations"):
        hidden = _LAST_APPLIED_ANNOTATIONS if metadata_key == "annotations" else ()
        remaining = {
            key: value
            for key, value in get_mapping(obj, "metadata", metadata_key).items()
            if not _has_countersign_prefix(key) and key not in hidden
        }
        if remaining:
            metadata[metadata_key] = remaining
    return {
        key: value
        for key, value in obj.items()
        if key not in ("status", "metadata", "apiVersion", "kind")
    } | {"metadata": metadata}


class _DisplayText(str):
    """A string that is shown to reviewers as it is, without JSON quoting."""

    __slots__ = ()


_ABSENT: Final = _DisplayText("absent")


def _iter_leaf_fields(
    value: Any, path: tuple[str, ...] = ()
) -> Iterator[tuple[tuple[str, ...], Any]]:
    if path in (("spec", "keys"), ("spec", "confirmingKeys")):
        value = _summarize_reviewer_keys(value)
    if isinstance(value, Mapping) and (value or path == ("metadata",)):
        for key in value:
            yield from _iter_leaf_fields(
                value[key],
                (*path, key if re.fullmatch(r"[A-Za-z0-9_-]+", key) else json.dumps(key)),
            )
    else:
        yield path, value


def _summarize_reviewer_keys(keys: Any) -> Any:
    """Map a Reviewer's keys from name to fingerprint, so that the approver sees both."""
    if not isinstance(keys, list | tuple) or not all(
        get_string(key, "name") and get_string(key, "publicKey") for key in keys
    ):
        # only a forged AdmissionReview gets here, since the API server validates the schema first
        return keys
    return {
        key["name"]: _DisplayText(
            _format_key_fingerprint(key["publicKey"]) + _format_key_expiry(key)
        )
        for key in keys
    }


def _format_key_fingerprint(public_key: str) -> str:
    try:
        return parse_public_key(public_key).fingerprint
    except InvalidKeyError:
        return render_canonical_json(public_key)


def _format_key_expiry(key: JsonObject) -> str:
    return f" until {render_canonical_json(key['notAfter'])}" if "notAfter" in key else ""


def _format_field_at_path(leaves: Mapping[tuple[str, ...], Any], path: tuple[str, ...]) -> str:
    return _format_field_value(leaves.get(path, _ABSENT))


def _format_field_value(value: Any) -> str:
    return str(value) if isinstance(value, _DisplayText) else render_canonical_json(value)


def _format_field_diff(path: str, before: Any, after: Any) -> Sequence[str]:
    """Return the diff lines for one field.

    For a long list, only added and removed items are shown. In the spec, each of them gets its own
    line, so that reviewers can read every exception.
    """
    old = _format_field_value(before)
    new = _format_field_value(after)
    if (
        isinstance(before, list | tuple)
        and isinstance(after, list | tuple)
        and len(path) + len(old) + len(new) > MAX_LINE - 10
    ):
        added = [item for item in after if item not in before]
        removed = [item for item in before if item not in after]
        if added or removed:
            left = f"{path}: added {render_canonical_json(added)}"
            right = f"removed {render_canonical_json(removed)}"
            if len(left) + len(right) + 2 <= MAX_LINE or not path.startswith("spec."):
                return [_join_and_truncate(left, ", ", right)]
            each = [("added", item) for item in added] + [("removed", item) for item in removed]
            return [
                _join_and_truncate(f"{path}: ", f"{what} ", render_canonical_json(item))
                for what, item in each
            ]
    return [_join_and_truncate(f"{path}: {old}", " -> ", new)]


def _join_and_truncate(left: str, separator: str, right: str) -> str:
    """Join both sides into a line.

    If it is too long, shorten both sides and append a digest of the full line.
    """
    line = f"{left}{separator}{right}"
    if len(line) <= MAX_LINE:
        return line
    end = f" (cut, {hashlib.sha256(line.encode()).hexdigest()[:8]})"
    available_length = MAX_LINE - len(separator) - len(end)
    remaining = max(available_length // 2, available_length - len(right))
    left = _truncate_with_ellipsis(left, remaining)
    return f"{left}{separator}{_truncate_with_ellipsis(right, available_length - len(left))}{end}"


def _truncate_with_ellipsis(value: str, length: int) -> str:
    return value if len(value) <= length else f"{value[: length - 3]}..."
