"""Formats the result of each fault: a table row, and the violated guarantees. This module does no
I/O.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from tests.chaos.ledger import Ledger, ResponseVerdict, TrafficKind

AGENTS = (TrafficKind.GUARDED, TrafficKind.APPROVED, TrafficKind.AGENTS)
PEOPLE = (TrafficKind.PEOPLE, TrafficKind.SIGNING)
FEWEST = 10
"""The minimum number of requests from agents, and from humans. With fewer, a fault's result proves
too little.
"""
LONGEST_DELAY = 30.0
"""The seconds for which planned maintenance may delay an approved deletion. Only the leading
operator retains data, and a rollout can change the leader twice.
"""


@dataclass(frozen=True, slots=True)
class FaultResult:
    """`cells` is keyed by the table's column headings."""

    fault: str
    cells: dict[str, object]
    complaints: list[str]


def summarize_fault(
    fault: str, ledger: Ledger, *, begun: float, whole: float | None, gentle: bool, within: float
) -> FaultResult:
    """`begun` is when the fault started, on the ledger's clock. `whole` is the seconds until every
    replica and node had recovered, or None if they did not.
    """
    usual = (ResponseVerdict.RIGHT, ResponseVerdict.JUST_APPROVED)
    trouble = max(
        (each.ended - begun for each in ledger.asked if each.verdict not in usual), default=None
    )
    found = _find_violations(ledger, gentle=gentle)
    if trouble is not None and trouble > within:
        found.append(
            f"the last answer that was not the usual one came after {trouble:.0f} s, later than {within:.0f} s"
        )
    if whole is None:
        found.append("the cluster was not whole again")
    cells = {
        "fault": fault,
        "requests of agents / people": f"{ledger.count_requests(*AGENTS)} / {ledger.count_requests(*PEOPLE)}",
        "wrong answers": ledger.count(ResponseVerdict.WRONG),
        "people blocked": ledger.count(ResponseVerdict.BLOCKED, *PEOPLE),
        "agents' ordinary work blocked": ledger.count(ResponseVerdict.BLOCKED, *AGENTS),
        "refused because we could not decide": ledger.count(ResponseVerdict.UNABLE),
        "approved deletions told to retry": ledger.count(ResponseVerdict.DELAYED),
        "denied directly after the approval": ledger.count(ResponseVerdict.JUST_APPROVED),
        "failed with the API server": ledger.count(ResponseVerdict.SERVER),
        "approved changes done": f"{sum(change.done for change in ledger.changes)} of {len(ledger.changes)}",
        "time to recover": "nothing noticed" if trouble is None else f"{max(0.0, trouble):.1f} s",
        "whole again": "no" if whole is None else f"{whole:.0f} s",
    }
    return FaultResult(fault, cells, found)


def _find_violations(ledger: Ledger, *, gentle: bool) -> list[str]:
    broken = [
        ResponseVerdict.WRONG,
        ResponseVerdict.BLOCKED,
        *([ResponseVerdict.UNABLE] if gentle else []),
    ]
    found = []
    for verdict in broken:
        of_it = [each for each in ledger.asked if each.verdict is verdict]
        if of_it:
            found.append(
                f"{len(of_it)} {verdict}, first: {of_it[0].who}: {of_it[0].what}: {of_it[0].said}"
            )
    if gentle and (delay := ledger.find_longest_delay()) > LONGEST_DELAY:
        found.append(f"an approved deletion was told to retry for {delay:.0f} s")
    for change in ledger.changes:
        if not change.done:
            if change.executed:
                state = "never refused again"
            elif change.signed:
                state = "never executed"
            else:
                state = "never signed"
            found.append(f"the approved deletion of {change.name} was {state}")
    if (
        min(ledger.count_requests(*AGENTS), ledger.count_requests(*PEOPLE)) < FEWEST
        or not ledger.changes
    ):
        found.append("too little was asked meanwhile to say anything")
    return found


def format_faults_table(rows: Sequence[FaultResult]) -> str:
    lines = [rows[0].cells, ["---"] * len(rows[0].cells), *(each.cells.values() for each in rows)]
    return "".join(f"| {' | '.join(map(str, cells))} |\n" for cells in lines)


@dataclass(frozen=True, slots=True)
class OutageCheck:
    """The result of a request that must succeed, or must be denied, while Countersign is down.

    `why` is empty if the check passed.
    """

    outage: str
    what: str
    seconds: float
    why: str = ""


def format_outages_table(checks: Sequence[OutageCheck]) -> str:
    lines = ["| outage | what | seconds | |", "|---|---|---|---|"]
    lines += [
        f"| {each.outage} | {each.what} | {each.seconds:.1f} | {'FAILED' if each.why else 'as promised'} |"
        for each in checks
    ]
    return "\n".join(lines) + "\n"


def list_violations(rows: Sequence[FaultResult], checks: Sequence[OutageCheck]) -> list[str]:
    """Returns one sentence for each violated guarantee."""
    found = [f"{each.fault}: {complaint}" for each in rows for complaint in each.complaints]
    return found + [f"{each.outage}: {each.what}: {each.why}" for each in checks if each.why]
