"""A HistoryCluster with an operator: its CRD, role, binding, Deployment, Service and webhook."""

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.history.entry import UNKNOWN_USER
from countersign.kube.document import get_owner_uids, get_uid, is_terminating
from countersign.kube.times import render_time
from tests.features.undo.cli._deletions import attempt, delete
from tests.features.undo.cli._history import (
    NOT_SERVED,
    HistoryCluster,
    build,
    build_helm_revision,
    refer_to,
)
from tests.features.undo.history._recorded import COLLECTOR

CRD = "crd/ledgers.example.com"
HELD = {"finalizers": ["example.com/delete-the-database"]}
NOTHING_REMAINS = {"status": "False", "message": "All content successfully removed"}
PODS = {"app": "operator"}
SERVICE = {"service": {"namespace": "shop", "name": "operator"}}
RULE = {"apiGroups": ["example.com"], "resources": ["ledgers"], "verbs": ["get", "update"]}


def annotate(release="web", namespace="shop"):
    annotations = {
        "meta.helm.sh/release-name": release,
        "meta.helm.sh/release-namespace": namespace,
    }
    return {"annotations": annotations}


def build_definition(metadata=None, **spec):
    names = {"kind": "Ledger", "plural": "ledgers"}
    spec |= {"group": "example.com", "scope": "Namespaced", "names": names}
    return build(
        "CustomResourceDefinition", "ledgers.example.com", "", metadata=metadata, spec=spec
    )


def build_webhook(metadata=None, group="example.com", resource="ledgers"):
    rules = [{"apiGroups": [group], "resources": [resource], "operations": ["CREATE"]}]
    webhooks = [{"clientConfig": SERVICE | {"caBundle": "Y2E="}, "rules": rules}]
    return build(
        "ValidatingWebhookConfiguration", "operator", "", metadata=metadata, webhooks=webhooks
    )


class OperatorCluster(HistoryCluster):
    """It serves Ledgers only while their CRD exists.

    Each sleep of the command gives the operator a pod, and then makes that pod ready, unless
    `has_room` or `gets_ready` is false. `created` has each object that the command has created, and
    these two events, in their order.
    """

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        self.add_namespace("bank")
        self.has_room = True
        self.gets_ready = True
        self.created = []
        self.parts = {}
        self.mutate = self._note_creation

    def _note_creation(self, document):
        if not self.read(document):
            self.created.append(document["kind"])

    def run_controllers(self):
        super().run_controllers()
        operator = self.objects.get(("deployments", "shop", "operator"))
        if not operator or not self.has_room or "ready" in self.created:
            return
        if "status" not in operator:
            operator["status"] = {"replicas": 1}
            self.created.append("pod")
        elif self.gets_ready:
            labels = {"labels": {"kubernetes.io/service-name": "operator"}}
            endpoints = [{"conditions": {"ready": True}}]
            self.create(build("EndpointSlice", "operator", metadata=labels, endpoints=endpoints))
            self.created.append("ready")

    def send_raw_request(self, verb, path, document=None):
        if path.startswith("/apis/example.com") and not self.read(build_definition()):
            raise KubectlError(NOT_SERVED, NOT_SERVED)
        found = super().send_raw_request(verb, path, document)
        if path == "/apis/example.com/v1":
            verbs = ["delete", "deletecollection", "get", "list", "watch"]
            if not is_terminating(self.read(build_definition())):
                verbs += ["create", "patch", "update"]
            return {"resources": [kind | {"verbs": verbs} for kind in found["resources"]]}
        return found

    def install(self, *, with_helm=False):
        metadata = annotate() if with_helm else None
        account = {"kind": "ServiceAccount", "namespace": "shop", "name": "operator"}
        pod = {"serviceAccountName": "operator"}
        documents = [
            build_definition(metadata),
            build("ServiceAccount", "operator", metadata=metadata),
            build("Service", "operator", metadata=metadata, spec={"selector": PODS}),
            build(
                "Deployment",
                "operator",
                metadata=metadata,
                spec={"replicas": 1, "template": {"metadata": {"labels": PODS}, "spec": pod}},
            ),
            build(
                "ClusterRole",
                "operator",
                "",
                metadata=metadata,
                rules=[RULE],
            ),
            build(
                "ClusterRoleBinding",
                "operator",
                "",
                metadata=metadata,
                roleRef={"kind": "ClusterRole", "name": "operator"},
                subjects=[account],
            ),
            build_webhook(metadata),
        ]
        if with_helm:
            documents.append(build_helm_revision(1, "uninstalling"))
        self.parts = {document["kind"]: self.create(document) for document in documents}

    def add_ledger(self, namespace, **metadata):
        """Returns it, and the ConfigMap that it owns."""
        ledger = self.create(build("Ledger", "db", namespace, metadata=metadata, spec={"size": 2}))
        owned = {"ownerReferences": [refer_to(ledger)]}
        return ledger, self.create(build("ConfigMap", "db", namespace, metadata=owned))

    def uninstall(self, by="argo", *, keep=()):
        for kind, part in self.parts.items():
            if kind in keep:
                continue
            if kind == "CustomResourceDefinition":
                self.delete_definition(by)
            elif part["metadata"].get("namespace"):
                delete(self, part, by)
            else:
                self.delete_cluster_object(part, by)

    def delete_cluster_object(self, document, by="argo"):
        if document["kind"] == "ValidatingWebhookConfiguration":
            by = UNKNOWN_USER
        name = attempt(self, document, by, is_cluster_copy=True)
        self.delete(document, by="")
        return name

    def delete_definition(self, by="argo", *, objects_lost=""):
        """A Ledger with finalizers stays terminating, and then its CRD does too."""
        definition = self.read(build_definition())
        ledgers = [self.read(found) for key, found in self.objects.items() if key[0] == "ledgers"]
        at = self.now()
        header = {"always": True, "is_cluster_copy": True, "at": at}
        count = None if objects_lost else len(ledgers)
        name = self.record(
            "DELETE", definition, {}, by, object_count=count, objects_lost=objects_lost, **header
        )
        ending = {"metadata": {"deletionTimestamp": render_time(at)}}
        is_held = False
        for ledger in ledgers:
            if not objects_lost:
                self.record("DELETE", ledger, {}, by, owners=(get_uid(definition),), **header)
            if ledger["metadata"].get("finalizers"):
                self.update(ledger, by="", **ending)
                is_held = True
                continue
            self.delete(ledger, by="")
            for owned in list(self.objects.values()):
                if get_uid(ledger) in get_owner_uids(owned):
                    delete(self, owned, COLLECTOR)
        if is_held:
            self.update(definition, by="", **ending)
        else:
            self.delete(definition, by="")
        return name

    def doom_namespace(self, by="argo", conditions=(NOTHING_REMAINS,)):
        """Deletes `bank`, whose slow pod keeps Kubernetes from deleting anything else in it."""
        namespace = build("Namespace", "bank", "")
        if by:
            attempt(self, namespace, by)
        ending = {"deletionTimestamp": render_time(self.now())}
        self.update(namespace, by="", metadata=ending, status={"conditions": list(conditions)})
        return self.create(build("Pod", "db-1", "bank", metadata=ending))

    def list_absent(self):
        return sorted(kind for kind, part in self.parts.items() if not self.read(part))
