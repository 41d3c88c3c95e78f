"""Decides whether a deleted cluster-scoped object belongs to the application that a plan restores.

For example, `helm uninstall` also deletes a chart's ClusterRoles, which should return with it.

A tenant can write anything into their namespace, Helm's manifests included. So an object there
never pulls in a cluster-scoped one just by naming it. A cluster-scoped object belongs if Kubernetes
deleted it with a restored owner. It also belongs if it was deleted within five minutes of a
restored object, and one of these holds:

- its own Helm annotations name the restored object's release;
- it calls a restored Service;
- the same user deleted both, and it binds a restored ServiceAccount;
- the same user deleted both, and the restored object uses it. An object uses its role, class and
  CRD. A role uses the ClusterRoles that it aggregates, and the CRDs of API groups it may write to.

Even then it stays deleted if another person has deleted it (`select_deletions_by_others`).
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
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
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.cascades import is_by_controller, list_deletions_not_by_undo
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
"""The fields of a `spec` that name a class, each with the resource of that class.

needs.py does not require these classes: an object may work although its class does not exist.
"""
_READING_VERBS: Final = ("get", "list", "watch")
_CLUSTER_ROLES: Final = f"clusterroles.{RBAC}"
_AGGREGATES: Final = "aggregates"
"""The key that links every deleted ClusterRole with every restored aggregated one."""


class Link(NamedTuple):
    """A possible connection between a deleted cluster-scoped object and a restored object.

    The two are matched by `key`. For example, a webhook configuration that calls the Service
    shop/web has a link with the key "is services shop/web", and that Service's step has this key.
    """

    reason: NoteReason
    key: str


def list_links(deletion: RecordedChange) -> Iterator[Link]:
    """Yields the links of a deleted object. The plan shows the reason of the first that holds."""
    place = deletion.entry.place
    document = get_mapping(deletion.body, "object")
    for uid in deletion.entry.owners:
        yield Link(NoteReason.WENT_WITH, f"uid {uid}")
    yield Link(NoteReason.IN_RELEASE, f"release {get_annotated_release(document)}")
    for callback in list_callbacks(place, document):
        yield Link(NoteReason.CALLS, f"is {callback.service.key}")
    for account in _list_bound_accounts(place, document):
        yield Link(NoteReason.BINDS, f"is {account}")
    yield Link(NoteReason.USED_BY, f"needs {place.key}")
    if place.qualified_resource == DEFINITIONS:
        _, _, api_group = place.name.partition(".")
        yield Link(NoteReason.USED_BY, f"operates {api_group}")
    elif place.qualified_resource == _CLUSTER_ROLES:
        yield Link(NoteReason.USED_BY, _AGGREGATES)


def _list_keys(step: UndoStep, kinds: Kinds) -> Iterator[str]:
    """Yields the keys by which a `Link` can match the step's object."""
    document = get_resulting_object(step)
    yield f"uid {step.deletions[-1].entry.uid}"
    yield f"is {step.place.key}"
    # A tenant could annotate an object with the release of another namespace, which does not count.
    if step.release.startswith(f"{step.place.namespace}/"):
        yield f"release {step.release}"
    for key in _list_needed_keys(step, document, kinds):
        yield f"needs {key}"
    for group in _list_operated_groups(step.place, document):
        yield f"operates {group}"
    if step.place.qualified_resource == _CLUSTER_ROLES and get_mapping(document, "aggregationRule"):
        yield _AGGREGATES


