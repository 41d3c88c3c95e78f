"""The annotation on a volume that is retained in advance, by `retainVolumes: Always`.

"In advance" means that the operator marks the volume while its PVC still exists, without waiting
for an approved deletion. The volume keeps its own reclaim policy. Once the PVC is gone, the *hold*
(policies/volume_hold.py) keeps the disk until the operator has set Retain.

This annotation has the same key as the one in api/retained_volumes.py. So a volume has only one
saved reclaim policy, and the admission policy of every version keeps agents from writing it.
"""

from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.api.names import ANNOTATION_KEPT, LABEL_KEPT
from countersign.kube.document import (
    Json,
    JsonObject,
    get_mapping,
    get_string,
    get_string_map,
    parse_json,
    render_canonical_json,
)
from countersign.kube.times import parse_time, render_time

LABEL_VALUE: Final = "always"
"""The value of the label, by which the hold selects volumes."""
HOLD_POLICY: Final = "countersign-volume-hold"

VOLUMES_RETAINED: Final = "VolumesRetained"
"""A condition type on each environment that has `retainVolumes: Always`."""
RELEASED_VOLUMES: Final = "ReleasedVolumesRetained"
"""A condition type on the `default` environment, while released volumes are retained."""

_MAX_PERIOD: Final = timedelta(days=400_000)  # more than the longest duration that can be written


# a NamedTuple, because importing dataclasses would slow the kubectl plugin by 20 ms
class AdvanceRetention(NamedTuple):
    policy: str
    """The volume's own reclaim policy."""
    period: timedelta
    """The environment's `keepDeleted`."""
    storage_class: str
    """The volume's StorageClass when it was first retained. Agents may change that field."""
    namespace: str
    claim: str
    uid: str
    """The UID of the PVC."""
    namespace_uid: str = ""
    namespace_copy: str = '{"labels":{}}'
    claim_copy: str = '{"labels":{}}'
    """The contents of the copies (features/undo/volumes/copies.py).

    The labels are stored apart, in `namespaceLabels` and `claimLabels`.
    """
    creator: str = ""
    """The PVC's creator, if the PVC may be own work."""
    not_before: datetime | None = None
    """The end of a longer period that applied earlier."""
    ended: datetime | None = None
    """When the operator saw that no environment asks any more to retain the bound volume."""
    released: datetime | None = None
    """When the operator saw that the PVC is gone."""
    set_on: str | None = ""
    """The UID of the volume if the operator has set it to Retain, or else "".

    A copy of the volume has another UID. It is None if the annotation lacks it: a version without
    the hold has then set Retain in advance.
    """

    @property
    def deadline(self) -> datetime | None:
        """When the volume may get its reclaim policy back. None if it has no deadline."""
        start = self.released or self.ended
        if start is None:
            return None
        return max(start + self.period, self.not_before or start)

    def serialize(self) -> str:
        always: Json = {
            "seconds": int(self.period.total_seconds()),
            "storageClass": self.storage_class,
            "namespaceUid": self.namespace_uid,
        }
        for subject, content in (("namespace", self.namespace_copy), ("claim", self.claim_copy)):
            parts = parse_json(content)
            always[f"{subject}Labels"] = parts.pop("labels")
            if parts:
                always[f"{subject}Copy"] = parts
        if self.set_on is not None:
            always["setOn"] = self.set_on
        if self.creator:
            always["creator"] = self.creator
        times = {"notBefore": self.not_before, "ended": self.ended, "released": self.released}
        for member, time in times.items():
            if time:
                always[member] = render_time(time)
        claim = {"name": self.claim, "namespace": self.namespace, "uid": self.uid}
        return render_canonical_json({"always": always, "claim": claim, "policy": self.policy})


def read_advance_retention(volume: JsonObject) -> AdvanceRetention | None:
    """Read the annotation of a PersistentVolume.

    Return None if it is absent or invalid, since anybody but agents who may update volumes can
    write it. The label is not required: if a tool has removed it, the saved policy is still right.
    """
    text = get_string(volume, "metadata", "annotations", ANNOTATION_KEPT)
    if '"always"' not in text:
        return None
    try:
        return _parse_annotation(parse_json(text))
    except ValueError, OverflowError, RecursionError:
        return None


def has_advance_label(volume: JsonObject) -> bool:
    return get_string(volume, "metadata", "labels", LABEL_KEPT) == LABEL_VALUE


def _parse_annotation(annotation: JsonObject) -> AdvanceRetention:
    """Raises ValueError, OverflowError, RecursionError."""
    always = get_mapping(annotation, "always")
    seconds = always.get("seconds")
    policy = get_string(annotation, "policy")
    if not isinstance(seconds, int) or seconds <= 0 or not policy:
        raise ValueError("the annotation lacks its period or its policy")
    retention = AdvanceRetention(
        policy=policy,
        period=timedelta(seconds=seconds),
        storage_class=get_string(always, "storageClass"),
        namespace=get_string(annotation, "claim", "namespace"),
        claim=get_string(annotation, "claim", "name"),
        uid=get_string(annotation, "claim", "uid"),
        namespace_uid=get_string(always, "namespaceUid"),
        namespace_copy=_read_copy(always, "namespace"),
        claim_copy=_read_copy(always, "claim"),
        creator=get_string(always, "creator"),
        not_before=_parse_optional_time(always, "notBefore"),
        ended=_parse_optional_time(always, "ended"),
        released=_parse_optional_time(always, "released"),
        set_on=get_string(always, "setOn") if "setOn" in always else None,
    )
    if retention.period > _MAX_PERIOD:
        raise ValueError("the period is longer than any duration in our resources")
    return retention


def _read_copy(always: JsonObject, subject: str) -> str:
    labels = get_string_map(always, f"{subject}Labels")
    return render_canonical_json({**get_mapping(always, f"{subject}Copy"), "labels": labels})


def _parse_optional_time(document: JsonObject, member: str) -> datetime | None:
    """Raises ValueError."""
    if member not in document:
        return None
    return parse_time(get_string(document, member))
