"""Checks our list of kube-controller-manager's ServiceAccounts, since a newer Kubernetes may add
some.
"""

from countersign.decision.identify import BUILTIN_CONTROLLERS, SERVICE_ACCOUNT_PREFIX
from tests.controlplane.api import path

CONTROLLER = "system:controller:"


def test_builtin_controller_list_covers_all_default_controller_bindings(cluster):
    """With `protectFrom: Everyone`, a controller missing from the list would require approval."""
    bindings = [
        binding
        for url in (path("clusterrolebindings"), path("rolebindings", namespace="kube-system"))
        for binding in cluster.api.list(url)
        if binding["metadata"]["name"].startswith(CONTROLLER)
    ]
    accounts = {
        f"{SERVICE_ACCOUNT_PREFIX}{each['namespace']}:{each['name']}"
        for binding in bindings
        for each in binding["subjects"]
    }
    assert len(accounts) > 30, "these are the API server's own bindings"
    assert accounts - BUILTIN_CONTROLLERS == set()
