"""How `doctor` shows its findings: grouped by state, each with a tick or a cross, then a summary."""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from countersign.cli.commands.doctor_setup import Finding, State
from countersign.cli.terminal import Styled, Terminal, bold, green, red, yellow


class _Group(NamedTuple):
    title: str
    symbol: str
    ascii_symbol: str
    colour: Callable[[str], Styled]

    def format_symbol(self, terminal: Terminal) -> Styled:
        return self.colour(self.symbol if terminal.supports(self.symbol) else self.ascii_symbol)


_GROUPS: Final = {
    State.OK: _Group("Passed", "✔", "+", green),
    State.CHECK: _Group("Warnings", "!", "!", yellow),
    State.FAILED: _Group("Failed", "✗", "x", red),
}
"""Failures come last, so that they are still on the screen beside the summary."""


def show_findings(findings: Sequence[Finding], terminal: Terminal) -> None:
    for state, group in _GROUPS.items():
        if not (members := [each for each in findings if each.state is state]):
            continue
        terminal.say(bold(group.title))
        for finding in members:
            terminal.say(
                group.format_symbol(terminal),
                " " + finding.message.replace("\n", "\n  "),
                yellow(" [bypass]") if finding.bypass else "",
            )
            for detail in finding.details:
                terminal.say(f"    {detail}")
            if finding.remedy:
                terminal.say("  ", bold("Remedy: "), finding.remedy)
        terminal.say()


def show_summary(findings: Sequence[Finding], terminal: Terminal, *, strict: bool) -> None:
    count = Counter(finding.state for finding in findings)
    if count[State.FAILED]:
        verdict = red("Protection is missing or not verified: fix the first failed check.")
    elif bypasses := sum(finding.bypass for finding in findings):
        verdict = yellow(
            f"The dry run was denied, but agents may bypass Countersign: fix the {bypasses} marked [bypass]."
            + ("" if strict else " To make bypasses fail this command, add --strict.")
        )
    else:
        verdict = green("The dry run was denied, and no direct bypass was found.")
    warnings = "warning" if count[State.CHECK] == 1 else "warnings"
    terminal.say(
        bold("Summary: "),
        f"{count[State.OK]} passed, {count[State.CHECK]} {warnings}, {count[State.FAILED]} failed. ",
        verdict,
    )
