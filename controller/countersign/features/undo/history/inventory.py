"""What the operator saw of a deletion's target when people approved it.

Entries of the history can be missing or forged. The operator reads these objects from the API
server itself, so `undo` can notice the first and rule out the second.
"""

from collections.abc import Iterable
from typing import NamedTuple

from countersign.api.retained_volumes import INVENTORY, LOST
from countersign.features.undo.history.entry import DELETE, Entry, Place
from countersign.features.undo.history.fields import digest, substance
from countersign.features.undo.history.manifests import manifest
from countersign.kube.document import JsonObject, canonical, items, parse, strings, text, uid_of

__all__ = [
    "INVENTORY",
    "LOST",
    "Seen",
    "as_seen",
    "contents_digest",
    "is_vouched",
    "missing",
    "parse_inventory",
    "render_inventory",
]


class Seen(NamedTuple):
    place: Place
    uid: str
    digest: str


def contents_digest(place: Place, document: JsonObject) -> str:
    """Of what `undo` would create. Records store it, so it must not change for a given object."""
    made = manifest(place, document)
    metadata = {member: strings(made, "metadata", member) for member in ("labels", "annotations")}
    return digest({**substance(made), "metadata": metadata})


def as_seen(place: Place, document: JsonObject) -> Seen:
    return Seen(place, uid_of(document), contents_digest(place, document))


def render_inventory(inventory: Iterable[Seen]) -> str:
    return canonical(
        {
            "objects": [
                {**each.place._asdict(), "uid": each.uid, "digest": each.digest}
                for each in inventory
            ]
        }
    )


def parse_inventory(written: str) -> list[Seen]:
    """Empty for a record of an earlier version, and for a damaged list."""
    try:
        found = items(parse(written), "objects")
    except ValueError:
        return []
    return [
        Seen(
            Place(*(text(each, member) for member in Place._fields)),
            text(each, "uid"),
            text(each, "digest"),
        )
        for each in found
    ]


def is_vouched(inventory: Iterable[Seen], place: Place, document: JsonObject) -> bool:
    """Whether the operator saw these very contents there. A name or a UID proves nothing."""
    digests = [each.digest for each in inventory if each.place == place]
    return bool(digests) and contents_digest(place, document) in digests


def missing(inventory: Iterable[Seen], entries: Iterable[Entry]) -> list[Seen]:
    """The objects whose deletion has no entry."""
    recorded = {each.uid for each in entries if each.operation == DELETE}
    return [each for each in inventory if each.uid not in recorded]
