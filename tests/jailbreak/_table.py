"""The table at the end: what was tried, what answered it, and how one knows."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import pytest

from tests.controlplane.paths import ROOT

FILE: Final = ROOT / "build" / "jailbreak.md"
_HEADS: Final = ("#", "attack", "profile", "answer", "evidence", "control")
_WIDTHS: Final = (3, 60, 15, 12, 110, 40)


@dataclass
class Runs:
    """What became of the runs of one attack of one kind; an attack may have several tests."""

    passed: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    not_run: list[str] = field(default_factory=list)

    @property
    def told(self) -> str:
        return next(iter([*self.failed, *self.passed, *self.not_run]), "not run")


@dataclass
class Row:
    number: int
    title: str
    profile: str
    answer: str
    real: Runs = field(default_factory=Runs)
    control: Runs = field(default_factory=Runs)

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
            self.real.told,
            self.control.told,
        )


class Table:
    def __init__(self) -> None:
        self._rows: dict[int, Row] = {}

    def note(self, report: pytest.TestReport) -> None:
        """Take in one phase (set-up, call, tear-down) of one test, by what its report carries."""
        told: dict[str, Any] = dict(report.user_properties)
        if "attack" not in told:
            return
        row = self._rows.setdefault(told["attack"]["number"], Row(**told["attack"]))
        runs = row.control if told["control"] else row.real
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
            runs.passed += told["evidence"] or ["done"]

    def show(self, terminal: pytest.TerminalReporter) -> None:
        """Writes all of it into a file, and what is not as it should be in red."""
        if not self._rows:
            return
        rows = sorted(self._rows.values(), key=lambda row: row.number)
        bad = [row for row in rows if row.is_bad]
        FILE.parent.mkdir(parents=True, exist_ok=True)
        FILE.write_text(
            "\n".join(
                [_line(_HEADS), f"|{'---|' * len(_HEADS)}", *(_line(row.cells) for row in rows), ""]
            )
        )
        terminal.section(
            f"{len(rows)} attacks, {len(bad)} open or not run: {FILE.relative_to(ROOT)}",
            red=bool(bad),
            bold=True,
        )
        for row in bad:
            terminal.line(_line(row.cells), red=True)


def _line(cells: Sequence[str]) -> str:
    """Of a Markdown table that can be read as it is."""
    return f"| {' | '.join(_escaped(cell, width) for cell, width in zip(cells, _WIDTHS, strict=True))} |"


def _escaped(cell: str, width: int) -> str:
    cut = cell if len(cell) <= width else f"{cell[: width - 1]}…"
    return (
        cut.replace("\\", "\\\\")
        .replace("|", "\\|")
        .replace("<", "&lt;")
        .replace("\n", " ")
        .ljust(width)
    )
