"""Tests the chart's high-availability defaults: replicas are spread, new pods are ready before old
ones stop, pods have time to drain, and nothing preempts them.
"""

from typing import Any

import pytest

from countersign.config.settings import load_settings
from countersign.http.server import SHUTDOWN_TIMEOUT
from tests.chart._pods import (
    PROCESSES,
    apply_to_both_processes,
    build_pod_selector,
    get_container,
    get_deployment_spec,
    get_pod_spec,
)
from tests.chart.rendering import NAMED, Chart

CRITICAL = "system-cluster-critical"
AUTOSCALED: dict[str, Any] = {
    "webhook": {"autoscaling": {"enabled": True, "minReplicas": 3, "maxReplicas": 6}}
}


@pytest.mark.parametrize("process", PROCESSES)
def test_replicas_are_spread_across_nodes_and_zones_where_possible(
    chart: Chart, process: str
) -> None:
    spec = get_pod_spec(chart, process)
    spread = spec["topologySpreadConstraints"]
    assert [each["topologyKey"] for each in spread] == [
        "topology.kubernetes.io/zone",
        "kubernetes.io/hostname",
    ]
    for each in spread:
        assert each["whenUnsatisfiable"] == "ScheduleAnyway", "a cluster of one node runs both"
        assert each["labelSelector"] == build_pod_selector(process)
        assert each["matchLabelKeys"] == ["pod-template-hash"]
    (apart,) = spec["affinity"]["podAntiAffinity"][
        "preferredDuringSchedulingIgnoredDuringExecution"
    ]
    assert apart["podAffinityTerm"] == {
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": build_pod_selector(process),
    }
    assert (
        "requiredDuringSchedulingIgnoredDuringExecution" not in spec["affinity"]["podAntiAffinity"]
    )


@pytest.mark.parametrize("process", PROCESSES)
def test_custom_affinity_overrides_the_default_anti_affinity(chart: Chart, process: str) -> None:
    term = {
        "weight": 1,
        "podAffinityTerm": {
            "topologyKey": "example.com/rack",
            "labelSelector": {"matchLabels": {"a": "b"}},
        },
    }
    other = {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}
    assert (
        get_pod_spec(chart, process, apply_to_both_processes({"affinity": other}))["affinity"]
        == other
    )


def test_termination_grace_period_covers_the_drain_time(chart: Chart) -> None:
    """After SIGTERM, the webhook keeps serving for `drain`, and then finishes its open requests. It
    needs no preStop hook.
    """
    settings = load_settings(
        {"COUNTERSIGN_CLUSTER_NAME": "x", "KUBERNETES_SERVICE_HOST": "10.0.0.1"},
        default_listen="127.0.0.1:1",
    )
    for process in PROCESSES:
        grace = get_pod_spec(chart, process)["terminationGracePeriodSeconds"]
        assert settings.drain.total_seconds() + SHUTDOWN_TIMEOUT + 5 <= grace
        assert "lifecycle" not in get_container(chart, process)
    # The pod becomes unready at once, so by then the endpoint controllers and the API server know
    # that it is terminating.
    probe = get_container(chart, "webhook")["readinessProbe"]
    assert (
        probe["periodSeconds"] * probe["failureThreshold"] + probe["timeoutSeconds"]
        < settings.drain.total_seconds()
    )


@pytest.mark.parametrize("process", PROCESSES)
def test_startup_readiness_and_liveness_probes_have_suitable_paths_and_limits(
    chart: Chart, process: str
) -> None:
    only = get_container(chart, process)
    startup, readiness, liveness = (
        only[f"{name}Probe"] for name in ("startup", "readiness", "liveness")
    )
    assert startup["httpGet"] == liveness["httpGet"] != readiness["httpGet"]
    assert startup["periodSeconds"] * startup["failureThreshold"] >= 60, (
        "a starved node starts Python slowly"
    )
    assert "initialDelaySeconds" not in liveness, "the startup probe is what waits"
    # A short pause of the machine must not restart the pod, and being unready never restarts it.
    assert liveness["periodSeconds"] * liveness["failureThreshold"] >= 30


def test_custom_spread_constraints_replace_the_defaults_and_select_the_pods(chart: Chart) -> None:
    zones = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    racks = {**zones, "topologyKey": "rack", "labelSelector": {"matchLabels": {"a": "b"}}}
    values = apply_to_both_processes({"topologySpreadConstraints": [zones, racks]})
    for process in PROCESSES:
        pods = {
            "labelSelector": build_pod_selector(process),
            "matchLabelKeys": ["pod-template-hash"],
        }
        spread = get_pod_spec(chart, process, values)["topologySpreadConstraints"]
        assert spread == [zones | pods, racks]


