"""Finds the Deployments, pods and containers in a rendered chart."""

from typing import Any

from tests.chart.rendering import NAMED, NAMESPACE, Chart

PROCESSES = ("webhook", "operator")


def apply_to_both_processes(values: dict[str, Any]) -> dict[str, Any]:
    return dict.fromkeys(PROCESSES, values)


def get_pod_spec(
    chart: Chart, process: str, values: dict[str, Any] | None = None
) -> dict[str, Any]:
    deployment = chart.find("Deployment", f"countersign-{process}", {**NAMED, **(values or {})})
    found: dict[str, Any] = deployment["spec"]["template"]["spec"]
    return found


def get_container(
    chart: Chart, process: str, values: dict[str, Any] | None = None
) -> dict[str, Any]:
    (only,) = get_pod_spec(chart, process, values)["containers"]
    assert isinstance(only, dict)
    return only


def get_container_env(
    chart: Chart, process: str, values: dict[str, Any] | None = None, *, address: str = "10.244.0.7"
) -> dict[str, str]:
    """Returns the environment variables as a pod with this IP address sees them."""
    fields = {"metadata.namespace": NAMESPACE, "metadata.name": "pod-1", "status.podIP": address}
    entries = get_container(chart, process, values)["env"]
    return {
        each["name"]: each["value"]
        if "value" in each
        else fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
        for each in entries
    }


def get_deployment_spec(
    chart: Chart, process: str, values: dict[str, Any] | None = None
) -> dict[str, Any]:
    found: dict[str, Any] = chart.find(
        "Deployment", f"countersign-{process}", {**NAMED, **(values or {})}
    )["spec"]
    return found


def build_pod_selector(process: str) -> dict[str, Any]:
    return {
        "matchLabels": {
            "app.kubernetes.io/name": "countersign",
            "app.kubernetes.io/component": process,
        }
    }
