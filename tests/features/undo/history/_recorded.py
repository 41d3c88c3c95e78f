"""The real recorder over a world in memory, and the plugin's view of that world."""

import asyncio
from copy import deepcopy
from datetime import timedelta

from countersign.cli.kubectl import KubectlError
from countersign.features.undo.cli.history_reader import Choice, Store, look
from countersign.features.undo.history.plan import plan
from countersign.kube.document import canonical, parse
from tests.support.objects import KIRO
from tests.support.replicas import Story
from tests.support.world import path_of

STORE = "countersign-history"
COLLECTOR = "system:serviceaccount:kube-system:namespace-controller"
_GROUPS = {
    **dict.fromkeys(("controllerrevisions", "deployments", "replicasets"), "apps"),
    "jobs": "batch",
    "kustomizations": "kustomize.toolkit.fluxcd.io",
    "things": "example.com",
}


class Kept:
    """All objects are in the namespace payments.

    `stored=False`: the API server asks, and then does not store it.
    """

    def __init__(self, **settings):
        self.story = Story()
        self.world = self.story.world
        self.replica = self.story.replica(history=True, **settings)
        self.api = self.replica.api
        self.world.create("namespaces", STORE)
        binding = {
            "metadata": {"annotations": {"kube-countersign.dev/history": "on"}},
            "subjects": [{"namespace": "countersign"}],
        }
        self.world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{STORE}", binding)
        [self.recorder] = [
            each.recorder for each in self.replica.services.extensions if each.recorder
        ]

    def show(self, operation, plural, old, new, by=KIRO, **more):
        self.world.now += timedelta(seconds=1)
        group = _GROUPS.get(plural, "")
        request = {
            "uid": "1",
            "operation": operation,
            "namespace": "payments",
            "userInfo": {"username": by},
            "oldObject": old,
            "object": new,
            **more,
        }
        request["resource"] = {"group": group, "version": "v1", "resource": plural}

        async def post():
            reply = await self.recorder.answer(
                canonical(
                    {
                        "apiVersion": "admission.k8s.io/v1",
                        "kind": "AdmissionReview",
                        "request": request,
                    }
                ).encode()
            )
            await self.recorder.finish()
            return parse(reply.body)["response"]

        return asyncio.run(post())

    def create(self, name="settings", plural="configmaps", *, by="", **parts):
        made = self.world.create(plural, name, namespace="payments", **parts)
        return by and self.show("CREATE", plural, None, made, by)

    def change(self, name="settings", plural="configmaps", *, by=KIRO, stored=True, **data):
        old = self.world.get(plural, name, namespace="payments")
        new = {**deepcopy(old), "data": old.get("data", {}) | data}
        if by:
            self.show("UPDATE", plural, old, new, by)
        if stored:
            self.world.put(path_of(plural, name, namespace="payments"), new)

    def delete(self, name="settings", plural="configmaps", *, by=KIRO, stored=True, **more):
        answer = self.show(
            "DELETE", plural, self.world.get(plural, name, namespace="payments"), None, by, **more
        )
        if stored:
            self.world.delete(plural, name, namespace="payments")
        return answer

    def raw(self, _verb, path):
        path, _, query = path.partition("?")
        if query:
            return {"items": self.world.within(path)}
        if path not in self.world.objects:
            raise KubectlError("", "(NotFound)")
        return self.world.objects[path]

    def changes(self):
        store = Store(self)
        return store.opened(store.entries(Choice()))

    def step(self, **wishes):
        changes = self.changes()
        [step] = plan(changes, look(self, (each.entry.place for each in changes)), **wishes)
        return step
