"""A fake cluster with a history, on which `undo`, `changes` and `discard` run from start to end."""

import base64
import gzip
import json
import re
from copy import deepcopy
from datetime import timedelta
from itertools import count
from threading import RLock
from urllib.parse import parse_qs, unquote

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.names import API_VERSION
from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.apply import journal
from countersign.features.undo.cli.changes import show_changes
from countersign.features.undo.cli.context import UndoOptions
from countersign.features.undo.cli.discard import discard_retained_data
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.run import undo_changes
from countersign.features.undo.history.bodies import build_history_entry_body
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation, compress_body
from countersign.features.undo.history.inventory import build_inventory_item, render_inventory
from countersign.features.undo.history.kinds import must_store_history_in_secret
from countersign.features.undo.history.storage import (
    build_entry_config_map,
    build_secret_for_entry_body,
)
from countersign.features.undo.volumes.record import INVENTORY_KEY
from countersign.kube.document import (
    get_list,
    get_mapping,
    get_namespace,
    get_string,
    get_uid,
    is_terminating,
)
from countersign.kube.times import render_time
from tests.features.undo.cli._retained import HOME, FakeRetentionCluster, build_manifest, pluralize
from tests.support.fake_kubectl import FakeTty
from tests.support.objects import HOUR, KIRO, NOW

STORE = "countersign-history"
RBAC = "rbac.authorization.k8s.io"
TIMEOUT = "Error from server (InternalError): etcdserver: request timed out"
FORBIDDEN = 'Error from server (Forbidden): User "dan" cannot get resource "things"'
NOT_SERVED = "Error from server (NotFound): the server could not find the requested resource"
CONFLICT = "Error from server (Conflict): the object has been modified"
IMMUTABLE = 'The ConfigMap "settings" is invalid: data: Forbidden: field is immutable'
_APIS = {
    **dict.fromkeys(("Deployment", "StatefulSet"), "apps/v1"),
    **dict.fromkeys(("Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"), f"{RBAC}/v1"),
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
    "ValidatingWebhookConfiguration": "admissionregistration.k8s.io/v1",
    "APIService": "apiregistration.k8s.io/v1",
    "Application": "argoproj.io/v1alpha1",
    "ApplicationSet": "argoproj.io/v1alpha1",
    "HelmRelease": "helm.toolkit.fluxcd.io/v2",
    "Kustomization": "kustomize.toolkit.fluxcd.io/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "EndpointSlice": "discovery.k8s.io/v1",
    "Job": "batch/v1",
    "NetworkPolicy": "networking.k8s.io/v1",
    "DaemonSet": "apps/v1",
    "KafkaTopic": "kafka.strimzi.io/v1",
    "Ledger": "example.com/v1",
    "ExternalSecret": "external-secrets.io/v1",
    "Rollout": "argoproj.io/v1alpha1",
    "SealedSecret": "bitnami.com/v1alpha1",
    "HelmChart": "source.toolkit.fluxcd.io/v1",
    "Kafka": "kafka.strimzi.io/v1",
    "KafkaUser": "kafka.strimzi.io/v1",
    "PushSecret": "external-secrets.io/v1alpha1",
    "Certificate": "cert-manager.io/v1",
}


def build(kind, name, namespace="shop", *, metadata=None, **parts):
    """Builds a manifest. `parts` are its top-level fields, such as `spec` or `data`."""
    made = build_manifest(kind, name, namespace, _APIS.get(kind, "v1"))
    made["metadata"] |= metadata or {}
    return made | parts


