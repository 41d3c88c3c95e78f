"""Shows the findings of `doctor`, grouped and marked by state, and then a summary."""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from countersign.api.names import MANUAL
from countersign.cli.commands.doctor.setup import Finding, FindingState
from countersign.cli.console.terminal import Terminal
from countersign.presentation.text import Alert, Caution, Strong, Success


class _Group(NamedTuple):
    title: str
    symbol: str
    ascii_symbol: str
    colour: Callable[[str], str]

    def format_symbol(self, terminal: Terminal) -> str:
        return self.colour(self.symbol if terminal.supports(self.symbol) else self.ascii_symbol)


_GROUPS: Final = {
    FindingState.OK: _Group("Passed", "✔", "+", Success),
    FindingState.CHECK: _Group("Warnings", "!", "!", Caution),
    FindingState.FAILED: _Group("Failed", "✗", "x", Alert),
}
"""Failures come last, so that they are still on the screen beside the summary."""


def show_findings(findings: Sequence[Finding], terminal: Terminal) -> None:
    for state, group in _GROUPS.items():
        if not (members := [each for each in findings if each.state is state]):
            continue
        terminal.print_line(Strong(group.title))
        for finding in members:
            terminal.print_line(
                group.format_symbol(terminal),
                " " + finding.message.replace("\n", " "),  # It may quote an error of several lines.
                Caution(" [bypass]") if finding.bypass else "",
            )
            for detail in finding.details:
                terminal.print_line(f"    {detail}")
            if finding.remedy:
                terminal.print_line("  ", Strong("Remedy: "), finding.remedy)
        terminal.print_line()


def show_summary(findings: Sequence[Finding], terminal: Terminal, *, strict: bool) -> None:
    count = Counter(finding.state for finding in findings)
    verdict: str
    if count[FindingState.FAILED]:
        verdict = Alert("Protection is missing or not verified: fix the first failed check.")
    elif bypasses := sum(finding.bypass for finding in findings):
        verdict = Caution(
            f"The dry run was denied, but agents may bypass Countersign: fix the {bypasses} marked [bypass]."
            + ("" if strict else " To make bypasses fail this command, add --strict.")
        )
    else:
        verdict = Success("The dry run was denied, and no direct bypass was found.")
    if not MANUAL.startswith("https://") and any(MANUAL in each.remedy for each in findings):
        terminal.print_line(
            f"The pages in {MANUAL} are in the repository that this plugin came from."
        )
    warnings = "warning" if count[FindingState.CHECK] == 1 else "warnings"
    terminal.print_line(
        Strong("Summary: "),
        f"{count[FindingState.OK]} passed, {count[FindingState.CHECK]} {warnings}, {count[FindingState.FAILED]} failed. ",
        verdict,
    )
