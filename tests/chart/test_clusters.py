"""Tests the chart values that adapt it to different clusters, with valid and invalid input
(docs/installation/supported-clusters.md).
"""

import re
from typing import Any

import pytest
import yaml

from countersign.api.names import MANUAL
from countersign.config.settings import load_settings
from tests.chart._pods import (
    PROCESSES,
    build_pod_selector,
    get_container,
    get_container_env,
    get_deployment_spec,
    get_pod_spec,
)
from tests.chart.rendering import CHART, IMAGE, NAMED, OUT_OF_CLUSTER, VERSION, Chart

ON_NODES: dict[str, Any] = {"webhook": {"hostNetwork": True, "port": 10260}}


# --- How the API server reaches the webhook ---


def test_webhook_container_port_is_configurable(chart: Chart) -> None:
    port = 10250
    values = {"webhook": {"port": port}}
    only = get_container(chart, "webhook", values)
    assert only["ports"] == [{"name": "https", "containerPort": port, "protocol": "TCP"}]
    assert {"name": "COUNTERSIGN_LISTEN", "value": f"*:{port}"} in only["env"]
    assert only["readinessProbe"]["httpGet"]["port"] == "https"
    policy = chart.find("NetworkPolicy", "countersign-webhook", {**NAMED, **values})
    assert policy["spec"]["ingress"][0]["ports"] == [{"port": port, "protocol": "TCP"}]
    (served,) = chart.find("Service", "countersign-webhook", {**NAMED, **values})["spec"]["ports"]
    assert (served["port"], served["targetPort"]) == (443, "https"), (
        "what the webhook configuration names stays"
    )


def test_host_network_sets_dns_policy_anti_affinity_and_rollout_strategy(chart: Chart) -> None:
    spec = get_pod_spec(chart, "webhook", ON_NODES)
    assert (spec["hostNetwork"], spec["dnsPolicy"]) == (True, "ClusterFirstWithHostNet")
    assert spec["affinity"]["podAntiAffinity"] == {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {
                "topologyKey": "kubernetes.io/hostname",
                "labelSelector": build_pod_selector("webhook"),
            }
        ]
    }
    # With as many nodes as replicas, a surge pod would wait forever for a free host port.
    assert get_deployment_spec(chart, "webhook", ON_NODES)["strategy"]["rollingUpdate"] == {
        "maxUnavailable": 1,
        "maxSurge": 0,
    }
    assert get_container(chart, "webhook", ON_NODES)["ports"][0]["containerPort"] == 10260


def test_operator_never_uses_the_host_network(chart: Chart) -> None:
    assert "hostNetwork" not in get_pod_spec(chart, "operator", ON_NODES)


@pytest.mark.parametrize("process", PROCESSES)
@pytest.mark.parametrize(
    ("address", "all_of_its_family"), [("10.244.0.7", "0.0.0.0"), ("fd00:10:244::7", "::")]
)
def test_processes_listen_on_the_ip_family_of_their_pod(
    chart: Chart, process: str, address: str, all_of_its_family: str
) -> None:
    settings = load_settings(
        {**get_container_env(chart, process, address=address), "KUBERNETES_SERVICE_HOST": address},
        default_listen="127.0.0.1:1",
    )
    assert settings.listen_host == all_of_its_family
    assert settings.listen_port == get_container(chart, process)["ports"][0]["containerPort"]


# --- Service meshes ---


@pytest.mark.parametrize("process", PROCESSES)
def test_service_mesh_injection_is_disabled_by_default(chart: Chart, process: str) -> None:
    template = get_deployment_spec(chart, process)["template"]["metadata"]
    assert {
        "sidecar.istio.io/inject": "false",
        "istio.io/dataplane-mode": "none",
    }.items() <= template["labels"].items()
    assert template["annotations"] == {"linkerd.io/inject": "disabled"}


