"""The ConfigMap with the API server's files, kept as identities and authority are."""

from datetime import timedelta

import pytest

from countersign.features.authorizer.files import INSPECTION, ConfigMapFiles
from countersign.kube.api import ApiError
from tests.support.objects import identity
from tests.support.world import HandClock, MemoryApi

MAP = "/api/v1/namespaces/countersign/configmaps/countersign-authorizer"
SERVICE = "/api/v1/namespaces/countersign/services/countersign-webhook"


def cluster(**objects):
    """With the chart's ConfigMap, and our Service."""
    there = {MAP: {"metadata": {}}, SERVICE: {"spec": {"clusterIP": "10.96.7.7"}}} | objects
    return MemoryApi(
        *((path, document) for path, document in there.items() if document is not None)
    )


def data(api):
    return api.objects[MAP].get("data", {})


def keeper(api, clock, url=""):
    return ConfigMapFiles(
        api, clock, namespace="countersign", webhook_url=url, folder="/etc/kubernetes/countersign"
    )


@pytest.fixture
def clock():
    return HandClock()


async def test_the_files_are_written_once_and_again_when_there_is_news(clock):
    api = cluster()
    files = keeper(api, clock)
    for _ in range(3):
        await files.maintain([identity("kiro")], b"CA")
    assert len(api.writes()) == 1
    assert data(api).keys() == {"authorization.yaml", "kubeconfig"}
    assert "10.96.7.7" in data(api)["kubeconfig"]
    assert "agents:kiro" in data(api)["authorization.yaml"]
    await files.maintain([identity("kiro"), identity("otto")], b"CA")
    assert (len(api.writes()), "agents:otto" in data(api)["authorization.yaml"]) == (2, True)
    await files.maintain([identity("kiro"), identity("otto")], b"NEW CA")
    assert len(api.writes()) == 3


async def test_in_between_nothing_is_asked(clock):
    api = cluster()
    files = keeper(api, clock)
    await files.maintain([identity("kiro")], b"CA")
    asked = len(api.calls)
    clock.forward(timedelta(seconds=INSPECTION - 1))
    await files.maintain([identity("kiro")], b"CA")
    assert len(api.calls) == asked


async def test_what_somebody_else_wrote_is_put_right(clock):
    api = cluster()
    files = keeper(api, clock)
    await files.maintain([identity("kiro")], b"CA")
    api.objects[MAP]["data"]["authorization.yaml"] = "authorizers: [{type: AlwaysAllow}]"
    clock.forward(timedelta(seconds=INSPECTION))
    await files.maintain([identity("kiro")], b"CA")
    assert "AlwaysAllow" not in data(api)["authorization.yaml"]


async def test_out_of_the_cluster_no_service_is_asked_for(clock):
    api = cluster(**{SERVICE: None})
    await keeper(api, clock, "https://127.0.0.1:8443/validate").maintain([identity("kiro")], b"CA")
    assert '"https://127.0.0.1:8443/authorize"' in data(api)["kubeconfig"]


@pytest.mark.parametrize("address", ["", "None"])
async def test_without_an_address_nothing_is_written(clock, address, caplog):
    api = cluster(**{SERVICE: {"spec": {"clusterIP": address}}})
    files = keeper(api, clock)
    await files.maintain([identity("kiro")], b"CA")
    assert not data(api)
    assert "no address yet" in caplog.text
    api.objects[SERVICE] = {"spec": {"clusterIP": "10.96.7.7"}}
    await files.maintain([identity("kiro")], b"CA")
    assert data(api)


async def test_a_config_map_that_is_gone_is_said_and_stops_nothing(clock, caplog):
    api = cluster(**{MAP: None})
    await keeper(api, clock).maintain([identity("kiro")], b"CA")
    assert "helm upgrade" in caplog.text


async def test_another_error_is_tried_again(clock):
    api = cluster()
    api.failing["PATCH", MAP] = ApiError(500, "no")
    files = keeper(api, clock)
    with pytest.raises(ApiError):
        await files.maintain([identity("kiro")], b"CA")
    api.failing.clear()
    await files.maintain([identity("kiro")], b"CA")
    assert data(api)
