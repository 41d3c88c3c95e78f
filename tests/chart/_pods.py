"""Finds the Deployments, pods and containers in a rendered chart."""

from typing import Any

from tests.chart.rendering import NAMED, NAMESPACE, Chart

PROCESSES = ("webhook", "operator")


def of_both(values: dict[str, Any]) -> dict[str, Any]:
    return dict.fromkeys(PROCESSES, values)


def pod(chart: Chart, process: str, values: dict[str, Any] | None = None) -> dict[str, Any]:
    deployment = chart.find("Deployment", f"countersign-{process}", {**NAMED, **(values or {})})
    found: dict[str, Any] = deployment["spec"]["template"]["spec"]
    return found


def container(chart: Chart, process: str, values: dict[str, Any] | None = None) -> dict[str, Any]:
    (only,) = pod(chart, process, values)["containers"]
    assert isinstance(only, dict)
    return only


def environment(
    chart: Chart, process: str, values: dict[str, Any] | None = None, *, address: str = "10.244.0.7"
) -> dict[str, str]:
    """As a pod with this address sees it."""
    fields = {"metadata.namespace": NAMESPACE, "metadata.name": "pod-1", "status.podIP": address}
    entries = container(chart, process, values)["env"]
    return {
        each["name"]: each["value"]
        if "value" in each
        else fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
        for each in entries
    }


def deployment(chart: Chart, process: str, values: dict[str, Any] | None = None) -> dict[str, Any]:
    found: dict[str, Any] = chart.find(
        "Deployment", f"countersign-{process}", {**NAMED, **(values or {})}
    )["spec"]
    return found


def selector(process: str) -> dict[str, Any]:
    return {
        "matchLabels": {
            "app.kubernetes.io/name": "countersign",
            "app.kubernetes.io/component": process,
        }
    }
