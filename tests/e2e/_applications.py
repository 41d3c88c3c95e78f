"""Draws the application of a story at random.

Whatever writes a reference into an object also notes the need. So the oracle parses no object as the
product does, and it imports nothing from the product.
"""

from collections import defaultdict

from tests.controlplane.objects import build_crd, claim, deployment, manifest, pod_spec

READABLE_GROUP = "readable.stories.example.com"
UNREADABLE_GROUP = "unreadable.stories.example.com"
FLUX_GROUP = "helm.toolkit.fluxcd.io"
STORAGE_CLASS = "stories"
_PLURALS = {"Endpoints": "endpoints", "PriorityClass": "priorityclasses"}
_CLUSTER_SCOPED = ("ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition", "PriorityClass")
_RBAC = "rbac.authorization.k8s.io"


class Application:
    """Objects are identified by their API paths, each of which contains `token`."""

    def __init__(self, dice, story, namespace):
        self.dice = dice
        self.story = story
        self.namespace = namespace
        self.token = namespace.rpartition("-")[2]
        self.objects = {}
        self.needs = defaultdict(set)
        self.claims = {}
        """The PVC that each StatefulSet creates from its template."""
        self.release = []
        """The objects in the Helm chart."""
        self.records = []
        """Helm's Secrets. The first is the deployed revision."""
        self.record_namespace = namespace
        self.helm_release = ""
        self.autoscaler = ""
        self.definition = ""
        self.database = ""
        self.children = []
        """What the operator creates for the custom resource `database`, and deletes after it."""
        self.disk = ""
        """The database's PVC, if it has no owner."""
        self.monitor = ""
        """It is in the database's manifest, but has no reference to it."""
        self.web = self._draw_workload("web")
        self._draw_the_rest()

    @property
    def paths(self):
        return [*self.objects, *self.claims.values(), *self.records]

    def _add(self, document, namespace=""):
        kind = document["kind"]
        root = f"/apis/{document['apiVersion']}".replace("/apis/v1", "/api/v1")
        if kind not in _CLUSTER_SCOPED:
            root += f"/namespaces/{namespace or self.namespace}"
        plural = _PLURALS.get(kind, f"{kind.lower()}s")
        url = f"{root}/{plural}/{document['metadata']['name']}"
        self.objects[url] = document
        return url

    def _draw_the_rest(self):
        if "placeholder volume" in self.story or self.dice.random() < 0.3:
            self._draw_workload("worker")
        if "autoscaler" in self.story:
            target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
            spec = {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 9}
            autoscaler = manifest("HorizontalPodAutoscaler", "web", spec, api="autoscaling/v2")
            self.autoscaler = self._add(autoscaler)
            del self.objects[self.web]["spec"]["replicas"]
        if "external service" in self.story:
            service = self._add(manifest("Service", "legacy", {"ports": [{"port": 5432}]}))
            subset = {"addresses": [{"ip": "192.0.2.10"}], "ports": [{"port": 5432}]}
            self.needs[service] = {self._add(manifest("Endpoints", "legacy", subsets=[subset]))}
        if "release" in self.story:
            self._draw_release()
        if "custom resource" in self.story:
            self._draw_database()

    def _draw_workload(self, name):
        pod = pod_spec(volumes=[], initContainers=[{"name": "init", "image": "example.com/none:1"}])
        needs = set()
        for kind in self.dice.sample(("ConfigMap", "Secret"), self.dice.randint(1, 2)):
            # Objects of several kinds may share a name, and several workloads an object.
            source = self.dice.choice((name, f"{name}-config", "shared"))
            url = self._add(manifest(kind, source, data={"key": "b2xk"}))
            is_optional = self.dice.random() < 0.2
            self._draw_reference(pod, kind, {"name": source, "optional": is_optional})
            if not is_optional:
                needs.add(url)
        if self.dice.random() < 0.5:
            pod["serviceAccountName"] = name
            needs.add(self._add(manifest("ServiceAccount", name)))
        if self.dice.random() < 0.3:
            pod["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": name}})
            needs.add(self._add(_build_claim(name)))
        if self.dice.random() < 0.2:
            pod["priorityClassName"] = f"{self.namespace}-{name}"
            priority = manifest("PriorityClass", pod["priorityClassName"], value=1)
            needs.add(self._add(priority | {"apiVersion": "scheduling.k8s.io/v1"}))
        if name == "web" and "secret that never existed" in self.story:
            pod["containers"][0].setdefault("envFrom", []).append({"secretRef": {"name": "never"}})
        url = self._add(_build_workload(self._draw_kind(name), name, pod))
        self.needs[url] = needs
        if name == "worker" and "placeholder volume" in self.story:
            # Kubernetes replaces a volume that has the name of a claim template.
            placeholder = {"name": "files", "persistentVolumeClaim": {"claimName": "files"}}
            pod["volumes"].append(placeholder)
            self._add_claim_template(url)
        self._add(manifest("Service", name, {"selector": {"app": name}, "ports": [{"port": 80}]}))
        return url

    def _draw_kind(self, name):
        if name == "worker" and "placeholder volume" in self.story:
            return "StatefulSet"
        if name == "web" and self.story & {"autoscaler", "hardened workload", "pod quota"}:
            return "Deployment"
        return self.dice.choice(("Deployment", "StatefulSet", "CronJob"))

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

    def _add_claim_template(self, url):
        self.objects[url]["spec"]["volumeClaimTemplates"] = [_build_claim("files")]
        name = f"files-{get_name(url)}-0"
        self.claims[url] = f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/{name}"

    def _draw_release(self):
        """Puts all objects that exist so far into the chart."""
        if self.dice.random() < 0.7:
            rule = {"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}
            self._add(manifest("ClusterRole", self.namespace, rules=[rule]))
            role = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": self.namespace}
            account = {"kind": "ServiceAccount", "name": "web", "namespace": self.namespace}
            self._add(
                manifest("ClusterRoleBinding", self.namespace, roleRef=role, subjects=[account])
            )
        self.release = list(self.objects)
        if "record elsewhere" in self.story:
            self.record_namespace = f"flux-{self.token}"
        record = f"/api/v1/namespaces/{self.record_namespace}/secrets/sh.helm.release.v1.shop"
        self.records.append(f"{record}.v1")
        if "failed upgrade" in self.story:
            self.records.append(f"{record}.v2")
        self.needs[self.records[0]] = set(self.release)
        if "helmrelease" in self.story:
            spec = {"releaseName": "shop", "targetNamespace": self.namespace}
            document = manifest("HelmRelease", "shop", spec, api=f"{FLUX_GROUP}/v2")
            self.helm_release = self._add(document, self.record_namespace)

    def _draw_database(self):
        group = READABLE_GROUP
        if "unreadable kind" in self.story:
            group = UNREADABLE_GROUP
        kind = f"Database{self.token}"
        self.definition = self._add(build_crd(kind, group))
        self.database = self._add(manifest(kind, "db", {"size": 1}, api=f"{group}/v1"))
        self.needs[self.database] = {self.definition}
        self.monitor = self._add(manifest("ConfigMap", "monitor", data={"key": "b2xk"}))
        name = self.dice.choice(("db", "owner.db.credentials"))
        password = self._add(manifest("Secret", name, data={"key": "b2xk"}))
        pod = pod_spec(volumes=[], initContainers=[])
        self._draw_reference(pod, "Secret", {"name": name})
        server = self._add(_build_workload("StatefulSet", "db", pod))
        self.needs[server] = {password}
        if "disk goes with its owner" in self.story:
            self._add_claim_template(server)
            policy = {"whenDeleted": "Delete"}
            self.objects[server]["spec"]["persistentVolumeClaimRetentionPolicy"] = policy
        elif "unowned disk" in self.story:
            self._draw_disk(server, pod)
        service = manifest("Service", "db", {"selector": {"app": "db"}, "clusterIP": "None"})
        self.children = [password, server, self._add(service)]
        if "default values" in self.story:  # An owned Secret would have no copy.
            self.children.remove(password)
        if "owners" in self.story:
            for child in self.children:
                self.needs[child].add(self.database)

    def _draw_disk(self, server, pod):
        if self.dice.random() < 0.5:
            self._add_claim_template(server)
            self.disk = self.claims[server]
            return
        pod["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "tables"}})
        self.disk = self._add(_build_claim("tables"))
        self.needs[server].add(self.disk)


def get_name(url):
    return url.rpartition("/")[2]


def get_collection(url):
    return url.rpartition("/")[0]


def get_resource(url):
    return get_name(get_collection(url))


def is_cluster_scoped(url):
    return "/namespaces/" not in url


def _build_claim(name):
    document = claim(name)
    document["spec"]["storageClassName"] = STORAGE_CLASS
    return document


def _build_workload(kind, name, pod):
    if kind == "CronJob":
        job = {"spec": {"template": {"spec": pod | {"restartPolicy": "Never"}}}}
        spec = {"schedule": "0 3 1 1 *", "suspend": True, "jobTemplate": job}
        return manifest(kind, name, spec, api="batch/v1")
    workload = deployment(name, kind=kind)
    workload["spec"]["template"]["spec"] = pod
    return workload
