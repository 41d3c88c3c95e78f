"""Deployments, Service and budgets: how the two processes run, and that they are left out where
they run elsewhere.
"""

from pathlib import Path
from typing import Any

import pytest

from countersign.api.types import Profile
from countersign.config.settings import read
from tests.chart._pods import PROCESSES, container, environment, of_both, pod
from tests.chart.rendering import NAMED, NAMESPACE, OUT_OF_CLUSTER, Chart
from tests.support.pems import Authority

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
# What a team may choose for the pods of each process.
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


def test_out_of_the_cluster_leaves_out_what_runs_and_nothing_else(chart: Chart) -> None:
    inside, outside = chart.names(NAMED), chart.names(OUT_OF_CLUSTER)
    assert inside - outside == RUNNING
    assert outside < inside


def test_only_the_historys_namespace_is_made_and_no_hook_is_needed(chart: Chart) -> None:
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
def test_a_pod_passes_the_restricted_standard(chart: Chart, process: str) -> None:
    spec, only = pod(chart, process), container(chart, process)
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
def test_the_environment_is_one_that_the_process_understands(chart: Chart, process: str) -> None:
    values: dict[str, object] = {
        "requestTTL": "5s",
        "coolOff": "2s",
        "keepEnded": "3s",
        "staleAfter": "4s",
        "logLevel": "debug",
    }
    values |= {"maxOpenRequests": 7}
    values |= {"namespaceOwners": ["capsule.clastix.io/Tenant", "a.b/C"], "profile": "hardened"}
    settings = read(
        {**environment(chart, process, values), "KUBERNETES_SERVICE_HOST": "10.0.0.1"},
        listen="127.0.0.1:1",
    )
    assert (settings.cluster_name, settings.namespace, settings.replica) == (
        "prod-eu-1",
        NAMESPACE,
        "pod-1",
    )
    durations = (settings.request_ttl, settings.cool_off, settings.keep_ended, settings.stale_after)
    assert [int(duration.total_seconds()) for duration in durations] == [5, 2, 3, 4]
    assert settings.max_open_requests == 7
    assert settings.log_level == "debug"
    assert settings.profile is Profile.HARDENED
    assert settings.namespace_owners == ("capsule.clastix.io/Tenant", "a.b/C")
    assert settings.listen_port == container(chart, process)["ports"][0]["containerPort"]


def test_a_proxy_for_notifications(chart: Chart) -> None:
    proxy = {"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy", "key": "url"}}}
    values = {"operator": {"extraEnv": [proxy]}}
    given = container(chart, "operator", values)["env"]
    assert proxy in given
    assert proxy not in container(chart, "webhook", values)["env"], (
        "it calls nobody but the API server"
    )


@pytest.mark.parametrize("process", PROCESSES)
def test_each_process_has_its_own_account_and_command(chart: Chart, process: str) -> None:
    assert pod(chart, process)["serviceAccountName"] == f"countersign-{process}"
    assert container(chart, process)["args"] == [process]
    assert (
        chart.find("ServiceAccount", f"countersign-{process}")["automountServiceAccountToken"]
        is False
    )


def test_the_service_reaches_the_webhook_and_only_it(chart: Chart) -> None:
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
def test_a_deployment_and_its_budget_select_its_own_pods(chart: Chart, process: str) -> None:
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


def test_one_replica_has_no_budget_that_would_stop_a_drain(chart: Chart) -> None:
    names = chart.names({**NAMED, **of_both({"replicas": 1})})
    assert "PodDisruptionBudget" not in {kind for kind, _ in names}


@pytest.mark.parametrize("process", PROCESSES)
def test_what_a_team_chooses_reaches_the_pods(chart: Chart, process: str) -> None:
    values = {**NAMED, **of_both(CHOSEN), "imagePullSecrets": [{"name": "s"}]}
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
    ours = {"kube-countersign.dev/answers": "/rules"} if process == "webhook" else {}
    assert template["annotations"] == {
        "linkerd.io/inject": "disabled",
        **ours,
        **CHOSEN["podAnnotations"],
    }


@pytest.mark.parametrize("values", [{}, of_both({"nodeSelector": {"kubernetes.io/os": "windows"}})])
def test_every_pod_asks_for_linux_nodes(chart: Chart, values: dict[str, Any]) -> None:
    """On a Windows node the image never starts, and all guarded requests are refused."""
    every = [*chart.objects({**NAMED, **values}), *chart.hooks({**NAMED, **values})]
    pods = [
        each["spec"] if each["kind"] == "Pod" else each["spec"]["template"]["spec"]
        for each in every
        if each["kind"] in {"Pod", "Deployment"}
    ]
    assert [pod["nodeSelector"] for pod in pods] == [{"kubernetes.io/os": "linux"}] * 3


def test_who_may_ask_the_webhook_is_told_to_it_alone(chart: Chart) -> None:
    authority = Authority().pem.decode()
    values: dict[str, Any] = {
        "apiServerClient": {"ca": authority, "commonNames": ["kube-apiserver", "other"]}
    }
    told = environment(chart, "webhook", values)
    assert (told["COUNTERSIGN_CLIENT_CA"], told["COUNTERSIGN_CLIENT_NAMES"]) == (
        authority,
        "kube-apiserver,other",
    )
    for process, given in (("operator", values), ("webhook", {})):
        assert "COUNTERSIGN_CLIENT_CA" not in environment(chart, process, given)


def test_the_operator_alone_reads_the_addresses_for_notifications_and_starts_without_them(
    chart: Chart,
) -> None:
    spec = chart.find("Deployment", "countersign-operator")["spec"]["template"]["spec"]
    (mount,) = container(chart, "operator")["volumeMounts"]
    assert (
        Path(mount["mountPath"])
        == read({"COUNTERSIGN_API_SERVER": "https://localhost"}, listen="*:1").notifications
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
