"""Extracts decision records from logs that log collectors and other tools have reformatted.

A record may have a prefix (`kubectl logs --prefix`). It may be text or JSON inside another object
(Docker, Loki, CloudWatch, Google Cloud), or a cell of a CSV file. A collector may also have added
fields to it (Fluent Bit).
"""

import json
import re
from collections.abc import Callable, Collection, Iterable, Iterator
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from countersign.kube.decoder import MAX_DEPTH
from countersign.kube.document import ExactNumber, Json, reject_nan_and_infinity
from countersign.kube.errors import CountersignError
from countersign.kube.json_text import cut_deep_values
from countersign.kube.times import render_time_microseconds


class NoRecordError(CountersignError):
    """The input contains no decision record. The message says what the input looks like instead."""


class OnlyOtherTextError(NoRecordError):
    """Nothing suggests that the input has records in a format that we cannot read."""


class EmptyLogError(OnlyOtherTextError):
    """The input has no log lines, like a file just after its rotation, or a quiet day's export."""


class MixedFormatsError(CountersignError):
    """A gzip file follows plain text in the input, and so cannot be read."""


class ExtractedRecord(NamedTuple):
    """A decision record extracted from a log."""

    members: Json
    """Empty if the record cannot be read."""
    text: str = ""
    """The original line, if the log still has it."""
    fault: str = ""
    """What is wrong with the record."""
    added: Collection[str] = ()
    """Fields that a log collector has added. They are not in `members`."""


_JSON_START: Final = re.compile(r'[{"]|\[\s*[\[{"]')
"""Matches the start of a JSON object, string or list, but not a prefix such as `[pod/NAME]`."""

_LINE_PREFIX: Final = re.compile(r'(?>[^{"]++|(?<==)"(?>[^"\\]|\\.)*+"|\{(?=\w+="|\}))*+(?=\{")')
"""Matches what may precede a record on its line: all up to the `{"` that starts the record.

That can be timestamps, pod names, the labels that logcli prints, or syslog's structured data (RFC
5424). Quoted values may contain anything.
"""

_STDERR_PREFIX: Final = re.compile(r",\d{3} (?:DEBUG|INFO|WARNING|ERROR|CRITICAL) ")
"""Finds `,123 INFO ` (milliseconds and level) in a line that our processes write to stderr.

Such lines may contain untrusted text, so they are never treated as records.
"""

_CSV_CELL: Final = re.compile(r'\{""(?>[^"]++|"")*+')
"""A cell of a CSV file, which doubles quotes. A plain `*` needs memory for each character."""

_HASH_FIELD: Final = ',"hash":"'
_HASH_SUFFIX_LENGTH: Final = len(_HASH_FIELD) + 64 + len('"}')

_GZIP_START: Final = b"\x1f\x8b\x08".decode(errors="replace")
"""How a gzip file begins in plain text, as after `cat decisions.log*`. JSON would escape this."""

