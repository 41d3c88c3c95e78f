"""Shows the findings of `doctor`, grouped and marked by state, and then a summary."""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from countersign.api.names import MANUAL
from countersign.cli.commands.doctor.setup import Finding, FindingState
from countersign.cli.console.terminal import (
    StyledText,
    Terminal,
    style_bold,
    style_green,
    style_red,
    style_yellow,
)


class _Group(NamedTuple):
    title: str
    symbol: str
    ascii_symbol: str
    colour: Callable[[str], StyledText]

    def format_symbol(self, terminal: Terminal) -> StyledText:
        return self.colour(self.symbol if terminal.supports(self.symbol) else self.ascii_symbol)


_GROUPS: Final = {
    FindingState.OK: _Group("Passed", "✔", "+", style_green),
    FindingState.CHECK: _Group("Warnings", "!", "!", style_yellow),
    FindingState.FAILED: _Group("Failed", "✗", "x", style_red),
}
"""Failures come last, so that they are still on the screen beside the summary."""


def show_findings(findings: Sequence[Finding], terminal: Terminal) -> None:
    for state, group in _GROUPS.items():
        if not (members := [each for each in findings if each.state is state]):
            continue
        terminal.print_line(style_bold(group.title))
        for finding in members:
            terminal.print_line(
                group.format_symbol(terminal),
                " " + finding.message.replace("\n", " "),  # It may quote an error of several lines.
                style_yellow(" [bypass]") if finding.bypass else "",
            )
            for detail in finding.details:
                terminal.print_line(f"    {detail}")
            if finding.remedy:
                terminal.print_line("  ", style_bold("Remedy: "), finding.remedy)
        terminal.print_line()


def show_summary(findings: Sequence[Finding], terminal: Terminal, *, strict: bool) -> None:
    count = Counter(finding.state for finding in findings)
    if count[FindingState.FAILED]:
        verdict = style_red("Protection is missing or not verified: fix the first failed check.")
    elif bypasses := sum(finding.bypass for finding in findings):
        verdict = style_yellow(
            f"The dry run was denied, but agents may bypass Countersign: fix the {bypasses} marked [bypass]."
            + ("" if strict else " To make bypasses fail this command, add --strict.")
        )
    else:
        verdict = style_green("The dry run was denied, and no direct bypass was found.")
    if not MANUAL.startswith("https://") and any(MANUAL in each.remedy for each in findings):
        terminal.print_line(
            f"The pages in {MANUAL} are in the repository that this plugin came from."
        )
    warnings = "warning" if count[FindingState.CHECK] == 1 else "warnings"
    terminal.print_line(
        style_bold("Summary: "),
        f"{count[FindingState.OK]} passed, {count[FindingState.CHECK]} {warnings}, {count[FindingState.FAILED]} failed. ",
        verdict,
    )
