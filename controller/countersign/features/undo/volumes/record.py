"""The stored format of a deletion record, with its parser.

The operator writes it, and `undo` and `discard` annotate it. Both read it with the parser here, so
this module must import nothing that slows the plugin's start. Every later version must read this
format (docs/reference/retained-volumes.md).
"""

import base64
import zlib
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from enum import Enum, auto
from types import MappingProxyType
from typing import TYPE_CHECKING, Final, NamedTuple

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.history import RECORD_KEY
from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_REVOKED,
    ANNOTATION_UNDO,
    ANNOTATION_UNDONE,
    ANNOTATION_UNUSED,
    OWN_WORK_PREFIX,
    RELEASED_PREFIX,
)
from countersign.features.undo.history.approved_deletions import (
    ApprovedDeletionScope,
    parse_deletion_scope,
)
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
    get_string_map,
    get_uid,
    parse_json,
)
from countersign.kube.times import parse_time, render_time
from countersign.presentation.request_view import TargetView
from countersign.presentation.titles import format_target

if TYPE_CHECKING:
    from countersign.api.retained_volumes import Volume

# The keys of the ConfigMap.
INVENTORY_KEY: Final = "inventory"
LOST_KEY: Final = "lost"
OBJECTS_KEY: Final = "objects.json.gz"

UNKNOWN_REQUESTER: Final = "unknown"
"""The requester of a released volume. Nobody has seen who deleted its PVC."""

_UNDO_GRACE_PERIOD: Final = timedelta(days=1)
_LISTS: Final = {
    "volumes": dict,
    **dict.fromkeys(("signers", "owners", "omitted", "notCopied", "uids", LOST_KEY), str),
}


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
    """The UID of the deleted PVC."""
    policy: str
    """The reclaim policy that the volume had before."""


class DeletionRecord(NamedTuple):
    name: str
    target: ObjectLocation
    """What was deleted. Its version is not stored."""
    target_uid: str
    requester: str
    approved: datetime
    """When the operator retained the data or, for a released volume, when its PVC was gone."""
    until: datetime
    volumes: Sequence[RecordedVolume]
    signers: Sequence[str] = ()
    scope: ApprovedDeletionScope | None = None
    """Which history entries belong to an approved deletion."""
    owners: Sequence[str] = ()
    """For own work, the UIDs of the PVC's owners."""
    omitted: Sequence[str] | None = ()
    """What was too large to be saved of the PVC and its namespace.

    It is None for a record without the key `omitted`, which does not say what its copies lack.
    """
    is_saved_before_trigger: bool = False
    """Whether the target is a PVC that was saved before an update made another tool delete it."""
    inventory: str = ""
    """The objects that the approved deletion was going to remove (history/inventory.py)."""

    # Only a stored record has the following fields.
    uid: str = ""
    own_namespace: str = ""
    packed_manifests: str = ""
    namespace_metadata: JsonObject = MappingProxyType({})
    lost: Sequence[str] = ()
    """The operator's messages about what the history did not record."""
    awaits_check: bool = False
    """Whether the operator has yet to compare the inventory with the history, and to set `lost`."""
    kinds_not_copied: Sequence[str] = ()
    restoring_into: Sequence[str] = ()
    """The UIDs of the namespaces into which `undo` restores the data."""
    undone_at: datetime | None = None
    is_discarded: bool = False
    """Whether a person has asked the operator to delete the retained data now."""
    is_revoked: bool = False
    """Whether `undo` has reverted a deletion under this approval, which ends the approval."""
    is_unused: bool = False
    """Whether the approval of a namespace's deletion ended while the namespace still existed."""

    @property
    def kind(self) -> RecordKind:
        if self.name.startswith(OWN_WORK_PREFIX):
            return RecordKind.OWN_WORK
        if self.name.startswith(RELEASED_PREFIX):
            return RecordKind.RELEASED
        return RecordKind.APPROVED

    @property
    def is_undone(self) -> bool:
        return self.undone_at is not None

    @property
    def is_namespace(self) -> bool:
        return self.target.qualified_resource == "namespaces"

    @property
    def display_name(self) -> str:
        """The name that users type: `payments`, or `payments/data` for an object in a namespace."""
        return self.target.namespaced_name

    @property
    def target_description(self) -> str:
        """The target as messages name it, such as `namespace payments`."""
        group, _, resource, namespace, name = self.target
        return format_target(TargetView(group, resource, "", namespace, " ".join(name.split())))

    @property
    def volume_names(self) -> list[str]:
        return [volume.name for volume in self.volumes]

    @property
    def namespaces(self) -> list[str]:
        """The namespaces of the target and its PVCs. A cluster-scoped owner may have several."""
        found = {volume.claim.partition("/")[0] for volume in self.volumes}
        return sorted({*found, self.target.effective_namespace} - {""})

    def has_ended(self, now: datetime) -> bool:
        """Whether the retention is over: at `until`, or a day later while an undo is unfinished."""
        if self.restoring_into and not self.is_undone:
            return now - _UNDO_GRACE_PERIOD >= self.until
        return now >= self.until

    def includes(self, entry: HistoryEntry) -> bool:
        """Whether the entry belongs to this deletion, or was built from a copy in this record."""
        is_in_scope = self.scope is not None and self.scope.includes_history_entry(entry)
        return is_in_scope or entry.name == self.name

    def has_released_volume(self, volumes: Mapping[str, JsonObject]) -> bool:
        existing = [volumes[name] for name in self.volume_names if name in volumes]
        return any(get_string(volume, "status", "phase") != "Bound" for volume in existing)

    def unpack_objects(self) -> list[RecordedChange]:
        """The saved PVCs.

        An approved deletion's record without the key `history` also contains other kinds: that
        format saved the deleted objects in the record, and not in the history.
        """
        return list(map(self._build_change, unpack_manifests(self.packed_manifests)))

    def unpack_claims(self) -> list[RecordedChange]:
        return [saved for saved in self.unpack_objects() if saved.entry.place.resource == CLAIMS]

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


