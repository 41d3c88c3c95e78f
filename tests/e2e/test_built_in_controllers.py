"""Which accounts are kube-controller-manager's own: a newer Kubernetes may bring some that our list
lacks.
"""

from countersign.decision.identify import BUILTIN_CONTROLLERS, SERVICE_ACCOUNT
from tests.controlplane.api import path

CONTROLLER = "system:controller:"


def test_every_controller_that_the_api_server_gives_a_role_is_known(cluster):
    """`protectFrom: Everyone` would hold back one that is missing."""
    bindings = [
        binding
        for url in (path("clusterrolebindings"), path("rolebindings", namespace="kube-system"))
        for binding in cluster.api.list(url)
        if binding["metadata"]["name"].startswith(CONTROLLER)
    ]
    accounts = {
        f"{SERVICE_ACCOUNT}{each['namespace']}:{each['name']}"
        for binding in bindings
        for each in binding["subjects"]
    }
    assert len(accounts) > 30, "these are the API server's own bindings"
    assert accounts - BUILTIN_CONTROLLERS == set()
