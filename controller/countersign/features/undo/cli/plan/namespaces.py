"""Gives a step to each absent namespace into which a plan restores something.

For example, an agent deletes a ConfigMap, and Alice later deletes its namespace. To undo the
agent's deletion, `undo` must restore the namespace too, with labels such as Pod Security's. Of its
other contents, only the network policies return. The functions raise CountersignError.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.draft import plan_steps
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.objects import plan_undo_step
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction, UndoStep
from countersign.features.undo.cli.read.cascades import list_deletions_not_by_undo, load_cascades
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Absent, Present, Unreadable
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades
from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.evidence import RecordedChange
from countersign.kube.document import get_mapping, get_uid


def add_absent_namespaces(
    context: Context, history: History, steps: Sequence[UndoStep], needed: Iterable[ObjectLocation]
) -> list[UndoStep]:
    """Returns the steps, with one for each `needed` namespace that is absent.

    If a namespace cannot be read or restored, nothing is restored into it.
    """
    by_place = {step.place: step for step in steps}
    by_namespace: defaultdict[str, list[UndoStep]] = defaultdict(list)
    for step in steps:
        by_namespace[step.place.effective_namespace].append(step)
    decided = {step.place for step in steps if step.writes or step.action is UndoAction.CANNOT}
    for place, live in try_reading_live_objects(context.cluster, set(needed) - decided).items():
        related = by_namespace[place.name]
        restores = [step for step in related if step.action is UndoAction.RESTORE]
        if isinstance(live, Present) or (isinstance(live, Unreadable) and not restores):
            continue
        namespace = _plan_namespace(context, history, place, live, related)
        if not namespace.writes:
            for step in restores:
                by_place[step.place] = step.skip(NoteReason.NO_NAMESPACE.of())
        by_place[place] = namespace._replace(reason=JoinReason.NAMESPACE_OF_OBJECT)
    return list(by_place.values())


def plan_network_policies(
    context: Context, history: History, steps: Sequence[UndoStep]
) -> list[UndoStep]:
    """Returns steps for the absent network policies of the namespaces that `undo` recreates.

    A namespace that an earlier run has recreated counts too. Otherwise repeating the command would
    start a workload that was held back because a policy could not be restored.
    """
    restores = [step for step in steps if step.action is UndoAction.RESTORE]
    recreated = {step.place.name for step in restores if step.place.is_namespace}
    old_uids = {step.changes[-1].entry.namespace_uid for step in restores if step.changes} - {""}
    entries = history.list_entries(build_scope(step.place.effective_namespace for step in restores))
    for entry in entries:
        is_by_undo = entry.operation == CREATE and entry.undo_run
        if is_by_undo and entry.place.is_namespace and entry.uid not in old_uids:
            recreated.add(entry.place.name)
    old = [entry for entry in entries if entry.namespace_uid in old_uids]
    cascades = Cascades(entry for entry in old if entry.place.effective_namespace in recreated)
    planned = {step.place for step in steps}
    absent = [entry for entry in _select_last_policies(cascades) if entry.place not in planned]
    if not absent:
        return []
    changes = load_cascades(context.reader, history, cascades, absent)
    return [
        step._replace(reason=JoinReason.POLICY_OF_NAMESPACE)
        for step in plan_steps(context, changes)
        if step.action in (UndoAction.RESTORE, UndoAction.FINISH, UndoAction.CANNOT)
    ]


def _select_last_policies(cascades: Cascades) -> list[HistoryEntry]:
    """Returns the deletions of the network policies that went with their namespace.

    A prune may have deleted them just before it. If the namespace has no copy, its last recorded
    deletion marks its end.
    """
    deletions = sorted(list_deletions_not_by_undo(cascades), key=lambda entry: entry.at)
    last = {entry.namespace_uid: entry for entry in deletions}
    policies = {}
    for entry in deletions:
        end = cascades.deletions.get(entry.namespace_uid, last[entry.namespace_uid])
        if entry.place.resource.endswith("networkpolicies") and end.at - entry.at <= LONGEST_PRUNE:
            policies[entry.place] = entry
    return list(policies.values())


def _plan_namespace(
    context: Context,
    history: History,
    place: ObjectLocation,
    live: Absent | Unreadable,
    related: Sequence[UndoStep],
) -> UndoStep:
    """Plans the namespace's step. `related` are the steps so far, for it and for its contents."""
    manifest = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": place.name}}
    bare = UndoStep(UndoAction.RESTORE, place, changes=(), wanted=manifest, live={})
    if isinstance(live, Unreadable):
        if live.is_denied:
            return bare.skip(NoteReason.UNREADABLE.of())
        return bare.skip(NoteReason.READ_FAILED.of(live.error))
    if context.options.is_excepted(place):
        return bare.skip(NoteReason.NAMESPACE_EXCEPTED.of())
    if copy := _find_copy(context, history, place, related):
        # The selected changes may have edited the namespace too, as by removing a label.
        uid = get_uid(get_mapping(copy.body, "object"))
        changes = [change for step in related for change in step.changes]
        own = [change for change in changes if change.entry.uid == uid]
        updates = [change for change in own if change.entry.operation == UPDATE]
        return plan_undo_step([*updates, copy], live={})
    if history.denial:
        return bare.skip(NoteReason.MAY_NOT.of("read the history, which may have its copy"))
    return bare._replace(warning=NoteReason.BARE_NAMESPACE.of())


def _find_copy(
    context: Context, history: History, place: ObjectLocation, related: Sequence[UndoStep]
) -> RecordedChange | None:
    """Returns the copy of the namespace in which the latest of the restored objects was.

    Several namespaces may have had the name, so the UID decides. consent.py asks about objects from
    the others. If the entries name no UID, it is the first namespace that was deleted after them.
    """
    restored = [step.changes[-1].entry for step in related if step.writes and step.changes]
    if not restored:
        return None
    latest = max(restored, key=lambda entry: (bool(entry.namespace_uid), entry.at))
    entries = history.list_entries(build_scope([place.name]))
    deletions = [entry for entry in entries if entry.place == place and entry.operation == DELETE]
    deletions.sort(key=lambda entry: entry.at)
    uid = latest.namespace_uid
    if not uid:
        uid = next((entry.uid for entry in deletions if entry.at >= latest.at), "")
    attempts = [entry for entry in deletions if entry.uid == uid]
    for change in reversed(context.reader.load_bodies(history, attempts)):
        if change.body:
            return change
    for record in context.records:  # The record of a retained disk has a copy too.
        saved = record.unpack_namespace()
        if saved and saved.entry.place == place and saved.entry.namespace_uid == uid:
            return saved
    return None
