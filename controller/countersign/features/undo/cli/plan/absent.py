"""Finds what restored objects need, and would still lack after the undo.

A *need* is an object that another one depends on (needs.py), such as the Secret that a Deployment
mounts, or an object that its Helm release lists. A need is *unmet* if that object is neither in the
cluster nor in the plan. A *revision* is the Secret or ConfigMap in which Helm stores one version of
a release, with the manifest that lists its objects.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from types import MappingProxyType
from typing import NamedTuple

from countersign.api.helm_storage import (
    UNPARSED,
    ReleaseTooLargeError,
    list_manifest,
    parse_revision_name,
)
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.plan.needs import (
    Need,
    Relation,
    get_resulting_object,
    is_disk_alone,
    list_needs,
    list_needs_of_members,
    locate_manifest,
)
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.backends import SERVICE_LABEL, SLICES
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.live import list_all_pages, try_reading_live_objects
from countersign.features.undo.cli.read.presence import Unreadable, is_deleted
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.validation import is_valid_place
from countersign.kube.document import JsonObject, get_name, get_string, is_terminating


class UnmetNeeds(NamedTuple):
    absent: Sequence[Need] = ()
    unreadable: Mapping[Need, Unreadable] = MappingProxyType({})
    unchecked: Sequence[ObjectLocation] = ()
    """The Helm revisions whose manifests exceed the limits, or cannot be parsed in full."""
    unstored: Sequence[str] = ()
    """The releases that restored objects name, and of which no revision was found."""
    present: Sequence[Need] = ()

    @property
    def failed(self) -> list[Need]:
        """The needs whose objects could not be read because of a server's error."""
        return [need for need, failure in self.unreadable.items() if not failure.is_denied]

    @property
    def is_anything_missing(self) -> bool:
        return any(need.is_required for need in self.absent)


class _Revision(NamedTuple):
    place: ObjectLocation
    document: JsonObject


def find_unmet_needs(kinds: ServedKinds, steps: Sequence[UndoStep], start: int = 0) -> UnmetNeeds:
    """Returns what the objects of `steps[start:]` would lack even if every step succeeded."""
    cluster = kinds.cluster
    needs = []
    for step in steps[start:]:
        needs += list_needs(step, kinds)
    revisions = [
        _Revision(step.place, get_resulting_object(step))
        for step in steps
        if parse_revision_name(step.place).revision
    ]
    unreadable = {}
    unstored = []
    # If the plan has no revision of a release, the live one says what its objects need.
    for release, members in _group_members(steps, start).items():
        try:
            latest = read_latest_revisions(cluster, release)
        except KubectlError as error:
            namespace, _, name = release.partition("/")
            place = ObjectLocation("", "v1", "secrets", namespace, f"sh.helm.release.v1.{name}.*")
            unreadable[Need(place, members[0], Relation.RELEASE)] = Unreadable(error)
            continue
        if not latest:
            unstored.append(release)
            continue
        current = latest[0]
        with suppress(ReleaseTooLargeError):  # It is reported as `unchecked` below.
            needs += list_needs_of_members(members, current.place, current.document, kinds)
        revisions += latest
    unmet = check_needs(cluster, _excuse_dropped_objects(needs, revisions, kinds), steps)
    return unmet._replace(
        unreadable={**unmet.unreadable, **unreadable},
        unchecked=sorted({revision.place for revision in revisions if _is_unchecked(*revision)}),
        unstored=unstored,
    )


def _group_members(steps: Sequence[UndoStep], start: int) -> dict[str, list[ObjectLocation]]:
    """Returns the restored objects of each Helm release of which no revision has a step.

    A PVC that returns alone, from the copy saved with its disk, does not need its release.
    """
    members: defaultdict[str, list[ObjectLocation]] = defaultdict(list)
    planned_releases = {step.release for step in steps if step.revision}
    for step in steps[start:]:
        is_member = step.release and step.release not in planned_releases
        is_restored_member = is_member and step.deletions and get_resulting_object(step)
        if is_restored_member and not is_disk_alone(step):
            members[step.release].append(step.place)
    return members


def _get_status(revision: JsonObject) -> str:
    return get_string(revision, "metadata", "labels", "status")


def _is_unchecked(place: ObjectLocation, revision: JsonObject) -> bool:
    """Whether a deployed or uninstalled revision is too large, or cannot be parsed in full.

    `uninstalling` counts too: helm.py resets this status, but not in a revision that is too large.
    """
    if _get_status(revision) not in ("deployed", "uninstalling", "uninstalled"):
        return False
    try:
        return UNPARSED in list_manifest(place, revision)
    except ReleaseTooLargeError:
        return True


