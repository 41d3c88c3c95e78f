"""The retention record of an approved deletion, and the annotation on its retained volumes.

`undo` needs both to restore the data (docs/reference/decision-rules.md, Retention of deleted data).
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from countersign.api.advance_retention import (
    AdvanceRetention,
    has_advance_label,
    read_advance_retention,
)
from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_KEPT,
    ANNOTATION_REVOKED,
    ANNOTATION_UNDO,
    ANNOTATION_UNDONE,
    ANNOTATION_UNUSED,
    LABEL_KEPT,
    OWN_WORK_PREFIX,
    RELEASED_PREFIX,
)
from countersign.api.types import Target
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_string_map,
    get_uid,
    parse_json,
    render_canonical_json,
)
from countersign.kube.times import parse_time, render_time

RETAIN: Final = "Retain"
INVENTORY_KEY: Final = "inventory"
"""The ConfigMap key with the objects that the operator saw (features/undo/history/inventory.py)."""
LOST_KEY: Final = "lost"
"""The ConfigMap key with a JSON list of the objects that are missing from the history.

It is added after the deletion.
"""
OBJECTS_KEY: Final = "objects.json.gz"
"""The ConfigMap key with the PVCs, as a JSON list of manifests.

Earlier versions also stored other kinds there.
"""


@dataclass(frozen=True, slots=True)
class RetentionAnnotation:
    """The content of the annotation on a retained volume."""

    namespace: str
    claim: str
    uid: str
    """The UID of the PVC."""
    policy: str
    """The reclaim policy that the volume had before."""
    record: str
    """The name of the retention record that retains the volume."""
    until: datetime
    creator: str = ""
    """The PVC's creator, if the PVC may be own work.

    It is stored here so that it is still known after the StatefulSet is deleted.
    """

    def serialize(self) -> str:
        claim = {"name": self.claim, "namespace": self.namespace, "uid": self.uid}
        made = {"maker": self.creator} if self.creator else {}
        return render_canonical_json(
            {
                **made,
                "claim": claim,
                "policy": self.policy,
                "record": self.record,
                "until": render_time(self.until),
            }
        )


@dataclass(frozen=True, slots=True)
class Volume:
    """A PersistentVolume."""

    name: str
    uid: str
    version: str
    policy: str
    phase: str
    size: str
    namespace: str
    claim: str
    claim_uid: str
    """Empty if any PVC with that name can bind the volume."""
    retention: RetentionAnnotation | None
    """None unless a record retains the volume. At most one of `retention` and `advance` is set."""
    created: datetime | None
    advance: AdvanceRetention | None = None
    """None unless the volume has the annotation of `retainVolumes: Always`."""
    has_advance_label: bool = False
    storage_class: str = ""
    policy_manager: str = ""
    """The field manager that set the reclaim policy, if that is not Retain."""
    phase_since: datetime | None = None

    @property
    def original_policy(self) -> str:
        """The reclaim policy that the volume would have without Countersign."""
        saved = self.advance or self.retention
        if saved is None or self.policy != RETAIN:
            return self.policy
        return saved.policy

    @property
    def is_retained_in_advance(self) -> bool:
        return self.advance is not None and self.has_advance_label and self.policy == RETAIN

    @property
    def creator(self) -> str:
        """The saved creator of the PVC that the volume is bound to; "" if there is none."""
        saved = self.advance or self.retention
        if saved is None or saved.uid != self.claim_uid:
            return ""
        return saved.creator

    @property
    def pvc_as_target(self) -> Target:
        return Target(
            "", "v1", "persistentvolumeclaims", self.claim, self.namespace, self.claim_uid
        )

    @property
    def has_bound_pvc(self) -> bool:
        """Whether a PVC is bound to the volume, so that deleting the PVC could delete the data."""
        return bool(self.claim_uid) and self.phase not in ("Released", "Failed")

    @property
    def namespaced_pvc_name(self) -> str:
        return f"{self.namespace}/{self.claim}"


@dataclass(frozen=True, slots=True)
class ListedVolume:
    """A volume's entry in a retention record."""

    name: str
    claim: str
    """The PVC, as NAMESPACE/NAME."""
    size: str
    uid: str
    """The UID of the PVC."""
    policy: str
    """The reclaim policy that the volume had before."""


@dataclass(frozen=True, slots=True)
class RetentionRecord:
    """The record of a deletion whose data is retained."""

    name: str
    uid: str
    approved: datetime
    until: datetime
    volumes: tuple[ListedVolume, ...]
    details: JsonObject
    """All fields of the record's JSON except `volumes`."""
    undo: tuple[str, ...] = ()
    """The UIDs of the namespaces into which the data should be restored."""
    undone: datetime | None = None
    discard: bool = False
    revoked: bool = False
    unused: bool = False
    awaits_check: bool = False
    """True if the record has an inventory, but does not yet list what the history is missing."""

    @property
    def is_for_deletion_by_creator(self) -> bool:
        return self.name.startswith(OWN_WORK_PREFIX)

    @property
    def is_for_released_volume(self) -> bool:
        return self.name.startswith(RELEASED_PREFIX)


