"""A fake cluster in which reviewers have approved deletions, and the operator retains the deleted
data.

Its records contain copies of the objects, as in the format of commit 588f86bd.
"""

import base64
import gzip
import json
import re
from collections.abc import Callable, Sequence
from copy import deepcopy
from typing import Any

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli import dialog
from countersign.features.undo.cli.context import UndoOptions
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.permissions import Permission
from countersign.features.undo.cli.read.records import parse_deletion_record
from countersign.features.undo.cli.run import undo_changes
from countersign.kube.document import (
    Json,
    JsonObject,
    get_mapping,
    get_string,
    render_canonical_json,
)
from countersign.kube.times import render_time
from tests.features.undo.cli._planned_writes import check_writes_against_plan
from tests.support.fake_kubectl import FakeKubectl
from tests.support.objects import HOUR, NOW

HOME = "countersign"
LABEL_RETAINED, UNDO, UNDONE, DISCARD = (
    f"kube-countersign.dev/{each}" for each in ("kept", "undo", "undone", "discard")
)
LATER = NOW + 24 * HOUR
"""The time at which a user runs the command."""
_SERVED = {
    "/api/v1": "ConfigMap Namespace PersistentVolumeClaim Pod Secret Service ServiceAccount",
    "/apis/admissionregistration.k8s.io/v1": "ValidatingWebhookConfiguration",
    "/apis/apiregistration.k8s.io/v1": "APIService",
    "/apis/apps/v1": "DaemonSet Deployment StatefulSet",
    "/apis/apiextensions.k8s.io/v1": "CustomResourceDefinition",
    "/apis/argoproj.io/v1alpha1": "Application ApplicationSet",
    "/apis/helm.toolkit.fluxcd.io/v2": "HelmRelease",
    "/apis/kustomize.toolkit.fluxcd.io/v1": "Kustomization",
    "/apis/batch/v1": "Job",
    "/apis/discovery.k8s.io/v1": "EndpointSlice",
    "/apis/example.com/v1": "Ledger",
    "/apis/kafka.strimzi.io/v1": "Kafka KafkaTopic",
    "/apis/networking.k8s.io/v1": "NetworkPolicy",
    "/apis/postgresql.cnpg.io/v1": "Cluster",
    "/apis/rbac.authorization.k8s.io/v1": "ClusterRole ClusterRoleBinding Role RoleBinding",
}


def pluralize(kind):
    return f"{kind.lower()}s".replace("policys", "policies")


def _describe_kind(kind):
    cluster_scoped = ("APIService", "ClusterRole", "CustomResource", "Namespace", "Validating")
    is_namespaced = not kind.startswith(cluster_scoped)
    verbs = ["list", "delete"]
    described = {"kind": kind, "name": pluralize(kind), "namespaced": is_namespaced}
    return described | {"verbs": verbs, "shortNames": ["ldg"] if kind == "Ledger" else []}


def _discover(path):
    groups = {}
    for served in _SERVED:
        if found := re.fullmatch("/apis/(.+)/(.+)", served):
            groups[f"/apis/{found[1]}"] = {"name": found[1], "versions": [{"version": found[2]}]}
    if path == "/apis":
        return {"groups": list(groups.values())}
    return groups.get(path) or {
        "resources": list(map(_describe_kind, _SERVED.get(path, "").split()))
    }


def _merge(document, patch):
    for key, value in patch.items():
        if value is None:
            document.pop(key, None)
        elif isinstance(value, dict):
            _merge(document.setdefault(key, {}), value)
        else:
            document[key] = value


def run_undo(cluster, terminal, name, now, **wishes):
    return undo_changes(cluster, terminal, HistoryFilter(names=[name]), now, UndoOptions(**wishes))


def build_record(**stored):
    times = {"approved": render_time(NOW), "until": render_time(LATER)}
    data = {"record": json.dumps(times | stored)}
    return parse_deletion_record({"metadata": {"name": "delete-1"}, "data": data})


def build_manifest(kind: str, name: str, namespace: str = "", api: str = "v1", **spec: Any) -> Json:
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": api, "kind": kind, "metadata": metadata} | (
        {"spec": spec} if spec else {}
    )


