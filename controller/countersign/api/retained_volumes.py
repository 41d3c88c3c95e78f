"""A PersistentVolume, and the annotation that it has while a deletion record retains it.

`undo` needs it to restore the data (docs/reference/retained-volumes.md).
"""

from dataclasses import dataclass
from datetime import datetime
from typing import Final

from countersign.api.advance_retention import (
    AdvanceRetention,
    has_advance_label,
    read_advance_retention,
)
from countersign.api.names import ANNOTATION_KEPT, LABEL_KEPT
from countersign.api.types import Target
from countersign.api.volume_locations import locate_volume
from countersign.kube.document import (
    JsonObject,
    get_alteration,
    get_mapping,
    get_name,
    get_string,
    get_string_map,
    get_uid,
    is_terminating,
    parse_json,
    render_canonical_json,
)
from countersign.kube.times import parse_optional_time, parse_time, render_time

RETAIN: Final = "Retain"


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
    set_on: str = ""
    """The UID of the volume that the operator has set to Retain, if the annotation says so."""

    def serialize(self) -> str:
        claim = {"name": self.claim, "namespace": self.namespace, "uid": self.uid}
        made = {"maker": self.creator} if self.creator else {}
        return render_canonical_json(
            {
                **made,
                **({"setOn": self.set_on} if self.set_on else {}),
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
    phase_since: datetime | None = None
    is_terminating: bool = False
    """Whether it is being deleted. It then disappears with its PVC, and no other can bind it."""
    location: str = ""
    """Where its data is (api/volume_locations.py)."""
    is_altered: bool = False
    """Whether decoding has changed it. Its PVC, phase and policy may then be missing.

    A missing policy reads as Retain.
    """

    @property
    def saved(self) -> AdvanceRetention | RetentionAnnotation | None:
        """The annotation, in whichever of its two forms the volume has it."""
        return self.advance or self.retention

    @property
    def original_policy(self) -> str:
        """The reclaim policy that the volume would have without Countersign.

        That is the policy that the annotation has saved, if the operator has set Retain on this
        very volume, and for a time. But it is Retain if somebody has given the volume to a PVC with
        another name: they found it on Retain, and may rely on that.
        """
        if self.saved is None or self.policy != RETAIN:
            return self.policy
        if (self.namespace, self.claim) != (self.saved.namespace, self.saved.claim):
            return RETAIN
        return self.saved.policy if self._has_temporary_retain() else RETAIN

    def _has_temporary_retain(self) -> bool:
        if self.advance is None:
            return self.retention is not None and self.retention.set_on in ("", self.uid)
        if self.advance.set_on is not None:
            return self.advance.set_on == self.uid
        # A version without the hold has set it. Somebody may rely on that if the volume was still
        # in use, or if this is a copy, made after the release.
        released = self.advance.released
        return released is not None and (self.created or released) <= released

    @property
    def has_inherited_retain(self) -> bool:
        """Whether a version without the hold has set the volume to Retain while it was in use.

        That Retain is permanent. The annotation still has the earlier policy, for `unretain`.
        """
        if self.advance is None or self.advance.set_on is not None or self.has_another_pvc:
            return False
        is_in_use = self.has_bound_pvc and self.advance.released is None
        return is_in_use and self.policy == RETAIN and self.advance.policy != RETAIN

    @property
    def has_another_pvc(self) -> bool:
        """Whether `claimRef` no longer names the PVC that the volume was retained for."""
        if self.saved is None:
            return False
        is_same_name = (self.namespace, self.claim) == (self.saved.namespace, self.saved.claim)
        return not is_same_name or self.claim_uid not in ("", self.saved.uid)

    @property
    def is_retained_in_advance(self) -> bool:
        """Whether the volume is marked, and either on Retain or, if the hold works, held."""
        is_marked = self.advance is not None and self.has_advance_label
        return is_marked and (self.policy == RETAIN or self.has_bound_pvc)

    @property
    def creator(self) -> str:
        """The saved creator of the PVC that the volume is bound to; "" if there is none."""
        if self.saved is None or self.saved.uid != self.claim_uid:
            return ""
        return self.saved.creator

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


def parse_volume(document: JsonObject) -> Volume:
    spec = get_mapping(document, "spec")
    # Kubernetes does not validate this reference, and the operator caches every volume.
    claim = {key: get_string(spec, "claimRef", key)[:256] for key in ("namespace", "name", "uid")}
    advance = read_advance_retention(document)
    retention = None
    if advance is None and LABEL_KEPT in get_string_map(document, "metadata", "labels"):
        annotation = get_string(document, "metadata", "annotations", ANNOTATION_KEPT)
        retention = _parse_retention_annotation(annotation)
    return Volume(
        name=get_name(document),
        uid=get_uid(document),
        version=get_string(document, "metadata", "resourceVersion"),
        policy=get_string(spec, "persistentVolumeReclaimPolicy") or RETAIN,
        phase=get_string(document, "status", "phase"),
        size=get_string(spec, "capacity", "storage"),
        namespace=claim["namespace"],
        claim=claim["name"],
        claim_uid=claim["uid"],
        retention=retention,
        created=parse_optional_time(get_string(document, "metadata", "creationTimestamp")),
        advance=advance,
        has_advance_label=has_advance_label(document),
        storage_class=get_string(spec, "storageClassName"),
        phase_since=parse_optional_time(get_string(document, "status", "lastPhaseTransitionTime")),
        is_terminating=is_terminating(document),
        location=locate_volume(spec),
        is_altered=bool(get_alteration(document)),
    )


def _parse_retention_annotation(annotation: str) -> RetentionAnnotation | None:
    """Parse the annotation on a retained volume.

    Return None if it is invalid, since anybody who may update PersistentVolumes can write it.
    """
    try:
        found = parse_json(annotation)
        until = parse_time(get_string(found, "until"))
    except ValueError:
        return None
    namespace = get_string(found, "claim", "namespace")
    claim = get_string(found, "claim", "name")
    uid = get_string(found, "claim", "uid")
    policy = get_string(found, "policy")
    record = get_string(found, "record")
    if not all((namespace, claim, uid, policy, record)):
        return None
    creator = get_string(found, "maker")
    set_on = get_string(found, "setOn")
    return RetentionAnnotation(namespace, claim, uid, policy, record, until, creator, set_on)