def parse_volume(document: JsonObject) -> Volume:
    spec, claim = get_mapping(document, "spec"), get_mapping(document, "spec", "claimRef")
    marked = LABEL_KEPT in get_string_map(document, "metadata", "labels")
    advance = read_advance_retention(document)
    return Volume(
        name=get_name(document),
        uid=get_uid(document),
        version=get_string(document, "metadata", "resourceVersion"),
        policy=get_string(spec, "persistentVolumeReclaimPolicy") or RETAIN,
        phase=get_string(document, "status", "phase"),
        size=get_string(spec, "capacity", "storage"),
        namespace=get_string(claim, "namespace"),
        claim=get_string(claim, "name"),
        claim_uid=get_string(claim, "uid"),
        retention=_parse_retention_annotation(
            get_string_map(document, "metadata", "annotations").get(ANNOTATION_KEPT, "")
        )
        if marked and advance is None
        else None,
        created=_read_time(document, "metadata", "creationTimestamp"),
        advance=advance,
        has_advance_label=has_advance_label(document),
        storage_class=get_string(spec, "storageClassName"),
        policy_manager=_find_policy_manager(document),
        phase_since=_read_time(document, "status", "lastPhaseTransitionTime"),
    )


def _read_time(document: JsonObject, *path: str) -> datetime | None:
    text = get_string(document, *path)
    if not text:
        return None
    return parse_time(text)


def _find_policy_manager(volume: JsonObject) -> str:
    if get_string(volume, "spec", "persistentVolumeReclaimPolicy") == RETAIN:
        return ""
    for entry in get_list(volume, "metadata", "managedFields"):
        if "f:persistentVolumeReclaimPolicy" in get_mapping(entry, "fieldsV1", "f:spec"):
            return get_string(entry, "manager")
    return ""


def parse_retention_record(document: JsonObject) -> RetentionRecord | None:
    """Parse a ConfigMap. Return None if it is not a valid retention record."""
    notes = get_string_map(document, "metadata", "annotations")
    if LABEL_KEPT not in get_string_map(document, "metadata", "labels"):
        return None
    data = get_mapping(document, "data")
    try:
        written = parse_json(get_string(document, "data", "record"))
        return RetentionRecord(
            name=get_name(document),
            uid=get_uid(document),
            approved=parse_time(get_string(written, "approved")),
            until=parse_time(get_string(written, "until")),
            volumes=tuple(
                ListedVolume(
                    **{member: get_string(each, member) for member in ListedVolume.__slots__}
                )
                for each in get_list(written, "volumes")
            ),
            undo=tuple(
                filter(None, (uid.strip() for uid in notes.get(ANNOTATION_UNDO, "").split(",")))
            ),
            undone=parse_time(notes[ANNOTATION_UNDONE]) if ANNOTATION_UNDONE in notes else None,
            discard=notes.get(ANNOTATION_DISCARD) == "true",
            revoked=ANNOTATION_REVOKED in notes,
            unused=ANNOTATION_UNUSED in notes,
            awaits_check=INVENTORY_KEY in data and LOST_KEY not in data,
            details={key: value for key, value in written.items() if key != "volumes"},
        )
    except ValueError:
        return None


def _parse_retention_annotation(annotation: str) -> RetentionAnnotation | None:
    """Parse the annotation on a retained volume.

    Return None if it is invalid, since anybody who may update PersistentVolumes can write it.
    """
    try:
        found = parse_json(annotation)
        until = parse_time(get_string(found, "until"))
    except ValueError:
        return None
    claim: Mapping[str, str] = {
        member: get_string(found, "claim", member) for member in ("namespace", "name", "uid")
    }
    policy, record = get_string(found, "policy"), get_string(found, "record")
    whole = all((*claim.values(), policy, record))
    return (
        RetentionAnnotation(
            claim["namespace"],
            claim["name"],
            claim["uid"],
            policy,
            record,
            until,
            get_string(found, "maker"),
        )
        if whole
        else None
    )


def build_retention_record_entry(volume: Volume) -> Json:
    """Return the retention record's entry for a volume that is newly or already retained."""
    return {
        "name": volume.name,
        "claim": volume.namespaced_pvc_name,
        "size": volume.size,
        "uid": volume.claim_uid,
        "policy": volume.original_policy,
    }
