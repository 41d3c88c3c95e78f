"""Draws applications at random, and judges an `undo` of them by the cluster alone.

Whatever writes a reference into an object also notes the need. So the oracle parses no object as the
product does, and it imports nothing from the product.
"""

import json
from collections import defaultdict

from tests.controlplane import waiting
from tests.controlplane.objects import build_crd, claim, deployment, manifest, pod_spec

_PLURALS = {"Endpoints": "endpoints", "PriorityClass": "priorityclasses"}
_CLUSTER_SCOPED = ("ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition", "PriorityClass")
_RBAC = "rbac.authorization.k8s.io"
_CONTENTS = ("data", "spec", "subsets", "rules", "subjects")


class Application:
    """Objects are identified by their API paths."""

    def __init__(self, dice, namespace):
        self.dice = dice
        self.namespace = namespace
        self.objects = {}
        self.needs = defaultdict(set)
        self.release = []
        """The objects in the Helm chart."""
        self.record = f"/api/v1/namespaces/{namespace}/secrets/sh.helm.release.v1.shop.v1"
        self.group = f"{namespace}.example.com"
        self.database = ""
        self.children = []
        """What the operator creates for the custom resource `database`, and deletes after it."""
        self.sets_owners = dice.random() < 0.5

    @property
    def paths(self):
        if self.release:
            return [*self.objects, self.record]
        return list(self.objects)

    def add(self, document):
        kind = document["kind"]
        root = f"/apis/{document['apiVersion']}".replace("/apis/v1", "/api/v1")
        if kind not in _CLUSTER_SCOPED:
            root += f"/namespaces/{self.namespace}"
        plural = _PLURALS.get(kind, f"{kind.lower()}s")
        url = f"{root}/{plural}/{document['metadata']['name']}"
        self.objects[url] = document
        return url

    # --- drawing ---

    def draw_workload(self, name):
        pod = pod_spec(volumes=[], initContainers=[{"name": "init", "image": "example.com/none:1"}])
        needs = set()
        for kind in self.dice.sample(("ConfigMap", "Secret"), self.dice.randint(1, 2)):
            # Objects of several kinds may share a name, and several workloads an object.
            source = self.dice.choice((name, f"{name}-config", "shared"))
            url = self.add(manifest(kind, source, data={"key": "b2xk"}))
            is_optional = self.dice.random() < 0.2
            self._draw_reference(pod, kind, {"name": source, "optional": is_optional})
            if not is_optional:
                needs.add(url)
        if self.dice.random() < 0.5:
            pod["serviceAccountName"] = name
            needs.add(self.add(manifest("ServiceAccount", name)))
        if self.dice.random() < 0.3:
            pod["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": name}})
            needs.add(self.add(claim(name)))
        if self.dice.random() < 0.2:
            pod["priorityClassName"] = f"{self.namespace}-{name}"
            priority = manifest("PriorityClass", pod["priorityClassName"], value=1)
            needs.add(self.add(priority | {"apiVersion": "scheduling.k8s.io/v1"}))
        kind = self.dice.choice(("Deployment", "StatefulSet", "CronJob"))
        self.needs[self.add(_build_workload(kind, name, pod))] = needs
        self.add(manifest("Service", name, {"selector": {"app": name}, "ports": [{"port": 80}]}))

    def _draw_reference(self, pod, kind, reference):
        word = kind[0].lower() + kind[1:]
        container = self.dice.choice(pod["containers"] + pod["initContainers"])
        match self.dice.choice(("envFrom", "env", "volume", "projected")):
            case "envFrom":
                container.setdefault("envFrom", []).append({f"{word}Ref": reference})
            case "env":
                source = {f"{word}KeyRef": reference | {"key": "key"}}
                container.setdefault("env", []).append({"name": kind, "valueFrom": source})
            case "volume":
                if kind == "Secret":
                    reference["secretName"] = reference.pop("name")
                pod["volumes"].append({"name": kind.lower(), word: reference})
            case "projected":
                projected = {"sources": [{word: reference}]}
                pod["volumes"].append({"name": kind.lower(), "projected": projected})

    def add_external_service(self):
        service = self.add(manifest("Service", "legacy", {"ports": [{"port": 5432}]}))
        subset = {"addresses": [{"ip": "192.0.2.10"}], "ports": [{"port": 5432}]}
        self.needs[service] = {self.add(manifest("Endpoints", "legacy", subsets=[subset]))}

    def draw_release(self):
        """Puts all objects that exist so far into the chart."""
        if self.dice.random() < 0.7:
            rule = {"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}
            self.add(manifest("ClusterRole", self.namespace, rules=[rule]))
            role = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": self.namespace}
            account = {"kind": "ServiceAccount", "name": "web", "namespace": self.namespace}
            self.add(
                manifest("ClusterRoleBinding", self.namespace, roleRef=role, subjects=[account])
            )
        self.release = list(self.objects)
        self.needs[self.record] = set(self.release)

    def draw_database(self):
        definition = self.add(build_crd("Database", self.group))
        self.database = self.add(manifest("Database", "db", {"size": 1}, api=f"{self.group}/v1"))
        self.needs[self.database] = {definition}
        name = self.dice.choice(("db", "owner.db.credentials"))
        password = self.add(manifest("Secret", name, data={"key": "b2xk"}))
        pod = pod_spec(volumes=[], initContainers=[])
        self._draw_reference(pod, "Secret", {"name": name})
        server = self.add(_build_workload("StatefulSet", "db", pod))
        self.needs[server] = {password}
        service = manifest("Service", "db", {"selector": {"app": "db"}, "clusterIP": "None"})
        self.children = [password, server, self.add(service)]
        if self.sets_owners:
            for child in self.children:
                self.needs[child].add(self.database)

    # --- installing ---

    def install(self, cluster, operator, folder):
        if self.release:
            (folder / "templates").mkdir(parents=True)
            (folder / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
            for number, url in enumerate(self.release):
                template = folder / "templates" / f"{number}.yaml"
                template.write_text(json.dumps(self.objects[url], indent=1))
            done = cluster.helm("alice", "install", "shop", folder, "-n", self.namespace)
            assert done.returncode == 0, done.stderr
        for url, document in self.objects.items():
            collection = url.rpartition("/")[0]
            if url == self.database:
                waiting.until(lambda at=collection: cluster.api.exists(at), "the CRD was to serve")
            if url in self.children:
                cluster.api_as(operator).create(collection, self._adopt(cluster.api, document))
            elif url not in self.release:
                cluster.api_as("alice").create(collection, document)

    def _adopt(self, api, child):
        if not self.sets_owners:
            return child
        database = api.get(self.database)
        owner = {"apiVersion": database["apiVersion"], "kind": "Database", "name": "db"}
        owner |= {"uid": database["metadata"]["uid"], "controller": True}
        return child | {"metadata": child["metadata"] | {"ownerReferences": [owner]}}

    # --- the oracle ---

    def read(self, api):
        """The objects that exist and are not terminating."""
        found = {}
        for url in self.paths:
            answer = api.request("GET", url)
            assert answer.status in (200, 404), answer
            if answer.ok and "deletionTimestamp" not in answer.body["metadata"]:
                found[url] = answer.body
        return found

    def list_unmet_needs(self, restored, live):
        uids = {document["metadata"]["uid"] for document in live.values()}
        faults = []
        for url in sorted(restored):
            faults += [f"{url} lacks {needed}" for needed in sorted(self.needs[url] - live.keys())]
            owners = live[url]["metadata"].get("ownerReferences", [])
            is_owned = any(owner["uid"] in uids for owner in owners)
            if self.database in self.needs[url] and not is_owned:
                faults.append(f"{url} has no reference to its owner")
        return faults


def list_losses(earlier, later):
    """The objects that are gone, or have other contents."""
    losses = []
    for url, document in earlier.items():
        if url not in later:
            losses.append(f"{url} is gone")
        elif any(document.get(member) != later[url].get(member) for member in _CONTENTS):
            losses.append(f"{url} has other contents")
    return losses


def _build_workload(kind, name, pod):
    if kind == "CronJob":
        job = {"spec": {"template": {"spec": pod | {"restartPolicy": "Never"}}}}
        spec = {"schedule": "0 3 1 1 *", "suspend": True, "jobTemplate": job}
        return manifest(kind, name, spec, api="batch/v1")
    workload = deployment(name, kind=kind)
    workload["spec"]["template"]["spec"] = pod
    return workload
