"""Names the agent's kubeconfig in the tools' settings, and takes it out again."""

from collections.abc import Iterator
from pathlib import Path

from countersign.features.autorun.paths import own_folder
from countersign.features.autorun.plan import Edit, Plan, Record, digest
from countersign.features.autorun.settings import Settings
from countersign.features.autorun.tools import TOOLS, Tool


def put_in(plan: Plan, record: Record, tool: Tool) -> None:
    """Raises CountersignError."""
    file = tool.file()
    before = plan.read(file)
    if before is None and tool.hides(file):
        return  # `coverage` names the remedy
    settings = Settings(file, before or "")
    values = [
        (keys, value, settings.get(keys))
        for keys, value in tool.wanted(settings, own_folder()).items()
    ]
    settings = settings.put({keys: value for keys, value, _ in values})
    plan.write(
        file,
        settings.text,
        (line for keys, value, earlier in values for line in _told(keys, earlier, value)),
    )
    record.edits[str(file)] = Edit(before, digest(settings.text), values)


def take_out(plan: Plan, record: Record, *, everywhere: bool) -> None:
    """A value that the person has changed since stays. Raises CountersignError.

    `everywhere`: also where the tools' variables for their folders led at an earlier time.
    """
    tools = {tool.file(): tool for tool in TOOLS}
    for file in dict.fromkeys(
        [*tools, *(Path(name) for name, edit in record.edits.items() if edit.values and everywhere)]
    ):
        edit = record.edits.pop(str(file), Edit(None, ""))
        text = plan.read(file) or ""
        if own_folder().name not in text:
            continue
        settings = Settings(file, text)
        # The record may be lost, or the person has copied an MCP server with our lines.
        unrecorded = tools[file].wanted(settings, own_folder()) if file in tools else {}
        values = {keys: (value, None) for keys, value in unrecorded.items()} | {
            tuple(keys): (new, old) for keys, new, old in edit.values
        }
        back = {
            keys: earlier
            for keys, (value, earlier) in values.items()
            if settings.get(keys) == value
        }
        told = [
            line
            for keys, earlier in back.items()
            for line in _told(keys, settings.get(keys), earlier)
        ]
        plan.write(
            file, edit.before if edit.digest == digest(text) else settings.put(back).text, told
        )


def _told(keys: tuple[str, ...], old: str | None, new: str | None) -> Iterator[str]:
    return (
        f"{sign} {'.'.join(keys)} = {value}"
        for sign, value in (("-", old), ("+", new))
        if value is not None
    )
