"""Keeps `undo` from finishing a deletion that has stopped halfway.

If a CRD is deleted together with its operator, its objects stay terminating, because nobody runs
their finalizers. A restored operator would run them, and delete the databases that they stand for.
"""

from collections.abc import Sequence
from typing import Final

from countersign.features.undo.cli.plan.belonging import list_operated_groups
from countersign.features.undo.cli.plan.needs import get_resulting_object
from countersign.features.undo.cli.plan.notes import StepCause
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.kinds import DEFINITIONS, is_custom_resource_group
from countersign.kube.document import is_terminating

_WORKLOAD_GROUPS: Final = ("apps", "batch")


def hold_back_operators(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """While a CRD or its objects are terminating, skips each step that could start their operator."""
    terminating = {step.place for step in _list_terminating(steps)}
    if not terminating:
        return list(steps)
    obstacle = StepCause.WOULD_FINISH_DELETION.of(
        sorted(place.display_name for place in terminating)
    )
    result = []
    for step in steps:
        if step.place in terminating:
            result.append(step.skip(StepCause.AWAITS_FINALIZERS.of()))
        elif _may_start_operator(step):
            result.append(step.skip(obstacle))
        else:
            result.append(step)
    return result


def _list_terminating(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """A custom resource counts if the plan has its CRD, or the role of its operator."""
    groups = set()
    for step in steps:
        groups |= list_operated_groups(step.place, get_resulting_object(step))
        if step.place.qualified_resource == DEFINITIONS:
            groups.add(step.place.name.partition(".")[2])
    terminating = []
    for step in steps:
        is_operated = is_custom_resource_group(step.place.group) and step.place.group in groups
        is_definition = step.place.qualified_resource == DEFINITIONS
        if (is_operated or is_definition) and step.deletions and is_terminating(step.live):
            terminating.append(step)
    return terminating


def _may_start_operator(step: UndoStep) -> bool:
    """Whether the step writes a workload, a role, a binding or a custom resource.

    A role counts because its binding may have survived, and a custom resource because it may
    deploy an operator. Deleting an object starts nothing, and nor does finishing one that exists.
    """
    if not step.writes or step.action in (UndoAction.DELETE, UndoAction.FINISH):
        return False
    place = step.place
    return (
        place.group in _WORKLOAD_GROUPS
        or place.resource.endswith(("replicationcontrollers", "roles", "rolebindings"))
        or is_custom_resource_group(place.group)
    )
