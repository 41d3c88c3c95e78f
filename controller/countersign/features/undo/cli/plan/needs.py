"""Says which other objects a restored object needs in order to work.

For example, a Deployment needs the Secrets that its pods mount, and a custom resource its CRD.
Start with `list_needs`, which applies each rule in `_RULES`. A rule looks at one object, and names
others. absent.py then checks whether those exist.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from enum import Enum, auto
from typing import Final, NamedTuple, Protocol

from countersign.api.ephemeral import PUBLISHED_CONFIG_MAPS, RECREATED_BY_CONTROLLERS
from countersign.api.helm_storage import (
    UNPARSED,
    Reference,
    ReleaseTooLargeError,
    list_manifest,
    parse_revision_name,
)
from countersign.api.names import RBAC
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import get_pod_spec
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS, would_creation_start_backup_or_job
from countersign.features.undo.history.validation import is_valid_place
from countersign.kube.document import JsonObject, get_list, get_mapping, get_name, get_string


class Relation(Enum):
    """How an object needs another."""

    PODS = auto()
    OWNER = auto()
    RELEASE = auto()
    DEFINITION = auto()
    """The object needs its own CRD, or that of its owner."""
    ROLE = auto()
    ENDPOINTS = auto()
    """`Need.place` is the Service's Endpoints, but one of its EndpointSlices will do too."""


class Need(NamedTuple):
    """The fact that the object at `needed_by` needs the one at `place`."""

    place: ObjectLocation
    needed_by: ObjectLocation
    relation: Relation
    is_required: bool = True
    """Whether the absence of the needed object is a failure, as opposed to a warning."""
    revision: ObjectLocation | None = None
    """The Helm revision that lists the needed object, unless `needed_by` is that revision."""
    uid: str = ""
    """The UID that an owner had. A copy with another UID is not that owner's."""

    @property
    def release(self) -> str:
        """The Helm release whose manifest lists the needed object, or ""."""
        if self.relation is not Relation.RELEASE:
            return ""
        return parse_revision_name(self.revision or self.needed_by).release


class Kinds(Protocol):
    """Looks up the kinds that the API server serves. read/kinds.py explains the methods."""

    def locate(self, api_version: str, kind: str, namespace: str, name: str) -> ObjectLocation: ...

    def serves(self, place: ObjectLocation) -> bool: ...

    def knows_plural(self, place: ObjectLocation) -> bool: ...


class _Target(NamedTuple):
    """A needed object, as a rule names it."""

    place: ObjectLocation
    is_required: bool


type _Targets = Iterator[_Target]
type _Rule = Callable[[ObjectLocation, JsonObject, Kinds], _Targets]

_JOBS: Final = "jobs.batch"
_WORKLOADS: Final = (
    "cronjobs.batch",
    "daemonsets.apps",
    "deployments.apps",
    _JOBS,
    "replicasets.apps",
    "replicationcontrollers",
    "statefulsets.apps",
)
# Each row has the path to a reference, the field that holds the name, and the named resource.
_VOLUME_REFERENCES: Final = (
    (("configMap",), "name", "configmaps"),
    (("secret",), "secretName", "secrets"),
    (("secret",), "name", "secrets"),  # in a projected volume
    (("persistentVolumeClaim",), "claimName", CLAIMS),
    (("csi", "nodePublishSecretRef"), "name", "secrets"),
    (("azureFile",), "secretName", "secrets"),
)
_VARIABLE_REFERENCES: Final = (
    (("configMapRef",), "name", "configmaps"),
    (("secretRef",), "name", "secrets"),
    (("valueFrom", "configMapKeyRef"), "name", "configmaps"),
    (("valueFrom", "secretKeyRef"), "name", "secrets"),
)
_IN_EVERY_NAMESPACE: Final = (
    ("serviceaccounts", "default"),
    *(("configmaps", name) for name in PUBLISHED_CONFIG_MAPS),
)
_CLASSES: Final = {
    "priorityClassName": ObjectLocation("scheduling.k8s.io", "v1", "priorityclasses", "", ""),
    "runtimeClassName": ObjectLocation("node.k8s.io", "v1", "runtimeclasses", "", ""),
}
_RESOURCE_CLAIMS: Final = {
    "resourceClaimName": "ResourceClaim",
    "resourceClaimTemplateName": "ResourceClaimTemplate",
}
_DEFINITIONS: Final = ObjectLocation(
    "apiextensions.k8s.io", "v1", "customresourcedefinitions", "", ""
)