def build_binding(name="readers", role="view", namespace="shop", kind="RoleBinding"):
    subjects = [{"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}]
    return build(
        kind, name, namespace, roleRef={"kind": "ClusterRole", "name": role}, subjects=subjects
    )


def refer_to(owner):
    """Builds an entry of `ownerReferences` that names this object."""
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": get_uid(owner),
    }


def locate(document):
    group, _, version = document["apiVersion"].rpartition("/")
    resource = pluralize(document["kind"])
    return ObjectLocation(
        group, version, resource, get_namespace(document), document["metadata"]["name"]
    )


def build_helm_revision(revision, status, release="web", kind="Secret", manifest="", **more):
    """Builds the Secret or ConfigMap in which Helm stores one revision of a release."""
    info = {"status": status}
    contents = json.dumps(
        {"name": release, "version": revision, "info": info, "manifest": manifest, **more}
    )
    encoded = base64.b64encode(gzip.compress(contents.encode(), mtime=0))
    labels = {"owner": "helm", "name": release, "status": status, "version": str(revision)}
    made = build(kind, f"sh.helm.release.v1.{release}.v{revision}", metadata={"labels": labels})
    if kind == "ConfigMap":
        return made | {"data": {"release": encoded.decode()}}
    return made | {
        "type": "helm.sh/release.v1",
        "data": {"release": base64.b64encode(encoded).decode()},
    }


def _matches_selector(selector, labels):
    for term in re.findall(r"[^,(]+(?:\([^)]*\))?", selector):
        key, operator, value = re.fullmatch(r"(\S+?)(?:(=|>| in )(.*))?", term).groups("")
        values = value.strip("()").split(",")
        if any(len(each) > 63 for each in values):
            raise KubectlError("unable to parse requirement", "Error from server (BadRequest)")
        if not operator:
            if key not in labels:
                return False
        elif operator == ">":
            if int(labels.get(key, 0)) <= int(value):
                return False
        elif labels.get(key) not in values:
            return False
    return True


class HistoryCluster(FakeRetentionCluster):
    """Has the namespace `shop`, and records the agent's writes as the webhook does.

    tests/support/undo_contract.py says in what it is like an API server. A writer's field manager
    gets the top-level fields that it changes. It has no validation, no defaults and no garbage
    collector. It does not sort lists, and even a write that changes nothing makes a new version.

    `errors` maps a verb and a part of a path to the API server's answer. `meanwhile` runs once,
    before the next write outside the history. `mutate` is a mutating webhook, and `admit` a
    validating one.
    """

    def __init__(self, monkeypatch):
        self._stored_apis = set()
        super().__init__(monkeypatch)
        self.time = NOW
        self.errors = {}
        self.discovery = {}
        self.meanwhile = None
        self.mutate = lambda _: None
        self.admit = lambda _verb, _document: None
        self.calls = []
        self._numbers = count(1)
        self._lock = RLock()
        monkeypatch.setattr(journal, "SystemClock", lambda: self)
        on = {"annotations": {"kube-countersign.dev/history": "on"}}
        self.put(
            build("ClusterRoleBinding", STORE, "", metadata=on, subjects=[{"namespace": HOME}])
        )
        self.add_namespace("shop")
        self.add_namespace("kube-system")
        default = build("ProtectedEnvironment", "default", "", spec={"protectFrom": "Agents"})
        self.create(default | {"apiVersion": API_VERSION})

    def now(self):
        """Every call advances the time by a second, so that no two changes have the same time."""
        self.time += timedelta(seconds=1)
        return self.time

    # --- what people and the agent do; the writes of `by` are recorded ---

    def add_namespace(self, name, by=""):
        return self.create(build("Namespace", name, ""), by)

    def create(self, document, by=""):
        made = deepcopy(document)
        made["metadata"] |= {
            "uid": f"uid-{next(self._numbers)}",
            "creationTimestamp": render_time(self.now()),
        }
        self._store(made)
        if by:
            self.record("CREATE", {}, made, by)
        return made

    def update(self, document, by=KIRO, **parts):
        """Replaces top-level fields, but merges `metadata`. Returns the history entry's name."""
        old = self.read(document)
        new = old | parts | {"metadata": old["metadata"] | parts.get("metadata", {})}
        name = self.record("UPDATE", old, new, by) if by else ""
        self._store(new)
        return name

    def delete(self, document, by=KIRO):
        """Returns the history entry's name. With an empty `by`, nothing is recorded."""
        name = self.record("DELETE", self.read(document), {}, by) if by else ""
        del self.objects[self._build_object_key(document)]
        return name

    def read(self, document):
        return deepcopy(self.objects.get(self._build_object_key(document), {}))

    def add_deleted_configmap(self, name="settings", namespace="shop"):
        """The agent deletes a person's ConfigMap."""
        made = self.create(build("ConfigMap", name, namespace, data={"a": "1"}))
        self.delete(made)
        return made

    def record(self, operation, old, new, by=KIRO, *, body=None, **header):
        """Stores an entry, and returns its name. `body` and `header` override the true ones."""
        place = locate(old or new)
        at = self.now()
        entry = HistoryEntry(
            f"change-{next(self._numbers):012x}",
            at,
            at + 168 * HOUR,
            operation,
            place,
            uid=get_uid(old or new),
            agents=("kiro",) if by == KIRO else (),
            username=by,
            based_on=get_string(old, "metadata", "resourceVersion"),
            namespace_uid=get_uid(self.objects.get(("namespaces", "", place.namespace))),
            sealed=must_store_history_in_secret(place),
        )._replace(**header)
        packed = compress_body(body or build_history_entry_body(operation, place, old, new))
        stored = self._store_in_history(build_entry_config_map(entry, packed, "default", {}))
        if entry.sealed:
            self._store_in_history(build_secret_for_entry_body(stored, packed, {}, entry.body_key))
        return entry.name

    def approve_deletion(self, document, seen=()):
        """Adds the deletion record. The operator lists the object and `seen` in its inventory."""
        place = locate(document)
        target = {**place._asdict(), "uid": get_uid(document)}
        scope = {
            "uids": [target["uid"]],
            "since": render_time(self.now()),
            "usable": render_time(self.time + HOUR),
        }
        name = self.add_retained_deletion(
            claims=0, number=next(self._numbers), target=target, history=scope
        )
        items = [build_inventory_item(locate(each), each) for each in (document, *seen)]
        self.objects["configmaps", HOME, name]["data"][INVENTORY_KEY] = render_inventory(items)
        return name

    def list_entries(self):
        """The labels of the history's ConfigMaps and Secrets."""
        return [each["metadata"]["labels"] for key, each in self.objects.items() if key[1] == STORE]

    # --- the commands; `shown` has the output of the last one ---

    def undo(self, *names, by=None, since=None, namespace="", answers=None, **options):
        """Without names, this is `undo --by kiro`. Without `answers`, it has --yes and no terminal."""
        if by is None:
            by = "" if names or namespace else "kiro"
        choice = HistoryFilter(by, since, namespace, names)
        options = UndoOptions(yes=answers is None, **options)
        return undo_changes(self, self._open_terminal(answers), choice, self.now(), options)

    def discard(self, name, answers=None):
        return discard_retained_data(self, self._open_terminal(answers), name, yes=answers is None)

    def changes(self, *names, output_format="", **choice):
        terminal = self._open_terminal(None)
        show_changes(
            self,
            terminal,
            HistoryFilter(names=names, **choice),
            self.now(),
            output_format=output_format,
        )
        return self.shown

    def _open_terminal(self, answers):
        if answers is None:
            return self.build_redirected_terminal()
        self.screen = FakeTty()
        return self.build_interactive_terminal(*answers)

    # --- kubectl ---

    def put(self, document):
        self._stored_apis.add(get_string(document, "apiVersion"))
        super().put(document)

    def send_raw_request(self, verb, path, document=None):
        with self._lock:
            if verb == "patch":
                return self._patch(path, document)
            if re.fullmatch(r".*/selfsubject\w*reviews", path):
                return super().send_raw_request(verb, path, document)
            path, _, query = unquote(path).partition("?")
            self._raise_injected_error(verb, path)
            options = {key: values[0] for key, values in parse_qs(query).items()}
            if verb == "create" and f"/namespaces/{STORE}/" in path:
                return document if "dryRun" in options else self._store_in_history(document)
            if verb != "get":
                return self._write(verb, path, deepcopy(document), options)
            if path in self.discovery:
                return self.discovery[path]
            self._raise_if_not_served(path)
            found = super().send_raw_request(verb, path)
            if not query:
                return found
            selector = options.get("labelSelector", "")
            _matches_selector(selector, {})
            items = [
                each
                for each in found["items"]
                if _matches_selector(selector, get_mapping(each, "metadata", "labels"))
            ]
            if "fieldSelector" in options:
                field, _, value = options["fieldSelector"].partition("=")
                steps = field.removesuffix("!").split(".")
                is_negated = field.endswith("!")
                items = [
                    item for item in items if (get_string(item, *steps) == value) != is_negated
                ]
            start = int(options.get("continue", 0))
            end = start + int(options["limit"])
            return {
                "items": items[start:end],
                "metadata": {"continue": str(end) if items[end:] else ""},
            }

    def _raise_injected_error(self, verb, path):
        for (failing, part), answer in self.errors.items():
            if verb == failing and part in path:
                raise KubectlError(answer, answer)

    def _raise_if_not_served(self, path):
        """It serves a custom API if discovery lists it, or if it has ever stored an object of it."""
        found = re.match(r"/apis/(([^/]+)/[^/]+)/", path)
        if not found or found[2] in BUILT_IN_GROUPS or found[1] in self._stored_apis:
            return
        api = f"/apis/{found[1]}"
        if not (api in self.discovery or super().send_raw_request("get", api)["resources"]):
            raise KubectlError(NOT_SERVED, NOT_SERVED)

    def _patch(self, path, patch):
        version = get_string(super().send_raw_request("get", path), "metadata", "resourceVersion")
        if get_string(patch, "metadata", "resourceVersion") not in ("", version):
            raise KubectlError(CONFLICT, CONFLICT)
        patched = super().send_raw_request("patch", path, patch)
        if "dryRun" in path:
            return patched
        if is_terminating(patched) and not get_list(patched, "metadata", "finalizers"):
            return super().send_raw_request("delete", path)
        return self._store(patched)

    def _write(self, verb, path, document, options):
        is_dry_run = "dryRun" in options
        if STORE not in path and self.meanwhile and not is_dry_run:
            action = self.meanwhile
            self.meanwhile = None
            action()
        if verb == "delete":
            old = super().send_raw_request("get", path)
            if not get_mapping(document, "preconditions").items() <= old["metadata"].items():
                raise KubectlError(CONFLICT, CONFLICT)
            if is_dry_run:
                return old
            self.calls.append((verb, old["metadata"]["name"]))
            if get_list(old, "metadata", "finalizers"):
                old["metadata"].setdefault("deletionTimestamp", render_time(self.now()))
                return self._store(old)
            return super().send_raw_request(verb, path)
        if (
            not isinstance(document.get("kind"), str)
            or f"/{pluralize(document['kind'])}" not in path
        ):
            raise KubectlError("the kind is wrong", "Error from server (BadRequest)")
        old = self.read(document)
        self.admit(verb, document)
        if verb == "create":
            if old:
                raise KubectlError("exists", "Error from server (AlreadyExists)")
            if get_namespace(document):
                self._get("namespaces", [get_namespace(document)])
            document.pop("status", None)
            document["metadata"] |= {
                "uid": f"uid-{next(self._numbers)}",
                "creationTimestamp": render_time(self.now()),
            }
        elif document["metadata"]["resourceVersion"] != get_string(
            old, "metadata", "resourceVersion"
        ):
            raise KubectlError(CONFLICT, CONFLICT)
        elif path.endswith("/status"):
            document = deepcopy(old) | {"status": document["status"]}
        elif "status" in old:
            document["status"] = old["status"]
        else:
            document.pop("status", None)
        if is_dry_run:
            return document
        self.mutate(document)
        changed = {
            f"f:{key}": {}
            for key in document
            if key != "metadata" and document[key] != old.get(key)
        }
        managers = list(filter(None, get_list(document, "metadata", "managedFields")))
        if changed:
            managers = [
                each for each in managers if not changed.keys() & get_mapping(each, "fieldsV1")
            ]
            managers.append(
                {"manager": options["fieldManager"], "operation": "Update", "fieldsV1": changed}
            )
        document["metadata"]["managedFields"] = managers
        if changed or old["metadata"] | {"managedFields": managers} != document["metadata"]:
            self.calls.append((verb, document["metadata"]["name"]))
        return self._store(document)

    def _store_in_history(self, document):
        added = {"namespace": STORE, "creationTimestamp": render_time(self.time)}
        return self._store({**document, "metadata": {**document["metadata"], **added}})

    def _store(self, document):
        document["metadata"]["resourceVersion"] = str(next(self._numbers))
        self.put(document)
        return document
