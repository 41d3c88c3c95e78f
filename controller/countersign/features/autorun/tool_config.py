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
    files = list(tools)
    if include_former_directories:
        # Only the edits of the tools' settings have values. The others are edits of kubeconfigs.
        files += [Path(name) for name, edit in autorun_state.edits.items() if edit.values]
    for file in dict.fromkeys(files):
        edit = autorun_state.edits.pop(str(file), RecordedEdit(None, ""))
        text = file_changes.read_planned_content(file) or ""
        if get_autorun_dir().name not in text:
            continue
        settings = ToolSettings(file, text)
        restored = _find_values_to_restore(settings, edit, tools.get(file))
        summary: list[str] = []
        for keys, earlier in restored.items():
            summary += _format_setting_diff(keys, settings.get(keys), earlier)
        if edit.digest == hash_content(text):  # Nobody has changed the file since `autorun` did.
            file_changes.stage_write(file, edit.before, summary)
        else:
            file_changes.stage_write(file, settings.with_values(restored).text, summary)


def _find_values_to_restore(
    settings: ToolSettings, edit: RecordedEdit, tool: CodingTool | None
) -> dict[tuple[str, ...], str | None]:
    """Returns the earlier value of each setting that still has the value that `autorun` sets.

    The value None removes the setting. `tool` is None for a file in a former directory.
    """
    changes: dict[tuple[str, ...], tuple[str | None, str | None]] = {}
    if tool is not None:
        # Also remove settings that autorun's record of its changes does not list: that record may
        # be lost, or the user may have copied an MCP server entry that contains the settings.
        for keys, value in tool.build_required_settings_values(settings, get_autorun_dir()).items():
            changes[keys] = (value, None)
    for keys, value, earlier in edit.values:
        changes[tuple(keys)] = (value, earlier)
    return {
        keys: earlier for keys, (value, earlier) in changes.items() if settings.get(keys) == value
    }


def _format_setting_diff(keys: tuple[str, ...], old: str | None, new: str | None) -> Iterator[str]:
    return (
        f"{sign} {'.'.join(keys)} = {value}"
        for sign, value in (("-", old), ("+", new))
        if value is not None
    )
