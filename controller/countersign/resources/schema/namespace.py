"""Namespaces, and the metadata of anything (PartialObjectMetadata): foreign shapes, of which we
take what we need.
"""

from countersign.kube.document import JsonObject, items, strings, text
from countersign.resources.digests import digest_deleted
from countersign.resources.schema.base import read_meta
from countersign.resources.types import Meta, Namespace


def parse_namespace(obj: JsonObject) -> Namespace:
    """Raises WireError."""
    meta = read_meta(obj, "namespaces")
    owners = frozenset(text(owner, "uid") for owner in items(obj, "metadata", "ownerReferences"))
    return Namespace(
        meta,
        strings(obj, "metadata", "labels"),
        strings(obj, "metadata", "annotations"),
        digest_deleted(obj),
        owners,
    )


def parse_meta(obj: JsonObject) -> Meta:
    """The metadata of an object of any kind.

    Raises WireError.
    """
    return read_meta(obj, "object")
