"""Tests for the NetworkPolicies. By default, anyone may reach the served ports. Chart values
restrict that.
"""

from typing import Any

import pytest

from tests.chart.rendering import NAMED, OUT_OF_CLUSTER, Chart

PORTS = {"webhook": 8443, "operator": 8080}


def get_network_policy_spec(chart: Chart, process: str, **values: Any) -> dict[str, Any]:
    found: dict[str, Any] = chart.find(
        "NetworkPolicy", f"countersign-{process}", {**NAMED, "networkPolicy": values}
    )["spec"]
    return found


@pytest.mark.parametrize("process", PORTS)
def test_default_network_policy_allows_any_source_and_all_egress(
    chart: Chart, process: str
) -> None:
    spec = get_network_policy_spec(chart, process)
    assert spec["policyTypes"] == ["Ingress"]
    assert spec["ingress"] == [{"ports": [{"port": PORTS[process], "protocol": "TCP"}]}], (
        "no `from`: every source"
    )
    assert "egress" not in spec
    selected = spec["podSelector"]["matchLabels"]
    assert (
        selected
        == chart.find("Deployment", f"countersign-{process}")["spec"]["selector"]["matchLabels"]
    )
    (listening,) = chart.find("Deployment", f"countersign-{process}")["spec"]["template"]["spec"][
        "containers"
    ][0]["ports"]
    assert listening["containerPort"] == PORTS[process]


def test_configured_source_cidrs_restrict_ingress_to_the_webhook_only(chart: Chart) -> None:
    values: dict[str, Any] = {"from": ["10.0.0.1/32", "fd00::1/128"]}
    blocks = [{"ipBlock": {"cidr": cidr}} for cidr in values["from"]]
    assert get_network_policy_spec(chart, "webhook", **values)["ingress"][0]["from"] == blocks
    assert "from" not in get_network_policy_spec(chart, "operator", **values)["ingress"][0], (
        "the API server never calls the operator"
    )


def test_metrics_peers_may_reach_webhook_and_operator(chart: Chart) -> None:
    peer = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}}
    narrow: dict[str, Any] = {"from": ["10.0.0.1/32"], "metricsFrom": [peer]}
    assert get_network_policy_spec(chart, "webhook", **narrow)["ingress"][0]["from"] == [
        {"ipBlock": {"cidr": "10.0.0.1/32"}},
        peer,
    ]
    assert get_network_policy_spec(chart, "operator", **narrow)["ingress"][0]["from"] == [peer]
    assert (
        "from" not in get_network_policy_spec(chart, "webhook", metricsFrom=[peer])["ingress"][0]
    ), "or the API server would be shut out"


@pytest.mark.parametrize("process", PORTS)
def test_api_server_cidrs_restrict_egress_to_api_server_and_dns(chart: Chart, process: str) -> None:
    spec = get_network_policy_spec(chart, process, apiServer=["10.96.0.1/32"])
    assert spec["policyTypes"] == ["Ingress", "Egress"]
    to_api_server, to_dns = spec["egress"]
    assert to_api_server == {"to": [{"ipBlock": {"cidr": "10.96.0.1/32"}}]}
    assert {port["port"] for port in to_dns["ports"]} == {53}


def test_no_network_policy_is_rendered_if_disabled_or_running_outside_the_cluster(
    chart: Chart,
) -> None:
    for values in ({**NAMED, "networkPolicy": {"enabled": False}}, OUT_OF_CLUSTER):
        assert not [name for kind, name in chart.names(values) if kind == "NetworkPolicy"]
