"""Compares a decision log with witnesses, to find a missing end or a rewritten chain.

The webhook writes the position of its last record on each ChangeRequest, and with each answer into
the API server's audit log. The chain ties all earlier records to the named one. If the API server
asks twice about one request, its audit log keeps the first position, and it logs `Failed to set
annotations`.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from countersign.api.names import ANNOTATION_LOG
from countersign.decision_log.record import Chain

# The pattern contains JSON's quotes. Text from agents has them escaped, so an agent cannot cause a
# false alarm.
_POSITION: Final = re.compile(re.escape(ANNOTATION_LOG) + r'": ?"([^":]+):([0-9]+):([0-9a-f]{64})"')


class Witness(NamedTuple):
    """Line `line` of the witnesses' file says that record `seq` of `chain` (REPLICA/PROCESS) has
    this `hash`.
    """

    line: int
    chain: str
    seq: int
    hash: str


def witnesses_in(lines: Iterable[str]) -> Iterator[Witness]:
    """Finds the witnesses in ChangeRequests or in an API server's audit log, as JSON."""
    for number, line in enumerate(lines, 1):
        for chain, seq, digest in _POSITION.findall(line):
            yield Witness(number, chain, int(seq), digest)


def lost(
    witnesses: Iterable[Witness], chains: Mapping[str, Chain], *, whole: bool = True
) -> Iterator[str]:
    """A sentence for each witness that a log without faults contradicts.

    `whole` False: older records may be missing (a rotated log).
    """
    for witness in witnesses:
        chain = chains.get(witness.chain)
        if (chain and chain.hash(witness.seq) == witness.hash) or (
            not whole and (not chain or witness.seq < chain.first)
        ):
            continue
        named = (
            f"Line {witness.line} of the witnesses names record {witness.seq} of {witness.chain}"
        )
        if not chain:
            yield f"{named}, but the log has no record of that process. If the log was rotated, add --rotated."
        elif witness.seq > chain.last:
            yield f"{named}, but the last record of that process is {chain.last}: the end of the log is missing."
        elif witness.seq < chain.first:
            yield f"{named}, but the first record of that process is {chain.first}. If the log was rotated, add --rotated."
        else:
            yield f"{named}, but the log has another record {witness.seq}: the hash chain was rewritten."
