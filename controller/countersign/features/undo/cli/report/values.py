"""Says in the plan which values a revert writes.

Only replicas and images are shown, since any other value may be a password.
"""

import re
from collections.abc import Sequence
from typing import Final

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.fields import diff_fields, format_field_path

_MAX_CHANGES: Final = 10
# An agent may have written the value, so it must not be able to imitate the rest of the plan.
_PLAIN_VALUE: Final = re.compile("[-A-Za-z0-9_.:/@]{1,400}")


def describe_values(step: UndoStep) -> dict[str, str]:
    """Returns, by field, text such as `spec.replicas: 1 -> 3`."""
    described: dict[str, str] = {}
    if step.action is not UndoAction.REVERT:
        return described
    for field in diff_fields(step.live, step.wanted):
        match field["path"]:
            case ["spec", "replicas"] | ["spec", *_, "containers" | "initContainers", {}, "image"]:
                name = format_field_path(field)
                values = [str(field.get(side, "")) for side in ("old", "new")]
                if all(_PLAIN_VALUE.fullmatch(value) for value in values):
                    described[name] = f"{name}: {' -> '.join(values)}"
            case _:
                pass
    return described


def suggest_diffs(steps: Sequence[UndoStep]) -> str:
    """Returns a line with the command that shows the values that the plan omits, or ""."""
    names = []
    for step in steps:
        # `changes` would mask a Secret's values. Helm's revisions are left out too.
        is_opaque = step.revision or step.place.is_secret
        if is_opaque or step.action is not UndoAction.REVERT:
            continue
        if set(step.fields) - describe_values(step).keys():
            names += [change.entry.name for change in step.changes]
    if not names:
        return ""
    which = "the" if len(names) <= _MAX_CHANGES else f"{_MAX_CHANGES} of the {len(names)}"
    return (
        f"To see {which} changes with their values, "
        f"run: {format_command('changes', *names[:_MAX_CHANGES])}"
    )
