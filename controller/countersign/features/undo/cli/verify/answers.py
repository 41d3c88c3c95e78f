"""Warns of a value of `--allow` that may not do what the user means.

A step that may do harm has a question, which a script answers with `--allow KIND/NAME`. That name
may match no such step, or steps in several namespaces.
"""

from collections.abc import Iterator
from typing import Final

from countersign.features.undo.cli.context import UndoOptions
from countersign.features.undo.cli.plan.notes import ALLOW_ONE
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


def warn_of_unclear_answers(options: UndoOptions, plan: Plan) -> Iterator[UndoFinding]:
    """Yields a warning for each value that answers no question, or more than one."""
    asked = [step.place for step in plan.steps if step.writes and step.question]
    for value in dict.fromkeys(options.allow):
        names = [plan.names.describe(place) for place in asked if options.is_named_by(value, place)]
        if len(names) == 1:
            continue
        description = f"Warning: no question of this undo needs --allow {value!a}."
        if names:
            listed = format_truncated_list(sorted(names), _MAX_LISTED)
            description = (
                f"Warning: --allow {value!a} answers for {len(names)} objects: {listed}. "
                f"To answer for only one, use {ALLOW_ONE}."
            )
        yield UndoFinding(reason=FindingReason.UNCLEAR_ANSWER, description=description)
