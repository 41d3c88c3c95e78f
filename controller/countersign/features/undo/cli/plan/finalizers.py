"""Keeps `undo` from finishing a deletion that has stopped halfway.

If custom resources are deleted after their operator, they stay terminating, because nobody runs
their finalizers. Such objects are *held*. A restored operator would run the finalizers, and delete
the databases that the objects stand for. So this module reads which objects are held
(read/terminating.py), and skips the steps that could let a pod update them (read/operators.py).
An operator that still runs may lack only the Secret with its credentials, so this module also skips
the Secrets that the accident's held objects name.

A held object is *behind* a deletion that waits for it, such as that of its CRD or namespace.
A `HeldObject` with `unreadable` set is only a placeholder for objects that may be held.

The user may have selected only a part of the accident. To find all its deletions, this module takes
those of the plan, and adds what the same users deleted in the same minutes, with its cascades.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from types import MappingProxyType
from typing import Final, NamedTuple

from countersign.api.names import RBAC
from countersign.api.pod_kinds import BUILT_IN_POD_KINDS
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.draft import Draft
from countersign.features.undo.cli.plan.helm import skip_with_whole_upgrades
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.cascades import is_near_any
from countersign.features.undo.cli.read.claims import get_pod_spec
from countersign.features.undo.cli.read.history import CLUSTER_SCOPE, History, HistoryScope
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.operators import Operators, may_update
from countersign.features.undo.cli.read.presence import Unreadable, select_present
from countersign.features.undo.cli.read.terminating import (
    HeldObject,
    HeldObjectReader,
    name_held_objects,
)
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string
from countersign.rbac.evaluate import ANY, Grant

_LONG_AFTER: Final = timedelta(hours=1)
"""How long a workload must have run beside a held object to show that it is not its operator.

Minutes would not prove that: somebody may have removed an operator to stop its slow finalizer.
"""


class Blockers(NamedTuple):
    """The unfinished deletions that keep steps from being applied, or may do so."""

    held: Sequence[HeldObject] = ()
    """The terminating objects because of which steps are skipped."""
    doubts: Mapping[ObjectLocation, StepNote] = MappingProxyType({})
    """The steps that the user may not check. consent.py asks, and sets the note if they decline."""


class CheckedSteps(NamedTuple):
    steps: list[UndoStep]
    blockers: Blockers


class _Deletions(NamedTuple):
    accident: list[HistoryEntry]
    nearby: list[HistoryEntry]
    history: History


class _Danger(NamedTuple):
    """The held objects whose operator a step could start, and any failed read that leaves doubt."""

    held: Sequence[HeldObject]
    unreadable: Unreadable | None = None


def hold_back_operators(context: Context, draft: Draft, steps: Sequence[UndoStep]) -> CheckedSteps:
    """Skips the steps whose objects wait for finalizers, and those that could run finalizers.

    `steps` are the draft's, without those that `--except` names. Raises KubectlError.
    """
    reader = HeldObjectReader(context.cluster)
    blocking: set[HeldObject] = set()
    checked = []
    for step in steps:
        is_unrestored = step.deletions and step.action is not UndoAction.NOTHING
        held = reader.list_awaited([step.live]) if is_unrestored else []
        blocking.update(held)
        checked.append(step.skip(NoteReason.AWAITS_FINALIZERS.of()) if held else step)
    obstacles = {}
    doubts = {}
    dangers = _find_dangers_of_secrets(context, reader, draft, checked)
    dangers |= _find_dangers(context, reader, draft, checked)
    for place, danger in dangers.items():
        names = name_held_objects(danger.held)
        if danger.unreadable is None:
            blocking.update(danger.held)
            obstacles[place] = NoteReason.WOULD_FINISH_DELETION.of(names)
        elif danger.unreadable.is_denied:
            doubts[place] = NoteReason.MAY_FINISH_DELETION.of(names, "you lack the permission")
        else:
            obstacles[place] = NoteReason.MAY_FINISH_DELETION.of(names, danger.unreadable.error)
    checked = skip_with_whole_upgrades(checked, obstacles)
    return CheckedSteps(checked, Blockers(list(blocking), doubts))


def _find_dangers_of_secrets(
    context: Context, reader: HeldObjectReader, draft: Draft, steps: Sequence[UndoStep]
) -> dict[ObjectLocation, _Danger]:
    """Returns the danger of each Secret that a held object of the accident names in its namespace.

    The custom resources that own or name such a Secret could create it again. They need no rule of
    their own, because `_judge_step` suspects every custom resource beside such a held object.
    """
    secrets = {step.place for step in steps if step.place.is_secret and _writes_contents(step)}
    if context.options.finish_deletions or not secrets:
        return {}
    namespaces = frozenset(place.namespace for place in secrets) | {CLUSTER_SCOPE}
    deletions = _list_deletions(context, draft, namespaces)
    in_accident = reader.list_behind_deletions(deletions.accident)
    naming: defaultdict[ObjectLocation, list[HeldObject]] = defaultdict(list)
    for held, document in _read_held_objects(context, in_accident, deletions).items():
        for name in set(_list_possible_names(document)):
            naming[ObjectLocation("", "v1", "secrets", held.place.namespace, name)].append(held)
    return {place: _build_danger(naming[place]) for place in naming if place in secrets}


def _read_held_objects(
    context: Context, held_objects: Sequence[HeldObject], deletions: _Deletions
) -> dict[HeldObject, JsonObject]:
    """Returns each held object's live contents, or its copy in the history if it is unreadable."""
    places = {held.place for held in held_objects if held.place.name}
    live = select_present(try_reading_live_objects(context.cluster, places))
    unread = {place.key for place in places - live.keys()}
    recorded = [entry for entry in deletions.accident if entry.name in deletions.history.stored]
    entries = [entry for entry in recorded if entry.place.key in unread]
    copies = {}
    for change in context.reader.load_bodies(deletions.history, entries):
        copies[change.entry.place.key] = get_mapping(change.body, "object")
    documents = {}
    for held in held_objects:
        document = live.get(held.place) or copies.get(held.place.key, {})
        if get_list(document, "metadata", "finalizers"):  # A placeholder's copy may have none.
            documents[held] = document
    return documents