def find_record_outlasting_discard(
    records: Sequence[DeletionRecord], volume: Volume, now: datetime
) -> DeletionRecord | None:
    """Returns a record that still needs the volume although another was discarded, or None.

    The operator then keeps the volume, and `discard` says so. Two kinds of record do not count:

    - That of own work, if the discarded deletion certainly includes the PVC. The two records then
      stand for one deletion. That is not certain for a custom resource, whose PVCs may survive it.
    - With `retainVolumes: Always`, one for an earlier PVC of the volume, since each has its record.
    """
    listing = [record for record in records if volume.name in record.volume_names]
    is_certain = any(
        record.is_discarded and record.target.group in BUILT_IN_GROUPS for record in listing
    )
    for record in listing:
        if record.is_discarded or record.is_unused or record.has_ended(now):
            continue
        if is_certain and record.kind is RecordKind.OWN_WORK:
            continue
        uids = [listed.uid for listed in record.volumes if listed.name == volume.name]
        if volume.advance is None or volume.claim_uid in ("", *uids):
            return record
    return None


def parse_deletion_record(config_map: JsonObject) -> DeletionRecord:
    """Parses a record. Raises ValueError for any malformed part, so no reader meets it later."""
    annotations = get_string_map(config_map, "metadata", "annotations")
    data = get_string_map(config_map, "data")
    stored = parse_json(data.get(RECORD_KEY, ""))
    lost = parse_json(data.get(LOST_KEY) or "[]")
    _check_lists({**get_mapping(stored, "history"), **get_mapping(stored), LOST_KEY: lost})
    packed_manifests = get_string(config_map, "binaryData", OBJECTS_KEY)
    unpack_manifests(packed_manifests)
    target = get_mapping(stored, "target")
    scope = parse_deletion_scope(stored, is_approval_unused=ANNOTATION_UNUSED in annotations)
    undone_at = None
    if ANNOTATION_UNDONE in annotations:
        undone_at = parse_time(annotations[ANNOTATION_UNDONE])
    return DeletionRecord(
        name=get_name(config_map),
        target=ObjectLocation(*(get_string(target, field) for field in ObjectLocation._fields)),
        target_uid=get_string(target, "uid"),
        requester=get_string(stored, "requester"),
        approved=parse_time(get_string(stored, "approved")),
        until=parse_time(get_string(stored, "until")),
        volumes=list(map(_parse_volume, get_list(stored, "volumes"))),
        signers=get_list(stored, "signers"),
        scope=scope,
        owners=get_list(stored, "owners"),
        omitted=stored.get("omitted"),
        is_saved_before_trigger=bool(stored.get("savedBeforeTrigger")),
        inventory=data.get(INVENTORY_KEY, ""),
        uid=get_uid(config_map),
        own_namespace=get_namespace(config_map),
        packed_manifests=packed_manifests,
        namespace_metadata=get_mapping(stored, "namespace"),
        lost=lost,
        awaits_check=INVENTORY_KEY in data and LOST_KEY not in data,
        kinds_not_copied=() if scope else get_list(stored, "notCopied"),
        restoring_into=annotations.get(ANNOTATION_UNDO, "").replace(",", " ").split(),
        undone_at=undone_at,
        is_discarded=annotations.get(ANNOTATION_DISCARD) == "true",
        is_revoked=ANNOTATION_REVOKED in annotations,
        is_unused=ANNOTATION_UNUSED in annotations,
    )


def _check_lists(fields: JsonObject) -> None:
    for name, item_type in _LISTS.items():
        items = fields.get(name, [])
        if not (isinstance(items, list) and all(isinstance(item, item_type) for item in items)):
            raise ValueError(f"its field {name} is not a valid list")


def _parse_volume(entry: JsonObject) -> RecordedVolume:
    return RecordedVolume(*(get_string(entry, field) for field in RecordedVolume._fields))


def unpack_manifests(packed: str) -> list[Json]:
    """Decodes the manifests stored under OBJECTS_KEY. Raises ValueError if they are damaged."""
    if not packed:
        return []
    try:
        return list(parse_json(zlib.decompress(base64.b64decode(packed), 16 + zlib.MAX_WBITS)))
    except (zlib.error, TypeError) as error:
        raise ValueError(f"{OBJECTS_KEY} is damaged") from error


def render_deletion_record(record: DeletionRecord) -> Json:
    """Returns the JSON for RECORD_KEY, to which `add_copies` adds the copy of the namespace."""
    target = {**record.target._asdict(), "uid": record.target_uid}
    del target["version"]
    stored: Json = {
        "target": target,
        "requester": record.requester,
        "signers": list(record.signers),
        "approved": render_time(record.approved),
        "until": render_time(record.until),
        "volumes": [volume._asdict() for volume in record.volumes],
    }
    if record.omitted is not None:
        stored["omitted"] = list(record.omitted)
    if record.is_saved_before_trigger:
        stored["savedBeforeTrigger"] = True
    if record.kind is RecordKind.OWN_WORK:
        stored["owners"] = list(record.owners)
    if record.scope:
        stored["request"] = record.name
        stored["history"] = {
            "uids": sorted(record.scope.uids),
            "since": render_time(record.scope.since),
            "usable": render_time(record.scope.usable),
        }
        if not record.scope.promised:
            stored["history"]["promised"] = False
    return stored
