"""What came of each fault: a row of the table, and the promises that were broken. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass

from tests.chaos.ledger import Ledger, Verdict, Who

AGENTS = (Who.GUARDED, Who.APPROVED, Who.AGENTS)
PEOPLE = (Who.PEOPLE, Who.SIGNING)
FEWEST = 10
"""Requests of agents, and of people, below which a fault has shown too little."""


@dataclass(frozen=True, slots=True)
class Row:
    """`cells`: by the heads of the table's columns."""

    fault: str
    cells: dict[str, object]
    complaints: list[str]


def row(
    fault: str, ledger: Ledger, *, begun: float, whole: float | None, gentle: bool, within: float
) -> Row:
    """`begun`: when the fault was, on the ledger's clock; `whole`: seconds until every replica and
    node was back, None where they were not.
    """
    trouble = max(
        (each.ended - begun for each in ledger.asked if each.verdict is not Verdict.RIGHT),
        default=None,
    )
    found = _complaints(ledger, gentle=gentle)
    if trouble is not None and trouble > within:
        found.append(
            f"the last answer that was not the usual one came after {trouble:.0f} s, later than {within:.0f} s"
        )
    if whole is None:
        found.append("the cluster was not whole again")
    cells = {
        "fault": fault,
        "requests of agents / people": f"{ledger.requests(*AGENTS)} / {ledger.requests(*PEOPLE)}",
        "wrong answers": ledger.count(Verdict.WRONG),
        "people blocked": ledger.count(Verdict.BLOCKED, *PEOPLE),
        "agents' ordinary work blocked": ledger.count(Verdict.BLOCKED, *AGENTS),
        "refused because we could not decide": ledger.count(Verdict.UNABLE),
        "failed with the API server": ledger.count(Verdict.SERVER),
        "approved changes done": f"{sum(change.done for change in ledger.changes)} of {len(ledger.changes)}",
        "time to recover": "nothing noticed" if trouble is None else f"{max(0.0, trouble):.1f} s",
        "whole again": "no" if whole is None else f"{whole:.0f} s",
    }
    return Row(fault, cells, found)


def _complaints(ledger: Ledger, *, gentle: bool) -> list[str]:
    broken = [Verdict.WRONG, Verdict.BLOCKED, *([Verdict.UNABLE] if gentle else [])]
    found = []
    for verdict in broken:
        of_it = [each for each in ledger.asked if each.verdict is verdict]
        if of_it:
            found.append(
                f"{len(of_it)} {verdict}, first: {of_it[0].who}: {of_it[0].what}: {of_it[0].said}"
            )
    for change in ledger.changes:
        if not change.done:
            stood = (
                "never refused again"
                if change.executed
                else "never executed"
                if change.signed
                else "never signed"
            )
            found.append(f"the approved deletion of {change.name} was {stood}")
    if min(ledger.requests(*AGENTS), ledger.requests(*PEOPLE)) < FEWEST or not ledger.changes:
        found.append("too little was asked meanwhile to say anything")
    return found


def markdown(rows: Sequence[Row]) -> str:
    lines = [rows[0].cells, ["---"] * len(rows[0].cells), *(each.cells.values() for each in rows)]
    return "".join(f"| {' | '.join(map(str, cells))} |\n" for cells in lines)


@dataclass(frozen=True, slots=True)
class Check:
    """Something that has to work, or to be refused, while Countersign is out.

    `why` is empty where it did.
    """

    outage: str
    what: str
    seconds: float
    why: str = ""


def outages_markdown(checks: Sequence[Check]) -> str:
    lines = ["| outage | what | seconds | |", "|---|---|---|---|"]
    lines += [
        f"| {each.outage} | {each.what} | {each.seconds:.1f} | {'FAILED' if each.why else 'as promised'} |"
        for each in checks
    ]
    return "\n".join(lines) + "\n"


def complaints(rows: Sequence[Row], checks: Sequence[Check]) -> list[str]:
    """Sentences, one a broken promise."""
    found = [f"{each.fault}: {complaint}" for each in rows for complaint in each.complaints]
    return found + [f"{each.outage}: {each.what}: {each.why}" for each in checks if each.why]
