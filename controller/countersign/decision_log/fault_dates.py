"""Finds out whether a changed or missing record may belong to a period.

A missing record has no time, and a changed one may be backdated. So a fault is dated by its
neighbours: the nearest records of its chain that have a valid hash.
"""

from math import inf

from countersign.decision_log.collector_formats import parse_timestamp
from countersign.decision_log.periods import Period
from countersign.decision_log.verification import HashChain, LogVerification, locate_record
from countersign.kube.document import JsonObject, get_string


class FaultDates:
    """Takes all records of a log, in any order, and then dates its faults."""

    def __init__(self, period: Period) -> None:
        self._period = period
        # For each chain, the sequence numbers of its first record that is not before the period,
        # and of its last one that is not after it. A changed record can only widen that range.
        self._first: dict[str, float] = {}
        self._last: dict[str, float] = {}

    def add_record(self, record: JsonObject) -> None:
        place = locate_record(record)
        if place is None:
            return
        moment = parse_timestamp(get_string(record, "time"))
        if moment is None or moment >= self._period.start:
            self._first[place.chain] = min(self._first.get(place.chain, inf), place.seq)
        if moment is None or moment < self._period.end:
            self._last[place.chain] = max(self._last.get(place.chain, -inf), place.seq)

    def may_have_fault_in_period(self, verification: LogVerification) -> bool:
        """A fault that cannot be dated counts too."""
        ranges = {}
        for name, chain in verification.chains.items():
            low = _find_intact_record_before(chain, self._first.get(name, inf))
            high = _find_intact_record_after(chain, self._last.get(name, -inf))
            ranges[name] = (low, high)
            # A gap counts even if a changed record explains it, since that may claim another place.
            if any(low <= end < high for end in chain.ends - {chain.last_seq}):
                return True
        for place in verification.fault_places:
            if place is None:
                return True
            low, high = ranges.get(place.chain, (-inf, inf))
            if low <= place.seq <= high:
                return True
        return False


def _find_intact_record_before(chain: HashChain, seq: float) -> float:
    if isinstance(seq, int) and chain.get_hash(seq - 1):
        return seq - 1
    return max((end for end in chain.ends if end < seq), default=-inf)


def _find_intact_record_after(chain: HashChain, seq: float) -> float:
    if isinstance(seq, int) and chain.get_hash(seq + 1):
        return seq + 1
    return min((missing + 1 for missing in chain.awaited if missing >= seq), default=inf)
