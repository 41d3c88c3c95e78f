"""Reads the deletion records: ConfigMaps in Countersign's own namespace, which the operator writes.

Agents may not write in this namespace. Otherwise an agent could change a record, and `undo` would
create its objects with a person's permissions.
"""

import base64
import zlib
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from enum import Enum, auto
from functools import partial
from typing import NamedTuple

from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_UNDO,
    ANNOTATION_UNDONE,
    ANNOTATION_UNUSED,
    LABEL_KEPT,
    OWN_WORK_PREFIX,
    RELEASED_PREFIX,
)
from countersign.cli.kubectl import (
    NOT_INSTALLED,
    KubectlClient,
    KubectlError,
    list_objects,
    run_concurrently,
)
from countersign.features.undo.cli.read.claims import is_bound
from countersign.features.undo.cli.read.live import get_existing_objects, read_volumes
from countersign.features.undo.history.approved_deletions import (
    ApprovedDeletionScope,
    parse_deletion_scope,
)
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS, is_custom_resource_group
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
    parse_json,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.titles import format_target


class RecordKind(Enum):
    APPROVED = auto()
    OWN_WORK = auto()
    RELEASED = auto()
    """`retainVolumes: Always` retains the record's one volume, whoever deleted its PVC."""


class RecordedVolume(NamedTuple):
    name: str
    claim: str
    """The deleted PVC, as NAMESPACE/NAME."""
    size: str
    uid: str
    """That of the deleted PVC."""
    policy: str


class DeletionRecord(NamedTuple):
    name: str
    own_namespace: str
    kind: RecordKind
    target: ObjectLocation
    """What was deleted. Its version is not known."""
    target_uid: str
    target_description: str
    """Such as `namespace payments`."""
    requester: str
    signers: Sequence[str]
    approved: datetime
    """For own work, when the volume was retained. For a released volume, when its PVC was gone."""
    until: datetime
    volumes: Sequence[RecordedVolume]
    scope: ApprovedDeletionScope | None
    """Which history entries belong to the deletion."""
    packed_manifests: str
    namespace_metadata: JsonObject
    inventory: str
    """See features/undo/history/inventory.py."""
    lost: Sequence[str]
    """The operator's messages about what the history did not record."""
    kinds_not_copied: Sequence[str]
    omitted: Sequence[str] | None
    """What was too large to be saved of the PVC and its namespace. Older versions do not say."""
    restoring_into: Sequence[str]
    """The UIDs of the namespaces into which `undo` is already restoring the data."""
    is_undone: bool
    is_discarded: bool
    is_unused: bool
    is_saved_before_trigger: bool
    """Whether the target is a PVC that was saved before an update made another tool delete it."""

    @property
    def is_namespace(self) -> bool:
        return self.target.qualified_resource == "namespaces"

    @property
    def display_name(self) -> str:
        """The name that users type: `payments`, or `payments/data` for an object in a namespace."""
        return self.target.namespaced_name

    @property
    def volume_names(self) -> list[str]:
        return [each.name for each in self.volumes]

    @property
    def namespaces(self) -> list[str]:
        """A cluster-scoped owner may have PVCs in several namespaces."""
        found = {each.claim.partition("/")[0] for each in self.volumes}
        return sorted({*found, self.target.effective_namespace} - {""})

    def includes(self, entry: HistoryEntry) -> bool:
        is_in_scope = self.scope is not None and self.scope.includes_history_entry(entry)
        return is_in_scope or entry.name == self.name

    def has_released_volume(self, volumes: Mapping[str, JsonObject]) -> bool:
        return any(name in volumes and not is_bound(volumes[name]) for name in self.volume_names)

    def unpack_objects(self) -> list[RecordedChange]:
        """The saved PVCs. A record from an earlier version also contains other kinds."""
        if not self.packed_manifests:
            return []
        unpacked = zlib.decompress(base64.b64decode(self.packed_manifests), 16 + zlib.MAX_WBITS)
        return list(map(self._build_change, parse_json(unpacked)))

    def unpack_claims(self) -> list[RecordedChange]:
        return [each for each in self.unpack_objects() if each.entry.place.resource == CLAIMS]

    def unpack_namespace(self) -> RecordedChange | None:
        if not self.namespace_metadata:
            return None
        metadata = {**self.namespace_metadata, "name": self.target.effective_namespace}
        return self._build_change({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})

    def _build_change(self, manifest: JsonObject) -> RecordedChange:
        group, _, version = get_string(manifest, "apiVersion").rpartition("/")
        kind = get_string(manifest, "kind").lower()
        resource = f"{kind}es" if kind.endswith("s") else f"{kind}s"
        namespace_uid = get_string(self.namespace_metadata, "uid")
        if self.is_namespace:
            namespace_uid = self.target_uid
        elif resource not in (CLAIMS, "namespaces"):
            resource = self.target.resource
        place = ObjectLocation(
            group, version, resource, get_namespace(manifest), get_name(manifest)
        )
        at = self.approved
        entry = HistoryEntry(self.name, at, at, DELETE, place, namespace_uid=namespace_uid)
        return RecordedChange(entry, {"object": manifest}, is_from_operator=True)