# --- disruption budgets ---------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("budget", "limit"),
    [
        ({}, {"maxUnavailable": 1}),
        (None, {"maxUnavailable": 1}),  # as after an upgrade with --reuse-values
        ({"maxUnavailable": 2}, {"maxUnavailable": 2}),
        ({"minAvailable": 2}, {"minAvailable": 2}),
        ({"enabled": False, "minAvailable": 3}, None),
    ],
)
def test_every_process_gets_the_disruption_budget_of_its_values(
    chart: Chart, budget: dict[str, Any] | None, limit: dict[str, int] | None
) -> None:
    own = {"replicas": 3, "podDisruptionBudget": budget}
    values = {"webhook": own, "operator": own, "page": {**own, "host": "countersign.example.com"}}
    limits = [
        {key: value for key, value in each["spec"].items() if key.endswith("vailable")}
        for each in chart.objects(values)
        if each["kind"] == "PodDisruptionBudget"
    ]
    assert limits == ([limit] * 3 if limit else [])


def test_disruption_budget_that_blocks_every_drain_is_rejected(chart: Chart) -> None:
    budget = {"podDisruptionBudget": {"minAvailable": 3}}
    said = chart.get_validation_error(
        {"webhook": {**AUTOSCALED["webhook"], "replicas": 5, **budget}, "operator": budget}
    )
    for process, replicas in (("webhook", 3), ("operator", 2)):
        assert (
            f"{process}.podDisruptionBudget.minAvailable (3) would block every node drain with {replicas} replicas"
            in said
        )


# --- priority -------------------------------------------------------------------------------------


def test_pods_have_critical_priority_and_a_matching_resource_quota(chart: Chart) -> None:
    assert {get_pod_spec(chart, process)["priorityClassName"] for process in PROCESSES} == {
        CRITICAL
    }
    quota = chart.find("ResourceQuota", "countersign-critical-pods")["spec"]
    assert quota["scopeSelector"] == {
        "matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": [CRITICAL]}]
    }
    assert set(quota["hard"]) == {"pods"}, "any other limit would ask something of every pod"
    assert int(quota["hard"]["pods"]) >= 2 * (10 + 10)


@pytest.mark.parametrize(
    ("webhook", "operator", "values"),
    [
        ("system-node-critical", CRITICAL, [CRITICAL, "system-node-critical"]),
        ("", CRITICAL, [CRITICAL]),
        ("platform", "", None),
    ],
)
def test_resource_quota_covers_the_priority_classes_in_use(
    chart: Chart, webhook: str, operator: str, values: list[str] | None
) -> None:
    given: dict[str, Any] = {
        **NAMED,
        "webhook": {"priorityClassName": webhook},
        "operator": {"priorityClassName": operator},
    }
    assert get_pod_spec(chart, "webhook", given).get("priorityClassName", "") == webhook
    if values is None:
        assert ("ResourceQuota", "countersign-critical-pods") not in chart.names(given)
    else:
        quota = chart.find("ResourceQuota", "countersign-critical-pods", given)
        assert quota["spec"]["scopeSelector"]["matchExpressions"][0]["values"] == values


def test_resource_quota_covers_the_web_uis_own_priority_class(chart: Chart) -> None:
    quota = chart.find(
        "ResourceQuota",
        "countersign-critical-pods",
        {**NAMED, "page": {"priorityClassName": "system-node-critical"}},
    )
    assert "system-node-critical" in quota["spec"]["scopeSelector"]["matchExpressions"][0]["values"]


# --- autoscalers ----------------------------------------------------------------------------------


def test_webhook_deployment_omits_replicas_when_autoscaled(chart: Chart) -> None:
    assert "HorizontalPodAutoscaler" not in {kind for kind, _ in chart.names()}
    assert "replicas" not in get_deployment_spec(chart, "webhook", AUTOSCALED)
    assert get_deployment_spec(chart, "operator", AUTOSCALED)["replicas"] == 2
    scaler = chart.find("HorizontalPodAutoscaler", "countersign-webhook", {**NAMED, **AUTOSCALED})[
        "spec"
    ]
    assert scaler["scaleTargetRef"] == {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "name": "countersign-webhook",
    }
    assert (scaler["minReplicas"], scaler["maxReplicas"]) == (3, 6)
    (metric,) = scaler["metrics"]
    assert metric["resource"] == {
        "name": "cpu",
        "target": {"type": "Utilization", "averageUtilization": 70},
    }
    assert get_container(chart, "webhook", AUTOSCALED)["resources"]["requests"]["cpu"], (
        "of what would it be a percentage"
    )


def test_disruption_budget_depends_on_the_autoscalers_min_replicas(chart: Chart) -> None:
    budget = ("PodDisruptionBudget", "countersign-webhook")
    assert budget in chart.names(
        {**NAMED, "webhook": {"replicas": 1, "autoscaling": {"enabled": True}}}
    )
    assert budget not in chart.names(
        {**NAMED, "webhook": {"autoscaling": {"enabled": True, "minReplicas": 1}}}
    )


@pytest.mark.parametrize("process", PROCESSES)
def test_containers_have_requests_and_no_cpu_limit_so_vpa_works(chart: Chart, process: str) -> None:
    """A vertical autoscaler scales the existing requests. It would scale a CPU limit with them,
    which would throttle the pod.
    """
    resources = get_container(chart, process)["resources"]
    assert set(resources["requests"]) == {"cpu", "memory"}
    assert "cpu" not in resources["limits"]
