"""Finds out whether a Service, such as that of a restored webhook, has a ready endpoint."""

from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import get_list, get_mapping

SLICES: Final = ObjectLocation("discovery.k8s.io", "v1", "endpointslices", "", "")
SERVICE_LABEL: Final = "kubernetes.io/service-name"


def lacks_ready_endpoint(cluster: KubectlClient, service: ObjectLocation) -> bool:
    """Whether the Service's EndpointSlices can be read, and have no ready endpoint."""
    path = SLICES._replace(namespace=service.namespace).collection_path
    try:
        slices = list(list_all_pages(cluster, path, f"{SERVICE_LABEL}={service.name}"))
    except KubectlError:
        return False
    for endpoint_slice in slices:
        for endpoint in get_list(endpoint_slice, "endpoints"):
            if get_mapping(endpoint, "conditions").get("ready", True):
                return False
    return True
