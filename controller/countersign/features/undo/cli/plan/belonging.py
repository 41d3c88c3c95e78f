"""Decides whether a deleted cluster-scoped object belongs to the application that a plan restores.

A tenant can write anything into their namespace, Helm's manifests included. So an object there
never pulls in a cluster-scoped one by naming it. Unless Kubernetes has deleted that object with a
restored owner, it must have been deleted within five minutes of a restored object, and one of
these must hold:

- its own Helm annotations name the release;
- it calls a restored Service;
- the same requester deleted both, and it binds a restored ServiceAccount, or is the role, the class
  or the CRD that the restored object needs, or is a part of a restored aggregated ClusterRole.

Even then it stays deleted if another person has deleted it (`find_deletions_by_others`).
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from countersign.api.names import RBAC
from countersign.features.undo.cli.plan.callbacks import list_callbacks
from countersign.features.undo.cli.plan.helm import get_annotated_release
from countersign.features.undo.cli.plan.needs import (
    Kinds,
    Relation,
    get_resulting_object,
    list_needs,
)
from countersign.features.undo.cli.plan.notes import StepCause, StepNote
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.cascades import (
    is_by_controller,
    list_deletions_not_by_undo,
)
from countersign.features.undo.cli.read.history import CLUSTER_SCOPE, History, build_scope
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades, is_collected_with
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string
from countersign.rbac.aggregation import aggregates

_CLASS_FIELDS: Final = {
    "gatewayClassName": "gatewayclasses.gateway.networking.k8s.io",
    "ingressClassName": "ingressclasses.networking.k8s.io",
    "storageClassName": "storageclasses.storage.k8s.io",
    "volumeAttributesClassName": "volumeattributesclasses.storage.k8s.io",
}
"""An object works without these classes, or names one that never existed. So they are no needs."""
_READING_VERBS: Final = ("get", "list", "watch")
_CLUSTER_ROLES: Final = f"clusterroles.{RBAC}"


class _Tie(NamedTuple):
    """The restored objects to which a cluster-scoped one may belong, and why."""

    steps: Sequence[UndoStep]
    cause: StepCause
    needs_same_requester: bool


class Application:
    """The deleted objects that some steps restore, or that an earlier run has restored.

    `absent` has what they need, and lack.
    """

    def __init__(
        self, steps: Sequence[UndoStep], absent: Collection[ObjectLocation], kinds: Kinds
    ) -> None:
        self._absent = {place.key for place in absent}
        self._deletions = {step.deletions[-1].entry.uid: step.deletions[-1].entry for step in steps}
        self._by_name: dict[str, list[UndoStep]] = {}
        self._by_release: defaultdict[str, list[UndoStep]] = defaultdict(list)
        self._by_need: defaultdict[str, list[UndoStep]] = defaultdict(list)
        self._by_operated_group: defaultdict[str, list[UndoStep]] = defaultdict(list)
        self._cluster_roles = [
            step for step in steps if step.place.qualified_resource == _CLUSTER_ROLES
        ]
        for step in steps:
            document = get_resulting_object(step)
            self._by_name[step.place.key] = [step]
            if step.release.startswith(f"{step.place.namespace}/"):
                self._by_release[step.release].append(step)
            for name in _list_needed_names(step, document, kinds):
                self._by_need[name].append(step)
            for group in _list_operated_groups(step.place, document):
                self._by_operated_group[group].append(step)
        # A namespace's contents are deleted by Kubernetes, for whoever deleted the namespace.
        self._roots = map_roots(step.deletions[-1].entry for step in steps)

    def explain_membership(self, deletion: RecordedChange) -> StepNote | None:
        """Returns None if the object does not belong to the application."""
        for uid in deletion.entry.owners:
            owner = self._deletions.get(uid)
            if owner and is_collected_with(deletion.entry, owner):
                return StepCause.WENT_WITH.of(owner.place)
        for tie in self._list_ties(deletion.entry.place, get_mapping(deletion.body, "object")):
            for step in tie.steps:
                if self._went_together(deletion.entry, step, tie):
                    return tie.cause.of(step.place, step.release)
        return None

    def _list_ties(self, place: ObjectLocation, document: JsonObject) -> Iterator[_Tie]:
        members = self._by_release[get_annotated_release(document)]
        # Its release must be restored too, unless that has survived and lacks the object.
        if place.key not in self._absent:
            members = [step for step in members if step.revision]
        yield _Tie(members, StepCause.IN_RELEASE, needs_same_requester=False)
        for callback in list_callbacks(place, document):
            services = self._by_name.get(callback.service.key, ())
            yield _Tie(services, StepCause.CALLS, needs_same_requester=False)
        for account in _list_bound_accounts(place, document):
            yield _Tie(self._by_name.get(account, ()), StepCause.BINDS, needs_same_requester=True)
        users = self._by_need[place.key]
        if place.qualified_resource == DEFINITIONS:
            users = [*users, *self._by_operated_group[place.name.partition(".")[2]]]
        elif place.qualified_resource == _CLUSTER_ROLES:
            wholes = [
                role
                for role in self._cluster_roles
                if aggregates(get_resulting_object(role), document)
            ]
            users = [*users, *wholes]
        yield _Tie(users, StepCause.USED_BY, needs_same_requester=True)

    def _went_together(self, deletion: HistoryEntry, step: UndoStep, tie: _Tie) -> bool:
        own = step.deletions[-1].entry
        for entry in (own, self._roots.get(own.uid, own)):
            is_same_requester = bool(deletion.author) and deletion.username == entry.username
            is_near = abs(deletion.at - entry.at) <= LONGEST_PRUNE
            if is_near and (is_same_requester or not tie.needs_same_requester):
                return True
        return False


def find_deletions_by_others(
    history: History, changes: Iterable[RecordedChange]
) -> dict[ObjectLocation, HistoryEntry]:
    """Finds the cluster-scoped objects last deleted by a person who made no selected change.

    That may have been on purpose, as when a security engineer revokes a binding during an incident.
    An agent counts as a person here. Each object comes with that person's deletion, which may be
    that of its owner.
    """
    selected = [change.entry for change in changes if change.selected and change.entry.author]
    if not selected:  # Kubernetes made them all, for somebody unknown.
        return {}
    requesters = {entry.username for entry in selected} | {entry.author for entry in selected}
    entries = history.list_entries(build_scope([CLUSTER_SCOPE]))
    roots = map_roots(entries)
    deletions = sorted(list_deletions_not_by_undo(Cascades(entries)), key=lambda entry: entry.at)
    latest = {entry.place: entry for entry in deletions}
    found = {}
    for place, entry in latest.items():
        cause = roots.get(entry.uid, entry) if is_by_controller(entry) else entry
        is_by_other = requesters.isdisjoint((cause.username, cause.author))
        if is_by_other and not is_by_controller(cause) and entry.name not in history.undone:
            found[place] = cause
    return found


def map_roots(entries: Iterable[HistoryEntry]) -> dict[str, HistoryEntry]:
    """Returns, by the UID of each deleted object, the deletion that began its cascade."""
    cascades = Cascades(entries)
    roots = {}
    for root in cascades.roots:
        for entry in cascades.expand([root]):
            roots[entry.uid] = root
    return roots


def _list_operated_groups(place: ObjectLocation, document: JsonObject) -> set[str]:
    """The API groups that a role names, and in which it may write. It is empty for other objects."""
    groups: set[str] = set()
    if place.group == RBAC:
        for rule in get_list(document, "rules"):
            if any(verb not in _READING_VERBS for verb in get_list(rule, "verbs")):
                groups.update(map(str, get_list(rule, "apiGroups")))
    return groups


def _list_needed_names(step: UndoStep, document: JsonObject, kinds: Kinds) -> Iterator[str]:
    """Yields the display names of the object's role, classes and CRD."""
    for need in list_needs(step, kinds):
        if need.relation in (Relation.PODS, Relation.ROLE):
            yield need.place.key
    for field, resource in _CLASS_FIELDS.items():
        if name := get_string(document, "spec", field):
            yield f"{resource} {name}"
    yield f"{DEFINITIONS} {step.place.qualified_resource}"


def _list_bound_accounts(place: ObjectLocation, document: JsonObject) -> Iterator[str]:
    """Yields their display names."""
    if place.group != RBAC:
        return
    for subject in get_list(document, "subjects"):
        if get_string(subject, "kind") == "ServiceAccount":
            namespace = get_string(subject, "namespace")
            yield f"serviceaccounts {namespace}/{get_string(subject, 'name')}"
