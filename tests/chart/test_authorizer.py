"""The authorizer is off unless chosen; chosen, it costs the operator one ConfigMap and a look at
our own Service.
"""

from typing import Any

import pytest

from tests.chart._permissions import granted, grants
from tests.chart._pods import PROCESSES, environment
from tests.chart.rendering import NAMED, OUT_OF_CLUSTER, Chart

CHOSEN: dict[str, Any] = {"authorizer": {"enabled": True}}


def operators(chart: Chart, values: dict[str, Any]) -> set[Any]:
    return set(grants(chart.find("Role", "countersign-operator", {**NAMED, **values})))


def test_nothing_of_it_is_there_unless_chosen(chart: Chart) -> None:
    assert ("ConfigMap", "countersign-authorizer") not in chart.names()
    held = granted(chart, "countersign-operator", "Role")
    assert not [
        grant for grant in held if grant[1] == "services" or grant[3] == "countersign-authorizer"
    ]
    for process in PROCESSES:
        assert environment(chart, process)["COUNTERSIGN_AUTHORIZER"] == "false"


def test_chosen_it_adds_an_empty_config_map_and_two_grants(chart: Chart) -> None:
    assert chart.names({**NAMED, **CHOSEN}) - chart.names() == {
        ("ConfigMap", "countersign-authorizer")
    }
    made = chart.find("ConfigMap", "countersign-authorizer", {**NAMED, **CHOSEN})
    assert "data" not in made, (
        "the operator fills it in: an upgrade would fight over what stands here"
    )
    assert operators(chart, CHOSEN) - operators(chart, {}) == {
        ("", "configmaps", "get", "countersign-authorizer"),
        ("", "configmaps", "patch", "countersign-authorizer"),
        ("", "services", "get", "countersign-webhook"),
    }


@pytest.mark.parametrize("process", PROCESSES)
def test_both_processes_are_told(chart: Chart, process: str) -> None:
    told = environment(
        chart, process, {"authorizer": {"enabled": True, "folder": "/var/lib/countersign"}}
    )
    assert (told["COUNTERSIGN_AUTHORIZER"], told["COUNTERSIGN_AUTHORIZER_FOLDER"]) == (
        "true",
        "/var/lib/countersign",
    )


def test_the_service_keeps_its_address_where_one_is_given(chart: Chart) -> None:
    assert "clusterIP" not in chart.find("Service", "countersign-webhook")["spec"]
    given = {**NAMED, "authorizer": {"enabled": True, "clusterIP": "10.96.7.7"}}
    assert chart.find("Service", "countersign-webhook", given)["spec"]["clusterIP"] == "10.96.7.7"


def test_out_of_the_cluster_the_config_map_is_there_too(chart: Chart) -> None:
    assert ("ConfigMap", "countersign-authorizer") in chart.names({**OUT_OF_CLUSTER, **CHOSEN})