def _list_possible_names(document: JsonObject) -> Iterator[str]:
    """Yields each word in the object's strings, such as `shop` and `login` for `shop/login`.

    Any of them may name a Secret, since operators also do that in annotations, or beside a `kind`.
    """
    waiting: list[object] = [document]
    while waiting:
        value = waiting.pop()
        if isinstance(value, Mapping):
            waiting += value.values()
        elif isinstance(value, list):
            waiting += value
        elif isinstance(value, str):
            yield from re.findall(r"[\w.-]+", value)


def _find_dangers(
    context: Context, reader: HeldObjectReader, draft: Draft, steps: Sequence[UndoStep]
) -> dict[ObjectLocation, _Danger]:
    """Returns the danger of each step that could start the operator of a held object.

    RBAC is read first. Most plans let no pod update custom resources, and then the CRDs, which are
    large, need not be read.
    """
    starters = [step for step in steps if _may_start_operator(step)]
    if context.options.finish_deletions or not starters:
        return {}
    operators = Operators(context.cluster, {step.place: step.wanted for step in starters})
    unknown_rbac = _find_failed_source_of_grants(steps) or operators.unreadable
    grants = {step.place: _list_grants(operators, step) for step in starters}
    may_have_grants = unknown_rbac or any(grants.values())
    writes_custom_resource = any(is_custom_resource_group(place.group) for place in grants)
    if not (may_have_grants or writes_custom_resource):
        return {}
    accident, nearby, _ = _list_deletions(context, draft)
    in_accident = reader.list_behind_deletions(accident)
    # Held objects outside the accident matter only to a step that may have grants.
    others: list[HeldObject] = []
    if may_have_grants:
        first_stop = min(_get_stop_time(step, context.now) for step in starters)
        others += reader.list_behind_definitions(context.now)
        others += reader.list_behind_namespaces(first_stop - _LONG_AFTER, context.now)
        others += reader.list_behind_deletions(nearby)
    dangers = {}
    for step in starters:
        if danger := _judge_step(step, grants[step.place], in_accident, others, unknown_rbac):
            dangers[step.place] = danger
    return dangers


def _judge_step(
    step: UndoStep,
    grants: Sequence[Grant],
    in_accident: Sequence[HeldObject],
    others: Sequence[HeldObject],
    unknown_rbac: Unreadable | None,
) -> _Danger | None:
    """Returns the first of these dangers that the step has, or None:

    1. The step's `grants` allow updating a held object. A custom resource may deploy any operator,
       so it also endangers the accident's held objects without any grant. This excludes the
       placeholders for aggregated APIs, and for objects that the user may not read.
    2. Some roles or bindings are unknown. After a server's error, every held object is in danger.
       If the user is forbidden to read them, a workload counts as having a rule for all API groups.
    """
    all_held = (*in_accident, *others)
    # 1. Known permissions
    at_risk = []
    if grants:
        at_risk = [held for held in all_held if _may_finalize(step, grants, held)]
    if is_custom_resource_group(step.place.group):
        at_risk += [
            held for held in in_accident if not (_is_denied(held) or _is_aggregated_api(held))
        ]
    if at_risk:
        return _build_danger(at_risk)
    # 2. Unknown permissions
    if unknown_rbac is None:
        return None
    if not unknown_rbac.is_denied:
        at_risk = list(all_held)
    elif _is_workload(step):
        at_risk = [held for held in all_held if not _has_outlasted(step, held)]
    return _Danger(at_risk, unknown_rbac) if at_risk else None


