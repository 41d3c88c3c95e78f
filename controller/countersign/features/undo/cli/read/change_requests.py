"""Reads ChangeRequests, which say who approved what. A user who may not read them finds none."""

import re
from collections.abc import Collection
from typing import Final, NamedTuple

from countersign.api.names import API_ROOT
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.live import get_object_or_empty, list_all_pages
from countersign.features.undo.history.entry import DELETE, ObjectLocation
from countersign.kube.document import get_string
from countersign.presentation.request_view import RequestView, parse_change_request_view

_PATH: Final = f"{API_ROOT}/changerequests"
_NAME_OF_DELETION: Final = "delete-[-.a-z0-9]{1,246}"


class RequestedDeletion(NamedTuple):
    """The target of a ChangeRequest."""

    namespace: str
    """For a Namespace, this is its own name."""
    uid: str


def read_requested_deletion(cluster: KubectlClient, name: str) -> RequestedDeletion | None:
    """Returns what the ChangeRequest of this name deletes, if anything. Raises KubectlError."""
    if not re.fullmatch(_NAME_OF_DELETION, name):
        return None
    try:
        request = get_object_or_empty(cluster, f"{_PATH}/{name}")
    except KubectlError as error:
        if not error.is_forbidden:
            raise
        return None
    uid = get_string(request, "spec", "target", "uid")
    if get_string(request, "spec", "operation") != DELETE or not uid:
        return None
    fields = [get_string(request, "spec", "target", field) for field in ObjectLocation._fields]
    return RequestedDeletion(ObjectLocation(*fields).effective_namespace, uid)


def list_approved_requests(
    cluster: KubectlClient, namespaces: Collection[str]
) -> list[RequestView]:
    """Returns the approved requests whose targets are in these namespaces.

    After any error the list is empty, because no step of `undo` depends on it.
    """
    if not namespaces:
        return []
    try:
        documents = list(list_all_pages(cluster, _PATH, fieldSelector="status.outcome=Approved"))
    except KubectlError:
        return []
    requests = map(parse_change_request_view, documents)
    return [request for request in requests if request.target.namespace in namespaces]


def list_namespaces_of_requests(cluster: KubectlClient) -> set[str]:
    """Returns the namespaces of all requests' targets and Helm releases. Raises KubectlError."""
    namespaces = set()
    for request in _list_requests(cluster):
        target = request.target
        namespaces.add(target.name if target.is_namespace else target.namespace)
        if request.uninstallation:
            namespaces.add(request.uninstallation.namespace)
    return namespaces


def list_executed_requests(cluster: KubectlClient) -> list[RequestView]:
    """Returns the requests whose outcome is Executed. Raises KubectlError."""
    return _list_requests(cluster, "status.outcome=Executed")


def _list_requests(cluster: KubectlClient, field_selector: str = "") -> list[RequestView]:
    try:
        documents = list(list_all_pages(cluster, _PATH, fieldSelector=field_selector))
    except KubectlError as error:
        if not error.is_forbidden:
            raise
        return []
    return [parse_change_request_view(document) for document in documents]
