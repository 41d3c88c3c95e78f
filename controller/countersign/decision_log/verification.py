"""Verifies the hash chains of a decision log, which record.py writes."""

import hashlib
import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from countersign.decision_log.collector_formats import (
    ExtractedRecord,
    extract_records,
    parse_timestamp,
)
from countersign.decision_log.proofs.audit import VoteCollector, may_mention_vote
from countersign.kube.document import (
    ExactNumber,
    Json,
    JsonObject,
    get_string,
    render_canonical_json,
)
from countersign.kube.times import render_time_microseconds

_CHAIN_FIELDS_PATTERN: Final = re.compile(
    r'"prev":"(?P<prev>\w*)","process":"(?P<process>[^"\\]+)".*?"replica":"(?P<replica>[^"\\]+)".*?"seq":(?P<seq>\d+),'
)
_FINER_THAN_MICROSECONDS: Final = re.compile(r"[.,][0-9]{6}0*[1-9]")
_EMPTY_HASH: Final = "0" * 64
_DURATION_FIELDS: Final = ("milliseconds", "seconds")
_MAX_EXACT_INTEGER: Final = 2**53  # A float cannot represent all larger integers exactly

type RecordObserver = Callable[[JsonObject], None]
"""Is called with each record while a log is verified, since standard input can be read only once."""


class RecordPlace(NamedTuple):
    chain: str
    """REPLICA/PROCESS"""
    seq: int


def locate_record(record: JsonObject) -> RecordPlace | None:
    seq = _normalize_numbers(record.get("seq"))
    if type(seq) is not int:
        return None
    return RecordPlace(f"{get_string(record, 'replica')}/{get_string(record, 'process')}", seq)


@dataclass(slots=True)
class HashChain:
    """The records of one process that were read so far, in any order."""

    awaited: dict[int, tuple[str, int]] = field(default_factory=dict)
    """By the sequence number of a record not read yet: its successor's `prev` and log position."""
    ends: set[int] = field(default_factory=set)
    """The sequence numbers of records whose successor was not read yet."""
    # The record hashes are packed 16 to a bytearray, because a dict of single hashes takes five
    # times the memory.
    # Page `seq >> 4` has a record's 32 bytes at index `seq & 15`; all zeros mean "not read".
    _pages: dict[int, bytearray] = field(default_factory=dict)

    @property
    def first_seq(self) -> int:
        """The sequence number of the oldest record.

        If it is not 0, older records are missing, for example after log rotation.
        """
        return min(self.awaited) + 1

    @property
    def last_seq(self) -> int:
        return max(self.ends)

    def get_hash(self, seq: int) -> str:
        """The hash of a record; "" if it was not read yet."""
        page = self._pages.get(seq >> 4, b"")
        start = (seq & 15) * 32
        return page[start : start + 32].hex().replace(_EMPTY_HASH, "")

    def add_record(self, seq: int, previous_hash: str, record_hash: str, log_position: int) -> bool:
        """Adds a record, and returns whether its hashes match its predecessor and successor."""
        page = self._pages.setdefault(seq >> 4, bytearray(16 * 32))
        start = (seq & 15) * 32
        page[start : start + 32] = bytes.fromhex(record_hash)
        before = self.get_hash(seq - 1)
        if before:
            self.ends.remove(seq - 1)
        else:
            self.awaited[seq - 1] = previous_hash, log_position
        if not self.get_hash(seq + 1):
            self.ends.add(seq)
        follows = previous_hash == before or (not before and seq > 0)
        expected_hash, _ = self.awaited.pop(seq, (record_hash, 0))
        return follows and record_hash == expected_hash


@dataclass(slots=True)
class LogVerification:
    record_faults: dict[int, str] = field(default_factory=dict)
    """Errors in single records, by the position of the record in the log (1, 2, …)."""
    fault_places: list[RecordPlace | None] = field(default_factory=list)
    """Where each of those records belongs, or None if it does not say so."""
    position: int = 0
    """How many records were read, including identical copies."""
    repeated: int = 0
    """The number of identical copies. Log collectors resend some records after a failure."""
    added: set[str] = field(default_factory=set)
    """Fields that log collectors have added to records. No hash covers them."""
    chains: dict[str, HashChain] = field(default_factory=dict)
    """The hash chains, keyed by REPLICA/PROCESS."""
    rejected: set[str] = field(default_factory=set)
    """Identifies the changed and forged records, so that their copies are recognized too."""
    changed: set[str] = field(default_factory=set)
    """The hashes that changed records state."""
    votes: VoteCollector = field(default_factory=VoteCollector)

    @property
    def faults(self) -> dict[int, str]:
        """The errors in single records, and the gaps between those that were read so far."""
        faults = dict(self.record_faults)
        for name, chain in self.chains.items():
            faults.update(_find_chain_gaps(name, chain, self.changed))
        return faults

    @property
    def records(self) -> int:
        return self.position - self.repeated

    def reject_record(self, digest: str, fault: str) -> str:
        """Returns the fault, or "" for a copy of a record that was already rejected."""
        if digest in self.rejected:
            self.repeated += 1
            return ""
        self.rejected.add(digest)
        return fault