def list_deletion_records(cluster: KubectlClient) -> list[DeletionRecord]:
    """The records of retained deletions, newest first. Raises CountersignError."""
    # This binding names Countersign's namespace. Agents cannot change the binding, but they could
    # create a namespace with any name.
    binding = get_existing_objects(cluster, "clusterrolebindings", ["countersign-operator"])
    if not binding:
        raise CountersignError(NOT_INSTALLED)
    own_namespace = get_string(get_list(binding[0], "subjects")[0], "namespace")
    found = list_objects(
        cluster, "configmaps", f"--namespace={own_namespace}", f"--selector={LABEL_KEPT}=true"
    )
    return sorted(map(parse_deletion_record, found), key=lambda each: each.approved, reverse=True)


def parse_deletion_record(config_map: JsonObject) -> DeletionRecord:
    from countersign.api.retained_volumes import INVENTORY_KEY, LOST_KEY  # noqa: PLC0415  # Imported lazily for a fast start

    name = get_name(config_map)
    annotations = get_mapping(config_map, "metadata", "annotations")
    stored = parse_json(get_string(config_map, "data", "record"))
    target = get_mapping(stored, "target")
    scope = parse_deletion_scope(stored, is_approval_unused=ANNOTATION_UNUSED in annotations)
    kind = RecordKind.APPROVED
    if name.startswith(OWN_WORK_PREFIX):
        kind = RecordKind.OWN_WORK
    elif name.startswith(RELEASED_PREFIX):
        kind = RecordKind.RELEASED
    return DeletionRecord(
        name=name,
        own_namespace=get_namespace(config_map),
        kind=kind,
        target=ObjectLocation(*(get_string(target, each) for each in ObjectLocation._fields)),
        target_uid=get_string(target, "uid"),
        target_description=format_target(parse_change_request_view({"spec": stored}).target),
        requester=get_string(stored, "requester"),
        signers=get_list(stored, "signers"),
        approved=parse_time(get_string(stored, "approved")),
        until=parse_time(get_string(stored, "until")),
        volumes=[
            RecordedVolume(*(get_string(volume, each) for each in RecordedVolume._fields))
            for volume in get_list(stored, "volumes")
        ],
        scope=scope,
        packed_manifests=get_string(config_map, "binaryData", "objects.json.gz"),
        namespace_metadata=get_mapping(stored, "namespace"),
        inventory=get_string(config_map, "data", INVENTORY_KEY),
        lost=parse_json(get_string(config_map, "data", LOST_KEY) or "[]"),
        kinds_not_copied=() if scope else get_list(stored, "notCopied"),
        omitted=stored.get("omitted"),
        restoring_into=list(filter(None, get_string(annotations, ANNOTATION_UNDO).split(","))),
        is_undone=ANNOTATION_UNDONE in annotations,
        is_discarded=ANNOTATION_DISCARD in annotations,
        is_unused=ANNOTATION_UNUSED in annotations,
        is_saved_before_trigger=bool(stored.get("savedBeforeTrigger")),
    )


def read_volumes_of(
    cluster: KubectlClient, records: Iterable[DeletionRecord]
) -> Mapping[str, JsonObject]:
    return read_volumes(cluster, (name for each in records for name in each.volume_names))


def read_targets(cluster: KubectlClient, records: Iterable[DeletionRecord]) -> list[JsonObject]:
    """The objects that have the targets' names, except custom resources that the user may not read.

    So somebody with the role `countersign-undo` can restore the PVCs of such a target. Never
    conclude from the result that something may be deleted. Raises KubectlError.
    """
    names: dict[ObjectLocation, list[str]] = {}
    for record in records:
        names.setdefault(record.target._replace(name=""), []).append(record.target.name)

    def read(kind: ObjectLocation) -> Sequence[JsonObject]:
        try:
            return get_existing_objects(
                cluster, kind.qualified_resource, names[kind], kind.namespace
            )
        except KubectlError as error:
            if error.is_forbidden and is_custom_resource_group(kind.group):
                return ()
            raise

    found = run_concurrently(*(partial(read, kind) for kind in names))
    return [each for some in found for each in some]
