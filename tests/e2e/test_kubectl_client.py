"""Both ways of calling a real API server give the same objects, and the same typed errors."""

from contextlib import ExitStack

import pytest

from countersign.cli.cluster.kubectl import Kubectl, KubectlError
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.e2e._denying import deny_images


@pytest.fixture(params=["processes", "proxy"])
def connect(request, cluster, monkeypatch):
    monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")
    with ExitStack() as stack:

        def build(*flags):
            kubectl = Kubectl([f"--kubeconfig={cluster.paths.user('admin')}", *flags])
            if request.param == "proxy":
                stack.enter_context(kubectl.share_login())
            return kubectl.send_raw_request

        yield build


def fail(send, *request):
    with pytest.raises(KubectlError) as raised:
        send(*request)
    return raised.value.status


def test_each_verb_and_its_errors(cluster, connect):
    send = connect()
    collection = path("configmaps", namespace=cluster.namespace("client"))
    url = f"{collection}/settings"
    document = manifest("ConfigMap", "settings", data={"a": "é && 1"})
    first = send("create", collection, document)
    assert fail(send, "create", collection, document)[:2] == (409, "AlreadyExists")
    assert send("patch", f"{url}?dryRun=All", {"data": {"c": "3"}})["data"]["c"] == "3"
    assert send("patch", url, {"data": {"b": "2"}})["data"] == {"a": "é && 1", "b": "2"}
    assert fail(send, "replace", url, first)[:2] == (409, "Conflict")
    assert fail(connect("--as=nobody"), "get", url).is_rbac_denial
    send("delete", url)
    assert fail(send, "get", url)[:3] == (404, "NotFound", 'configmaps "settings" not found')


def test_invalid_fields_are_named_but_a_policy_names_none(cluster, connect):
    send = connect()
    name = cluster.namespace("client")
    collection = path("deployments", namespace=name)
    web = deployment("web", replicas=0)
    send("create", collection, web)
    moved = deployment("other", replicas=0) | {"metadata": web["metadata"]}
    assert fail(send, "replace", f"{collection}/web", moved).invalid_fields == ["spec.selector"]
    moved["spec"]["replicas"] = -1
    fields = fail(send, "replace", f"{collection}/web", moved).invalid_fields
    assert sorted(fields) == ["spec.replicas", "spec.selector"]
    with deny_images(cluster, name, web["spec"]["template"]["spec"]["containers"][0]["image"]):
        status = fail(send, "replace", f"{collection}/web", web)
    assert (status.code, status.invalid_fields, "withdrawn" in status.message) == (422, [], True)
