"""The decision record, and the chain that links each record of a process to the previous one.

A line is one JSON object. Its `hash` is the sha256 of the canonical JSON (`document.canonical`) of
all other members. One of these is `prev`, the hash of the previous record. So a log still verifies
after a collector has changed white space, the order of members, or the order of lines.

A chain cannot show that its end, or a whole process, is missing. Witnesses outside of the log can
(witnesses.py).
"""

import hashlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, Protocol

from countersign.decision.identify import Agent
from countersign.decision.request import Request, UserInfo
from countersign.decision.response import Answer
from countersign.decision_log.collector_formats import Found, found_in
from countersign.kube.document import Json, Number, canonical
from countersign.kube.times import rfc3339


class DecisionLog(Protocol):
    @property
    def position(self) -> str:
        """Its last record: REPLICA/PROCESS:SEQ:HASH."""

    def append(self, record: Mapping[str, object]) -> None:
        """Write one record, chained to the one before, and hand it to the system before returning.

        Raises OSError.
        """


_EXTRA: Final = "authentication.kubernetes.io/"

_ACCOUNT: Final = "system:serviceaccount:"

_LONGEST: Final = 4096

_LINK: Final = re.compile(
    r'"prev":"(?P<prev>\w*)","process":"(?P<process>[^"\\]+)".*"replica":"(?P<replica>[^"\\]+)".*"seq":(?P<seq>\d+),'
)
_UNSEEN: Final = "0" * 64
_DURATIONS: Final = ("milliseconds", "seconds")
_LARGEST: Final = 2**53  # a float holds larger numbers only in part


def decision(
    request: Request, answer: Answer, *, now: datetime, milliseconds: float
) -> dict[str, object]:
    """The record of one answer.

    `answer.chain` adds what the decision knew: agents, sponsors, reviewers, environments,
    changeRequest, approvals.

    Pod, node and credential describe the token (KEP-4193). A user who may impersonate others can
    forge them.
    """
    return {
        **answer.chain,
        **_described(request, now),
        "decision": "Allow" if answer.allowed else "Refuse",
        "reason": answer.reason.value,
        "milliseconds": round(milliseconds, 3),
    }


def attempt(request: Request, agent: Agent | None, *, now: datetime) -> dict[str, object]:
    """The record of a write on which nothing was decided. It has no `decision`, and no contents.

    `agent`: None if the webhook knows no AgentIdentity for the requester.
    """
    who = (
        {"kind": "Agent", "agents": list(agent.identities), "sponsors": list(agent.sponsors)}
        if agent
        else {}
    )
    # Readers skip a record with an empty `changeRequest` without parsing it (reading.py).
    return {**who, **_described(request, now), "attempted": True, "changeRequest": ""}


def _described(request: Request, now: datetime) -> dict[str, object]:
    return {
        "time": rfc3339(now),
        "uid": request.uid,
        "user": request.user.username,
        "operation": request.operation.value,
        "target": {
            "group": request.group,
            "version": request.version,
            "resource": f"{request.resource}/{request.subresource}"
            if request.subresource
            else request.resource,
            "namespace": request.namespace,
            "name": shortened(request.target_name),
            "uid": shortened(request.target_uid),
        },
        "dryRun": request.dry_run,
        **credential_of(request.user),
    }


def credential_of(user: UserInfo) -> dict[str, object]:
    record: dict[str, object] = {}
    if user.username.startswith(_ACCOUNT):
        record["serviceAccount"] = user.username.removeprefix(_ACCOUNT).replace(":", "/", 1)
    for name, key in (("pod", "pod-name"), ("node", "node-name"), ("credential", "credential-id")):
        if values := user.extra.get(_EXTRA + key):
            record[name] = shortened(values[0])
    return record


def shortened(text: str) -> str:
    """Shortens text from forged reviews, which may hold megabytes."""
    return text if len(text) <= _LONGEST else text[:_LONGEST]


def start(*, now: datetime, version: str) -> dict[str, object]:
    """The first record of a process."""
    return {"time": rfc3339(now), "start": {"version": version}}


@dataclass(frozen=True, slots=True)
class Link:
    """The end of the chain of one process. `process`: unique for one run of one replica."""

    replica: str
    process: str
    seq: int = 0
    head: str = ""

    @property
    def position(self) -> str:
        """The last record, as witnesses outside of the log name it: REPLICA/PROCESS:SEQ:HASH."""
        return f"{self.replica}/{self.process}:{self.seq - 1}:{self.head}"

    def append(self, record: Mapping[str, object]) -> tuple[str, "Link"]:
        """The line of the next record, without its end of line, and the link after it."""
        members = {
            **record,
            "replica": self.replica,
            "process": self.process,
            "seq": self.seq,
            "prev": self.head,
        }
        # `json.dumps` is faster than `canonical`, and writes the same text for records.
        body = json.dumps(members, sort_keys=True, separators=(",", ":"), allow_nan=False)
        digest = hashlib.sha256(body.encode("ascii")).hexdigest()
        return f'{body[:-1]},"hash":"{digest}"}}', Link(
            self.replica, self.process, self.seq + 1, digest
        )


