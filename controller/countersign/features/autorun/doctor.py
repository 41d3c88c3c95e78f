"""What `doctor` checks on this machine: which coding tools use the agent's credentials."""

from collections.abc import Iterator

from countersign.cli.commands.doctor_setup import Finding, State
from countersign.features.autorun.tool_identities import coverage


def check_coding_tools() -> Iterator[Finding]:
    for tool in coverage():
        yield Finding(State.CHECK if tool.remedy else State.OK, *tool, bypass=bool(tool.remedy))
