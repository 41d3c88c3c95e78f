"""Verifies the stored log: its chains, each record's own hash, and the witnesses."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from countersign.decision_log.proofs.audit import VoteCollector
from countersign.decision_log.stored.reader import StoredLog
from countersign.decision_log.verification import RecordObserver, has_valid_hash
from countersign.decision_log.witnesses import Witness
from countersign.kube.document import Json, parse_json


@dataclass(slots=True)
class StoredLogVerification:
    faults: list[str] = field(default_factory=list)
    records: int = 0
    confirmed: int = 0
    """How many witnesses name a stored record with its hash."""
    votes: VoteCollector = field(default_factory=VoteCollector)


def verify_stored_log(
    log: StoredLog, witnesses: Iterable[Witness], observe: RecordObserver | None = None
) -> StoredLogVerification:
    """Checks the chains and each record's hash, and compares the records with the witnesses.

    A witness of a record that is not stored is no fault, since records expire and get dropped.
    """
    result = StoredLogVerification()
    witnessed: dict[tuple[str, int], list[str]] = {}
    for witness in witnesses:
        witnessed.setdefault((witness.chain, witness.seq), []).append(witness.hash)
    for line in log.read_lines():
        result.records += 1
        record = _parse_intact_record(line)
        if record is None:
            result.faults.append(f"A record was changed. It begins with {line[:60]}")
            continue
        result.votes.add_record(record)
        if observe:
            observe(record)
        chain = f"{record.get('replica')}/{record.get('process')}"
        for stated in witnessed.pop((chain, record["seq"]), ()):
            if stated == record["hash"]:
                result.confirmed += 1
            else:
                result.faults.append(
                    f"The witness {chain}:{record['seq']}:{stated} names another record than the stored one: the log was rewritten."
                )
    result.faults[:0] = log.faults
    return result


def _parse_intact_record(line: str) -> Json | None:
    try:
        record = parse_json(line)
    except ValueError:
        return None
    if not isinstance(record, dict) or "hash" not in record or type(record.get("seq")) is not int:
        return None
    try:
        return record if has_valid_hash(record) else None
    except RecursionError:
        return None
