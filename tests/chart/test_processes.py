"""Tests for the Deployments, Service and PodDisruptionBudgets of the two processes, which are
omitted when the processes run outside the cluster.
"""

from pathlib import Path
from typing import Any

import pytest

from countersign.api.types import Profile
from countersign.config.settings import load_settings
from tests.chart._pods import (
    PROCESSES,
    apply_to_both_processes,
    get_container,
    get_container_env,
    get_pod_spec,
)
from tests.chart.rendering import NAMED, NAMESPACE, OUT_OF_CLUSTER, Chart
from tests.support.pems import FakeCertificateAuthority

RUNNING = {
    ("Deployment", "countersign-webhook"),
    ("Deployment", "countersign-operator"),
    ("Service", "countersign-webhook"),
    ("PodDisruptionBudget", "countersign-webhook"),
    ("PodDisruptionBudget", "countersign-operator"),
    ("NetworkPolicy", "countersign-webhook"),
    ("NetworkPolicy", "countersign-operator"),
    ("ResourceQuota", "countersign-critical-pods"),
}
# The pod settings that users may customize for each process.
CHOSEN: dict[str, Any] = {
    "replicas": 3,
    "nodeSelector": {"kubernetes.io/arch": "arm64"},
    "tolerations": [{"operator": "Exists"}],
    "priorityClassName": "p",
    "podLabels": {"kuma.io/sidecar-injection": "disabled"},
    "podAnnotations": {"a.example.com/b": "c d"},
    "affinity": {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [{"matchFields": []}]
            }
        }
    },
}


def test_running_outside_the_cluster_omits_only_the_workload_objects_from_the_chart(
    chart: Chart,
) -> None:
    inside, outside = chart.names(NAMED), chart.names(OUT_OF_CLUSTER)
    assert inside - outside == RUNNING
    assert outside < inside


def test_chart_creates_only_the_history_namespace_and_no_install_hooks(chart: Chart) -> None:
    objects = chart.objects()
    assert [
        obj["metadata"]["name"] for obj in objects if obj["kind"] in {"Namespace", "Pod", "Job"}
    ] == [f"{NAMESPACE}-history"]
    assert {obj["metadata"]["annotations"]["helm.sh/hook"] for obj in chart.hooks()} == {"test"}, (
        "none at installing, upgrading, uninstalling"
    )
    assert {obj["metadata"].get("namespace", NAMESPACE) for obj in objects} == {
        NAMESPACE,
        f"{NAMESPACE}-history",
    }


@pytest.mark.parametrize("process", PROCESSES)
def test_pods_meet_the_restricted_pod_security_standard(chart: Chart, process: str) -> None:
    spec, only = get_pod_spec(chart, process), get_container(chart, process)
    assert spec["securityContext"] == {
        "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    }, "OpenShift chooses the user"
    assert only["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert [volume["name"] for volume in spec.get("volumes", ())] == {
        "webhook": [],
        "operator": ["notifications"],
    }[process]
    assert not spec.get("hostNetwork")
    assert only["resources"]["limits"]["memory"]


@pytest.mark.parametrize("process", PROCESSES)
def test_rendered_env_vars_parse_into_the_process_settings(chart: Chart, process: str) -> None:
    values: dict[str, object] = {
        "requestTTL": "5s",
        "coolOff": "2s",
        "keepEnded": "3s",
        "staleAfter": "4s",
        "logLevel": "debug",
    }
    values |= {"exemptFinalizers": ["example.com/cleanup", "*"]}
    values |= {"maxOpenRequests": 7, "unlabelledKinds": ["kafkas.kafka.strimzi.io", "as.b.c"]}
    values |= {"namespaceOwners": ["capsule.clastix.io/Tenant", "a.b/C"], "profile": "hardened"}
    settings = load_settings(
        {**get_container_env(chart, process, values), "KUBERNETES_SERVICE_HOST": "10.0.0.1"},
        default_listen="127.0.0.1:1",
    )
    assert (settings.cluster_name, settings.namespace, settings.replica) == (
        "prod-eu-1",
        NAMESPACE,
        "pod-1",
    )
    durations = (settings.request_ttl, settings.cool_off, settings.keep_ended, settings.stale_after)
    assert [int(duration.total_seconds()) for duration in durations] == [5, 2, 3, 4]
    assert settings.max_open_requests == 7
    assert settings.exempt_finalizers == ("example.com/cleanup", "*")
    assert list(map(str, settings.unlabelled_kinds)) == ["kafkas.kafka.strimzi.io", "as.b.c"]
    assert settings.log_level == "debug"
    assert settings.profile is Profile.HARDENED
    assert settings.namespace_owners == ("capsule.clastix.io/Tenant", "a.b/C")
    assert settings.listen_port == get_container(chart, process)["ports"][0]["containerPort"]


@pytest.mark.parametrize(
    ("history", "max_entries"),
    [
        ({}, 20_000),
        ({"maxEntries": 30_000}, 30_000),
        # as after an upgrade with --reuse-values
        ({"maxEntries": None}, 20_000),
        (None, 20_000),
    ],
)
def test_operator_gets_the_historys_entry_limit(
    chart: Chart, history: dict[str, int | None] | None, max_entries: int
) -> None:
    env = get_container_env(chart, "operator", {"history": history})
    settings = load_settings(
        {**env, "KUBERNETES_SERVICE_HOST": "10.0.0.1"}, default_listen="127.0.0.1:1"
    )
    assert settings.history_max_entries == max_entries


def test_operator_extra_env_sets_a_proxy_for_the_operator_only(chart: Chart) -> None:
    proxy = {"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy", "key": "url"}}}
    values = {"operator": {"extraEnv": [proxy]}}
    given = get_container(chart, "operator", values)["env"]
    assert proxy in given
    assert proxy not in get_container(chart, "webhook", values)["env"], (
        "it calls nobody but the API server"
    )


