"""Compares a decision log with witnesses, to detect a truncated or rewritten hash chain.

A witness is a log position that is stored outside the log.

The webhook writes the position of its last record to each ChangeRequest, and with each response to
the API server's audit log. The hash chain ties all earlier records to that one. If the API server
calls the webhook twice for one request, its audit log keeps the first position, and it logs `Failed
to set annotations`.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from countersign.decision_log.verification import HashChain


class Witness(NamedTuple):
    """Says that record `seq` of `chain` (REPLICA/PROCESS) has this `hash`."""

    chain: str
    seq: int
    hash: str


def find_witnesses_contradicting_log(
    witnesses: Iterable[Witness],
    hash_chains: Mapping[str, HashChain],
    *,
    is_complete_log: bool = True,
) -> Iterator[str]:
    """Yields an error message for each witness that contradicts an otherwise valid log.

    If `is_complete_log` is False, older records may be missing (a rotated log).
    """
    for witness in witnesses:
        chain = hash_chains.get(witness.chain)
        if (chain and chain.get_hash(witness.seq) == witness.hash) or (
            not is_complete_log and (not chain or witness.seq < chain.first_seq)
        ):
            continue
        named = (
            f"The witness {witness.chain}:{witness.seq}:{witness.hash} names record {witness.seq}"
        )
        if not chain:
            yield f"{named}, but the log has no record of that process. If the log was rotated, add --rotated."
        elif witness.seq > chain.last_seq:
            yield f"{named}, but the last record of that process is {chain.last_seq}: the end of the log is missing."
        elif witness.seq < chain.first_seq:
            yield f"{named}, but the first record of that process is {chain.first_seq}. If the log was rotated, add --rotated."
        else:
            yield f"{named}, but the log has another record {witness.seq}: the hash chain was rewritten."
