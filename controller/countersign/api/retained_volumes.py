"""The marks on the volumes of an approved deletion, and its record.

With them, people can undo the deletion (docs/rules.md, What is kept).
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_KEPT,
    ANNOTATION_REVOKED,
    ANNOTATION_UNDO,
    ANNOTATION_UNDONE,
    ANNOTATION_UNUSED,
    LABEL_KEPT,
    OWN_WORK,
)
from countersign.api.types import Target
from countersign.kube.document import (
    Json,
    JsonObject,
    canonical,
    items,
    mapping,
    name_of,
    parse,
    strings,
    text,
    uid_of,
)
from countersign.kube.times import parse_time, render_time

RETAIN: Final = "Retain"
INVENTORY: Final = "inventory"
"""The member of a record with what the operator saw (features/undo/history/inventory.py)."""
LOST: Final = "lost"
"""The member with a JSON list of what the history lacks. It is added after the deletion."""
OBJECTS: Final = "objects.json.gz"
"""The member of a record with its claims: a JSON list of manifests.

Earlier versions put other kinds there, too.
"""


@dataclass(frozen=True, slots=True)
class KeptMark:
    """The mark on a kept volume."""

    namespace: str
    claim: str
    uid: str
    """Of the claim."""
    policy: str
    """The reclaim policy that the volume had before."""
    record: str
    """The name of the record that keeps it."""
    until: datetime
    maker: str = ""
    """Who made the claim, if it may be own work. That stays known when its StatefulSet is gone."""

    def written(self) -> str:
        claim = {"name": self.claim, "namespace": self.namespace, "uid": self.uid}
        made = {"maker": self.maker} if self.maker else {}
        return canonical(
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
    uid_of_claim: str
    """Empty if the volume is free for any claim of that name."""
    mark: KeptMark | None
    """None if it is not kept."""
    created: datetime | None

    @property
    def claimed_by(self) -> Target:
        return Target(
            "", "v1", "persistentvolumeclaims", self.claim, self.namespace, self.uid_of_claim
        )

    @property
    def has_claim(self) -> bool:
        """Whether a claim has the volume, so that deleting the claim could delete the data."""
        return bool(self.uid_of_claim) and self.phase not in ("Released", "Failed")

    @property
    def user(self) -> str:
        return f"{self.namespace}/{self.claim}"


@dataclass(frozen=True, slots=True)
class ListedVolume:
    """A volume as a record lists it."""

    name: str
    claim: str
    """NAMESPACE/NAME."""
    size: str
    uid: str
    """Of the claim."""
    policy: str
    """The reclaim policy that the volume had before."""


@dataclass(frozen=True, slots=True)
class KeptRecord:
    """The record of a kept deletion."""

    name: str
    uid: str
    approved: datetime
    until: datetime
    volumes: tuple[ListedVolume, ...]
    told: JsonObject
    """The record's members, without `volumes`."""
    undo: tuple[str, ...] = ()
    """The UIDs of the namespaces that should get the data back."""
    undone: datetime | None = None
    discard: bool = False
    revoked: bool = False
    unused: bool = False
    awaits_check: bool = False
    """It has an inventory, and does not say yet what the history lacks of it."""

    @property
    def is_own_work(self) -> bool:
        return self.name.startswith(OWN_WORK)


def parse_volume(document: JsonObject) -> Volume:
    spec, claim = mapping(document, "spec"), mapping(document, "spec", "claimRef")
    marked = LABEL_KEPT in strings(document, "metadata", "labels")
    return Volume(
        name=name_of(document),
        uid=uid_of(document),
        version=text(document, "metadata", "resourceVersion"),
        policy=text(spec, "persistentVolumeReclaimPolicy") or RETAIN,
        phase=text(document, "status", "phase"),
        size=text(spec, "capacity", "storage"),
        namespace=text(claim, "namespace"),
        claim=text(claim, "name"),
        uid_of_claim=text(claim, "uid"),
        mark=_mark(strings(document, "metadata", "annotations").get(ANNOTATION_KEPT, ""))
        if marked
        else None,
        created=parse_time(created)
        if (created := text(document, "metadata", "creationTimestamp"))
        else None,
    )


def parse_record(document: JsonObject) -> KeptRecord | None:
    """None for a ConfigMap that is no record of ours."""
    notes = strings(document, "metadata", "annotations")
    if LABEL_KEPT not in strings(document, "metadata", "labels"):
        return None
    data = mapping(document, "data")
    try:
        written = parse(text(document, "data", "record"))
        return KeptRecord(
            name=name_of(document),
            uid=uid_of(document),
            approved=parse_time(text(written, "approved")),
            until=parse_time(text(written, "until")),
            volumes=tuple(
                ListedVolume(**{member: text(each, member) for member in ListedVolume.__slots__})
                for each in items(written, "volumes")
            ),
            undo=tuple(
                filter(None, (uid.strip() for uid in notes.get(ANNOTATION_UNDO, "").split(",")))
            ),
            undone=parse_time(notes[ANNOTATION_UNDONE]) if ANNOTATION_UNDONE in notes else None,
            discard=notes.get(ANNOTATION_DISCARD) == "true",
            revoked=ANNOTATION_REVOKED in notes,
            unused=ANNOTATION_UNUSED in notes,
            awaits_check=INVENTORY in data and LOST not in data,
            told={key: value for key, value in written.items() if key != "volumes"},
        )
    except ValueError:
        return None


def _mark(written: str) -> KeptMark | None:
    """The mark in an annotation.

    None if it is not valid, since everybody who may write volumes can write this annotation.
    """
    try:
        found = parse(written)
        until = parse_time(text(found, "until"))
    except ValueError:
        return None
    claim: Mapping[str, str] = {
        member: text(found, "claim", member) for member in ("namespace", "name", "uid")
    }
    policy, record = text(found, "policy"), text(found, "record")
    whole = all((*claim.values(), policy, record))
    return (
        KeptMark(
            claim["namespace"],
            claim["name"],
            claim["uid"],
            policy,
            record,
            until,
            text(found, "maker"),
        )
        if whole
        else None
    )


def as_listed(volume: Volume) -> Json:
    """The entry of a record for a volume that is kept now, or was already."""
    policy = volume.mark.policy if volume.mark else volume.policy
    return {
        "name": volume.name,
        "claim": volume.user,
        "size": volume.size,
        "uid": volume.uid_of_claim,
        "policy": policy,
    }