@pytest.mark.parametrize("process", PROCESSES)
def test_each_process_has_its_own_service_account_and_command(chart: Chart, process: str) -> None:
    assert get_pod_spec(chart, process)["serviceAccountName"] == f"countersign-{process}"
    assert get_container(chart, process)["args"] == [process]
    assert (
        chart.find("ServiceAccount", f"countersign-{process}")["automountServiceAccountToken"]
        is False
    )


def test_service_selects_only_the_webhook_pods(chart: Chart) -> None:
    service = chart.find("Service", "countersign-webhook")
    (port,) = service["spec"]["ports"]
    assert (port["port"], port["targetPort"]) == (443, "https")
    labels = {
        name: chart.find("Deployment", name)["spec"]["template"]["metadata"]["labels"]
        for _, name in RUNNING
        if _ == "Deployment"
    }
    reached = {
        name for name, held in labels.items() if service["spec"]["selector"].items() <= held.items()
    }
    assert reached == {"countersign-webhook"}


@pytest.mark.parametrize("process", PROCESSES)
def test_deployment_and_disruption_budget_select_only_their_own_pods(
    chart: Chart, process: str
) -> None:
    name = f"countersign-{process}"
    deployment, budget = chart.find("Deployment", name), chart.find("PodDisruptionBudget", name)
    selector = deployment["spec"]["selector"]["matchLabels"]
    assert selector == budget["spec"]["selector"]["matchLabels"]
    assert selector.items() <= deployment["spec"]["template"]["metadata"]["labels"].items()
    other = chart.find(
        "Deployment", f"countersign-{'operator' if process == 'webhook' else 'webhook'}"
    )
    assert not selector.items() <= other["spec"]["template"]["metadata"]["labels"].items()
    assert deployment["spec"]["replicas"] == 2


def test_single_replica_gets_no_disruption_budget(chart: Chart) -> None:
    names = chart.names({**NAMED, **apply_to_both_processes({"replicas": 1})})
    assert "PodDisruptionBudget" not in {kind for kind, _ in names}


@pytest.mark.parametrize("process", PROCESSES)
def test_custom_pod_settings_reach_the_pod_template(chart: Chart, process: str) -> None:
    values = {**NAMED, **apply_to_both_processes(CHOSEN), "imagePullSecrets": [{"name": "s"}]}
    spec, shipped = (
        chart.find("Deployment", f"countersign-{process}", each)["spec"] for each in (values, NAMED)
    )
    template, found = spec["template"]["metadata"], spec["template"]["spec"]
    assert (spec["replicas"], spec["selector"]) == (3, shipped["selector"])
    assert {
        name: found[name] for name in ("tolerations", "priorityClassName")
    }.items() <= CHOSEN.items()
    assert found["nodeSelector"] == {**CHOSEN["nodeSelector"], "kubernetes.io/os": "linux"}
    assert found["imagePullSecrets"] == [{"name": "s"}]
    assert found["affinity"] == {**shipped["template"]["spec"]["affinity"], **CHOSEN["affinity"]}
    assert template["labels"] == {
        **shipped["template"]["metadata"]["labels"],
        **CHOSEN["podLabels"],
    }
    assert template["annotations"] == {"linkerd.io/inject": "disabled", **CHOSEN["podAnnotations"]}


@pytest.mark.parametrize(
    "values", [{}, apply_to_both_processes({"nodeSelector": {"kubernetes.io/os": "windows"}})]
)
def test_every_pod_selects_linux_nodes(chart: Chart, values: dict[str, Any]) -> None:
    """On a Windows node the image never starts, so all protected requests would be denied."""
    every = [*chart.objects({**NAMED, **values}), *chart.hooks({**NAMED, **values})]
    pods = [
        each["spec"] if each["kind"] == "Pod" else each["spec"]["template"]["spec"]
        for each in every
        if each["kind"] in {"Pod", "Deployment"}
    ]
    assert [pod["nodeSelector"] for pod in pods] == [{"kubernetes.io/os": "linux"}] * 3


def test_api_server_client_ca_is_passed_only_to_the_webhook(chart: Chart) -> None:
    authority = FakeCertificateAuthority().pem.decode()
    values: dict[str, Any] = {
        "apiServerClient": {"ca": authority, "commonNames": ["kube-apiserver", "other"]}
    }
    told = get_container_env(chart, "webhook", values)
    assert (told["COUNTERSIGN_CLIENT_CA"], told["COUNTERSIGN_CLIENT_NAMES"]) == (
        authority,
        "kube-apiserver,other",
    )
    for process, given in (("operator", values), ("webhook", {})):
        assert "COUNTERSIGN_CLIENT_CA" not in get_container_env(chart, process, given)


def test_only_the_operator_mounts_the_optional_notification_secret(
    chart: Chart,
) -> None:
    spec = chart.find("Deployment", "countersign-operator")["spec"]["template"]["spec"]
    (mount,) = get_container(chart, "operator")["volumeMounts"]
    assert (
        Path(mount["mountPath"])
        == load_settings(
            {"COUNTERSIGN_API_SERVER": "https://localhost"}, default_listen="*:1"
        ).notifications
    )
    assert spec["volumes"] == [
        {
            "name": mount["name"],
            "secret": {"secretName": "countersign-notifications", "optional": True},
        }
    ]
    assert (
        "volumes" not in chart.find("Deployment", "countersign-webhook")["spec"]["template"]["spec"]
    )
