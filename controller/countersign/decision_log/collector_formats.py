"""Finds decision records in logs that collectors and other tools have changed.

A record may have a prefix (`kubectl logs --prefix`). It may be text or JSON inside another object
(Docker, Loki, CloudWatch, Google Cloud), or a cell of a CSV file. A collector may also have added
members to it (Fluent Bit).
"""

import json
import re
from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from countersign.kube.document import Json, Number, no_constant
from countersign.kube.errors import CountersignError
from countersign.kube.times import rfc3339


class NoRecordError(CountersignError):
    """There is no decision record. `str()` says what the text looks like."""


class Found(NamedTuple):
    """A decision record."""

    members: Json
    """Empty if the record cannot be read."""
    text: str = ""
    """The original line, if the log still has it."""
    fault: str = ""
    """What is wrong with the record."""
    added: Collection[str] = ()
    """Members that a collector has added. They are not in `members`."""


_JSON: Final = re.compile(r'[{"]|\[\s*[\[{"]')

_PREFIXED: Final = re.compile(r'(?:[^{"]++|(?<==)"(?:[^"\\]|\\.)*+"|\{(?=\w+="|\}))*+(?=\{")')
"""Times, names of pods, the labels that logcli prints, or the structured data of syslog (RFC 5424).

Quoted values may contain anything.
"""

_STDERR: Final = re.compile(r",\d{3} (?:DEBUG|INFO|WARNING|ERROR|CRITICAL) ")
"""The beginning of lines that Countersign's processes write to stderr.

Such lines may contain text from anybody, so they are no records.
"""

_CELL: Final = re.compile(r'\{""(?:[^"]|"")*')
"""A cell of a CSV file, which doubles quotes."""

_HASH: Final = ',"hash":"'
_END: Final = len(_HASH) + 64 + len('"}')

_ADDED: Final = frozenset(
    [
        "@timestamp",
        "@version",
        "_p",
        "agent",
        "container",
        "data_stream",
        "date",
        "detected_level",
        "docker",
        "ecs",
        "event",
        "file",
        "host",
        "hostname",
        "input",
        "kubernetes",
        "level",
        "log",
        "logtag",
        "message",
        "severity",
        "source_type",
        "stream",
        "tag",
        "tags",
        "timestamp",
        "timestamp_end",
    ]
)
"""Members that collectors add to records. Our records never have members with these names."""

_DEEPEST: Final = 12
_ENOUGH: Final = 1000

_KINDS: Final = (
    (r"\s*\Z", "It is empty"),
    (r"PK\x03\x04", "It looks like a zip archive: unpack it first"),
    (
        r"(?s).*audit\.k8s\.io/",
        "It looks like the API server's audit log, which `log verify --against` takes",
    ),
    (
        r"(?s).*kube-countersign\.dev/v1alpha1",
        "It looks like Countersign's objects, which `log verify --against` takes as JSON",
    ),
    (
        r"(?s).*\d (?:INFO|WARNING|ERROR) +countersign",
        "It looks like what a process writes to stderr: the log is its stdout",
    ),
    (
        r"(?s)(?:---\s|- )?\w+:(?: .*)?\n.*jsonPayload:",
        "It looks like YAML: export JSON instead (--format=json)",
    ),
    (
        r"\s*[\[{]",
        "It looks like other JSON: export the stdout of the pods countersign-webhook, with whole lines",
    ),
)


def found_in(entries: Iterable[str], skip: Callable[[str], bool] | None = None) -> Iterator[Found]:
    """The records of a log. `skip` may pass over a record that is written as the webhook writes it.

    Other text is left out, since `kubectl logs` mixes in what the processes write to stderr. Raises
    NoRecordError at the end if there was no record.
    """
    start, any_record = "", False
    for entry in entries:
        if skip and _is_plain(entry) and skip(entry):
            any_record = True
            continue
        for found in unwrapped(entry):
            any_record |= bool(found.members)
            yield found
        if not any_record and len(start) < _ENOUGH:
            start += entry[:_ENOUGH]
    if not any_record:
        raise NoRecordError(f"{_looks(start)}.")


def _is_plain(entry: str) -> bool:
    """Whether a line looks as the webhook wrote it."""
    return entry.startswith('{"') and entry.rstrip("\r\n")[-_END:].startswith(_HASH)


