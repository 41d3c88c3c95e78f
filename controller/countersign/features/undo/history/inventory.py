"""Builds and reads the inventory of an approved deletion.

The inventory lists the objects that the operator found in the deletion's target when the deletion
was approved.

History entries can be missing or forged. The operator reads these objects from the API server
itself, so `undo` can detect missing entries and rule out forged ones.
"""

from collections.abc import Iterable
from typing import NamedTuple

from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.fields import compute_digest, strip_metadata_and_status
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_string,
    get_string_map,
    get_uid,
    parse_json,
    render_canonical_json,
)


class InventoryItem(NamedTuple):
    place: ObjectLocation
    uid: str
    digest: str


def compute_contents_digest(place: ObjectLocation, document: JsonObject) -> str:
    """Return the digest of the manifest that `undo` would create.

    Deletion records store it, so it must never change for a given object.
    """
    made = build_restore_manifest(place, document)
    metadata = {
        member: get_string_map(made, "metadata", member) for member in ("labels", "annotations")
    }
    return compute_digest({**strip_metadata_and_status(made), "metadata": metadata})


def build_inventory_item(place: ObjectLocation, document: JsonObject) -> InventoryItem:
    return InventoryItem(place, get_uid(document), compute_contents_digest(place, document))


def render_inventory(inventory: Iterable[InventoryItem]) -> str:
    return render_canonical_json(
        {
            "objects": [
                {**each.place._asdict(), "uid": each.uid, "digest": each.digest}
                for each in inventory
            ]
        }
    )


def parse_inventory(serialized: str) -> list[InventoryItem]:
    """Parse a deletion record's inventory.

    The result is empty if the record has no key `inventory`, or if the list is corrupt.
    """
    try:
        found = get_list(parse_json(serialized), "objects")
    except ValueError:
        return []
    return [
        InventoryItem(
            ObjectLocation(*(get_string(each, member) for member in ObjectLocation._fields)),
            get_string(each, "uid"),
            get_string(each, "digest"),
        )
        for each in found
    ]


def is_object_listed_in_inventory(
    inventory: Iterable[InventoryItem], place: ObjectLocation, document: JsonObject
) -> bool:
    """Whether the operator saw an object with exactly these contents at this location.

    A matching name or UID proves nothing.
    """
    digests = [each.digest for each in inventory if each.place == place]
    return bool(digests) and compute_contents_digest(place, document) in digests


def find_objects_missing_from_history(
    inventory: Iterable[InventoryItem], history_entries: Iterable[HistoryEntry]
) -> list[InventoryItem]:
    """The objects of the inventory whose deletion has no history entry."""
    recorded = {each.uid for each in history_entries if each.operation == DELETE}
    return [each for each in inventory if each.uid not in recorded]
