"""Adds the agent's kubeconfig to the coding tools' settings, and removes it again."""

from collections.abc import Iterator
from pathlib import Path

from countersign.features.autorun.paths import get_autorun_dir
from countersign.features.autorun.plan import (
    AutorunRecord,
    FileChangePlan,
    RecordedEdit,
    hash_content,
)
from countersign.features.autorun.settings import ToolSettings
from countersign.features.autorun.tools import TOOLS, CodingTool


def add_kubeconfig_to_tool(
    file_changes: FileChangePlan, autorun_state: AutorunRecord, tool: CodingTool
) -> None:
    """Plan the edits that make the tool use the agent's kubeconfig. Raises CountersignError."""
    file = tool.file()
    before = file_changes.read_planned_content(file)
    if before is None and tool.hides(file):
        # a new settings file would shadow the user's own; `check_coding_tools_use_agent_identity`
        # tells them what to do
        return
    settings = ToolSettings(file, before or "")
    values = [
        (keys, value, settings.get(keys))
        for keys, value in tool.build_required_settings_values(settings, get_autorun_dir()).items()
    ]
    settings = settings.with_values({keys: value for keys, value, _ in values})
    file_changes.stage_write(
        file,
        settings.text,
        (
            line
            for keys, value, earlier in values
            for line in _format_setting_diff(keys, earlier, value)
        ),
    )
    autorun_state.edits[str(file)] = RecordedEdit(before, hash_content(settings.text), values)


def remove_kubeconfig_from_tools(
    file_changes: FileChangePlan, autorun_state: AutorunRecord, *, include_former_directories: bool
) -> None:
    """Plans the edits that restore the tools' earlier settings.

    A value that the user has changed since is left alone. With `include_former_directories`, it
    also restores files in directories that the tools' environment variables pointed to earlier.
    Raises CountersignError.
    """
    tools = {tool.file(): tool for tool in TOOLS}
    for file in dict.fromkeys(
        [
            *tools,
            *(
                Path(name)
                for name, edit in autorun_state.edits.items()
                if edit.values and include_former_directories
            ),
        ]
    ):
        edit = autorun_state.edits.pop(str(file), RecordedEdit(None, ""))
        text = file_changes.read_planned_content(file) or ""
        if get_autorun_dir().name not in text:
            continue
        settings = ToolSettings(file, text)
        # Also remove settings that autorun's record of its changes does not list: that record may
        # be lost, or the user may have copied an MCP server entry that contains the settings.
        unrecorded = (
            tools[file].build_required_settings_values(settings, get_autorun_dir())
            if file in tools
            else {}
        )
        values = {keys: (value, None) for keys, value in unrecorded.items()} | {
            tuple(keys): (new, old) for keys, new, old in edit.values
        }
        back = {
            keys: earlier
            for keys, (value, earlier) in values.items()
            if settings.get(keys) == value
        }
        diff_lines = [
            line
            for keys, earlier in back.items()
            for line in _format_setting_diff(keys, settings.get(keys), earlier)
        ]
        file_changes.stage_write(
            file,
            edit.before if edit.digest == hash_content(text) else settings.with_values(back).text,
            diff_lines,
        )


def _format_setting_diff(keys: tuple[str, ...], old: str | None, new: str | None) -> Iterator[str]:
    return (
        f"{sign} {'.'.join(keys)} = {value}"
        for sign, value in (("-", old), ("+", new))
        if value is not None
    )
