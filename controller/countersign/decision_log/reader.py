"""Reads decision logs, and formats them for users.

`verify_log` in verification.py checks whether a log is complete.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import Final

from countersign.api.outcomes import COUNTED
from countersign.decision_log.collector_formats import extract_records, parse_timestamp
from countersign.decision_log.periods import EARLIEST_TIME
from countersign.decision_log.verification import compute_record_digest
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_string,
    render_canonical_json,
)

_CHAIN_FIELDS: Final = frozenset({"time", "replica", "process", "seq", "prev", "hash"})
_UNSIGNED_FIELDS: Final = {
    "requesterReason": "unsigned reason",
    "reviewerComment": "unsigned comment",
}


def read_records(
    log_entries: Iterable[str],
    since: datetime = EARLIEST_TIME,
    *,
    approval_related_only: bool = False,
    on_unreadable: Callable[[int], None] | None = None,
) -> Iterator[JsonObject]:
    """Yields the records from `since` (UTC) on.

    `approval_related_only` selects requests that required approval, or would have, and their
    approvals.

    If any lines were unreadable, `on_unreadable` is called at the end with their number. Raises
    CountersignError.
    """
    earliest = since.isoformat()[:19]

    def can_skip_line(line: str) -> bool:
        """Whether to skip a line, without parsing it.

        This is safe, since quotes in text from agents are escaped.
        """
        if (
            approval_related_only
            and '"changeRequest":""' in line
            and '"reason":"WouldRefuse"' not in line
            and '"rule":"' not in line
        ):
            return True
        # Compare `2026-01-02T03:04:05` (19 characters) as text. That is valid only for a time that
        # has this form and is in UTC, so check for the `T` and the final `Z`.
        time = line.rfind('"time":"') + len('"time":"')
        return (
            line[time : time + 19] < earliest
            and line[time + 10 : time + 11] == "T"
            and line[line.find('"', time) - 1] == "Z"
        )

    unread = 0
    for found in extract_records(log_entries, can_skip_line):
        if not found.members:
            unread += 1
        elif (
            since == EARLIEST_TIME
            or (parse_timestamp(get_string(found.members, "time")) or since) >= since
        ):
            yield found.members
    if unread and on_unreadable:
        on_unreadable(unread)


class SeenRecords:
    """Recognises repeated records. Log collectors resend some after a failure."""

    def __init__(self) -> None:
        # Digests with the same first two bytes share a bytearray, in which each takes 16 bytes. In
        # a set, each would take about 100.
        self._buckets: defaultdict[bytes, bytearray] = defaultdict(bytearray)

    def add(self, record: JsonObject) -> bool:
        """Returns whether the record is new."""
        digest = bytes.fromhex(compute_record_digest(record))
        bucket = self._buckets[digest[:2]]
        fingerprint = digest[-16:]
        if fingerprint in bucket:
            return False
        bucket.extend(fingerprint)
        return True


def format_record_time(time: str) -> str:
    """The time in UTC, to the second. Text that is no time is kept, with a question mark."""
    moment = parse_timestamp(time)
    return moment.isoformat(" ")[:19] if moment else f"{time} (?)"


def format_record(record: JsonObject) -> str:
    """One line: when (UTC), what was decided and why, who requested what, and who approved."""
    time = format_record_time(get_string(record, "time"))
    dry = " (dry run)" if record.get("dryRun") else ""
    if record.get("attempted"):
        return f"{time}  {'Attempted':<19}  {_format_requester(record)}: {_format_request(record)}{dry}"
    if event := _format_event(record):
        return f"{time}  {event}"
    if not get_string(record, "decision"):
        return f"{time}  {render_canonical_json({key: value for key, value in record.items() if key not in _CHAIN_FIELDS})}"
    reason = get_string(record, "fault") or get_string(record, "reason")
    reviewers = _join_list_field(record, "reviewers")
    if reason == "HasAccess":  # Leave out `Allow`, since another check may have denied the write.
        return f"{time}  {reason:<19}  {_format_requester(record)}: {_format_request(record)}{dry}, attempted with write access from {reviewers}"
    signed = ""
    if reason == "Approved":
        signed = f", approved by {reviewers}"
    if reason == "Accepted":
        reason = "Submitted"  # Kubernetes may not have stored this Approval.
        if "serviceAccount" in record:  # The web UI submits the votes that passkeys have signed.
            signed = f", for the reviewer {reviewers}"
    return f"{time}  {get_string(record, 'decision'):<6}  {reason:<11}  {_format_requester(record)}: {_format_request(record)}{dry}{signed}{_format_details(record)}"


def _format_details(record: JsonObject) -> str:
    """The changed fields of an environment, or the reason and the comment that go with a vote."""
    details = list(get_list(record, "changes"))
    for field, label in _UNSIGNED_FIELDS.items():
        if text := get_string(record, "unsigned", field):
            # JSON escapes quotes, so that no part of the text appears outside them.
            details.append(f"{label}: {json.dumps(text, ensure_ascii=False)}")
    return "".join(f"; {detail}" for detail in details)


def _format_event(record: JsonObject) -> str:
    """The line of a counted vote, withdrawal, suspension, break-glass or start; else ""."""
    if get_string(record, "reason") == COUNTED:
        return f"{COUNTED:<19}  {_join_list_field(record, 'reviewers')}: {_format_request(record)}"
    if withdrawal := get_mapping(record, "withdrawal"):
        name = get_string(withdrawal, "changeRequest")
        return f"{'Withdrawn':<19}  {name}, by {get_string(withdrawal, 'by')}"
    if suspension := get_mapping(record, "suspension"):
        state = get_string(suspension, "state")
        line = f"{state:<19}  {get_string(suspension, 'agent')}"
        if state == "Resumed":  # The other fields are about the suspension that has ended
            return line
        reason = get_string(suspension, "reason") or "no reason given"
        return f"{line}, by {get_string(suspension, 'by')}: {reason}"
    if glass := get_mapping(record, "glass"):
        return f"{get_string(glass, 'state'):<19}  {get_string(glass, 'what')}"
    if start := get_mapping(record, "start"):
        version = get_string(start, "version")
        return f"{'Started':<19}  {get_string(record, 'replica')}, version {version}"
    return ""


def _format_requester(record: JsonObject) -> str:
    agents = _join_list_field(record, "agents")
    return (
        f"{agents} (sponsored by {_join_list_field(record, 'sponsors')})"
        if agents
        else get_string(record, "user")
    )


def _format_request(record: JsonObject) -> str:
    request = get_string(record, "changeRequest")
    if verdict := get_string(record, "verdict"):
        return f"{verdict} {request}"
    # Records of the authorizer's denials have the field `access` instead of `target`.
    target = get_mapping(record, "target") or get_mapping(record, "access")
    resource = get_string(target, "resource") or get_string(target, "path")
    # The API server gives a Namespace its own name as its namespace.
    where = (
        f"{get_string(target, 'namespace')}/"
        if get_string(target, "namespace") and resource != "namespaces"
        else ""
    )
    asked = f"{get_string(record, 'operation') or get_string(target, 'verb')} {resource} {where}{get_string(target, 'name')}".strip()
    return f"{asked} ({why})" if (why := request or get_string(record, "rule")) else asked


def _join_list_field(record: JsonObject, key: str) -> str:
    return ", ".join(map(str, get_list(record, key)))