def _build_danger(at_risk: Sequence[HeldObject]) -> _Danger:
    """Returns the danger to the objects that are known to be held, or else to the placeholders."""
    if certain := [held for held in at_risk if held.unreadable is None]:
        return _Danger(certain)
    server_errors_first = sorted(at_risk, key=_is_denied)
    return _Danger(at_risk, server_errors_first[0].unreadable)


def _may_finalize(step: UndoStep, grants: Sequence[Grant], held: HeldObject) -> bool:
    return may_update(grants, held, by_wildcard=not _has_outlasted(step, held))


def _has_outlasted(step: UndoStep, held: HeldObject) -> bool:
    """Whether the step's object kept running for long after the held object's deletion began.

    If so, its RBAC rules for all API groups (`*`) do not make it a suspect. For example, Argo CD
    may update everything, but if it were the operator, it would have run the finalizer by then.
    """
    was_running = get_mapping(step.wanted, "spec").get("replicas") != 0
    return was_running and _get_stop_time(step, held.since) - held.since > _LONG_AFTER


def _get_stop_time(step: UndoStep, default: datetime) -> datetime:
    """Returns the time of the step's first change, which counts as when its object stopped."""
    return min((change.entry.at for change in step.changes), default=default)


def _is_aggregated_api(held: HeldObject) -> bool:
    """Whether `held` stands for a whole API group whose kinds could not be discovered.

    Such a group is an aggregated API, like metrics.k8s.io: the API server itself answers for CRDs.
    """
    return held.place.resource == ANY and held.place.group != ANY


def _is_denied(held: HeldObject) -> bool:
    return held.unreadable is not None and held.unreadable.is_denied


def _list_deletions(
    context: Context, draft: Draft, namespaces: frozenset[str] | None = None
) -> _Deletions:
    """Returns the accident's deletions, and the others of the same minutes.

    It searches the history of the `namespaces`, or by default that of all.
    """
    planned = []
    for step in draft.steps:
        planned += [change.entry for change in (*step.changes, *step.deletions)]
    times = sorted(entry.at for entry in planned)
    users = {entry.username for entry in planned if not entry.is_by_kubernetes}
    scope = HistoryScope(namespaces, since=min(times, default=context.now) - LONGEST_PRUNE)
    history = draft.history if draft.history.scope.covers(scope) else context.reader.read(scope)
    cascades = Cascades(history.list_entries(scope))
    nearby = [
        entry
        for entry in cascades.deletions.values()
        if is_near_any(entry.at, times) and entry.name not in history.undone
    ]
    accident = {entry for entry in planned if entry.operation == DELETE}
    accident.update(cascades.expand(entry for entry in nearby if entry.username in users))
    oldest_first = sorted(accident, key=lambda entry: entry.at)
    return _Deletions(oldest_first, [entry for entry in nearby if entry not in accident], history)


def _may_start_operator(step: UndoStep) -> bool:
    """Whether the step writes a workload, a custom resource, a ServiceAccount or RBAC.

    An operator that still runs may lack only its ServiceAccount or its permissions.
    """
    if not _writes_contents(step):
        return False
    return _is_workload(step) or _gives_access(step) or is_custom_resource_group(step.place.group)


def _writes_contents(step: UndoStep) -> bool:
    """Whether the step creates or updates its object. For `FINISH`, an earlier run has done so."""
    return step.writes and step.action not in (UndoAction.DELETE, UndoAction.FINISH)


def _is_workload(step: UndoStep) -> bool:
    """Whether the step's object is of a kind that runs pods, except a restored (suspended) Job."""
    if step.place.qualified_resource == "jobs.batch":
        return step.action is not UndoAction.RESTORE
    return step.place.resource in BUILT_IN_POD_KINDS.get(step.place.group, ())


def _gives_access(step: UndoStep) -> bool:
    return step.place.group == RBAC or step.place.qualified_resource == "serviceaccounts"


def _find_failed_source_of_grants(steps: Sequence[UndoStep]) -> Unreadable | None:
    """Returns the server's error for an unread role, binding, ServiceAccount or Helm revision.

    These objects bring further roles and bindings into a plan (belonging.py). So after such an
    error, the plan may not show all permissions.
    """
    for step in steps:
        if step.has_read_failed and (_gives_access(step) or step.revision):
            return step.unreadable
    return None


def _list_grants(operators: Operators, step: UndoStep) -> Sequence[Grant]:
    """Returns the permissions to update custom resources that the step's object has or gives.

    A custom resource with a pod template, such as a Rollout, has them like a workload.
    """
    place = step.place
    if place.group == RBAC:
        return operators.list_grants_through(place, step.wanted)
    if place.qualified_resource == "serviceaccounts":
        return operators.list_grants_of_account(place.namespace, place.name)
    pod = get_pod_spec(step.wanted)
    if not (_is_workload(step) or get_list(pod, "containers")):
        return ()
    account = get_string(pod, "serviceAccountName") or "default"
    return operators.list_grants_of_account(place.namespace, account)
