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

    So an approval becomes invalid if the object gets a finalizer that would delete more with it.
    With `generation`, the digest covers `metadata.generation` too, so that changing the spec and
    changing it back also invalidates the approval.
    """
    metadata = get_mapping(old_object, "metadata")
    covered: dict[str, Any] = {
        "spec": old_object.get("spec"),
        "finalizers": metadata.get("finalizers"),
        "ownerReferences": metadata.get("ownerReferences"),
    }
    if generation:
        covered["generation"] = metadata.get("generation")
    return f"sha256:{hash_canonical_json(covered)}"


def compute_write_digest(obj: JsonObject, *, generation: bool = False) -> str:
    """Return the digest of an object before or after a create or update.

    It covers everything except the status, the metadata that the API server sets, and the labels
    and annotations under `kube-countersign.dev/`. With `generation`, it covers
    `metadata.generation` too.
    """
    metadata = {
        key: value
        for key, value in get_mapping(obj, "metadata").items()
        if key not in _SERVER_SET_METADATA
    }
    for member in ("labels", "annotations"):
        remaining = {
            key: value
            for key, value in get_mapping(metadata, member).items()
            if not has_countersign_prefix(key)
        }
        metadata.pop(member, None)
        if remaining:
            metadata[member] = remaining
    covered = {key: value for key, value in obj.items() if key not in ("status", "metadata")}
    covered["metadata"] = metadata
    # An approval stays valid if our resources are later served in another version.
    if has_countersign_prefix(get_string(obj, "apiVersion")):
        covered["apiVersion"] = SIGNED_API_VERSION
    if generation:
        covered["generation"] = get_mapping(obj, "metadata").get("generation")
    return f"sha256:{hash_canonical_json(covered)}"


def has_countersign_prefix(key: str) -> bool:
    """Whether a key or apiVersion has our API group as its prefix. A subdomain does not count."""
    return key.partition("/")[0] == GROUP
