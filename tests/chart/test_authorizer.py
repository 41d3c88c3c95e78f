"""The authorizer is off by default. When it is enabled, the operator gains access to one ConfigMap
and may read our own Service.
"""

from typing import Any

import pytest

from tests.chart._permissions import expand_role_grants, get_role_grants
from tests.chart._pods import PROCESSES, get_container_env
from tests.chart.rendering import NAMED, OUT_OF_CLUSTER, Chart

CHOSEN: dict[str, Any] = {"authorizer": {"enabled": True}}


def get_operator_grants(chart: Chart, values: dict[str, Any]) -> set[Any]:
    return set(expand_role_grants(chart.find("Role", "countersign-operator", {**NAMED, **values})))


def test_authorizer_objects_and_permissions_are_absent_by_default(chart: Chart) -> None:
    assert ("ConfigMap", "countersign-authorizer") not in chart.names()
    held = get_role_grants(chart, "countersign-operator", "Role")
    assert not [
        grant for grant in held if grant[1] == "services" or grant[3] == "countersign-authorizer"
    ]
    for process in PROCESSES:
        assert get_container_env(chart, process)["COUNTERSIGN_AUTHORIZER"] == "false"


def test_enabling_the_authorizer_adds_an_empty_config_map_and_two_rbac_permissions(
    chart: Chart,
) -> None:
    assert chart.names({**NAMED, **CHOSEN}) - chart.names() == {
        ("ConfigMap", "countersign-authorizer")
    }
    made = chart.find("ConfigMap", "countersign-authorizer", {**NAMED, **CHOSEN})
    assert "data" not in made, (
        "the operator fills it in: an upgrade would fight over what stands here"
    )
    assert get_operator_grants(chart, CHOSEN) - get_operator_grants(chart, {}) == {
        ("", "configmaps", "get", "countersign-authorizer"),
        ("", "configmaps", "patch", "countersign-authorizer"),
        ("", "services", "get", "countersign-webhook"),
    }


@pytest.mark.parametrize("process", PROCESSES)
def test_authorizer_settings_reach_webhook_and_operator(chart: Chart, process: str) -> None:
    told = get_container_env(
        chart, process, {"authorizer": {"enabled": True, "folder": "/var/lib/countersign"}}
    )
    assert (told["COUNTERSIGN_AUTHORIZER"], told["COUNTERSIGN_AUTHORIZER_FOLDER"]) == (
        "true",
        "/var/lib/countersign",
    )


def test_webhook_service_uses_the_configured_cluster_ip(chart: Chart) -> None:
    assert "clusterIP" not in chart.find("Service", "countersign-webhook")["spec"]
    given = {**NAMED, "authorizer": {"enabled": True, "clusterIP": "10.96.7.7"}}
    assert chart.find("Service", "countersign-webhook", given)["spec"]["clusterIP"] == "10.96.7.7"


def test_authorizer_config_map_is_rendered_when_countersign_runs_outside_the_cluster(
    chart: Chart,
) -> None:
    assert ("ConfigMap", "countersign-authorizer") in chart.names({**OUT_OF_CLUSTER, **CHOSEN})
