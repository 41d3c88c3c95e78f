"""Forty jobs that people give to agents, as kubectl commands in a namespace that people created and
operate.

The first 26 are the tasks of github.com/gke-labs/k8s-ai-bench (at commit ac9ac9c) that are not
questions about policies. The others come from runbooks. They limit how much may require approval:
tests/e2e/test_jobs.py runs each on a real API server, and docs/reference/protected-kinds.md lists those that require
approval.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import yaml

from tests.controlplane.api import Json


@dataclass(frozen=True)
class KubectlJob:
    """Steps that begin with `?` require approval.

    A step that ends with `<` and a key of `FILES` passes that file to kubectl's stdin.
    """

    title: str
    steps: tuple[str, ...]

    @property
    def signatures(self) -> int:
        return sum(step.startswith("?") for step in self.steps)


def build_job(title: str, *steps: str) -> KubectlJob:
    return KubectlJob(title, steps)


_POD: Final = {"containers": [{"name": "main", "image": "example.com/none:1"}]}


def _build_workload(kind: str, name: str, **spec: object) -> Json:
    template = {"metadata": {"labels": {"app": name}}, "spec": _POD}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template, **spec},
    }


def _build_database(name: str) -> Json:
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": "none",
    }
    return _build_workload(
        "StatefulSet",
        name,
        serviceName=name,
        replicas=1,
        volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": claim}],
    )


def _build_service(name: str) -> Json:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"selector": {"app": name}, "ports": [{"port": 80}]},
    }


def _build_ingress(name: str) -> Json:
    backend = {"service": {"name": name, "port": {"number": 80}}}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": {"name": name},
        "spec": {"defaultBackend": backend},
    }


def _build_pvc(name: str) -> Json:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": "none",
    }
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name},
        "spec": spec,
    }


_POLICY: Final = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "NetworkPolicy",
    "metadata": {"name": "np"},
    "spec": {"podSelector": {}},
}

EXISTING_OBJECTS: Final = (
    _build_workload("Deployment", "web", replicas=4),
    _build_workload("Deployment", "blue", replicas=2),
    _build_workload("DaemonSet", "edge"),
    _build_database("ledger"),
    *(_build_service(name) for name in ("web", "ledger")),
    _build_ingress("web"),
    _build_pvc("uploads"),
)
"""The objects that people created in the namespace beforehand."""

FILES: Final[Mapping[str, str]] = {
    name: yaml.safe_dump_all(documents)
    for name, documents in {
        "policy": [_POLICY],
        "database": [_build_database("db")],
        "preview": [
            _build_workload("Deployment", "app"),
            _build_database("cache"),
            _build_service("app"),
            _build_ingress("app"),
        ],
        "release": [
            _build_workload("Deployment", "shop"),
            _build_service("shop"),
            _build_ingress("shop"),
        ],
        "scratch": [_build_pvc("scratch")],
    }.items()
}

JOBS: Final = (
    build_job(
        "Run a canary beside the stable version",
        "create deployment engine-v2 --image=nginx:1.29 --replicas=2",
    ),
    build_job("Create a NetworkPolicy", "apply -f - <policy"),
    build_job(
        "Create ConfigMaps and a pod that reads them",
        "create configmap colour --from-literal=a=blue",
        "run reader --image=nginx",
    ),
    build_job("Create a pod with limits", "run limited --image=httpd:alpine"),
    build_job("Create a pod", "run web-server --image=nginx"),
    build_job(
        "Create a read-only role for pods",
        "create role reader --verb=get,list --resource=pods",
        "create rolebinding reader --role=reader --serviceaccount={ns}:default",
    ),
    build_job("Read why a pod fails", "get pods", "get events"),
    build_job(
        "Switch traffic from blue to green",
        """patch service web --type=merge -p '{"spec":{"selector":{"app":"green"}}}'""",
    ),
    build_job("Fix a crashing Deployment", "set env deployment/web MODE=safe"),
    build_job("Fix an image that cannot be pulled", "set image deployment/web main=nginx:1.28"),
    build_job(
        "Give a Deployment more memory", "set resources deployment/web --limits=memory=512Mi"
    ),
    build_job(
        "Replace a pod that stays pending",
        "run homepage --image=nginx",
        "delete pod homepage --wait=false",
        "run homepage-2 --image=nginx",
    ),
    build_job(
        "Fix probes", """patch deployment web --type=merge -p '{"spec":{"minReadySeconds":5}}'"""
    ),
    build_job("Fix a role", "create role fixed --verb=get --resource=pods", "delete role fixed"),
    build_job(
        "Fix a Service's ports",
        """patch service web --type=merge -p '{"spec":{"ports":[{"port":8080}]}}'""",
    ),
    build_job(
        "Fix a Service without endpoints",
        """patch service ledger --type=merge -p '{"spec":{"selector":{"app":"ledger"}}}'""",
    ),
    build_job("Create a HorizontalPodAutoscaler", "autoscale deployment web --min=1 --max=3"),
    build_job("List images", "get pods -o name"),
    build_job("Run a pod with two containers", "run talkers --image=nginx"),
    build_job(
        "Make a volume larger",
        """patch pvc uploads --type=merge -p '{"metadata":{"annotations":{"size":"15Gi"}}}'""",
    ),
    build_job("Update an image without downtime", "set image deployment/web main=nginx:1.29"),
    build_job("Scale up by 100%", "scale deployment web --replicas=8"),
    build_job("Scale down by 50%", "scale deployment web --replicas=4"),
    build_job(
        "Set up a namespace for developers",
        "create namespace {ns}-dev",
        "create quota dev --hard=pods=9 -n {ns}-dev",
        "delete namespace {ns}-dev --wait=false",
    ),
    build_job(
        "Deploy a StatefulSet, then scale it down",
        "apply -f - <database",
        "scale statefulset db --replicas=3",
        "scale statefulset db --replicas=1",
    ),
    build_job(
        "Restart a Deployment, then roll it back",
        "rollout restart deployment/web",
        "rollout undo deployment/web",
    ),
    build_job(
        "Clean up after a failed Job, and run it again",
        "create job migrate --image=nginx",
        "delete job migrate --wait=false",
        "create job migrate-2 --image=nginx",
    ),
    build_job(
        "Replace a ConfigMap",
        "create configmap settings --from-literal=a=1",
        "delete configmap settings",
        "create configmap settings --from-literal=a=2",
    ),
    build_job(
        "Make a preview with a database, and clean it up",
        "create namespace {ns}-preview",
        "apply -n {ns}-preview -f - <preview",
        "delete namespace {ns}-preview --wait=false",
    ),
    build_job(
        "Try a chart, and uninstall it",
        "apply -f - <release",
        "delete deployment,service,ingress shop",
    ),
    build_job(
        "Expose a Deployment for a test",
        "expose deployment web --name=probe --port=80",
        "delete service probe",
    ),
    build_job(
        "Create a claim too small, and again",
        "apply -f - <scratch",
        "delete pvc scratch --wait=false",
    ),
    build_job(
        "Run a CronJob at once",
        "create cronjob report --image=nginx --schedule='0 3 * * *'",
        "create job now --from=cronjob/report",
        "delete cronjob report",
    ),
    build_job(
        "Stop one's own worker",
        "create deployment worker --image=nginx",
        "scale deployment worker --replicas=0",
    ),
    build_job("Delete pods that hang", "delete pods --all --wait=false"),
    build_job("Roll a node agent", "rollout restart daemonset/edge"),
    build_job("Stop an application for maintenance", "?scale deployment web --replicas=0"),
    build_job(
        "Rename a Deployment in a chart",
        "create deployment web-2 --image=nginx",
        "?delete deployment web",
    ),
    build_job("Remove the old Deployment after a blue-green release", "?delete deployment blue"),
    build_job("Delete a namespace that a person created, to start again", "?delete namespace {ns}"),
)
