"""Adds to a draft plan the rest of each Helm upgrade of which a part is selected (joins.py).

For example, `--since` may fall in the middle of an upgrade, or `-n` may exclude some of its
objects. If `undo` reverted only the selected part, Helm's revisions and the objects would disagree.
The functions raise CountersignError.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Final

from countersign.api.helm_storage import parse_revision_name
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.draft import Draft, plan_steps
from countersign.features.undo.cli.plan.helm import HelmUpgrade, find_helm_upgrades
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.history import History, HistoryScope, build_scope
from countersign.features.undo.cli.read.history_filter import is_name_of_entry
from countersign.features.undo.cli.select.selection import SelectionKind
from countersign.features.undo.history.entry import DELETE, HistoryEntry

_LONGEST_UPGRADE: Final = timedelta(days=1)
"""How long before the first selected change the start of an upgrade is looked for."""


def add_rest_of_upgrades(context: Context, draft: Draft) -> Draft:
    """Finds the upgrades that the steps are part of, and plans them anew with all their changes."""
    by_release: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for step in draft.steps:
        if step.release and step.changes and not _is_named_deletion(draft, step):
            by_release[step.release] += [change.entry for change in step.changes]
    if draft.selection.kind is not SelectionKind.CHANGES or not by_release:
        return draft
    selected = []
    for entries in by_release.values():
        selected += entries
    # An upgrade begins with its revision, which may be older than the selected changes.
    since = min(entry.at for entry in selected) - _LONGEST_UPGRADE
    release_scope = build_scope(release.partition("/")[0] for release in by_release)
    history = context.reader.widen(draft.history, release_scope)
    recent_scope = release_scope._replace(since=since)
    upgrades = _find_selected_upgrades(context, history, recent_scope, by_release)
    unselected = set(_list_changes_during(context, history, upgrades)).difference(selected)
    if not unselected:
        return draft._replace(history=history)
    # Objects that already have a step are planned again, since they may have more changes.
    entries = [*selected, *unselected]
    scope = build_scope(entry.place.effective_namespace for entry in entries)
    history = context.reader.widen(history, scope)
    evidence = history.list_ordinary_entries(scope._replace(since=since))
    replanned = plan_steps(context, context.reader.load_changes(history, entries, evidence))
    return draft._replace(history=history, steps=_merge_steps(draft.steps, replanned, upgrades))


def _is_named_deletion(draft: Draft, step: UndoStep) -> bool:
    """Whether the user has named the step's only change, a deletion, as the list's commands do.

    An object that an upgrade has pruned can return alone, and the release stays as it is.
    """
    entry = step.changes[0].entry
    is_only_deletion = len(step.changes) == 1 and entry.operation == DELETE
    return is_only_deletion and any(is_name_of_entry(name, entry) for name in draft.selection.names)


def _merge_steps(
    steps: Sequence[UndoStep], replanned: Sequence[UndoStep], upgrades: Sequence[HelmUpgrade]
) -> list[UndoStep]:
    """Returns `steps`, with the newly planned steps for the objects of the upgraded releases.

    A Secret that only has the name of a revision gets no `step.revision` (helm.py), so its release
    does not count. An object whose read has failed may be in any release, so its new step is taken.
    """
    revisions = {upgrade.creation.place for upgrade in upgrades}
    releases = {step.release for step in replanned if step.revision and step.place in revisions}
    of_releases = [step for step in replanned if step.release in releases or step.has_read_failed]
    places = {step.place for step in of_releases}
    return of_releases + [step for step in steps if step.place not in places]


def _find_selected_upgrades(
    context: Context,
    history: History,
    scope: HistoryScope,
    selected: Mapping[str, Sequence[HistoryEntry]],
) -> list[HelmUpgrade]:
    """Returns the upgrades during which a `selected` change of their release was made."""
    revisions = [
        entry
        for entry in history.list_ordinary_entries(scope)
        if parse_revision_name(entry.place).release in selected and not entry.undo_run
    ]
    upgrades = []
    for upgrade in find_helm_upgrades(context.reader.load_bodies(history, revisions)):
        release, _ = parse_revision_name(upgrade.creation.place)
        if any(map(upgrade.includes, selected[release])):
            upgrades.append(upgrade)
    return upgrades


def _list_changes_during(
    context: Context, history: History, upgrades: Sequence[HelmUpgrade]
) -> list[HistoryEntry]:
    """Returns the entries of all changes that were part of the upgrades.

    A release can have objects anywhere, so this reads all entries since the first upgrade.
    """
    if not upgrades:
        return []
    scope = HistoryScope(since=min(upgrade.creation.at for upgrade in upgrades))
    recent = history if history.scope.covers(scope) else context.reader.read(scope)
    entries = recent.list_entries(scope)
    return [entry for entry in entries if any(upgrade.includes(entry) for upgrade in upgrades)]
