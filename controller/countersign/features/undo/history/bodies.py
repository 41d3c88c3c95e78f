"""Builds the body of a history entry: what `undo` needs to revert a request, and to prove that the
API server stored it.
"""

from countersign.features.undo.history.entry import CREATE, DELETE, ObjectLocation
from countersign.features.undo.history.fields import (
    compute_digest,
    diff_fields,
    select_client_fields,
    strip_metadata_and_status,
)
from countersign.kube.document import Json, JsonObject, get_list, get_mapping


def build_entry_body(
    operation: str,
    place: ObjectLocation,
    old: JsonObject,
    new: JsonObject,
    *,
    subresource: str = "",
) -> Json | None:
    """Return the entry's body, or None for an update that changes nothing.

    Admission only sees attempts. An update was stored if its `after` digest matches a later entry's
    `before`, or the live object. These digests are in the body, since the digest of a Secret would
    help to guess its contents.
    """
    if operation == DELETE:
        return {"object": old}
    if operation == CREATE:
        return {"digest": compute_digest(strip_metadata_and_status(new))}
    if subresource == "scale":  # a Scale object omits `replicas` when it is zero
        old, new = (
            {"spec": {"replicas": get_mapping(each, "spec").get("replicas", 0)}}
            for each in (old, new)
        )
        fields = diff_fields(old, new)
        return {"fields": fields, "subresource": subresource} if fields else None
    if not (fields := diff_fields(old, new, secret=place.qualified_resource == "secrets")):
        return None
    return {
        "fields": fields,
        "before": compute_digest(select_client_fields(old)),
        "after": compute_digest(select_client_fields(new)),
        "generation": [get_mapping(each, "metadata").get("generation", 0) for each in (old, new)],
        "managedFields": list(get_list(old, "metadata", "managedFields")),
    }
