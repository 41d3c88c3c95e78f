"""A typical team namespace, and the state to compare after an undo."""

import json

from tests.controlplane.objects import deployment, manifest, pod_spec

NETWORK, RBAC = "networking.k8s.io/v1", "rbac.authorization.k8s.io"
JOB = {"template": {"spec": pod_spec(restartPolicy="Never")}}


def build_manifests(name="web"):
    """Returns manifests of 19 kinds."""
    selector, binding = (
        {"matchLabels": {"app": name}},
        {"apiGroup": RBAC, "kind": "Role", "name": name},
    )
    scaled = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "other"},
        "minReplicas": 2,
        "maxReplicas": 9,
    }
    return [
        manifest("Secret", name, stringData={"key": "the only copy"}),
        manifest(
            "Secret",
            f"sh.helm.release.v1.{name}.v1",
            labels={"owner": "helm"},
            type="helm.sh/release.v1",
            stringData={"release": "x"},
        ),
        manifest("ConfigMap", name, data={"currency": "EUR", "greeting": "grüß dich"}),
        manifest("ServiceAccount", name),
        manifest(
            "Role", name, rules=[{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]
        ),
        manifest(
            "RoleBinding",
            name,
            roleRef=binding,
            subjects=[{"kind": "User", "name": "dave", "apiGroup": RBAC}],
        ),
        manifest("NetworkPolicy", name, {"podSelector": selector}, api=NETWORK),
        manifest(
            "LimitRange", name, {"limits": [{"type": "Container", "defaultRequest": {"cpu": "1m"}}]}
        ),
        manifest("PodTemplate", name, **JOB),
        manifest("Service", name, {"ports": [{"port": 80}]}),
        manifest(
            "EndpointSlice",
            name,
            labels={"kubernetes.io/service-name": name},
            api="discovery.k8s.io/v1",
            addressType="IPv4",
            endpoints=[{"addresses": ["203.0.113.9"]}],
        ),
        manifest(
            "Ingress",
            name,
            {"defaultBackend": {"service": {"name": name, "port": {"number": 80}}}},
            api=NETWORK,
        ),
        manifest("HorizontalPodAutoscaler", name, scaled, api="autoscaling/v2"),
        manifest(
            "PodDisruptionBudget", name, {"minAvailable": 1, "selector": selector}, api="policy/v1"
        ),
        deployment(name, name, replicas=2),
        deployment(f"{name}-db", kind="StatefulSet", replicas=0),
        deployment(f"{name}-old", kind="ReplicaSet", replicas=0) | {"apiVersion": "apps/v1"},
        manifest("Job", name, JOB),
        manifest(
            "CronJob",
            name,
            {"schedule": "0 0 29 2 *", "jobTemplate": {"spec": JOB}},
            api="batch/v1",
        ),
        manifest("ResourceQuota", name, {"hard": {"pods": "99"}}),
    ]


def serialize_as_list(documents):
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": documents})


def read_user_written_fields(cluster, namespace, documents):
    """Returns the user-written fields of each object.

    For a Job it returns only the pod spec, because a Job is restored suspended and with a new
    selector.
    """
    ran = cluster.kubectl(
        "admin",
        "-n",
        namespace,
        "get",
        "-f",
        "-",
        "--ignore-not-found",
        "-o",
        "json",
        stdin=serialize_as_list(documents),
    )
    found = {}
    for each in json.loads(ran.stdout)["items"]:
        metadata = each.pop("metadata")
        if "example.com" not in each["apiVersion"]:
            each.pop("status", None)
        each["labels"] = {
            key: value
            for key, value in metadata.get("labels", {}).items()
            if "countersign" not in key
        }
        found[each["kind"], metadata["name"]] = (
            each["spec"]["template"]["spec"] if each["kind"] == "Job" else each
        )
    return found