def list_needs_of_pods(place: ObjectLocation, workload: JsonObject, kinds: Kinds) -> _Targets:
    if place.qualified_resource not in _WORKLOADS:
        return
    pod = get_pod_spec(workload)
    starts_pods = place.qualified_resource != _JOBS  # A Job is restored as suspended.
    claim_templates = [get_name(pvc) for pvc in get_list(workload, "spec", "volumeClaimTemplates")]
    for needed in _list_pod_references(place, pod, claim_templates):
        if (needed.resource, needed.name) not in _IN_EVERY_NAMESPACE:
            yield _Target(needed, is_required=starts_pods)
    for field, kind in _CLASSES.items():
        yield _Target(kind._replace(name=get_string(pod, field)), is_required=starts_pods)
    for claim in get_list(pod, "resourceClaims"):
        for field, kind_name in _RESOURCE_CLAIMS.items():
            if name := get_string(claim, field):
                needed = kinds.locate("resource.k8s.io/v1", kind_name, place.namespace, name)
                yield _Target(needed, is_required=starts_pods)
    for secret in get_list(pod, "imagePullSecrets"):  # The node may have credentials of its own.
        needed = _locate_beside(place, "secrets", get_string(secret, "name"))
        yield _Target(needed, is_required=False)


def _list_pod_references(
    place: ObjectLocation, pod: JsonObject, claim_templates: Sequence[str]
) -> Iterator[ObjectLocation]:
    """Yields each object without which a pod of the workload at `place` does not start.

    A StatefulSet replaces the volumes that have the names of its `claim_templates`.
    """
    yield _locate_beside(place, "serviceaccounts", get_string(pod, "serviceAccountName"))
    volumes = []
    for volume in get_list(pod, "volumes"):
        if get_string(volume, "name") not in claim_templates:
            volumes += [volume, *get_list(volume, "projected", "sources")]
    variables = []
    for container in (*get_list(pod, "initContainers"), *get_list(pod, "containers")):
        variables += [*get_list(container, "env"), *get_list(container, "envFrom")]
    for sources, references in ((volumes, _VOLUME_REFERENCES), (variables, _VARIABLE_REFERENCES)):
        for source in sources:
            for path, field, resource in references:
                reference = get_mapping(source, *path)
                if reference and not reference.get("optional"):
                    yield _locate_beside(place, resource, get_string(reference, field))


def _list_owners(place: ObjectLocation, document: JsonObject, kinds: Kinds) -> _Targets:
    for owner in get_list(document, "metadata", "ownerReferences"):
        yield _locate_owner(place, owner, kinds)


def _locate_owner(place: ObjectLocation, owner: JsonObject, kinds: Kinds) -> _Target:
    api_version = get_string(owner, "apiVersion")
    reference = Reference(api_version, get_string(owner, "kind"), "", get_string(owner, "name"))
    return _locate_reference(place, reference, kinds)


def _list_objects_of_release(place: ObjectLocation, revision: JsonObject, kinds: Kinds) -> _Targets:
    """Yields the objects in the manifest of a Helm revision, if that revision is deployed.

    The objects of any other revision may have been deleted on purpose, or may never have existed.
    """
    is_deployed = get_string(revision, "metadata", "labels", "status") == "deployed"
    if is_deployed and parse_revision_name(place).revision:
        with suppress(ReleaseTooLargeError):  # absent.py names it as not checked.
            yield from locate_manifest(place, revision, kinds)


def locate_manifest(place: ObjectLocation, revision: JsonObject, kinds: Kinds) -> _Targets:
    """Yields the objects in a Helm revision's manifest. Raises ReleaseTooLargeError."""
    for reference in list_manifest(place, revision):
        if reference != UNPARSED:
            yield _locate_reference(place, reference, kinds)


def _list_definitions(place: ObjectLocation, document: JsonObject, kinds: Kinds) -> _Targets:
    """Yields the CRDs of the object and its owners, unless the API server serves their kinds."""
    itself = _Target(place, is_required=True)
    for instance, is_required in (itself, *_list_owners(place, document, kinds)):
        if "." in instance.group and kinds.knows_plural(instance) and not kinds.serves(instance):
            yield _Target(_DEFINITIONS._replace(name=instance.qualified_resource), is_required)


def _list_cluster_role(place: ObjectLocation, binding: JsonObject, _: Kinds) -> _Targets:
    """Yields a binding's ClusterRole as optional: charts also bind roles that a cluster lacks."""
    if place.group == RBAC and get_string(binding, "roleRef", "kind") == "ClusterRole":
        name = get_string(binding, "roleRef", "name")
        yield _Target(ObjectLocation(RBAC, "v1", "clusterroles", "", name), is_required=False)


