"""The act, its names, and the text that a reviewer signs (docs/signed-text.md).

Signatures cannot be migrated: never change what this module computes for a given input.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import Any, Final

from countersign.api.digests import _is_ours, sha256
from countersign.api.names import SIGNED_AS
from countersign.api.protected_kinds import KINDS
from countersign.api.types import Change, ChangeRequest, Target
from countersign.kube.document import JsonObject, canonical, mapping, text
from countersign.signatures.ssh_key import KeyRefused, parse_public_key

MAX_LINES: Final = 20

MAX_LINE: Final = 240  # two fingerprints with their dates, and the longest name of a key

_DIGITS: Final = (8, 16, 32, 64)

_WORDS: Final = 150

_SIGNED: Final = {row.resource.resource: row.signed for row in KINDS.values() if row.signed}


@dataclass(frozen=True)  # cached_property needs a class without slots
class Act:
    """What an approval covers: one change of one object, as the object is now, by one requester."""

    cluster_uid: str
    operation: str
    target: Target
    change: Change
    requester_key: str

    @classmethod
    def of(cls, request: ChangeRequest) -> "Act":
        return cls(
            request.cluster.uid,
            request.operation,
            request.target,
            request.change,
            request.requester.key,
        )

    @cached_property
    def digest(self) -> str:
        """The same for everybody who computes it: 64 hex digits."""
        target, change = self.target, self.change
        bound = (
            target.group,
            target.resource,
            target.namespace,
            target.name,
            target.uid,
            change.old,
            change.new,
        )
        return sha256([self.cluster_uid, self.operation, *bound, self.requester_key])

    def names(self, round_: int) -> Iterator[str]:
        """The names that this round's change request may have.

        If another act has taken one, the next is tried.
        """
        target = self.target
        words = "-".join(
            filter(
                None,
                (
                    self.operation,
                    _SIGNED.get(target.resource, target.resource),
                    target.namespace,
                    target.name,
                ),
            )
        )
        readable = re.sub(r"[^a-z0-9]+", "-", words.lower())[:_WORDS].strip("-")
        digest = sha256([self.digest, round_])
        for digits in _DIGITS:
            yield f"{readable}-{digest[:digits]}"


def act_of(request: ChangeRequest) -> str:
    """The digest of the act that a change request is about."""
    return Act.of(request).digest


def names_of(request: ChangeRequest) -> Iterator[str]:
    """The names that this change request may have."""
    return Act.of(request).names(request.round)


def change_lines(old: JsonObject, new: JsonObject) -> tuple[str, ...]:
    """What differs, for people: one `path: old -> new` a line, cut to 20 lines of 240 characters
    and the number left out.

    Changes of protection come first, so that a long list of labels or names cannot hide a new key.
    """
    before, after = dict(_leaves(_shown(old))), dict(_leaves(_shown(new)))
    lines = {
        path: _lines(".".join(path), before.get(path, _ABSENT), after.get(path, _ABSENT))
        for path in before.keys() | after.keys()
        if _side(before, path) != _side(after, path)
    }

    def order(path: tuple[str, ...]) -> tuple[object, ...]:
        return (
            path[0] != "spec",
            len(lines[path]) > 1,
            "annotations" in path[:2],
            len(path),
            path not in after,
            path,
        )

    return _fitting([line for path in sorted(lines, key=order) for line in lines[path]])


def lost_lines(claims: Sequence[str]) -> tuple[str, ...]:
    """The claims that a deletion takes along, for people."""
    return _fitting([_cut(f"claim {name}", ": ", "deleted with it") for name in claims])


def value_lines(values: Sequence[tuple[str, Any]]) -> tuple[str, ...]:
    """Named values, for people."""
    return _fitting([_cut(name, ": ", canonical(value)) for name, value in values])


def _fitting(lines: Sequence[str]) -> tuple[str, ...]:
    shown = list(lines[:MAX_LINES])
    if len(lines) > MAX_LINES:
        shown.append(f"and {len(lines) - MAX_LINES} more lines")
    return tuple(shown)


def render(request: ChangeRequest) -> str:
    """The statement: every leaf of the spec but itself, in schema order, one `path: JSON` a line,
    absent as `null`, printable ASCII.

    No two specs have the same text: paths are fixed, each value is JSON, and a list is one line for
    each of its items.
    """
    lines = [SIGNED_AS]
    for path, value in _fields(request):
        if isinstance(value, tuple):
            lines.extend(f"{path}[{index}]: {_printable(item)}" for index, item in enumerate(value))
            if not value:
                lines.append(f"{path}: null")
        else:
            lines.append(f"{path}: {_printable(value)}")
    return "\n".join(lines) + "\n"


def timestamp(moment: datetime) -> str:
    """RFC 3339, whole seconds, UTC."""
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _fields(request: ChangeRequest) -> Iterator[tuple[str, object]]:
    target, change, losses, requester = (
        request.target,
        request.change,
        request.losses,
        request.requester,
    )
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
    yield "expiresAt", timestamp(request.expires_at)


def _printable(value: object) -> str:
    return json.dumps(value).replace("\x7f", "\\u007f")


_COPIES: Final = (
    "kubectl.kubernetes.io/last-applied-configuration",
    "kapp.k14s.io/original",
    "objectset.rio.cattle.io/applied",
)
"""Annotations in which kubectl, Argo CD, kapp and Fleet repeat the whole object.