_COLLECTOR_FIELDS: Final = frozenset(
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
"""Fields that log collectors add to records. Our records never have fields with these names."""

_EMPTY_EXPORT: Final = re.compile(
    r"""
      [^:\n]*,[^:\n]*  # only the header of a CSV file
    | (?=[\[{]) (?!.*\n\{) (?:[^\[]*\[\s*\])+ [^\[]*  # one JSON value, whose lists are all empty
    """,
    re.VERBOSE | re.DOTALL,
)

_UNREADABLE_RECORD: Final = re.compile(r"\bprev\b|[\x00-\x08]")
"""Finds a field that each record has, as in YAML, or binary data, as in a zip archive."""

_MAX_DEPTH: Final = 12
_SAMPLE_CHARS: Final = 1000

_FORMAT_HINTS: Final = (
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


def extract_records(
    log_entries: Iterable[str], should_skip_line: Callable[[str], bool] | None = None
) -> Iterator[ExtractedRecord]:
    """Yields the records of a log.

    Other text is ignored, because `kubectl logs` mixes in what the processes write to stderr.
    `should_skip_line` is asked only about lines that are exactly as the webhook wrote them.

    Raises NoRecordError at the end if there was no record, and MixedFormatsError if a part of
    the log is still compressed.
    """
    start = ""
    any_record = False
    may_hide_records = False
    has_gzip = False
    for entry in log_entries:
        if should_skip_line and _is_raw_webhook_log_line(entry) and should_skip_line(entry):
            any_record = True
            continue
        if _GZIP_START in entry and not _STDERR_PREFIX.search(entry):
            has_gzip = True
        for found in extract_records_from_collector_entry(entry):
            any_record |= bool(found.members)
            yield found
        if not any_record and _UNREADABLE_RECORD.search(entry):
            may_hide_records = True
        if not any_record and len(start) < _SAMPLE_CHARS:
            start += entry[:_SAMPLE_CHARS]
    if not any_record:
        raise _explain_lack_of_records(start, may_hide_records=may_hide_records)
    if has_gzip:
        raise MixedFormatsError(
            "Only a part of it is compressed. If you joined several files, pass each as an argument instead."
        )


def _is_raw_webhook_log_line(log_entry: str) -> bool:
    """Whether a line looks as the webhook wrote it."""
    return log_entry.startswith('{"') and log_entry.rstrip("\r\n")[
        -_HASH_SUFFIX_LENGTH:
    ].startswith(_HASH_FIELD)


def _explain_lack_of_records(sample: str, *, may_hide_records: bool) -> NoRecordError:
    kinds = (kind for pattern, kind in _FORMAT_HINTS if re.match(pattern, sample))
    text = sample.strip()
    guess = next(kinds, f"It begins with {text[:60]!r}")
    if may_hide_records:
        return NoRecordError(f"{guess}.")
    if not text or _EMPTY_EXPORT.fullmatch(text):
        return EmptyLogError("It is empty.")
    return OnlyOtherTextError(f"{guess}.")


def extract_records_from_collector_entry(
    log_entry: str, max_depth: int = _MAX_DEPTH
) -> list[ExtractedRecord]:
    """The records in a line, or in a part of a JSON document."""
    text = log_entry.strip()
    if '{""' in text:
        return [
            found
            for cell in _CSV_CELL.findall(text)
            for found in extract_records_from_collector_entry(
                cell.replace('""', '"'), max_depth - 1
            )
        ]
    if not _JSON_START.match(text):
        prefix = _LINE_PREFIX.match(text)
        if _STDERR_PREFIX.search(prefix[0] if prefix else text):
            return []
        if not prefix:
            return (
                [ExtractedRecord({}, text, "is incomplete: its beginning is missing")]
                if _HASH_FIELD in text
                else []
            )
        text = text[prefix.end() :]
    # The line may be an item of a JSON list
    text = text.rstrip(", \t]" if text.startswith("{") else ", \t")
    try:
        value = _parse_json(text)
    except ValueError as error:
        # Report broken JSON only if it has a record's hash, or is a whole entry that starts like a
        # record. Any other text is ignored.
        is_torn = _HASH_FIELD in text or (max_depth == _MAX_DEPTH and text.startswith('{"'))
        return [ExtractedRecord({}, text, f"is incomplete: {error}")] if is_torn else []
    return _find_records_in_json(value, text, max_depth)


def _find_records_in_json(value: Any, text: str, depth: int) -> list[ExtractedRecord]:
    """The records in a JSON value: the value itself, or those that a collector has wrapped in it.

    `text` is the line that the value was parsed from, or "" if the value is only a part of it.
    `depth` is the number of levels that may still be searched.
    """
    if not depth:
        return []
    if isinstance(value, dict) and _is_decision_log_record(value):
        return _separate_record_from_added_fields(value, text, depth)
    records: list[ExtractedRecord] = []
    if isinstance(value, str):
        for line in value.split("\n"):
            if '{"' in line:
                records.extend(extract_records_from_collector_entry(line, depth - 1))
    elif isinstance(value, list):
        for item in value:
            records.extend(_find_records_in_json(item, "", depth - 1))
    elif isinstance(value, dict):
        for member in _restore_google_cloud_timestamp(value).values():
            records.extend(_find_records_in_json(member, "", depth - 1))
        records = _deduplicate_records(records)
    return records


def _separate_record_from_added_fields(
    record: Json, text: str, depth: int
) -> list[ExtractedRecord]:
    """The record without the fields that a collector has added, and then any records in those.

    The added fields are removed from `record` itself. A record with a duplicate key is returned
    whole, with that fault.
    """
    if type(record) is _DictWithDuplicateKeys:
        fault = "has a duplicate JSON key, so parsers could read it differently"
        return [ExtractedRecord(dict(record), text, fault)]
    if _COLLECTOR_FIELDS.isdisjoint(record):
        return [ExtractedRecord(record, text)]
    added = {key: record.pop(key) for key in _COLLECTOR_FIELDS & record.keys()}
    # A field such as `log` may hold the original line.
    records_in_added = _find_records_in_json(added, "", depth - 1)
    return _deduplicate_records([ExtractedRecord(record, added=added.keys()), *records_in_added])


def _deduplicate_records(records: Iterable[ExtractedRecord]) -> list[ExtractedRecord]:
    """Drops consecutive duplicates.

    A log collector may store a line together with its parsed fields. If the two differ, one was
    modified, so both are returned.
    """
    found: list[ExtractedRecord] = []
    for record in records:
        if not found or record.fault or record.members != found[-1].members:
            found.append(record)
    return found


def _is_decision_log_record(value: Json) -> bool:
    """Checks several fields, so that renaming a single field cannot hide a record."""
    is_chained = "prev" in value and "hash" in value
    return is_chained or (
        ("seq" in value or "decision" in value) and ("time" in value or "hash" in value)
    )


def _restore_google_cloud_timestamp(value: Json) -> Json:
    """Puts the time back into a record from Google Cloud.

    Google Cloud stores it outside of the record, and without trailing zeros.
    """
    payload, time = value.get("jsonPayload"), value.get("timestamp")
    if not isinstance(payload, dict) or "time" in payload or not isinstance(time, str):
        return value
    moment = parse_timestamp(time)
    return {
        **value,
        "jsonPayload": {**payload, "time": render_time_microseconds(moment) if moment else time},
    }


def parse_timestamp(time: str) -> datetime | None:
    """The time in UTC. None if the text is not a timestamp, or has no time zone."""
    try:
        moment = datetime.fromisoformat(time.upper())
        return moment.astimezone(UTC) if moment.tzinfo else None
    except ValueError, OverflowError:
        return None


class _DictWithDuplicateKeys(dict[str, Any]):
    """A JSON object that has a duplicate key, or contains an object that does."""


class _DuplicateKeyError(ValueError):
    pass


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> Json:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise _DuplicateKeyError
    return members


def _mark_duplicate_keys(pairs: list[tuple[str, Any]]) -> Json:
    members = dict(pairs)
    twice = len(members) != len(pairs) or any(
        type(value) is _DictWithDuplicateKeys for value in members.values()
    )
    return _DictWithDuplicateKeys(members) if twice else members


_FAST_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=_reject_duplicate_keys,
    parse_float=ExactNumber,
    parse_constant=reject_nan_and_infinity,
)
_DUPLICATE_MARKING_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=_mark_duplicate_keys,
    parse_float=ExactNumber,
    parse_constant=reject_nan_and_infinity,
)


def _parse_json(text: str) -> Any:
    """Raises ValueError.

    Only a changed record is nested deeply. Without its deepest parts, it can be shown and reported.
    """
    value = _decode_json(text)  # This comes first, since cutting is slow on an unclosed string.
    shallow = cut_deep_values(text, MAX_DEPTH)
    return value if shallow == text else _decode_json(shallow)


def _decode_json(text: str) -> Any:
    """Raises ValueError."""
    try:
        try:
            return _FAST_DECODER.decode(text)
        except _DuplicateKeyError:
            return _DUPLICATE_MARKING_DECODER.decode(text)
    except RecursionError as error:
        raise ValueError("it is nested too deeply") from error
