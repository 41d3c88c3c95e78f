"""An operator whose finalizer deletes data, and the deletions that get stuck without it."""

from contextlib import contextmanager

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, build_crd, deployment, manifest, pod, unique_name
from tests.e2e._applications import get_collection, get_name, get_resource
from tests.e2e._undo_facts import erase_entries, read_objects, wait_until_recorded

FINALIZERS = ["example.com/delete-the-data"]
_RBAC = "rbac.authorization.k8s.io"


class Operator:
    """The operator of an application's database. It has a namespace of its own."""

    def __init__(self, cluster, application):
        self.cluster = cluster
        self.api = cluster.api
        self.application = application
        self.story = application.story
        self.group = application.objects[application.definition]["spec"]["group"]
        self.namespace = f"operator-{application.token}"
        self.deployment = path("deployments", "operator", namespace=self.namespace)
        self.binding = path("clusterrolebindings", self.namespace)
        self.slow_pod = path("pods", "slow", namespace=application.namespace)
        self.objects = self._build_objects()
        self.has_deleted_data = False

    def _build_objects(self):
        workload = deployment("operator", replicas=1)
        workload["spec"]["template"]["spec"]["serviceAccountName"] = "operator"
        account = path("serviceaccounts", "operator", namespace=self.namespace)
        objects = {account: manifest("ServiceAccount", "operator"), self.deployment: workload}
        role = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "cluster-admin"}
        if "cluster-admin" not in self.story:
            role["name"] = self.namespace
            document = manifest("ClusterRole", self.namespace, rules=[self._build_rule()])
            objects[path("clusterroles", self.namespace)] = document
        subject = {"kind": "ServiceAccount", "name": "operator", "namespace": self.namespace}
        if "bound by its group" in self.story:
            subject = {"kind": "Group", "name": f"system:serviceaccounts:{self.namespace}"}
        binding = manifest("ClusterRoleBinding", self.namespace, roleRef=role, subjects=[subject])
        return objects | {self.binding: binding}

    def _build_rule(self):
        if "role for all groups" in self.story:
            return {"apiGroups": ["*"], "resources": ["*"], "verbs": ["list", "update"]}
        if "role for its group" in self.story:
            return {"apiGroups": [self.group], "resources": ["*"], "verbs": ["*"]}
        resource = get_resource(self.application.database)
        return {"apiGroups": [self.group], "resources": [resource], "verbs": ["list", "update"]}

    @contextmanager
    def installed(self):
        self.cluster.namespace(name=self.namespace)
        try:
            for url, document in self.objects.items():
                self.cluster.api_as("alice").create(get_collection(url), document)
            self.api.patch(self.application.database, {"metadata": {"finalizers": FINALIZERS}})
            waiting.until(self.is_working, "the operator was to work")
            yield self
        finally:
            remove_finalizers(self.api, self.application.database)
            for url in self.objects:
                self.api.request("DELETE", url)
            erase_entries(self.api, self.namespace)

    def is_working(self):
        """Whether its Deployment exists, and the API server lets it update the database."""
        database = self.application.database
        attributes = {"verb": "update", "group": self.group, "resource": get_resource(database)}
        attributes |= {"namespace": self.application.namespace, "name": get_name(database)}
        spec = {
            "user": f"system:serviceaccount:{self.namespace}:operator",
            "groups": [f"system:serviceaccounts:{self.namespace}"],
            "resourceAttributes": attributes,
        }
        review = self.api.create(path("subjectaccessreviews"), {"spec": spec})
        return review["status"]["allowed"] and self.api.exists(self.deployment)

    def reconcile(self):
        """Tests call this after each command, so that no race decides whether the data survives."""
        application = self.application
        if is_terminating(self.api, application.database) and self.is_working():
            print("the operator deletes the database")
            self.has_deleted_data = True
            for url in (*application.children, *application.claims.values()):
                self.api.request("DELETE", url)
            remove_finalizers(self.api, application.database)

    def remove(self, user):
        urls = list(self.objects)
        if "operator loses its namespace" in self.story:
            urls = [path("namespaces", self.namespace)]
        elif "operator loses its deployment" in self.story:
            urls = [self.deployment]
        elif "operator loses its binding" in self.story:
            urls = [self.binding]
        for url in urls:
            self._delete(user, url)
            self.api.wait_gone(url, timeout=120)
        waiting.until(lambda: not self.is_working(), "the operator was to stop")

    def strand_database(self, user):
        """Deletes the database, its CRD or its namespace. Returns that one's path."""
        application = self.application
        url = application.database
        if "crd" in self.story:
            url = application.definition
        elif "namespace" in self.story:
            url = path("namespaces", application.namespace)
        self._delete(user, url)
        if "slow pod" in self.story:  # Kubernetes deletes nothing else until the pods are gone.
            self._wait_until_deleting([self.slow_pod])
        else:
            self.wait_until_stranded()
        return url

    def wait_until_stranded(self):
        application = self.application
        doomed = [application.database]
        if "namespace" in self.story:
            doomed = [url for url in application.paths if f"/{application.namespace}/" in url]
        self._wait_until_deleting(doomed)

    def _wait_until_deleting(self, urls):
        waiting.until(
            lambda: not read_objects(self.api, urls), "the deletion was to begin", timeout=120
        )

    @contextmanager
    def running_slow_pod(self):
        """No kubelet ends it, so it outlasts its grace period. Without a node, it would be collected."""
        with self.api.temporary(path("nodes"), manifest("Node", self.namespace)):
            slow = pod("slow", nodeName=self.namespace, terminationGracePeriodSeconds=10)
            self.api.create(get_collection(self.slow_pod), slow)
            try:
                yield
            finally:
                self.api.delete(self.slow_pod, {"gracePeriodSeconds": 0})

    def _delete(self, user, url):
        print(f"{user} deletes {url}")
        uid = self.api.get(url)["metadata"]["uid"]
        self.cluster.delete(user, url).passed()
        wait_until_recorded(self.api, [self.namespace, self.application.namespace, ""], {uid})


def is_terminating(api, url):
    return "deletionTimestamp" in api.request("GET", url).body.get("metadata", {})


def remove_finalizers(api, url):
    answer = api.request("PATCH", url, {"metadata": {"finalizers": None}}, content_type=MERGE)
    assert answer.ok or answer.status == 404, answer


@contextmanager
def unrelated_stuck_crd(api):
    """As after some months, the history knows nothing of its deletion."""
    group = f"{unique_name('stuck')}.example.com"
    relics = f"/apis/{group}/v1/namespaces/default/relics"
    relic = manifest("Relic", "old", api=f"{group}/v1")
    relic["metadata"]["finalizers"] = FINALIZERS
    try:
        with api.temporary(path("customresourcedefinitions"), build_crd("Relic", group)) as url:
            waiting.until(lambda: api.exists(relics), "the CRD was to be served")
            api.create(relics, relic)
        uid = api.get(url)["metadata"]["uid"]
        wait_until_recorded(api, [""], {uid})
        erase_entries(api, "", uid)
        yield
    finally:
        remove_finalizers(api, f"{relics}/old")
        api.wait_gone(path("customresourcedefinitions", f"relics.{group}"))