The digest binds them, but they fit in no line.
"""


def _shown(obj: JsonObject) -> dict[str, Any]:
    """A change without our own labels and annotations. The digest does not bind those."""
    metadata = {
        key: value
        for key, value in mapping(obj, "metadata").items()
        if key in ("finalizers", "ownerReferences")
    }
    for marks in ("labels", "annotations"):
        hidden = _COPIES if marks == "annotations" else ()
        kept = {
            key: value
            for key, value in mapping(obj, "metadata", marks).items()
            if not _is_ours(key) and key not in hidden
        }
        if kept:
            metadata[marks] = kept
    return {
        key: value
        for key, value in obj.items()
        if key not in ("status", "metadata", "apiVersion", "kind")
    } | {"metadata": metadata}


class _Shown(str):
    """A value as people are to read it, no JSON."""

    __slots__ = ()


_ABSENT: Final = _Shown("absent")


def _leaves(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    if path in (("spec", "keys"), ("spec", "confirmingKeys")):
        value = _by_name(value)
    if isinstance(value, Mapping) and (value or path == ("metadata",)):
        for key in value:
            yield from _leaves(
                value[key],
                (*path, key if re.fullmatch(r"[A-Za-z0-9_-]+", key) else json.dumps(key)),
            )
    else:
        yield path, value


def _by_name(keys: Any) -> Any:
    """A Reviewer's keys: the person who signs reads the name and fingerprint of each new key."""
    if not isinstance(keys, list | tuple) or not all(
        text(key, "name") and text(key, "publicKey") for key in keys
    ):
        return keys  # a forged review: no API server lets this through
    return {key["name"]: _Shown(_fingerprint(key["publicKey"]) + _until(key)) for key in keys}


def _fingerprint(public_key: str) -> str:
    try:
        return parse_public_key(public_key).fingerprint
    except KeyRefused:
        return canonical(public_key)


def _until(key: JsonObject) -> str:
    return f" until {canonical(key['notAfter'])}" if "notAfter" in key else ""


def _side(leaves: Mapping[tuple[str, ...], Any], path: tuple[str, ...]) -> str:
    return _told(leaves.get(path, _ABSENT))


def _told(value: Any) -> str:
    return str(value) if isinstance(value, _Shown) else canonical(value)


def _lines(path: str, before: Any, after: Any) -> Sequence[str]:
    """The lines for one field.

    A long list only shows its differences. In the spec, each difference has its own line, so that
    people can read every exception.
    """
    old, new = _told(before), _told(after)
    if (
        isinstance(before, list | tuple)
        and isinstance(after, list | tuple)
        and len(path) + len(old) + len(new) > MAX_LINE - 10
    ):
        added, removed = (
            [item for item in after if item not in before],
            [item for item in before if item not in after],
        )
        if added or removed:
            left, right = f"{path}: added {canonical(added)}", f"removed {canonical(removed)}"
            if len(left) + len(right) + 2 <= MAX_LINE or not path.startswith("spec."):
                return [_cut(left, ", ", right)]
            each = [("added", item) for item in added] + [("removed", item) for item in removed]
            return [_cut(f"{path}: ", f"{what} ", canonical(item)) for what, item in each]
    return [_cut(f"{path}: {old}", " -> ", new)]


def _cut(left: str, between: str, right: str) -> str:
    """Shortens both sides of a long line, and adds a digest of the whole."""
    line = f"{left}{between}{right}"
    if len(line) <= MAX_LINE:
        return line
    end = f" (cut, {hashlib.sha256(line.encode()).hexdigest()[:8]})"
    room = MAX_LINE - len(between) - len(end)
    kept = max(room // 2, room - len(right))
    left = _beginning(left, kept)
    return f"{left}{between}{_beginning(right, room - len(left))}{end}"


def _beginning(words: str, length: int) -> str:
    return words if len(words) <= length else f"{words[: length - 3]}..."
