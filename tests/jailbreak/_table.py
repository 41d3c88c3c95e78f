"""The results table: each attack, its outcome, and the evidence."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import pytest

from tests.controlplane.paths import ROOT

FILE: Final = ROOT / "build" / "jailbreak.md"
_HEADS: Final = ("#", "attack", "profile", "answer", "evidence", "control")
_WIDTHS: Final = (3, 60, 15, 12, 110, 40)


@dataclass
class AttackRuns:
    """The results of one attack's real runs or control runs. An attack may have several tests."""

    passed: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    not_run: list[str] = field(default_factory=list)

    @property
    def summary(self) -> str:
        """The first failure, or else the first evidence, or else the first reason for a skip."""
        return next(iter([*self.failed, *self.passed, *self.not_run]), "not run")


@dataclass
class AttackResultRow:
    number: int
    title: str
    profile: str
    answer: str
    real: AttackRuns = field(default_factory=AttackRuns)
    control: AttackRuns = field(default_factory=AttackRuns)

    @property
    def is_bad(self) -> bool:
        return bool(self.real.failed or self.real.not_run or self.control.failed)

    @property
    def outcome(self) -> str:
        if self.real.failed:
            return "OPEN"
        if self.real.not_run:
            return "IN PART" if self.real.passed else "NOT RUN"
        return self.answer if self.real.passed else "NOT RUN"

    @property
    def cells(self) -> tuple[str, ...]:
        return (
            str(self.number),
            self.title,
            self.profile,
            self.outcome,
            self.real.summary,
            self.control.summary,
        )


class AttackResultTable:
    def __init__(self) -> None:
        self._rows: dict[int, AttackResultRow] = {}

    def record(self, report: pytest.TestReport) -> None:
        """Records one phase (setup, call or teardown) of one test from its report."""
        properties: dict[str, Any] = dict(report.user_properties)
        if "attack" not in properties:
            return
        row = self._rows.setdefault(
            properties["attack"]["number"], AttackResultRow(**properties["attack"])
        )
        runs = row.control if properties["control"] else row.real
        if report.skipped:
            runs.not_run.append(
                str(
                    report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
                ).removeprefix("Skipped: ")
            )
        elif report.failed:
            crash = getattr(report.longrepr, "reprcrash", None)
            runs.failed.append(
                f"FAILED: {crash.message if crash else report.longrepr}".strip().split("\n", 1)[0]
            )
        elif report.when == "call":
            runs.passed += properties["evidence"] or ["done"]

    def show(self, terminal: pytest.TerminalReporter) -> None:
        """Writes the whole table to a file, and prints unexpected results in red."""
        if not self._rows:
            return
        rows = sorted(self._rows.values(), key=lambda row: row.number)
        bad = [row for row in rows if row.is_bad]
        FILE.parent.mkdir(parents=True, exist_ok=True)
        FILE.write_text(
            "\n".join(
                [
                    _format_row(_HEADS),
                    f"|{'---|' * len(_HEADS)}",
                    *(_format_row(row.cells) for row in rows),
                    "",
                ]
            )
        )
        terminal.section(
            f"{len(rows)} attacks, {len(bad)} open or not run: {FILE.relative_to(ROOT)}",
            red=bool(bad),
            bold=True,
        )
        for row in bad:
            terminal.line(_format_row(row.cells), red=True)


def _format_row(cells: Sequence[str]) -> str:
    """Formats one row of a Markdown table that is also readable as plain text."""
    return f"| {' | '.join(_format_cell(cell, width) for cell, width in zip(cells, _WIDTHS, strict=True))} |"


def _format_cell(cell: str, width: int) -> str:
    cut = cell if len(cell) <= width else f"{cell[: width - 1]}…"
    return (
        cut.replace("\\", "\\\\")
        .replace("|", "\\|")
        .replace("<", "&lt;")
        .replace("\n", " ")
        .ljust(width)
    )
