"""The kinds, API versions and URL paths of the resources in the fake cluster."""

from typing import Any

GROUP = "kube-countersign.dev"
OURS = ("agentidentities", "reviewers", "protectedenvironments", "changerequests", "approvals")
KINDS = {
    "namespaces": "Namespace",
    "persistentvolumeclaims": "PersistentVolumeClaim",
    "persistentvolumes": "PersistentVolume",
    "services": "Service",
    "agentidentities": "AgentIdentity",
    "reviewers": "Reviewer",
    "protectedenvironments": "ProtectedEnvironment",
    "changerequests": "ChangeRequest",
    "approvals": "Approval",
    "customresourcedefinitions": "CustomResourceDefinition",
}
VERSIONS = {
    **dict.fromkeys(OURS, f"{GROUP}/v1alpha1"),
    "customresourcedefinitions": "apiextensions.k8s.io/v1",
    **dict.fromkeys(("deployments", "statefulsets", "daemonsets"), "apps/v1"),
    "replicasets": "apps/v1",
    **dict.fromkeys(("cronjobs", "jobs"), "batch/v1"),
    "ingresses": "networking.k8s.io/v1",
    "httproutes": "gateway.networking.k8s.io/v1",
    "horizontalpodautoscalers": "autoscaling/v2",
    **dict.fromkeys(("applications", "applicationsets"), "argoproj.io/v1"),
    "rollouts": "argoproj.io/v1alpha1",
    "kustomizations": "kustomize.toolkit.fluxcd.io/v1",
    "helmreleases": "helm.toolkit.fluxcd.io/v2",
    **dict.fromkeys(
        ("externalartifacts", "gitrepositories", "helmcharts"), "source.toolkit.fluxcd.io/v1"
    ),
    "artifactgenerators": "source.extensions.fluxcd.io/v1beta1",
    "storageclasses": "storage.k8s.io/v1",
    "priorityclasses": "scheduling.k8s.io/v1",
    "ingressclasses": "networking.k8s.io/v1",
    "runtimeclasses": "node.k8s.io/v1",
    "things": "example.com/v1",
    "rabbitmqclusters": "rabbitmq.com/v1beta1",
    "superstreams": "rabbitmq.com/v1alpha1",
    "kafkatopics": "kafka.strimzi.io/v1",
}
type Json = dict[str, Any]


def build_api_path(plural: str, name: str = "", *, namespace: str = "") -> str:
    version = VERSIONS.get(plural, "v1")
    root = f"/apis/{version}" if "/" in version else f"/api/{version}"
    return (
        root
        + (f"/namespaces/{namespace}" if namespace else "")
        + f"/{plural}"
        + (f"/{name}" if name else "")
    )


def build_type_meta(plural: str) -> Json:
    return {"apiVersion": VERSIONS.get(plural, "v1"), "kind": KINDS.get(plural, "Thing")}
