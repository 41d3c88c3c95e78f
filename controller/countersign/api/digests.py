"""Computes digests of the parts of an object that an approval's signature covers.

Existing signatures cannot be migrated, so never change what this module computes.
"""

import hashlib
from typing import Any, Final

from countersign.api.names import GROUP, SIGNED_API_VERSION
from countersign.kube.document import JsonObject, get_mapping, get_string, render_canonical_json

_SERVER_SET_METADATA: Final = frozenset(
    {
        "creationTimestamp",
        "deletionGracePeriodSeconds",
        "deletionTimestamp",
        "generation",
        "managedFields",
        "resourceVersion",
        "selfLink",
        "uid",
    }
)


def hash_canonical_json(value: Any) -> str:
    """Lower-case hex digest of a value's canonical JSON."""
    return hashlib.sha256(render_canonical_json(value).encode("ascii")).hexdigest()


def compute_deletion_digest(old_object: JsonObject, *, generation: bool = False) -> str:
    """Return the digest for a deletion, which covers spec, finalizers and ownerReferences.

    So a cascading deletion that is added later invalidates the approval.
    """
    metadata = get_mapping(old_object, "metadata")
    bound: dict[str, Any] = {
        "spec": old_object.get("spec"),
        "finalizers": metadata.get("finalizers"),
        "ownerReferences": metadata.get("ownerReferences"),
    }
    if generation:
        bound["generation"] = metadata.get("generation")
    return f"sha256:{hash_canonical_json(bound)}"


def compute_write_digest(new_object: JsonObject, *, generation: bool = False) -> str:
    """Return the digest for a create or update. It covers everything except status, server-set
    metadata, and Countersign's own labels and annotations.
    """
    metadata = {
        key: value
        for key, value in get_mapping(new_object, "metadata").items()
        if key not in _SERVER_SET_METADATA
    }
    for metadata_key in ("labels", "annotations"):
        remaining = {
            key: value
            for key, value in get_mapping(metadata, metadata_key).items()
            if not _has_countersign_prefix(key)
        }
        metadata.pop(metadata_key, None)
        if remaining:
            metadata[metadata_key] = remaining
    bound = {
        key: value for key, value in new_object.items() if key not in ("status", "metadata")
    } | {"metadata": metadata}
    if _has_countersign_prefix(get_string(new_object, "apiVersion")):
        bound["apiVersion"] = SIGNED_API_VERSION
    if generation:
        bound["generation"] = get_mapping(new_object, "metadata").get("generation")
    return f"sha256:{hash_canonical_json(bound)}"


def _has_countersign_prefix(key: str) -> bool:
    """Whether a label key, annotation key or apiVersion belongs to Countersign's API group."""
    return key.partition("/")[0] == GROUP
