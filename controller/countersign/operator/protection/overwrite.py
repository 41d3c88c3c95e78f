"""Puts one admission object into its desired state, whatever others do to it meanwhile."""

from typing import Final

from countersign.kube.api import Api, ConflictError, NotFoundError
from countersign.kube.document import JsonObject
from countersign.policies.objects import AdmissionObject

_CONFLICT_ATTEMPTS: Final = 5


async def create_or_patch(api: Api, desired_object: AdmissionObject, *, exists: bool) -> JsonObject:
    """Overwrites the object regardless of its state.

    The patch has no resourceVersion, since controllers update the status concurrently.
    """
    for _ in range(_CONFLICT_ATTEMPTS):
        try:
            if exists:
                return await api.patch(
                    desired_object.path,
                    _build_restore_patch(desired_object),
                    content_type="application/json-patch+json",
                )
            return await api.create(desired_object.path.rpartition("/")[0], desired_object.body)
        except (NotFoundError, ConflictError) as error:
            exists = isinstance(error, ConflictError)
    raise ConflictError(
        409,
        f"Something changes {desired_object.kind} {desired_object.name} faster than the operator can restore it. Find it in the API server's audit log.",
    )


def _build_restore_patch(desired_object: AdmissionObject) -> list[JsonObject]:
    """Returns a JSON patch that sets the object to its desired state.

    An `add` operation replaces any existing value.
    """
    metadata = {
        "labels": desired_object.body["metadata"]["labels"],
        "ownerReferences": desired_object.body["metadata"].get("ownerReferences", []),
    }
    parts = {
        f"/metadata/{key}": value
        for key, value in {**metadata, "annotations": {}, "finalizers": []}.items()
    }
    parts |= {
        f"/{key}": desired_object.body[key]
        for key in ("spec", "webhooks")
        if key in desired_object.body
    }
    return [{"op": "add", "path": path, "value": value} for path, value in parts.items()]