def test_service_mesh_opt_out_can_be_removed(chart: Chart) -> None:
    values: dict[str, Any] = {
        "webhook": {
            "podAnnotations": {"linkerd.io/inject": None},
            "podLabels": {"sidecar.istio.io/inject": None},
        }
    }
    template = get_deployment_spec(chart, "webhook", values)["template"]["metadata"]
    assert "annotations" not in template
    assert "sidecar.istio.io/inject" not in template["labels"]


# --- Custom labels ---


def test_common_labels_are_on_all_objects_but_not_in_selectors(chart: Chart) -> None:
    everything: dict[str, Any] = {
        **NAMED,
        **AUTO,
        "commonLabels": {"team": "platform", "example.com/cost": "42"},
    }
    objects = chart.objects(everything)
    assert {obj["kind"] for obj in objects} > {
        "Deployment",
        "ClusterRole",
        "ProtectedEnvironment",
        "PodMonitor",
        "PrometheusRule",
    }
    for obj in objects:
        assert {"team": "platform", "example.com/cost": "42"}.items() <= obj["metadata"][
            "labels"
        ].items(), obj["metadata"]["name"]
    for process in PROCESSES:
        spec = get_deployment_spec(chart, process, everything)
        assert spec["template"]["metadata"]["labels"]["team"] == "platform"
        assert spec["selector"] == build_pod_selector(process), "it cannot be changed later"


def test_component_label_overrides_common_label_without_duplicate_key(chart: Chart) -> None:
    """Flux and kustomize reject YAML with a duplicate key."""
    labels = {"team": "sre"}
    parts: dict[str, Any] = {process: {"podLabels": labels} for process in PROCESSES}
    values = {
        **NAMED,
        **{name: {"enabled": True, "labels": labels} for name in AUTO},
        **parts,
        "commonLabels": {"team": "platform"},
    }
    for kind, name in (("PodMonitor", "countersign-webhook"), ("PrometheusRule", "countersign")):
        assert chart.find(kind, name, values)["metadata"]["labels"]["team"] == "sre"
    for process in PROCESSES:
        assert (
            get_deployment_spec(chart, process, values)["template"]["metadata"]["labels"]["team"]
            == "sre"
        )
        written = (
            chart.render(values, "--show-only", f"templates/{process}.yaml")
            .partition("  template:\n")[2]
            .partition("    spec:\n")[0]
        )
        assert written.count("team: ") == 1


# --- Prometheus -----------------------------------------------------------------------------------

AUTO: dict[str, Any] = {
    "podMonitor": {"enabled": True, "labels": {"release": "kube-prometheus-stack"}},
    "prometheusRule": {"enabled": True, "labels": {"release": "kube-prometheus-stack"}},
}
ALERTS = yaml.load((CHART / "files" / "alerts.yaml").read_text(), yaml.CSafeLoader)


def test_prometheus_operator_objects_are_absent_by_default(chart: Chart) -> None:
    assert not {kind for kind, _ in chart.names()} & {
        "PodMonitor",
        "ServiceMonitor",
        "PrometheusRule",
    }


def test_enabling_prometheus_rule_also_creates_pod_monitors(chart: Chart) -> None:
    alone = AUTO["prometheusRule"]
    for process in PROCESSES:
        monitor = chart.find(
            "PodMonitor", f"countersign-{process}", {**NAMED, "prometheusRule": alone}
        )
        assert monitor["metadata"]["labels"]["release"] == "kube-prometheus-stack"
    assert "PodMonitor" not in {
        kind for kind, _ in chart.names({**NAMED, "prometheusRule": {**alone, "ownScraping": True}})
    }
    assert "metricsFrom" in chart.notes(
        {**NAMED, "prometheusRule": alone, "networkPolicy": {"from": ["10.0.0.1/32"]}}
    )
    asks_for_url = "prometheusRule.docsUrl" in chart.notes({**NAMED, "prometheusRule": alone})
    assert asks_for_url is not MANUAL.startswith("https://")