def _list_endpoints(place: ObjectLocation, service: JsonObject, _: Kinds) -> _Targets:
    """Yields the Endpoints of a Service without a selector, which Kubernetes does not create."""
    if place.qualified_resource != "services" or get_mapping(service, "spec", "selector"):
        return
    # Some headless Services exist only to give a StatefulSet's pods a domain.
    if address := get_string(service, "spec", "clusterIP"):
        yield _Target(place._replace(resource="endpoints"), is_required=address != "None")


_RULES: Final[dict[Relation, _Rule]] = {
    Relation.PODS: list_needs_of_pods,
    Relation.OWNER: _list_owners,
    Relation.RELEASE: _list_objects_of_release,
    Relation.DEFINITION: _list_definitions,
    Relation.ROLE: _list_cluster_role,
    Relation.ENDPOINTS: _list_endpoints,
}


def list_needs(step: UndoStep, kinds: Kinds) -> list[Need]:
    """Returns what the object needs after the undo. For a revert, only the added needs count."""
    needs = _apply_rules(step.place, get_resulting_object(step), kinds)
    if step.action is UndoAction.REVERT:
        unchanged = set(_apply_rules(step.place, step.live, kinds))
        return [need for need in needs if need not in unchanged]
    if is_disk_alone(step):
        return [need._replace(is_required=False) for need in needs]
    return needs


def list_needs_of_members(
    members: Sequence[ObjectLocation], place: ObjectLocation, revision: JsonObject, kinds: Kinds
) -> list[Need]:
    """Returns what the restored `members` of a Helm release need: the objects in its manifest.

    `revision` is the release's live revision, at `place`. The first member that its manifest lists
    gets all the needs. An unlisted member has left the release. Raises ReleaseTooLargeError.
    """
    listed = dict(locate_manifest(place, revision, kinds))
    names = {needed.key for needed in listed}
    member = next((member for member in members if member.key in names), None)
    if member is None:
        return []
    return [
        Need(needed, member, Relation.RELEASE, is_required=is_required, revision=place)
        for needed, is_required in listed.items()
        if is_valid_place(needed)
    ]


def is_disk_alone(step: UndoStep) -> bool:
    """Whether the step restores a PVC by itself, from the copy that was saved with its disk.

    A disk can be retained although the history has recorded nothing, so the PVC's absent owner is
    only a warning. If the PVC is in the plan for another restored object, its owner is required.
    """
    is_saved = step.is_claim and all(change.is_from_operator for change in step.deletions)
    return is_saved and step.reason is not JoinReason.DISK_OF_OBJECT


def get_resulting_object(step: UndoStep) -> JsonObject:
    """Returns the object as it will be after the undo.

    It is empty if the step restores nothing, and no earlier run has restored its object.
    """
    if step.writes and step.wanted:
        return step.wanted
    is_back = step.action in (UndoAction.NOTHING, UndoAction.FINISH) and step.live
    if not (is_back and step.deletions):
        return {}
    if get_list(step.live, "metadata", "ownerReferences"):
        return step.live
    # An earlier run left out the references to absent owners. Put them back, so that those owners
    # still count as needs.
    owners = get_list(step.deletions[-1].body, "object", "metadata", "ownerReferences")
    return {**step.live, "metadata": {**step.live["metadata"], "ownerReferences": owners}}


def _apply_rules(place: ObjectLocation, document: JsonObject, kinds: Kinds) -> list[Need]:
    if not document:
        return []
    owners = get_list(document, "metadata", "ownerReferences")
    uids = {_locate_owner(place, owner, kinds).place: get_string(owner, "uid") for owner in owners}
    needs = []
    for relation, rule in _RULES.items():
        for needed, is_required in rule(place, document, kinds):
            # A forged or malformed name must not become part of a URL.
            if is_valid_place(needed):
                uid = uids[needed] if relation is Relation.OWNER else ""
                needs.append(Need(needed, place, relation, is_required=is_required, uid=uid))
    return list(dict.fromkeys(needs))


def _locate_beside(place: ObjectLocation, resource: str, name: str) -> ObjectLocation:
    return ObjectLocation("", "v1", resource, place.namespace, name)


def _locate_reference(place: ObjectLocation, reference: Reference, kinds: Kinds) -> _Target:
    """Locates the referenced object. It is optional if it runs once or is short-lived, as a Job."""
    namespace = reference.namespace or place.namespace
    needed = kinds.locate(reference.api_version, reference.kind, namespace, reference.name)
    is_short_lived = needed.qualified_resource in RECREATED_BY_CONTROLLERS
    is_optional = is_short_lived or would_creation_start_backup_or_job(needed)
    return _Target(needed, is_required=not is_optional)
