"""Gives a step to each absent namespace into which a plan restores something.

For example, an agent deletes a ConfigMap, and Alice later deletes its namespace. To undo the
agent's deletion, `undo` must restore the namespace too, with labels such as Pod Security's. The
namespace's other contents stay deleted. The functions raise CountersignError.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.objects import plan_undo_step
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction, UndoStep
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import Absent, Present, Unreadable
from countersign.features.undo.history.entry import DELETE, UPDATE, ObjectLocation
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