@pytest.mark.parametrize("end", ["", "/"])
def test_each_alert_links_to_the_configured_docs_url(chart: Chart, end: str) -> None:
    values = {
        **NAMED,
        "prometheusRule": {"enabled": True, "docsUrl": f"https://git.example.com/docs{end}"},
    }
    for rule in chart.find("PrometheusRule", "countersign", values)["spec"]["groups"][0]["rules"]:
        assert (
            rule["annotations"]["runbook_url"]
            == f"https://git.example.com/docs/operations.md#{rule['alert'].lower()}"
        )


def test_pod_monitors_scrape_webhook_and_operator(chart: Chart) -> None:
    for process, port in (("webhook", "https"), ("operator", "http")):
        monitor = chart.find("PodMonitor", f"countersign-{process}", {**NAMED, **AUTO})
        assert monitor["metadata"]["labels"]["release"] == "kube-prometheus-stack"
        assert monitor["spec"]["selector"] == build_pod_selector(process)
        (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
        assert endpoint["port"] == get_container(chart, process)["ports"][0]["name"] == port
        assert (endpoint["path"], endpoint["interval"]) == ("/metrics", "30s")
    assert (
        "tlsConfig"
        not in chart.find("PodMonitor", "countersign-operator", {**NAMED, **AUTO})["spec"][
            "podMetricsEndpoints"
        ][0]
    )


def test_pod_monitor_verifies_the_webhooks_tls_certificate(chart: Chart) -> None:
    (endpoint,) = chart.find("PodMonitor", "countersign-webhook", {**NAMED, **AUTO})["spec"][
        "podMetricsEndpoints"
    ]
    assert endpoint["scheme"] == "https"
    assert endpoint["tlsConfig"] == {
        "serverName": "countersign-webhook.countersign.svc",
        "ca": {"secret": {"name": "countersign-webhook-tls", "key": "ca.crt"}},
    }
    own: dict[str, Any] = {
        **NAMED,
        "podMonitor": {
            "enabled": True,
            "interval": "1m",
            "tlsConfig": {"insecureSkipVerify": True},
        },
    }
    (endpoint,) = chart.find("PodMonitor", "countersign-webhook", own)["spec"][
        "podMetricsEndpoints"
    ]
    assert (endpoint["tlsConfig"], endpoint["interval"]) == ({"insecureSkipVerify": True}, "1m")


def test_prometheus_rule_matches_the_alerts_file(chart: Chart) -> None:
    rule = chart.find("PrometheusRule", "countersign", {**NAMED, **AUTO})
    for alert in rule["spec"]["groups"][0]["rules"]:
        annotations = alert["annotations"]
        annotations.pop("runbook_url", None)
        annotations["runbook"] = annotations["runbook"].replace(MANUAL, "docs/")
    assert rule["spec"] == ALERTS
    assert rule["metadata"]["labels"]["release"] == "kube-prometheus-stack"
    assert ("PrometheusRule", "countersign") in chart.names({**OUT_OF_CLUSTER, **AUTO})


@pytest.mark.parametrize(
    ("image", "reference"),
    [
        ({}, f"{IMAGE}:{VERSION}"),
        (
            {"repository": "registry.example.com:5000/mirror/countersign", "tag": "1"},
            "registry.example.com:5000/mirror/countersign:1",
        ),
        (
            {"repository": "registry.example.com:5000/countersign:0.1.0-5f0c"},
            "registry.example.com:5000/countersign:0.1.0-5f0c",
        ),
        ({"tag": "main", "digest": "sha256:" + "a" * 64}, f"{IMAGE}@sha256:{'a' * 64}"),
        (
            {"repository": f"ghcr.io/example/countersign@sha256:{'b' * 64}"},
            f"ghcr.io/example/countersign@sha256:{'b' * 64}",
        ),
    ],
)
def test_chart_uses_a_single_image_whatever_is_enabled(
    chart: Chart, image: dict[str, str], reference: str
) -> None:
    """Mirroring this one image is enough to install everything."""
    text = yaml.dump(chart.objects({**NAMED, **AUTO, "image": image}), Dumper=yaml.CSafeDumper)
    assert re.findall(r"^ *-? *image: (.*)$", text, re.MULTILINE) == [reference] * 2