def _looks(start: str) -> str:
    kinds = (kind for pattern, kind in _KINDS if re.match(pattern, start))
    return next(kinds, f"It begins with {start.strip()[:60]!r}")


def unwrapped(entry: str, depth: int = _DEEPEST) -> list[Found]:
    """The records in a line, or in a part of a JSON document."""
    text = entry.strip()
    if '{""' in text:
        return [
            found
            for cell in _CELL.findall(text)
            for found in unwrapped(cell.replace('""', '"'), depth - 1)
        ]
    if not _JSON.match(text):
        prefix = _PREFIXED.match(text)
        if _STDERR.search(prefix[0] if prefix else text):
            return []
        if not prefix:
            return (
                [Found({}, text, "is incomplete: its beginning is missing")]
                if _HASH in text
                else []
            )
        text = text[prefix.end() :]
    text = text.rstrip(", \t]" if text.startswith("{") else ", \t")  # a line from a JSON list
    try:
        value = _parse(text)
    except ValueError as error:
        is_torn = _HASH in text or (depth == _DEEPEST and text.startswith('{"'))
        return [Found({}, text, f"is incomplete: {error}")] if is_torn else []
    return _records(value, text, depth)


def _records(value: Any, text: str, depth: int) -> list[Found]:
    """The records in a JSON value."""
    if not depth:
        return []
    if isinstance(value, str):
        return [
            found
            for line in value.split("\n")
            if '{"' in line
            for found in unwrapped(line, depth - 1)
        ]
    if isinstance(value, list):
        return [found for item in value for found in _records(item, "", depth - 1)]
    if not isinstance(value, dict):
        return []
    if not _is_record(value):
        return _once(
            found for member in _timed(value).values() for found in _records(member, "", depth - 1)
        )
    if type(value) is _Twice:
        return [
            Found(
                dict(value), text, "has a duplicate JSON key, so parsers could read it differently"
            )
        ]
    if _ADDED.isdisjoint(value):
        return [Found(value, text)]
    added = {key: value.pop(key) for key in _ADDED & value.keys()}
    return _once([Found(value, added=added.keys()), *_records(added, "", depth - 1)])


def _once(records: Iterable[Found]) -> list[Found]:
    """The records without repeats.

    A collector may store a line together with its parsed members. If the two differ, one was
    changed, so both stay.
    """
    found: list[Found] = []
    for record in records:
        if not found or record.fault or record.members != found[-1].members:
            found.append(record)
    return found


def _is_record(value: Json) -> bool:
    """No single change of a member's name makes a record look like something else."""
    is_chained = "prev" in value and "hash" in value
    return is_chained or (
        ("seq" in value or "decision" in value) and ("time" in value or "hash" in value)
    )


def _timed(value: Json) -> Json:
    """Puts the time back into a record from Google Cloud, which stores it outside of the record and
    without trailing zeros.
    """
    payload, time = value.get("jsonPayload"), value.get("timestamp")
    if not isinstance(payload, dict) or "time" in payload or not isinstance(time, str):
        return value
    moment = moment_of(time)
    return {**value, "jsonPayload": {**payload, "time": rfc3339(moment) if moment else time}}


def moment_of(time: str) -> datetime | None:
    """In UTC. None if it is no time, or names no zone."""
    try:
        moment = datetime.fromisoformat(time.upper())
        return moment.astimezone(UTC) if moment.tzinfo else None
    except (ValueError, OverflowError):
        return None


class _Twice(dict[str, Any]):
    """A JSON object that names a member twice, or holds one that does."""


class _TwiceError(ValueError):
    pass


def _strict(pairs: list[tuple[str, Any]]) -> Json:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise _TwiceError
    return members


def _marked(pairs: list[tuple[str, Any]]) -> Json:
    members = dict(pairs)
    twice = len(members) != len(pairs) or any(type(value) is _Twice for value in members.values())
    return _Twice(members) if twice else members


_QUICK: Final = json.JSONDecoder(
    object_pairs_hook=_strict, parse_float=Number, parse_constant=no_constant
)
_SLOW: Final = json.JSONDecoder(
    object_pairs_hook=_marked, parse_float=Number, parse_constant=no_constant
)


def _parse(text: str) -> Any:
    """Raises ValueError."""
    try:
        try:
            return _QUICK.decode(text)
        except _TwiceError:
            return _SLOW.decode(text)
    except RecursionError as error:
        raise ValueError("it is nested too deeply") from error
