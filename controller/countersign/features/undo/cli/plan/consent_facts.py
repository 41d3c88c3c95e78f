"""Describes the privileged objects of a plan, so that the user can decide whether to write them.

An object is *privileged* if writing it could give somebody more permissions (privileges.py). Before
consent.py asks, the user reads who deleted or changed it, and what a role or binding grants.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from countersign.api.names import RBAC
from countersign.features.undo.cli.plan.belonging import map_roots
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.cascades import name_requester
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import get_uid
from countersign.kube.words import format_truncated_list
from countersign.rbac import objects
from countersign.rbac.evaluate import ANY, PolicyRule

_MAX_RULES: Final = 5


def describe_privileged_steps(plan: Plan, reasons: Mapping[ObjectLocation, str]) -> Iterator[str]:
    """Yields a heading for each reason and requester, and an indented line for each object."""
    entries = plan.history.list_entries(build_scope(place.effective_namespace for place in reasons))
    roots = map_roots(entries)
    roots |= map_roots(step.deletions[-1].entry for step in plan.steps if step.deletions)
    deletions = defaultdict(list)
    for entry in entries:
        if entry.operation == DELETE:
            deletions[entry.place.key].append(entry)
    groups = defaultdict(list)
    for step in plan.steps:
        if step.place not in reasons:
            continue
        heading = f"Because {reasons[step.place]}"
        if step.deletions:
            heading += f" (deleted by {_name_deleters(step, deletions[step.place.key], roots)})"
        elif step.changes:
            heading += f" (changed by {name_requester(step.changes[-1].entry)})"
        line = plan.names.describe(step.place)
        if step.place.group == RBAC and step.wanted:
            with suppress(*MALFORMED_DATA_ERRORS):  # The API server rejects a malformed copy.
                line += f" {_describe_grant(step)}"
        groups[heading].append(f"  {line}")
    for heading, lines in groups.items():
        yield f"{heading}:"
        yield from sorted(lines)


def _name_deleters(
    step: UndoStep, recorded: Sequence[HistoryEntry], roots: Mapping[str, HistoryEntry]
) -> str:
    """Names all who have deleted an object of this name since the step's first deletion.

    One of them may have revoked a permission on purpose. If only the last were named, an agent
    could hide this by creating and deleting the object again. Each is named once, the latest last.
    """
    selected = [change.entry for change in step.deletions]
    since = min(entry.at for entry in selected)
    # A deletion of the object that is still live was only an attempt, or has not finished.
    later = [entry for entry in recorded if entry.at > since and entry.uid != get_uid(step.live)]
    latest_first = []
    for entry in sorted([*selected, *later], key=lambda entry: entry.at, reverse=True):
        # If Kubernetes deleted it, name the user who deleted its owner or namespace.
        cause = roots.get(entry.uid, entry) if entry.is_by_kubernetes else entry
        latest_first.append(name_requester(cause))
    return ", and later by ".join(reversed(dict.fromkeys(latest_first)))


def _describe_grant(step: UndoStep) -> str:
    """Returns what a role or binding gives, as a phrase such as "grants admin to alice"."""
    if step.place.resource in objects.BINDINGS:
        binding = objects.parse_binding(step.wanted)
        subjects = list(binding.users) + [f"the group {group}" for group in binding.groups]
        return f"grants {binding.role.name} to {', '.join(subjects) or 'nobody'}"
    if step.wanted.get("aggregationRule"):
        return "allows what the roles that it aggregates allow"
    _, rules = objects.parse_role(step.wanted)
    widest_first = sorted(map(_describe_rule, rules), key=lambda rule: -rule.count(ANY))
    return f"allows {format_truncated_list(widest_first, _MAX_RULES) or 'nothing on resources'}"


def _describe_rule(rule: PolicyRule) -> str:
    verbs = ",".join(sorted(rule.verbs))
    resources = ",".join(sorted(rule.resources))
    groups = ",".join(sorted(group or "core" for group in rule.groups))
    if rule.names:
        resources = f"some {resources}"
    return f"{verbs} on {resources} in {groups}"
