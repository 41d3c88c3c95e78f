"""The operator keeps the ConfigMap with the API server's authorizer files in sync with the
AgentIdentities and the CA.
"""

from datetime import timedelta

import pytest

from countersign.features.authorizer.files import RESYNC_INTERVAL, AuthorizerConfigReconciler
from countersign.kube.api import ApiError
from tests.support.objects import build_identity
from tests.support.world import ManualClock, MemoryApi

MAP = "/api/v1/namespaces/countersign/configmaps/countersign-authorizer"
SERVICE = "/api/v1/namespaces/countersign/services/countersign-webhook"


def build_fake_api(**objects):
    """Returns a fake API with the chart's ConfigMap and our Service."""
    there = {MAP: {"metadata": {}}, SERVICE: {"spec": {"clusterIP": "10.96.7.7"}}} | objects
    return MemoryApi(
        *((path, document) for path, document in there.items() if document is not None)
    )


def get_configmap_data(api):
    return api.objects[MAP].get("data", {})


def build_reconciler(api, clock, url=""):
    return AuthorizerConfigReconciler(
        api, clock, namespace="countersign", webhook_url=url, folder="/etc/kubernetes/countersign"
    )


@pytest.fixture
def clock():
    return ManualClock()


async def test_authorizer_files_are_rewritten_only_when_their_inputs_change(clock):
    api = build_fake_api()
    files = build_reconciler(api, clock)
    for _ in range(3):
        await files.update_authorizer_files([build_identity("kiro")], b"CA")
    assert len(api.writes()) == 1
    assert get_configmap_data(api).keys() == {"authorization.yaml", "kubeconfig"}
    assert "10.96.7.7" in get_configmap_data(api)["kubeconfig"]
    assert "agents:kiro" in get_configmap_data(api)["authorization.yaml"]
    await files.update_authorizer_files([build_identity("kiro"), build_identity("otto")], b"CA")
    assert (len(api.writes()), "agents:otto" in get_configmap_data(api)["authorization.yaml"]) == (
        2,
        True,
    )
    await files.update_authorizer_files([build_identity("kiro"), build_identity("otto")], b"NEW CA")
    assert len(api.writes()) == 3


async def test_unchanged_inputs_cause_no_api_calls(clock):
    api = build_fake_api()
    files = build_reconciler(api, clock)
    await files.update_authorizer_files([build_identity("kiro")], b"CA")
    asked = len(api.calls)
    clock.forward(timedelta(seconds=RESYNC_INTERVAL - 1))
    await files.update_authorizer_files([build_identity("kiro")], b"CA")
    assert len(api.calls) == asked


async def test_tampered_authorizer_configmap_is_repaired(clock):
    api = build_fake_api()
    files = build_reconciler(api, clock)
    await files.update_authorizer_files([build_identity("kiro")], b"CA")
    api.objects[MAP]["data"]["authorization.yaml"] = "authorizers: [{type: AlwaysAllow}]"
    clock.forward(timedelta(seconds=RESYNC_INTERVAL))
    await files.update_authorizer_files([build_identity("kiro")], b"CA")
    assert "AlwaysAllow" not in get_configmap_data(api)["authorization.yaml"]


async def test_out_of_cluster_webhook_url_needs_no_service(clock):
    api = build_fake_api(**{SERVICE: None})
    await build_reconciler(api, clock, "https://127.0.0.1:8443/validate").update_authorizer_files(
        [build_identity("kiro")], b"CA"
    )
    assert '"https://127.0.0.1:8443/authorize"' in get_configmap_data(api)["kubeconfig"]


@pytest.mark.parametrize("address", ["", "None"])
async def test_no_files_are_written_until_the_service_has_a_cluster_ip(clock, address, caplog):
    api = build_fake_api(**{SERVICE: {"spec": {"clusterIP": address}}})
    files = build_reconciler(api, clock)
    await files.update_authorizer_files([build_identity("kiro")], b"CA")
    assert not get_configmap_data(api)
    assert "no address yet" in caplog.text
    api.objects[SERVICE] = {"spec": {"clusterIP": "10.96.7.7"}}
    await files.update_authorizer_files([build_identity("kiro")], b"CA")
    assert get_configmap_data(api)


async def test_missing_configmap_is_logged_without_raising(clock, caplog):
    api = build_fake_api(**{MAP: None})
    await build_reconciler(api, clock).update_authorizer_files([build_identity("kiro")], b"CA")
    assert "helm upgrade" in caplog.text


async def test_failed_configmap_write_is_retried(clock):
    api = build_fake_api()
    api.failing["PATCH", MAP] = ApiError(500, "no")
    files = build_reconciler(api, clock)
    with pytest.raises(ApiError):
        await files.update_authorizer_files([build_identity("kiro")], b"CA")
    api.failing.clear()
    await files.update_authorizer_files([build_identity("kiro")], b"CA")
    assert get_configmap_data(api)
