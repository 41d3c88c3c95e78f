"""Sends the requests that create, update or delete an object. The functions raise KubectlError."""

from collections.abc import Callable
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.apply.services import give_up_taken_value
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.history.entry import UNDO_FIELD_MANAGER, ObjectLocation
from countersign.kube.document import Json, JsonObject, copy_json, get_mapping, get_string

MAX_ATTEMPTS: Final = 8
"""The limit on the attempts at a write that keeps meeting conflicts."""
_QUERY: Final = f"?fieldManager={UNDO_FIELD_MANAGER}"


def write_object(
    cluster: KubectlClient,
    verb: str,
    place: ObjectLocation,
    document: JsonObject,
    *,
    dry_run: bool = False,
) -> JsonObject:
    """Sends the document with the `verb` "create" or "replace", and returns the resulting object.

    If a Service's old address or port is taken, the request is repeated without it (services.py).
    """
    path = place.collection_path if verb == "create" else place.api_path
    path += _QUERY
    if dry_run:
        path += "&dryRun=All"
    while True:
        try:
            return get_mapping(cluster.send_raw_request(verb, path, document))
        except KubectlError as error:
            if place.qualified_resource != "services":
                raise
            without_taken_value = give_up_taken_value(document, error.status)
            if without_taken_value is None:
                raise
            document = without_taken_value


def edit_object(
    cluster: KubectlClient,
    place: ObjectLocation,
    live: JsonObject,
    edit: Callable[[Json], object],
    subresource: str = "",
) -> JsonObject:
    """Lets `edit` modify a duplicate of `live`, writes any change, and returns the result.

    Controllers write concurrently, so after a conflict it reads their version and edits that.
    """
    attempts = MAX_ATTEMPTS
    while True:
        document: Json = copy_json(dict(live))
        edit(document)
        if document == live:
            return live
        try:
            path = place.api_path + subresource + _QUERY
            return get_mapping(cluster.send_raw_request("replace", path, document))
        except KubectlError as error:
            attempts -= 1
            if not (error.is_conflict and attempts):
                raise
        live = cluster.send_raw_request("get", place.api_path)


def delete_object(cluster: KubectlClient, step: UndoStep, *, dry_run: bool = False) -> None:
    """Deletes `step.live`. It is no error if the object is gone already.

    The request fails with a conflict if another object has the name by now. Except for a PVC or in
    a dry run, it also does if the object has changed, since the history lacks that newer version.
    """
    expected = {key: get_string(step.live, "metadata", key) for key in ("uid", "resourceVersion")}
    # A PVC may have changed because its owner was just deleted. Its data is safe in its volume.
    if step.is_claim or dry_run:
        del expected["resourceVersion"]
    options: Json = {
        "kind": "DeleteOptions",
        "apiVersion": "v1",
        "propagationPolicy": "Background",
        "preconditions": expected,
    }
    path = step.place.api_path
    if dry_run:
        # The API server reads the body, or else the query: some proxies drop a deletion's body.
        options["dryRun"] = ["All"]
        path += "?dryRun=All"
    try:
        cluster.send_raw_request("delete", path, options)
    except KubectlError as error:
        if not error.is_not_found:
            raise