def _excuse_dropped_objects(
    needs: Sequence[Need], revisions: Sequence[_Revision], kinds: ServedKinds
) -> list[Need]:
    """Makes a need optional if the release's latest revision has failed, and does not list it.

    For example, the upgrade to revision 2 deletes a ConfigMap that the chart has dropped, and then
    fails. Revision 1 stays `deployed` and lists the ConfigMap, but its absence is intended.
    """
    latest: dict[str, _Revision] = {}  # Higher revisions of a release overwrite lower ones.
    for revision in sorted(revisions, key=lambda revision: parse_revision_name(revision.place)):
        latest[parse_revision_name(revision.place).release] = revision
    still_listed = {}
    for release, (place, document) in latest.items():
        if _get_status(document) == "failed":
            with suppress(ReleaseTooLargeError):
                manifest = locate_manifest(place, document, kinds)
                still_listed[release] = {listed for listed, _ in manifest}
    checked = []
    for need in needs:
        is_dropped = need.release in still_listed and need.place not in still_listed[need.release]
        checked.append(need._replace(is_required=False) if is_dropped else need)
    return checked


def read_latest_revisions(cluster: KubectlClient, release: str) -> list[_Revision]:
    """Returns the current revision of the release NAMESPACE/NAME, and any failed ones after it.

    The current one is deployed, or was uninstalled with `--keep-history`. Raises KubectlError.
    """
    namespace, _, name = release.partition("/")
    for resource in ("secrets", "configmaps"):  # Helm's two storage drivers
        # The release's name comes from an annotation, so check that it gives a valid revision name.
        first = ObjectLocation("", "v1", resource, namespace, f"sh.helm.release.v1.{name}.v1")
        if not (parse_revision_name(first).release and namespace and is_valid_place(first)):
            return []
        selector = f"owner=helm,name={name},status in (deployed,uninstalled,failed)"
        revisions = []
        for revision in list_all_pages(cluster, first.collection_path, selector):
            place = first._replace(name=get_name(revision))
            if parse_revision_name(place).release == release:
                revisions.append(_Revision(place, revision))
        revisions.sort(key=lambda revision: parse_revision_name(revision.place))
        for index in reversed(range(len(revisions))):
            if _get_status(revisions[index].document) != "failed":
                return revisions[index:]
    return []


def check_needs(
    cluster: KubectlClient, needs: Sequence[Need], steps: Sequence[UndoStep]
) -> UnmetNeeds:
    """Sorts the needs by whether their objects are absent, unreadable or present.

    A need is left out, and its object is not read, if a step writes that object or has found it
    alive. So is one whose step has obstacles, since that step reports them itself. An object that a
    step deletes counts as absent.
    """
    deleted = set()
    settled = set()
    for step in steps:
        if step.action is UndoAction.DELETE:
            deleted.add(step.place.key)
        elif step.writes or step.obstacles or (step.live and not is_terminating(step.live)):
            settled.add(step.place.key)
    needs = [need for need in needs if need.place.key not in settled]
    live = try_reading_live_objects(cluster, {need.place for need in needs})
    absent = []
    unreadable = {}
    present = []
    for need in needs:
        presence = live[need.place]
        if need.place.key in deleted or is_deleted(presence):
            absent.append(need)
        elif isinstance(presence, Unreadable):
            unreadable[need] = presence
        else:
            present.append(need)
    return _accept_endpoint_slices(cluster, UnmetNeeds(absent, unreadable, present=present), steps)


def get_sliced_service(endpoint_slice: JsonObject) -> str:
    return get_string(endpoint_slice, "metadata", "labels", SERVICE_LABEL)


def _accept_endpoint_slices(
    cluster: KubectlClient, unmet: UnmetNeeds, steps: Sequence[UndoStep]
) -> UnmetNeeds:
    """Drops the need for Endpoints of each Service that has an EndpointSlice, or will get one."""
    endpoint_needs = {need for need in unmet.absent if need.relation is Relation.ENDPOINTS}
    services_with_slices = set()
    for step in steps:
        if step.writes and step.place.qualified_resource == SLICES.qualified_resource:
            services_with_slices.add((step.place.namespace, get_sliced_service(step.wanted)))
    failed_lists = {}
    for namespace in {need.place.namespace for need in endpoint_needs}:
        path = SLICES._replace(namespace=namespace).collection_path
        try:
            for endpoint_slice in list_all_pages(cluster, path):
                services_with_slices.add((namespace, get_sliced_service(endpoint_slice)))
        except KubectlError as error:
            failed_lists[namespace] = Unreadable(error)
    absent = []
    unreadable = dict(unmet.unreadable)
    for need in unmet.absent:
        if need not in endpoint_needs:
            absent.append(need)
        elif (need.place.namespace, need.place.name) in services_with_slices:
            continue
        elif need.place.namespace in failed_lists:
            unreadable[need] = failed_lists[need.place.namespace]
        else:
            absent.append(need)
    return unmet._replace(absent=absent, unreadable=unreadable)
