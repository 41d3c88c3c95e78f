"""What `doctor` checks on this machine: which coding tools use the agent's credentials."""

from collections.abc import Iterator

from countersign.cli.commands.doctor.setup import Finding, FindingState
from countersign.features.autorun.tool_identities import check_coding_tools_use_agent_identity


def check_coding_tools() -> Iterator[Finding]:
    for tool in check_coding_tools_use_agent_identity():
        yield Finding(
            FindingState.CHECK if tool.remedy else FindingState.OK, *tool, bypass=bool(tool.remedy)
        )
