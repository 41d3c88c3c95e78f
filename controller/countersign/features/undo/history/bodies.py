"""The body of an entry: what `undo` needs to revert a request, and to prove that it was stored."""

from countersign.features.undo.history.entry import CREATE, DELETE, Place
from countersign.features.undo.history.fields import changed, digest, substance, written
from countersign.kube.document import Json, JsonObject, items, mapping


def body_of(
    operation: str, place: Place, old: JsonObject, new: JsonObject, *, subresource: str = ""
) -> Json | None:
    """None for an update that changes nothing.

    Admission shows attempts. An update was stored if a later entry's `before`, or the object
    itself, has its `after`. These digests lie in the body, since a Secret's would help to guess it.
    """
    if operation == DELETE:
        return {"object": old}
    if operation == CREATE:
        return {"digest": digest(substance(new))}
    if subresource == "scale":  # it leaves zero out
        old, new = (
            {"spec": {"replicas": mapping(each, "spec").get("replicas", 0)}} for each in (old, new)
        )
        fields = changed(old, new)
        return {"fields": fields, "subresource": subresource} if fields else None
    if not (fields := changed(old, new, secret=place.kind == "secrets")):
        return None
    return {
        "fields": fields,
        "before": digest(written(old)),
        "after": digest(written(new)),
        "generation": [mapping(each, "metadata").get("generation", 0) for each in (old, new)],
        "managedFields": list(items(old, "metadata", "managedFields")),
    }
