"""Tests for `helm test`: which objects its hook creates, their permissions, and their cleanup."""

from typing import Any

import pytest

from countersign.app.selftest import AGENT_ACCOUNT, NAME
from tests.chart._permissions import expand_role_grants
from tests.chart.rendering import NAMED, NAMESPACE, OUT_OF_CLUSTER, Chart

PARTS = {
    ("ServiceAccount", NAME),
    ("ClusterRole", NAME),
    ("ClusterRoleBinding", NAME),
    ("Role", NAME),
    ("RoleBinding", NAME),
}


def index_by_kind_and_name(objects: list[dict[str, Any]]) -> dict[tuple[str, str], dict[str, Any]]:
    return {(obj["kind"], obj["metadata"]["name"]): obj for obj in objects}


@pytest.fixture(scope="module")
def hooks(chart: Chart) -> dict[tuple[str, str], dict[str, Any]]:
    return index_by_kind_and_name(chart.hooks())


def test_helm_test_omits_only_its_pod_when_countersign_runs_outside_the_cluster(
    chart: Chart, hooks: dict[tuple[str, str], dict[str, Any]]
) -> None:
    """All hooks share one name, because `helm test --logs` fetches a pod by each hook's name,
    whatever its kind, and fails if there is none.
    """
    assert set(hooks) == PARTS | {("Pod", NAME)}
    assert set(index_by_kind_and_name(chart.hooks(OUT_OF_CLUSTER))) == PARTS


def test_helm_test_hooks_are_deleted_even_if_the_test_fails(
    hooks: dict[tuple[str, str], dict[str, Any]],
) -> None:
    for (kind, _), obj in hooks.items():
        annotations = obj["metadata"]["annotations"]
        policy = set(annotations["helm.sh/hook-delete-policy"].split(","))
        assert policy == {"before-hook-creation", "hook-succeeded", "hook-failed"}
        assert (
            kind != "Pod"
            or annotations["helm.sh/hook-output-log-policy"] == "hook-succeeded,hook-failed"
        ), "its log is printed before"
        assert int(annotations["helm.sh/hook-weight"]) < 0 or kind == "Pod", "there before the pod"


def test_helm_test_permissions_are_limited_to_its_own_resource_names(
    hooks: dict[tuple[str, str], dict[str, Any]],
) -> None:
    of_kind = {kind: set(expand_role_grants(hooks[kind, NAME])) for kind in ("ClusterRole", "Role")}
    unnamed = {grant[:3] for grant in of_kind["ClusterRole"] if not grant[3]}
    assert unnamed == {
        ("", "namespaces", "create"),
        ("kube-countersign.dev", "agentidentities", "create"),
    }, "create is never narrowed"
    assert {grant[2] for grant in of_kind["ClusterRole"]} == {"create", "get", "delete"}
    assert {grant[3] for grant in of_kind["ClusterRole"] if grant[2] == "delete"} == {NAME}
    assert of_kind["Role"] == {
        ("", "serviceaccounts", "create", ""),
        ("", "serviceaccounts", "get", AGENT_ACCOUNT),
        ("", "serviceaccounts", "delete", AGENT_ACCOUNT),
        ("", "serviceaccounts/token", "create", AGENT_ACCOUNT),
    }


def test_helm_test_pod_has_same_image_and_security_context_as_other_pods(
    chart: Chart, hooks: dict[tuple[str, str], dict[str, Any]]
) -> None:
    pod = hooks["Pod", NAME]
    spec = pod["spec"]
    deployed = chart.find("Deployment", "countersign-operator")["spec"]["template"]["spec"]
    (own,), (theirs,) = spec["containers"], deployed["containers"]
    assert (spec["securityContext"], own["securityContext"]) == (
        deployed["securityContext"],
        theirs["securityContext"],
    )
    assert (own["image"], own["imagePullPolicy"], own["args"]) == (
        theirs["image"],
        theirs["imagePullPolicy"],
        ["selftest"],
    )
    assert spec["restartPolicy"] == "Never"
    assert spec["activeDeadlineSeconds"] > 60
    for service in ("countersign-webhook", "countersign-operator"):
        selector = chart.find("Deployment", service)["spec"]["selector"]["matchLabels"]
        assert not selector.items() <= pod["metadata"]["labels"].items(), (
            "no Service and no budget takes it for one of theirs"
        )


def test_helm_test_hooks_are_in_the_release_namespace(
    hooks: dict[tuple[str, str], dict[str, Any]],
) -> None:
    assert {obj["metadata"].get("namespace", NAMESPACE) for obj in hooks.values()} == {NAMESPACE}


def test_helm_test_pod_gets_placement_labels_and_pull_secrets(chart: Chart) -> None:
    values = {
        **NAMED,
        "imagePullSecrets": [{"name": "s"}],
        "commonLabels": {"team": "platform"},
        "operator": {
            "nodeSelector": {"a": "b"},
            "tolerations": [{"operator": "Exists"}],
            "affinity": {"nodeAffinity": {"c": "d"}, "podAffinity": {"e": "f"}},
            "podLabels": {"team": "guards"},
            "resources": {"limits": {"cpu": "1"}},
        },
    }
    pod = index_by_kind_and_name(chart.hooks(values))["Pod", NAME]
    spec = pod["spec"]
    assert pod["metadata"]["labels"]["team"] == "guards"
    written = chart.render(values, "--show-only", "templates/tests/selftest.yaml").partition(
        "kind: Pod"
    )[2]
    assert written.count(" team:") == 1, "Kubernetes refuses a key that is there twice"
    assert spec["affinity"] == {"nodeAffinity": {"c": "d"}}, (
        "it also runs beside the operator's pods"
    )
    assert spec["containers"][0]["resources"]["limits"]["cpu"] == "1", "a quota may demand it"
    assert (spec["imagePullSecrets"], spec["tolerations"]) == (
        [{"name": "s"}],
        [{"operator": "Exists"}],
    )
    assert spec["nodeSelector"] == {"a": "b", "kubernetes.io/os": "linux"}
