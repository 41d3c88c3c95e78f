"""Digests of the parts of an object that a signature binds.

Signatures cannot be migrated: never change what this module computes.
"""

import hashlib
from typing import Any, Final

from countersign.api.names import GROUP, SIGNED_AS
from countersign.kube.document import JsonObject, canonical, mapping, text

_SERVER_SET: Final = frozenset(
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


def sha256(value: Any) -> str:
    """Lower-case hex digest of a value's canonical JSON."""
    return hashlib.sha256(canonical(value).encode("ascii")).hexdigest()


def digest_deleted(old: JsonObject, *, generation: bool = False) -> str:
    """A deletion binds spec, finalizers and ownerReferences.

    A cascade that is added later invalidates the approval.
    """
    metadata = mapping(old, "metadata")
    bound: dict[str, Any] = {
        "spec": old.get("spec"),
        "finalizers": metadata.get("finalizers"),
        "ownerReferences": metadata.get("ownerReferences"),
    }
    if generation:
        bound["generation"] = metadata.get("generation")
    return f"sha256:{sha256(bound)}"


def digest_written(new: JsonObject, *, generation: bool = False) -> str:
    """A write binds everything except status, metadata set by the server, and our own labels and
    annotations.
    """
    metadata = {
        key: value for key, value in mapping(new, "metadata").items() if key not in _SERVER_SET
    }
    for marks in ("labels", "annotations"):
        kept = {key: value for key, value in mapping(metadata, marks).items() if not _is_ours(key)}
        metadata.pop(marks, None)
        if kept:
            metadata[marks] = kept
    bound = {key: value for key, value in new.items() if key not in ("status", "metadata")} | {
        "metadata": metadata
    }
    if _is_ours(text(new, "apiVersion")):
        bound["apiVersion"] = SIGNED_AS
    if generation:
        bound["generation"] = mapping(new, "metadata").get("generation")
    return f"sha256:{sha256(bound)}"


def _is_ours(key: str) -> bool:
    """Whether the key of a label or annotation, or an apiVersion, is Countersign's."""
    return key.partition("/")[0] == GROUP
