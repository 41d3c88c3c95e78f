"""Causes the accident of a story, and what happens between it and `undo`."""

from contextlib import ExitStack

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest, unique_name
from tests.e2e._applications import get_collection, get_name, get_resource, is_cluster_scoped
from tests.e2e._installing import install_database, wait_until_running
from tests.e2e._undo_facts import erase_entries, read_objects, wait_until_recorded

AGENT = "rogue"
_NEWER = {"key": "bmV3"}
_ENFORCE = "pod-security.kubernetes.io/enforce"
_COUNTED = {
    "services": "services",
    "secrets": "secrets",
    "deployments": "count/deployments.apps",
    "horizontalpodautoscalers": "count/horizontalpodautoscalers.autoscaling",
}


class Accident:
    """`machine` is a ServiceAccount that plays both the operator and a GitOps tool."""

    def __init__(self, cluster, application, machine):
        self.cluster = cluster
        self.api = cluster.api
        self.application = application
        self.story = application.story
        self.dice = application.dice
        self.namespace = application.namespace
        self.namespaces = [application.namespace, application.record_namespace, ""]
        self.machine = machine
        self.original = read_objects(self.api, application.paths)
        self.deleted = []
        self.edited = []
        self.uncopied = set()
        """The deleted objects of which the history may have no copy."""
        self.requests = {}
        """The change request of each approved deletion."""
        self.has_agent_acted = False
        self.obstacles = []
        """For each obstacle that stands in the way of `undo`, the function that removes it."""
        self.cleanup = ExitStack()

    def happen(self):
        erase_entries(self.api, "")  # Otherwise `undo` would offer those of other tests.
        self._destroy()
        left = read_objects(self.api, self.application.paths)
        self.deleted = [url for url in self.original if url not in left]
        self.uncopied.update(url for url in self.deleted if get_resource(url) == "endpoints")
        copied = {*self.deleted, *self.edited} - self.uncopied
        if "default values" in self.story:  # Only the deletion record has a PVC's copy.
            copied = {url for url in copied if get_resource(url) != "persistentvolumeclaims"}
        wait_until_recorded(self.api, self.namespaces, set(map(self.get_uid, copied)))
        for request in self.requests.values():
            self.cluster.wait_for(request, "Executed")
        aftermath = {
            "reused name": self._reuse_a_name,
            "reapplied database": self._reapply_database,
            "hardened workload": self._harden_workload,
            "copy never written": self._erase_a_copy,
            "policy": self._deny_an_object,
            "quota": self._limit_a_kind,
            "pod quota": lambda: self._add_quota("pods"),
        }
        for feature, act in aftermath.items():
            if feature in self.story:
                act()

    def get_uid(self, url):
        return self.original[url]["metadata"]["uid"]

    def remove_obstacles(self):
        while self.obstacles:
            print("admin removes an obstacle")
            self.obstacles.pop()()

    # --- the accident ---

    def _destroy(self):
        application = self.application
        users = self.dice.sample(("alice", self.machine, AGENT), 2)
        if "alice deletes" in self.story:
            users[0] = "alice"
        if "default values" in self.story:
            users[0] = AGENT
        if "uninstall" in self.story:
            self._uninstall(self.machine if users[0] == AGENT else users[0])
        elif "database" in self.story:
            self._delete(users[0], application.database)
            self._delete(users[0], application.monitor)
        elif "crd" in self.story:
            self._delete(users[0], application.definition)
        elif "namespace" in self.story:
            self._delete(users[0], path("namespaces", self.namespace))
        elif "workloads" in self.story:
            for url in application.objects:
                if get_resource(url) in ("deployments", "statefulsets", "cronjobs", "services"):
                    self._delete(users[0], url)
        elif "objects" in self.story:
            self._delete_half(users)
        else:
            self._edit()

    def _uninstall(self, user):
        application = self.application
        if application.helm_release:
            self._delete(user, application.helm_release)
            user = self.machine
        if "record elsewhere" in self.story:  # Helm's own command cannot uninstall that.
            for url in (*application.release, *application.records):
                self._delete(user, url)
            return
        print(f"{user} runs helm uninstall")
        done = self.cluster.helm(user, "uninstall", "shop", "-n", self.namespace)
        assert done.returncode == 0, done.stderr
        for url in application.release:
            self.api.wait_gone(url)

    def _delete_half(self, users):
        application = self.application
        urls = (*application.objects, *application.records)
        # Endpoints go with their Service, and a HelmRelease with its release.
        spared = ("endpoints", "helmreleases")
        settings, *others = [url for url in urls if get_resource(url) not in spared]
        victims = [settings, *self.dice.sample(others, len(others) // 2)]
        for url in sorted(victims, key=is_cluster_scoped):
            self._delete(self.dice.choice(users), url)

    def _edit(self):
        """The agent fights the autoscaler, and overwrites a setting."""
        application = self.application
        settings = next(iter(application.objects))
        scaled = [application.web, application.autoscaler]
        self._patch(f"{application.web}/scale", {"spec": {"replicas": 1}})
        wait_until_running(self.api, application, scaled)
        self._patch(application.autoscaler, {"spec": {"minReplicas": 3}})
        wait_until_running(self.api, application, scaled)
        self._delete(AGENT, application.autoscaler)
        self._patch(f"{application.web}/scale", {"spec": {"replicas": 4}})
        self._patch(settings, {"data": _NEWER})
        self.edited = [application.web, settings]

    def _patch(self, url, body):
        print(f"{AGENT} patches {url} with {body}")
        self.cluster.patch(AGENT, url, body).passed()

    def _delete(self, user, url):
        application = self.application
        if user == AGENT and is_cluster_scoped(url):
            user = "alice"
        if url == application.definition and "unreadable kind" in self.story:
            self.uncopied.update(read_objects(self.api, [application.database]))
        policy = "Background"
        if "/apps/" in url:
            policy = self.dice.choice(("Background", "Foreground"))
        print(f"{user} deletes {url} ({policy})")
        self.has_agent_acted |= user == AGENT

        def send():
            return self.cluster.send(user, "DELETE", url, {"propagationPolicy": policy})

        if url == application.database and "default values" in self.story:
            # The operator needs a moment to learn that this kind owns workloads.
            waiting.until_denied(lambda: self.cluster.delete(user, url, dry_run=True), url)
        answer = send()
        if answer.outcome == "Pending":
            print("bob approves it")
            self.requests[url] = answer.request
            self.cluster.approve(answer.request)
            self.cluster.wait_for(answer.request, "Approved")
            answer = send()
        assert answer.ok or answer.status == 404, answer
        self.api.wait_gone(url, timeout=120)
        if (
            url in application.children
            and "disk goes with its owner" in self.story
            and url in application.claims
        ):
            self.api.wait_gone(application.claims[url])
        if url in (application.database, application.definition):
            # The garbage collector needs up to 30 seconds to learn of a new kind.
            for child in application.children:
                if "default values" in self.story:  # Only its deletions are recorded then.
                    self.api.wait_gone(child, timeout=120)
                self._delete(self.machine, child)
            if "operator deletes the disk" in self.story:
                self._delete(self.machine, application.disk)

    # --- newer objects ---

    def _reuse_a_name(self):
        candidates = [
            url for url in self.deleted if "data" in self.application.objects.get(url, ())
        ]
        url = self.dice.choice(candidates)
        print(f"admin creates another {url}")
        self.api.create(get_collection(url), self.application.objects[url] | {"data": _NEWER})

    def _reapply_database(self):
        """The operator starts an empty database, with a new password."""
        print("alice applies the database again")
        application = self.application
        install_database(self.cluster, application, self.machine, _NEWER["key"])
        urls = [*application.children, *application.claims.values()]
        wait_until_running(self.api, application, urls)

    def _harden_workload(self):
        """Pod Security accepts the old Deployment with a warning, and then denies its pods."""
        print("admin enforces Pod Security, and creates another web with another selector")
        web = self.application.web
        newer = deployment("hardened")
        newer["metadata"]["name"] = "web"
        pod = newer["spec"]["template"]["spec"]
        pod["securityContext"] = {
            "runAsNonRoot": True,
            "seccompProfile": {"type": "RuntimeDefault"},
        }
        context = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
        pod["containers"][0]["securityContext"] = context
        self.api.create(get_collection(web), newer)
        wait_until_running(self.api, self.application, [web])

        def enforce(level):
            labels = {"metadata": {"labels": {_ENFORCE: level}}}
            self.api.patch(path("namespaces", self.namespace), labels)
            waiting.until(
                lambda: (
                    bool(self._try(get_collection(web), deployment("probe")).warnings)
                    == bool(level)
                ),
                "Pod Security was to see the label",
            )

        enforce("restricted")
        self.obstacles.append(lambda: enforce(None))

    # --- obstacles ---

    def _erase_a_copy(self):
        # The operator has a second copy of a PVC.
        candidates = [url for url in self.deleted if get_resource(url) != "persistentvolumeclaims"]
        needed = set().union(*(self.application.needs[url] for url in self.deleted))
        weights = [4 if url in needed else 1 for url in candidates]
        [url] = self.dice.choices(candidates, weights)
        print(f"no copy was written of {url}")
        self.uncopied.add(url)
        for namespace in self.namespaces:
            erase_entries(self.api, namespace, self.get_uid(url))

    def _draw_victim(self):
        candidates = [url for url in self.deleted if get_resource(url) in _COUNTED]
        candidates = [url for url in candidates if f"/{self.namespace}/" in url]
        return self.dice.choice(candidates or [self.application.web])

    def _deny_an_object(self):
        url = self._draw_victim()
        print(f"a policy denies the creation of {url}")
        name = unique_name("stories")
        rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"]}
        rule["resources"] = [get_resource(url), "configmaps"]
        fields = "[request.namespace, request.resource.resource, request.name]"
        victims = [
            [self.namespace, get_resource(url), get_name(url)],
            ["default", "configmaps", name],
        ]
        validation = {"expression": f"!({fields} in {victims})", "message": "it is not allowed"}
        spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
        policy = manifest("ValidatingAdmissionPolicy", name, spec)
        policy_url = self.cleanup.enter_context(
            self.api.temporary(path("validatingadmissionpolicies"), policy)
        )
        bound = {"policyName": name, "validationActions": ["Deny"]}
        binding = manifest("ValidatingAdmissionPolicyBinding", name, bound)
        self.cleanup.enter_context(
            self.api.temporary(path("validatingadmissionpolicybindings"), binding)
        )

        def probe():
            return self._try(path("configmaps", namespace="default"), manifest("ConfigMap", name))

        def allow():  # A deletion would be recorded, and become a part of the story.
            self.api.patch(policy_url, {"spec": {"validations": [{"expression": "true"}]}})
            waiting.until_allowed(probe, "the probe")

        waiting.until_denied(probe, "the probe")
        self.obstacles.append(allow)

    def _limit_a_kind(self):
        self._add_quota(_COUNTED[get_resource(self._draw_victim())])

    def _add_quota(self, resource):
        """It leaves no room at all, since dry runs do not add up."""
        print(f"a quota allows no more {resource}")
        url = f"/api/v1/namespaces/{self.namespace}/resourcequotas/full"

        def set_limit(limit):
            hard = {resource: limit}
            self.api.apply(url, manifest("ResourceQuota", "full", {"hard": hard}))
            waiting.until(
                lambda: self.api.get(url)["status"].get("hard") == hard, "the quota was to apply"
            )

        set_limit("0")
        self.obstacles.append(lambda: set_limit("99"))

    def _try(self, collection, document):
        return self.cluster.send("admin", "POST", collection, document, dry_run=True)