def verify_log(
    log_entries: Iterable[str],
    observe: RecordObserver | None = None,
    earlier: LogVerification | None = None,
) -> LogVerification:
    """Verifies the records of any number of processes, in any order.

    A chain may lack its first records (a rotated log), but must have no gaps. For a log in several
    files, pass the same `earlier` with each. It is updated, and returned.

    Raises CountersignError.
    """
    result = earlier or LogVerification()

    def add_error(message: str, place: RecordPlace | None) -> None:
        result.record_faults[result.position] = message
        result.fault_places.append(place)

    def collect(record: JsonObject) -> None:
        result.votes.add_record(record)
        if observe:
            observe(record)

    def verify_unmodified_line(line: str) -> bool:
        """If the line's own text has the hash that it states, add it to its chain and return True.

        Most such lines need no parsing, since quotes in text from agents are escaped. After False,
        `extract_records` parses the line, and `_check_record` checks it.
        """
        body, _, stated = line.rstrip("\r\n").rpartition(',"hash":"')
        link = _CHAIN_FIELDS_PATTERN.search(body)
        if not link or stated != _compute_sha256(body + "}") + '"}':
            return False
        if observe or may_mention_vote(line):
            try:
                collect(json.loads(line))
            except ValueError, RecursionError:
                return False
        result.position += 1
        process = f"{link['replica']}/{link['process']}"
        seq = int(link["seq"])
        if fault := _check_chain_link(result, process, seq, link["prev"], stated[:-2]):
            add_error(fault, RecordPlace(process, seq))
        return True

    for found in extract_records(log_entries, verify_unmodified_line):
        result.position += 1
        result.added.update(found.added)
        collect(found.members)
        if fault := _check_record(found, result):
            add_error(fault, locate_record(found.members))
    return result


def _check_record(record: ExtractedRecord, verification: LogVerification) -> str:
    """Returns what is wrong with a record, or "" if it is valid."""
    members = record.members
    if type(members.get("seq")) is ExactNumber:
        members = _normalize_numbers(members)
    if record.fault:
        return f"A record {record.fault}. It begins with {record.text[:60]}"
    for key, kind in (
        ("replica", str),
        ("process", str),
        ("seq", int),
        ("prev", str),
        ("hash", str),
    ):
        if type(members.get(key)) is not kind:
            return f"A record lacks {key!r}. It begins with {render_canonical_json(members)[:60]}"
    process = f"{members['replica']}/{members['process']}"
    stated = members["hash"]
    if has_valid_hash(members):
        return _check_chain_link(verification, process, members["seq"], members["prev"], stated)
    verification.changed.add(stated)
    return verification.reject_record(
        compute_record_digest(members),
        f"Record {members['seq']} of {process} was changed: its content does not have the hash that it states.",
    )


def _check_chain_link(
    verification: LogVerification, process: str, seq: int, previous_hash: str, stated_hash: str
) -> str:
    """Adds a record to its hash chain. Returns why it does not fit there, or "" if it does."""
    if process not in verification.chains:
        verification.chains[process] = HashChain()
    chain = verification.chains[process]
    if known := chain.get_hash(seq):
        if known != stated_hash:
            return verification.reject_record(
                stated_hash,
                f"Record {seq} of {process} is in the log twice, with different content: one of the two was forged.",
            )
        verification.repeated += 1
        return ""
    if not chain.add_record(seq, previous_hash, stated_hash, verification.position):
        return f"Record {seq} of {process} breaks the hash chain with the record before or after it: one of them was changed or replaced."
    return ""


def _find_chain_gaps(
    process: str, chain: HashChain, changed: set[str]
) -> Iterator[tuple[int, str]]:
    """Yields an error message for each gap, with the log position of the record after it.

    A modified record is not reported as a gap as well.
    """
    # A gap lies between the end of one run of records and the record that the next run awaits.
    # The first awaited record is skipped, since it precedes the oldest one.
    for end, last in zip(sorted(chain.ends), sorted(chain.awaited)[1:], strict=False):
        first = end + 1
        last_hash, position = chain.awaited[last]
        if last_hash in changed:
            continue
        if first == last:
            yield position, f"Record {first} of {process} is missing."
        else:
            yield position, f"Records {first} to {last} of {process} are missing."


def has_valid_hash(record_fields: Json) -> bool:
    """Whether a record's content matches its `hash` field.

    A log collector may have written 12.0 as 12, 12 as 12.0, or the time with other digits.
    """
    body = {key: value for key, value in record_fields.items() if key != "hash"}
    normalized = _normalize_record(body)
    spellings = [body, normalized]
    if normalized.get("milliseconds") == 0:  # The record of a removal has 0, and not 0.0.
        spellings.append({**normalized, "milliseconds": 0})
    hashes = (_compute_sha256(render_canonical_json(spelling)) for spelling in spellings)
    return record_fields["hash"] in hashes


def compute_record_digest(record_fields: JsonObject) -> str:
    """Equal for all copies of a record, however a log collector has formatted them.

    The record's own `hash` would not do, because a changed record may still state it.
    """
    return _compute_sha256(json.dumps(_normalize_record(record_fields), sort_keys=True))


def _compute_sha256(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "replace")).hexdigest()


def _normalize_record(record_fields: JsonObject) -> Json:
    """The record with its time and its whole numbers as the webhook writes them."""
    record: Json = _normalize_numbers(record_fields)
    time = get_string(record, "time")
    moment = parse_timestamp(time)
    if moment and not _FINER_THAN_MICROSECONDS.search(time):
        record["time"] = render_time_microseconds(moment)
    return record


def _normalize_numbers(value: Any, key: str = "") -> Any:
    """The value with whole numbers as the webhook writes them: 12.0 for a duration, else 12."""
    if isinstance(value, dict):
        return {name: _normalize_numbers(item, name) for name, item in value.items()}
    if type(value) not in (int, ExactNumber) or abs(value) > _MAX_EXACT_INTEGER:
        return value
    if key in _DURATION_FIELDS:
        return float(value)
    return int(value) if value == int(value) else value