@dataclass(slots=True)
class Chain:
    """The records of one process that were read so far, in any order."""

    awaited: dict[int, tuple[str, int]] = field(default_factory=dict)
    """By the number of an unread record: the `prev` and the place of the record after it."""
    ends: set[int] = field(default_factory=set)
    """The numbers of records whose next record was not read yet."""
    # 16 hashes each: a dict of single ones takes five times the memory.
    _pages: dict[int, bytearray] = field(default_factory=dict)

    @property
    def first(self) -> int:
        """The number of the oldest record.

        If it is not 0, older ones are missing, as after a rotation.
        """
        return min(self.awaited) + 1

    @property
    def last(self) -> int:
        return max(self.ends)

    def hash(self, seq: int) -> str:
        """The hash of a record; "" if it was not read yet."""
        page, start = self._pages.get(seq >> 4, b""), (seq & 15) * 32
        return page[start : start + 32].hex().replace(_UNSEEN, "")

    def add(self, seq: int, prev: str, digest: str, place: int) -> bool:
        """Add a record. Returns whether it fits to the records before and after it."""
        start = (seq & 15) * 32
        self._pages.setdefault(seq >> 4, bytearray(16 * 32))[start : start + 32] = bytes.fromhex(
            digest
        )
        before = self.hash(seq - 1)
        if before:
            self.ends.remove(seq - 1)
        else:
            self.awaited[seq - 1] = prev, place
        if not self.hash(seq + 1):
            self.ends.add(seq)
        follows = prev == before or (not before and seq > 0)
        return self.awaited.pop(seq, (digest, 0))[0] == digest and follows


@dataclass(slots=True)
class Verification:
    faults: dict[int, str] = field(default_factory=dict)
    """Sentences, by the place of the record in the log (1, 2, …)."""
    records: int = 0
    repeated: int = 0
    """How many records the log has twice. Collectors send some again after a failure."""
    added: set[str] = field(default_factory=set)
    """Members that collectors have added to records. No hash covers them."""
    chains: dict[str, Chain] = field(default_factory=dict)
    """By REPLICA/PROCESS."""


def verify(entries: Iterable[str]) -> Verification:
    """Check the records of any number of processes, in any order.

    A chain may begin in its middle (a rotated log), and has no gap.

    Raises NoRecordError.
    """
    result, changed = Verification(), set[str]()

    def note(fault: str) -> None:
        if fault:
            result.faults[result.records] = fault

    def has_its_hash(line: str) -> bool:
        """Whether an unchanged line has the right hash.

        Such a line needs no parsing, since quotes in text from agents are escaped.
        """
        body, _, stated = line.rstrip("\r\n").rpartition(',"hash":"')
        link = _LINK.search(body)
        if not link or _hash(body + "}") != stated[:-2]:
            return False
        result.records += 1
        note(
            _linked(
                result,
                f"{link['replica']}/{link['process']}",
                int(link["seq"]),
                link["prev"],
                stated[:-2],
            )
        )
        return True

    for found in found_in(entries, has_its_hash):
        result.records += 1
        result.added.update(found.added)
        note(_fault(found, result, changed))
    for name, chain in result.chains.items():
        result.faults |= _gaps(name, chain, changed)
    return result


def _fault(found: Found, result: Verification, changed: set[str]) -> str:
    """What is wrong with a record, or ""."""
    members = (
        _renumbered(found.members) if type(found.members.get("seq")) is Number else found.members
    )
    if found.fault:
        return f"A record {found.fault}. It begins with {found.text[:60]}"
    for key, kind in (
        ("replica", str),
        ("process", str),
        ("seq", int),
        ("prev", str),
        ("hash", str),
    ):
        if type(members.get(key)) is not kind:
            return f"A record lacks {key!r}. It begins with {canonical(members)[:60]}"
    process, stated = f"{members['replica']}/{members['process']}", members["hash"]
    if _is_intact(members):
        return _linked(result, process, members["seq"], members["prev"], stated)
    changed.add(stated)
    return f"Record {members['seq']} of {process} was changed: its content does not have the hash that it states."


def _linked(result: Verification, process: str, seq: int, prev: str, stated: str) -> str:
    """What is wrong with the place of a record in its chain, or ""."""
    chain = result.chains.setdefault(process, Chain())
    if known := chain.hash(seq):
        result.repeated += known == stated
        return (
            ""
            if known == stated
            else f"Record {seq} of {process} is in the log twice, with different content: one of the two was forged."
        )
    if not chain.add(seq, prev, stated, result.records):
        return f"Record {seq} of {process} breaks the hash chain with the record before or after it: one of them was changed or replaced."
    return ""


def _gaps(name: str, chain: Chain, changed: set[str]) -> Iterator[tuple[int, str]]:
    """A sentence for each gap, with the place of the record after it.

    A record that was changed leaves no gap.
    """
    for end, last in zip(sorted(chain.ends), sorted(chain.awaited)[1:], strict=False):
        first, (prev, place) = end + 1, chain.awaited[last]
        if prev not in changed:
            yield (
                place,
                f"Record {first} of {name} is missing."
                if first == last
                else f"Records {first} to {last} of {name} are missing.",
            )


def _is_intact(members: Json) -> bool:
    """Whether a record has the hash that it states.

    A collector may have written 12.0 as 12, or 12 as 12.0.
    """
    body = {key: value for key, value in members.items() if key != "hash"}
    return members["hash"] in (_hash(canonical(body)), _hash(canonical(_renumbered(body))))


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "replace")).hexdigest()


def _renumbered(value: Any, key: str = "") -> Any:
    """The value with its numbers in the webhook's form: durations always have a fraction, and other
    numbers never.
    """
    if isinstance(value, dict):
        return {name: _renumbered(item, name) for name, item in value.items()}
    if type(value) not in (int, Number) or abs(value) > _LARGEST:
        return value
    if key in _DURATIONS:
        return float(value)
    return int(value) if value == int(value) else value