class Application:
    """The deleted objects that some steps restore, or that an earlier run has restored.

    `absent` has the objects that they need, and that do not exist.
    """

    def __init__(
        self, steps: Sequence[UndoStep], absent: Collection[ObjectLocation], kinds: Kinds
    ) -> None:
        self._absent = {place.key for place in absent}
        self._steps = steps
        self._kinds = kinds
        # A namespace's contents are deleted by Kubernetes, for whoever deleted the namespace.
        self._roots = map_roots(step.deletions[-1].entry for step in steps)

    @cached_property
    def steps_by_key(self) -> Mapping[str, Sequence[UndoStep]]:
        by_key = defaultdict(list)
        for step in self._steps:
            for key in _list_keys(step, self._kinds):
                by_key[key].append(step)
        return by_key

    def explain_membership(self, deletion: RecordedChange) -> StepNote | None:
        """Returns why the deleted object belongs to the application, or None if it does not."""
        for link in list_links(deletion):
            for step in self.steps_by_key.get(link.key, ()):
                if link.reason is NoteReason.WENT_WITH:
                    if is_collected_with(deletion.entry, step.deletions[-1].entry):
                        return link.reason.of(step.place)
                elif self._holds(link, deletion, step):
                    return link.reason.of(step.place, step.release)
        return None

    def _holds(self, link: Link, deletion: RecordedChange, step: UndoStep) -> bool:
        """Whether a link whose key matches the step also meets this module's other conditions."""
        # Naming the same release is not enough. Either the step restores a revision (Helm's Secret
        # for the release), or the restored objects need the deleted object and lack it.
        is_lacking = deletion.entry.place.key in self._absent
        if link.reason is NoteReason.IN_RELEASE and not (step.revision or is_lacking):
            return False
        document = get_mapping(deletion.body, "object")
        if link.key == _AGGREGATES and not aggregates(get_resulting_object(step), document):
            return False
        return self._went_together(deletion.entry, step, link)

    def _went_together(self, deletion: HistoryEntry, step: UndoStep, link: Link) -> bool:
        """Whether `deletion` was within five minutes of the step's deletion, or of its root."""
        needs_same_user = link.reason in (NoteReason.BINDS, NoteReason.USED_BY)
        restored = step.deletions[-1].entry
        for entry in (restored, self._roots.get(restored.uid, restored)):
            is_same_user = not deletion.is_by_kubernetes and deletion.username == entry.username
            is_near = abs(deletion.at - entry.at) <= LONGEST_PRUNE
            if is_near and (is_same_user or not needs_same_user):
                return True
        return False


def map_deletions_by_people(history: History) -> dict[ObjectLocation, HistoryEntry]:
    """Maps each cluster-scoped object to its last deletion, if a person or an agent made it.

    If a controller deleted the object, the root of its cascade counts instead, such as a person's
    deletion of its owner. Undone deletions are left out.
    """
    entries = history.list_entries(build_scope([CLUSTER_SCOPE]))
    roots = map_roots(entries)
    deletions = sorted(list_deletions_not_by_undo(Cascades(entries)), key=lambda entry: entry.at)
    latest = {entry.place: entry for entry in deletions}  # Later deletions overwrite earlier ones.
    by_people = {}
    for place, entry in latest.items():
        cause = roots.get(entry.uid, entry) if is_by_controller(entry) else entry
        if not is_by_controller(cause) and entry.name not in history.undone:
            by_people[place] = cause
    return by_people


def select_deletions_by_others(
    deletions: Mapping[ObjectLocation, HistoryEntry], changes: Iterable[RecordedChange]
) -> dict[ObjectLocation, HistoryEntry]:
    """Returns the deletions by people who made none of the selected changes.

    These may have been on purpose, as when a security engineer revokes a binding in an incident.
    """
    requesters: set[str] = set()  # Usernames, and the names of agents (`entry.author`)
    for change in changes:
        if change.selected and not change.entry.is_by_kubernetes:
            requesters.update((change.entry.username, change.entry.author))
    if not requesters:  # Kubernetes made them all, for somebody unknown.
        return {}
    return {
        place: cause
        for place, cause in deletions.items()
        if requesters.isdisjoint((cause.username, cause.author))
    }


def map_roots(entries: Iterable[HistoryEntry]) -> dict[str, HistoryEntry]:
    """Returns, by the UID of each deleted object, the deletion that began its cascade."""
    cascades = Cascades(entries)
    roots = {}
    for root in cascades.roots:
        for entry in cascades.expand([root]):
            roots[entry.uid] = root
    return roots


def _list_operated_groups(place: ObjectLocation, document: JsonObject) -> set[str]:
    """Returns the API groups in which a role may write, or none if the object is not a role."""
    groups: set[str] = set()
    if place.group == RBAC:
        for rule in get_list(document, "rules"):
            if any(verb not in _READING_VERBS for verb in get_list(rule, "verbs")):
                groups.update(map(str, get_list(rule, "apiGroups")))
    return groups


def _list_needed_keys(step: UndoStep, document: JsonObject, kinds: Kinds) -> Iterator[str]:
    """Yields the `ObjectLocation.key` of the object's role, classes, CRD and its pods' needs."""
    for need in list_needs(step, kinds):
        if need.relation in (Relation.PODS, Relation.ROLE):
            yield need.place.key
    for field, resource in _CLASS_FIELDS.items():
        if name := get_string(document, "spec", field):
            yield f"{resource} {name}"
    yield f"{DEFINITIONS} {step.place.qualified_resource}"


def _list_bound_accounts(place: ObjectLocation, document: JsonObject) -> Iterator[str]:
    """Yields the `ObjectLocation.key` of each ServiceAccount among a binding's subjects."""
    if place.group != RBAC:
        return
    for subject in get_list(document, "subjects"):
        if get_string(subject, "kind") == "ServiceAccount":
            namespace = get_string(subject, "namespace")
            yield f"serviceaccounts {namespace}/{get_string(subject, 'name')}"
