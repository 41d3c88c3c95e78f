"""Helpers for environments with `agentWrites: OnApproval`."""

from contextlib import contextmanager

import yaml

from countersign.api.names import ANNOTATION_WITHDRAWN
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import ENVIRONMENTS, manifest, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload

LACKS_ACCESS = "you need write access"


@contextmanager
def requiring_access(cluster, **spec):
    """Yields the name of an environment, for `Cluster.inside`."""
    name = unique_name("production")
    namespaces = {"selector": {"matchLabels": {build_environment_label(name): "yes"}}}
    spec = {"namespaces": namespaces, "protectFrom": "Agents", "agentWrites": "OnApproval"} | spec
    cluster.api.create(ENVIRONMENTS, manifest("ProtectedEnvironment", name, spec))
    try:
        waiting.until(
            lambda: cluster.condition(f"{ENVIRONMENTS}/{name}", "InForce")["status"] == "True",
            f"{name} was to be in force",
            timeout=120,
        )
        wait_for_admission_reload(cluster.api)
        yield name
    finally:
        cluster.remove_environment(name)
        configuration = path("validatingwebhookconfigurations", "countersign")
        waiting.until(lambda: name not in str(cluster.api.get(configuration)), f"{name} was to go")


def write(api, namespace):
    body = manifest("ConfigMap", unique_name("note"))
    return api.request("POST", path("configmaps", namespace=namespace), body)


def grant_access(cluster, api, namespace):
    """Returns the name of the approved change request."""
    request = write(api, namespace).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    return request


def withdraw_as_sponsor(cluster, request):
    note = {"metadata": {"annotations": {ANNOTATION_WITHDRAWN: "alice@example.com"}}}
    return cluster.patch("alice", path("changerequests", request), note)


def write_chart(folder, *objects):
    (folder / "templates").mkdir(parents=True, exist_ok=True)
    (folder / "Chart.yaml").write_text("apiVersion: v2\nname: web\nversion: 0.1.0\n")
    (folder / "templates/all.yaml").write_text(yaml.safe_dump_all(objects))
    return folder
