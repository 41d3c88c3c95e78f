"""Turns scenarios in YAML into ChangeRequests, by the real webhook, history and operator over an
in-memory API server. screenshots.yaml is an example.

It stands in for the cluster's controllers: it creates the Pods of workloads, binds each
PersistentVolumeClaim to a volume, and gives each namespace its CA bundle.
"""

import asyncio
from collections.abc import Sequence
from copy import deepcopy
from datetime import datetime, timedelta

from countersign.api.names import ANNOTATION_CREATED_BY, ANNOTATION_REASON, LABEL_AGENT
from countersign.decision.request import Operation
from countersign.http.admission_review import decode_admission_review
from countersign.kube.document import Json, get_mapping, get_string, render_canonical_json
from countersign.kube.durations import parse_duration
from countersign.kube.times import render_time
from tests.features.undo.history._recorded import HistoryHarness
from tests.support.objects import KIRO
from tests.support.operator import OperatorHarness
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.world import _apply_merge_patch as apply_merge_patch
from tests.support.world import build_api_path

_READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
_WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet")


class Stage:
    """One cluster, prod-eu-1, with the agent kiro, its sponsor alice, and the reviewers bob and
    carol.
    """

    def __init__(self, now: datetime) -> None:
        self._history = HistoryHarness()
        self.story, self.world = self._history.story, self._history.world
        self.world.now = now
        self.world.delete("namespaces", "payments")
        self._operator = OperatorHarness(self.world)

    def play(self, scenario: Json) -> str:
        """Returns the name of the ChangeRequest."""
        for document in scenario.get("objects", ()):
            self._create(deepcopy(document))
        for update in scenario.get("agentUpdates", ()):
            self._update_as_agent(update)
        name = self._request(scenario["request"])
        if reason := scenario.get("reason"):
            annotations = {"metadata": {"annotations": {ANNOTATION_REASON: reason}}}
            path = build_api_path("changerequests", name)
            self.world.put(path, apply_merge_patch(self.world.objects[path], annotations))
        self._reconcile()
        for reviewer, comment in scenario.get("approvedBy", {}).items():
            self.world.now += timedelta(minutes=2)
            assert self.story.sign(name, reviewer, comment=comment).allowed
            self._reconcile()
        return name

    def list_requests(self) -> Sequence[Json]:
        return self.world.list_objects("changerequests")

    def _reconcile(self) -> None:
        self._operator.watches.deliver_pending_events()
        self._operator.reconcile_once(self._operator.lifecycle)

    def _create(self, document: Json) -> None:
        kind, metadata = document["kind"], document["metadata"]
        age = parse_duration(document.pop("age", "30d"))
        metadata["creationTimestamp"] = render_time(self.world.now - age)
        if document.pop("createdByAgent", False):
            metadata.setdefault("labels", {})[LABEL_AGENT] = "kiro"
            metadata.setdefault("annotations", {})[ANNOTATION_CREATED_BY] = KIRO
        path = _format_path(kind, metadata["name"], metadata.get("namespace", ""))
        if kind == "Namespace":
            metadata.setdefault("labels", {})["kubernetes.io/metadata.name"] = metadata["name"]
            self.world.create("configmaps", "kube-root-ca.crt", namespace=metadata["name"])
        stored = self.world.put(path, document)
        if kind == "PersistentVolumeClaim":
            self._bind(path, stored)
        elif kind == "Pod" and "status" not in stored:
            self.world.put(path, {**stored, "status": _READY})
        elif kind in _WORKLOADS:
            self._create_pods(stored)

    def _bind(self, path: str, claim: Json) -> None:
        metadata, policy = claim["metadata"], claim.pop("reclaimPolicy", "Delete")
        capacity = {"storage": get_string(claim, "spec", "resources", "requests", "storage")}
        volume = claim["spec"]["volumeName"] = f"pvc-{metadata['uid']}"
        self.world.put(path, {**claim, "status": {"phase": "Bound", "capacity": capacity}})
        reference = {key: metadata[key] for key in ("namespace", "name", "uid")}
        spec = {
            "persistentVolumeReclaimPolicy": policy,
            "capacity": capacity,
            "claimRef": reference,
        }
        self.world.create("persistentvolumes", volume, spec=spec, status={"phase": "Bound"})

    def _create_pods(self, workload: Json) -> None:
        metadata, template = workload["metadata"], get_mapping(workload, "spec", "template")
        owner = {"kind": workload["kind"], "name": metadata["name"], "controller": True}
        for number in range(get_mapping(workload, "spec").get("replicas", 1)):
            pod = {
                "metadata": {
                    **get_mapping(template, "metadata"),
                    "namespace": metadata["namespace"],
                    "ownerReferences": [{**owner, "apiVersion": "apps/v1", "uid": metadata["uid"]}],
                },
                "spec": get_mapping(template, "spec"),
                "status": _READY,
            }
            name = f"{metadata['name']}-{number}"
            self.world.put(_format_path("Pod", name, metadata["namespace"]), pod)

    def _update_as_agent(self, update: Json) -> None:
        """An update that needs no approval, which the history records."""
        namespace = update.get("namespace", "")
        path = _format_path(update["kind"], update["name"], namespace)
        old = self.world.objects[path]
        new = apply_merge_patch(old, update["patch"])
        new = apply_merge_patch(new, {"metadata": {"labels": {LABEL_AGENT: "kiro"}}})
        group = path.split("/")[2] if path.startswith("/apis/") else ""
        request = {
            "uid": "1",
            "operation": "UPDATE",
            "name": update["name"],
            "namespace": update["name"] if update["kind"] == "Namespace" else namespace,
            "resource": {"group": group, "version": "v1", "resource": _pluralize(update["kind"])},
            "userInfo": {"username": KIRO},
            "oldObject": old,
            "object": new,
        }
        review = {
            "apiVersion": "admission.k8s.io/v1",
            "kind": "AdmissionReview",
            "request": request,
        }

        async def record() -> None:
            body = render_canonical_json(review).encode()
            await self._history.endpoint.answer_review(decode_admission_review(body))
            await self._history.drain()

        asyncio.run(record())
        self.world.put(path, new)
        self.world.now += parse_duration(update.get("before", "3m"))

    def _request(self, wanted: Json) -> str:
        plural, name = _pluralize(wanted["kind"]), wanted["name"]
        namespace = wanted.get("namespace", "")
        if "patch" in wanted:
            old = self.world.get(plural, name, namespace=namespace)
            request = self.world.build_admission_request(
                KIRO_USER,
                Operation.UPDATE,
                plural,
                name,
                namespace=name if plural == "namespaces" else namespace,
                old=old,
                new=apply_merge_patch(old, wanted["patch"]),
            )
        else:
            request = self.world.build_deletion_request(
                KIRO_USER, plural, name, namespace=namespace
            )
        return get_change_request_name(self.story.main.ask(request))


def _pluralize(kind: str) -> str:
    word = kind.lower()
    if word.endswith("s"):
        return f"{word}es"
    if word.endswith("ty"):
        return f"{word[:-1]}ies"
    return f"{word}s"


def _format_path(kind: str, name: str, namespace: str) -> str:
    if kind == "Job":
        return f"/apis/batch/v1/namespaces/{namespace}/jobs/{name}"
    return build_api_path(_pluralize(kind), name, namespace=namespace)
