"""Builds the body of a history entry.

The body has what `undo` needs to revert a request, and to prove that the API server stored it.
"""

from countersign.features.undo.history.entry import (
    CONNECT,
    CREATE,
    DELETE,
    MAX_BODY_BYTES,
    ObjectLocation,
    compress_body,
)
from countersign.features.undo.history.fields import (
    PLUGIN_DIFF_BYTES,
    compute_digest,
    diff_fields,
    select_client_written_fields,
    strip_metadata_and_status,
)
from countersign.kube.document import Json, JsonObject, get_list, get_mapping


def build_history_entry_body(
    operation: str,
    place: ObjectLocation,
    old_object: JsonObject,
    new_object: JsonObject,
    *,
    subresource: str = "",
    max_bytes: int = PLUGIN_DIFF_BYTES,
) -> Json | None:
    """Return the entry's body, or None for an update that changes nothing.

    Admission only sees attempts. An update was stored if its `after` digest matches a later entry's
    `before`, or the live object. These digests are in the body, since the digest of a Secret would
    help to guess its contents.
    """
    if operation == CONNECT:
        return {}
    if operation == DELETE:
        return {"object": old_object}
    if operation == CREATE:
        return {"digest": compute_digest(strip_metadata_and_status(new_object))}
    if subresource == "scale":  # a Scale object omits `replicas` when it is zero
        old_object, new_object = (
            {"spec": {"replicas": get_mapping(each, "spec").get("replicas", 0)}}
            for each in (old_object, new_object)
        )
        fields = diff_fields(old_object, new_object)
        return {"fields": fields, "subresource": subresource} if fields else None
    is_secret = place.qualified_resource == "secrets"
    fields = diff_fields(old_object, new_object, omit_new_values=is_secret, max_bytes=max_bytes)
    if not fields:
        return None
    return {
        "fields": fields,
        "before": compute_digest(select_client_written_fields(old_object)),
        "after": compute_digest(select_client_written_fields(new_object)),
        "generation": [
            get_mapping(each, "metadata").get("generation", 0) for each in (old_object, new_object)
        ],
        "managedFields": list(get_list(old_object, "metadata", "managedFields")),
    }


def pack_body(body: JsonObject) -> bytes:
    """Compress a body. Return no bytes if it is too large to store.

    A large body loses its field managers and new values first: `undo` can do without them, and an
    agent can fill them with anything.
    """
    packed = compress_body(body)
    if len(packed) > MAX_BODY_BYTES:
        packed = compress_body(_strip_optional_parts(body))
    return packed if len(packed) <= MAX_BODY_BYTES else b""


def _strip_optional_parts(body: JsonObject) -> Json:
    if "object" in body:
        metadata = _without(get_mapping(body, "object", "metadata"), "managedFields")
        return {"object": {**get_mapping(body, "object"), "metadata": metadata}}
    fields = [_without(field, "new") for field in get_list(body, "fields")]
    return {**body, "fields": fields, "managedFields": []}


def _without(mapping: JsonObject, key: str) -> Json:
    return {name: value for name, value in mapping.items() if name != key}