class FakeRetentionCluster(FakeKubectl):
    """Simulates the operator and Kubernetes' volume controller whenever the command calls
    `time.sleep`.

    Unlike the real ones, they act instantly and never fail.

    `refused` maps an object's name to the API server's error for creating it. `may` answers the
    access reviews, which `reviews` collects. It denies no other request.

    Every test fails if `undo` writes an object that its plan did not show (_planned_writes.py).
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(username="alice@example.com")
        monkeypatch.setenv("NO_COLOR", "1")
        self.operator_works = True
        self.refused: dict[str, KubectlError] = {}
        self.unreadable: set[str] = set()
        self.may: Callable[[Permission], bool] = lambda _: True
        self.names_in_rules: list[str] = []
        self.reviews: list[Permission] = []
        self.made = 0
        self.on_write: Callable[[], None] = lambda: None
        binding = build_manifest("ClusterRoleBinding", "countersign-operator")
        self.put(binding | {"subjects": [{"name": "countersign-operator", "namespace": HOME}]})
        monkeypatch.setattr(dialog.time, "sleep", lambda _: self.run_controllers())
        check_writes_against_plan(monkeypatch)

    def add_retained_deletion(
        self,
        namespace: str = "payments",
        *,
        claims: int = 2,
        number: int = 1,
        is_made: bool = True,
        stem: str = "data",
        copies: Sequence[Json] = (),
        **told: Any,
    ) -> str:
        """Simulates the approved deletion of a namespace with PVCs and a Deployment, or of another
        target with its PVCs.

        Returns the name of the record.
        """
        name, uid = f"delete-namespace-{namespace}-{number:08}", f"uid-{namespace}-{number}"
        objects = [build_manifest("Namespace", namespace)]
        volumes = []
        for index in range(claims):
            volume, claim = f"pv-{namespace}-{number}-{index}", f"{stem}-{index}"
            objects.append(
                build_manifest("PersistentVolumeClaim", claim, namespace, volumeName=volume)
            )
            volumes.append(
                {
                    "name": volume,
                    "claim": f"{namespace}/{claim}",
                    "size": "50Gi",
                    "uid": f"{uid}-{index}",
                    "policy": "Delete",
                }
            )
            disk = build_manifest(
                "PersistentVolume",
                volume,
                claimRef={"namespace": namespace, "name": claim, "uid": f"{uid}-{index}"},
            )
            disk["spec"] |= {
                "persistentVolumeReclaimPolicy": "Retain",
                "capacity": {"storage": "50Gi"},
            }
            disk["metadata"] |= {
                "labels": {LABEL_RETAINED: "true"},
                "annotations": {
                    LABEL_RETAINED: render_canonical_json(
                        {
                            "record": name,
                            "policy": "Delete",
                            "until": render_time(LATER),
                            "claim": disk["spec"]["claimRef"],
                        }
                    )
                },
            }
            disk["status"] = {
                "phase": "Released" if is_made else "Bound",
                "lastPhaseTransitionTime": render_time(NOW + HOUR),
            }
            self.put(disk)
        objects.append(build_manifest("Deployment", "api", namespace, "apps/v1", replicas=4))
        if "target" in told:
            objects = [each for each in objects if each["kind"] == "PersistentVolumeClaim"]
        objects += copies
        record = {
            "request": name,
            "target": {
                "group": "",
                "resource": "namespaces",
                "namespace": "",
                "name": namespace,
                "uid": uid,
            },
            "requester": "system:serviceaccount:agents:kiro",
            "signers": ["bob"],
            "approved": render_time(NOW + number * HOUR / 60),
            "until": render_time(NOW + 168 * HOUR),
            "volumes": volumes,
            "notCopied": ["Secrets"],
            **told,
        }
        written = build_manifest("ConfigMap", name, HOME)
        written["metadata"] |= {"labels": {LABEL_RETAINED: "true"}, "annotations": {}}
        written["data"] = {"record": json.dumps(record)}
        written["binaryData"] = {
            "objects.json.gz": base64.b64encode(
                gzip.compress(json.dumps(objects).encode())
            ).decode()
        }
        self.put(written)
        if not is_made:
            self.namespace(namespace, uid=uid, created=render_time(NOW - HOUR))
            self.put(build_manifest("Deployment", "api", namespace, "apps/v1", replicas=4))
        return name

    def namespace(
        self, name: str, *, uid: str = "new", created: str = render_time(LATER), by: str = ""
    ) -> None:
        annotations = {"kube-countersign.dev/created-by": by} if by else {}
        there = build_manifest("Namespace", name)
        there["metadata"] |= {"uid": uid, "creationTimestamp": created, "annotations": annotations}
        self.put(there)

    def get_objects_by_name(self, kind: str) -> dict[str, Json]:
        return {
            name: each for (each_kind, _, name), each in self.objects.items() if each_kind == kind
        }

    def send_manifest(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        if error := self.refused.get(document["metadata"]["name"]):
            raise error
        self.made += 1
        self.on_write()
        new = {"uid": f"made-{self.made}", "creationTimestamp": render_time(LATER)}
        return super().send_manifest(
            verb, {**document, "metadata": {**document["metadata"], **new}}, *arguments
        )

    def _raise_if_unreadable(self, plural: str) -> None:
        if plural in self.unreadable:
            raise KubectlError(
                "no", f'Error from server (Forbidden): User "dan" cannot get resource "{plural}"'
            )

    def send_raw_request(self, verb: str, path: str, document: Any = None) -> Any:
        """This fake supports neither selectors nor versions."""
        if re.fullmatch(r"/api/v1|/apis(/[^/]+){0,2}", path):
            return _discover(path)
        if path.endswith("/selfsubjectreviews"):
            return {"status": {"userInfo": {"username": self.username}}}
        if path.endswith("/selfsubjectaccessreviews"):
            permission = Permission(**document["spec"]["resourceAttributes"])
            self.reviews.append(permission)
            return {"status": {"allowed": self.may(permission)}}
        if path.endswith("/selfsubjectrulesreviews"):
            return {"status": {"resourceRules": [{"resourceNames": self.names_in_rules}]}}
        is_dry_run = "dryRun=All" in path
        steps = path.partition("?")[0].split("/")[3 if path.startswith("/api/") else 4 :]
        namespace, plural, name = [*(steps[1:] if len(steps) > 2 else ["", *steps]), ""][:3]
        self._raise_if_unreadable(plural)
        if verb == "create":
            flags = ["--dry-run=server"] if is_dry_run else []
            return self.send_manifest(verb, document, *flags)
        if not name:
            return {
                "items": [
                    deepcopy(each)
                    for key, each in self.objects.items()
                    if key[0] == plural and namespace in ("", key[1])
                ]
            }
        found = self._get(plural, [name, f"--namespace={namespace}"])
        if verb == "patch" and name in self.refused:
            raise self.refused[name]
        if verb == "patch":
            _merge(found, document)
        if is_dry_run:
            return found
        if verb == "patch":
            self.on_write()
            _merge(self.objects[plural, namespace, name], document)
        elif verb == "delete":
            del self.objects[plural, namespace, name]
        elif verb == "replace":
            self.put(
                found := {**document, **({"status": found["status"]} if "status" in found else {})}
            )
        return found

    def run_controllers(self) -> None:
        if not self.operator_works:
            return
        for name, record in [
            (key[2], each) for key, each in self.objects.items() if key[:2] == ("configmaps", HOME)
        ]:
            notes = record["metadata"]["annotations"]
            disks = [
                each
                for each in self.get_objects_by_name("persistentvolumes").values()
                if name in get_string(each, "metadata", "annotations", LABEL_RETAINED)
            ]
            if DISCARD in notes:
                del self.objects["configmaps", HOME, name]
                for disk in disks:
                    disk["metadata"]["labels"] = {}
                    if disk["status"]["phase"] != "Bound":
                        del self.objects["persistentvolumes", "", disk["metadata"]["name"]]
            elif UNDO in notes and UNDONE not in notes:
                homes = [
                    name
                    for name, each in self.get_objects_by_name("namespaces").items()
                    if each["metadata"]["uid"] in notes[UNDO].split(",")
                ]
                for disk in disks:
                    reference = disk["spec"]["claimRef"]
                    if (
                        reference["namespace"] in homes
                        and "uid" in reference
                        and disk["status"]["phase"] != "Bound"
                    ):
                        del reference["uid"]
                    claim = self.objects.get(
                        ("persistentvolumeclaims", reference["namespace"], reference["name"])
                    )
                    if (
                        claim
                        and "uid" not in reference
                        and claim["spec"].setdefault("volumeName", disk["metadata"]["name"])
                        == disk["metadata"]["name"]
                    ):
                        reference["uid"], claim["status"], disk["status"] = (
                            get_string(claim, "metadata", "uid"),
                            {"phase": "Bound"},
                            {"phase": "Bound"},
                        )

    def get_bound_pvcs(self) -> dict[str, str]:
        """Returns the PVCs that are bound to their volumes."""
        claims = self.get_objects_by_name("persistentvolumeclaims")
        return {
            name: each["spec"]["volumeName"]
            for name, each in claims.items()
            if get_string(get_mapping(each, "status"), "phase") == "Bound"
        }
