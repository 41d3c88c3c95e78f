"""The real history recorder over an in-memory cluster, and the plugin's view of that cluster."""

import asyncio
from copy import deepcopy
from datetime import timedelta
from functools import partial

from countersign.cli.cluster.kubectl import KubectlError
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.read.history import EVERYTHING
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import read_live_objects
from countersign.http.admission_review import decode_admission_review
from countersign.kube.document import parse_json, render_canonical_json
from tests.features.undo.volumes._retaining import reconcile_with_retention
from tests.support.objects import KIRO, MINUTE, build_user_info
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario
from tests.support.world import build_api_path

STORE = "countersign-history"
APPROVED = AdmissionAnswer(allowed=True, reason=Reason.APPROVED)
COLLECTOR = "system:serviceaccount:kube-system:namespace-controller"
_GROUPS = {
    "applications": "argoproj.io",
    **dict.fromkeys(("controllerrevisions", "deployments", "replicasets"), "apps"),
    "customresourcedefinitions": "apiextensions.k8s.io",
    "jobs": "batch",
    "kustomizations": "kustomize.toolkit.fluxcd.io",
    "roles": "rbac.authorization.k8s.io",
    "things": "example.com",
}


def list_history_entries(harness):
    return harness.world.list_objects("configmaps", namespace=STORE)


class HistoryHarness:
    """A story with a second webhook replica, which records the history.

    All objects are in the namespace payments.

    `create`, `change` and `delete` write to the world. They send the write to the history as the
    user `by`, and return the admission response. For `create` and `change`, an empty `by` means
    that the history does not see the write, and that is the default of `create`.

    `stored=False` means that the API server calls the webhook but then does not store the change.
    """

    def __init__(self, **settings):
        self.story = WebhookScenario()
        self.world = self.story.world
        self.replica = self.story.add_replica(**{"history": True, **settings})
        self.api = self.replica.api
        self.world.create("namespaces", STORE)
        binding = {
            "metadata": {"annotations": {"kube-countersign.dev/history": "on"}},
            "subjects": [{"namespace": "countersign"}],
        }
        self.world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{STORE}", binding)
        extension = self.replica.services.extensions[0]
        self.recorder = extension.recorder
        self.endpoint = self.replica.services.writes
        self.drain = extension.finish or partial(asyncio.sleep, 0)
        self.report_in_force()

    def report_in_force(self):
        """Writes what the operator reports once the API server applies the current settings."""
        for plural in ("agentidentities", "protectedenvironments"):
            for each in self.world.list_objects(plural):
                generation = each["metadata"].get("generation")
                condition = {"type": "InForce", "status": "True", "observedGeneration": generation}
                self.world.update(
                    plural,
                    each["metadata"]["name"],
                    lambda stored, new=condition: stored.update(status={"conditions": [new]}),
                )

    def send_review(self, operation, plural, old, new, by=KIRO, **more):
        """Sends an admission review to the history's endpoint, and returns the response.

        It advances the clock by a second, and waits for the history's writes. It does not store
        `new`. `more` adds or replaces fields of the request.
        """
        self.world.now += timedelta(seconds=1)
        body = self.render_review(operation, plural, old, new, by, **more)

        async def post():
            reply = await self.endpoint.answer_review(decode_admission_review(body))
            await self.drain()
            return parse_json(reply.body)["response"]

        return asyncio.run(post())

    @staticmethod
    def render_review(operation, plural, old, new, by, **more):
        """An object that is given as bytes is sent unchanged."""
        request = {
            "uid": "1",
            "operation": operation,
            "namespace": "payments",
            "userInfo": {"username": by},
            **more,
            "resource": {"group": _GROUPS.get(plural, ""), "version": "v1", "resource": plural},
        }
        objects = [
            each if isinstance(each, bytes) else render_canonical_json(each).encode()
            for each in (new, old)
        ]
        return (
            b'{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview",'
            b'"request":%s,"object":%s,"oldObject":%s}}'
        ) % (render_canonical_json(request).encode()[:-1], *objects)

    def create(self, name="settings", plural="configmaps", *, by="", **parts):
        made = self.world.create(plural, name, namespace="payments", **parts)
        return by and self.send_review("CREATE", plural, None, made, by)

    def change(self, name="settings", plural="configmaps", *, by=KIRO, stored=True, **data):
        old = self.world.get(plural, name, namespace="payments")
        new = {**deepcopy(old), "data": old.get("data", {}) | data}
        answer = self.send_review("UPDATE", plural, old, new, by) if by else None
        if stored and (answer is None or answer["allowed"]):
            self.world.put(build_api_path(plural, name, namespace="payments"), new)
        return answer

    def delete(self, name="settings", plural="configmaps", *, by=KIRO, stored=True, **more):
        answer = self.send_review(
            "DELETE", plural, self.world.get(plural, name, namespace="payments"), None, by, **more
        )
        if stored and answer["allowed"]:
            self.world.delete(plural, name, namespace="payments")
        return answer

    def send_raw_request(self, _verb, path):
        """Answers reads as kubectl would, so that the plugin's code can use this as its cluster."""
        path, _, query = path.partition("?")
        if query:
            return {"items": self.world.list_collection(path)}
        if path not in self.world.objects:
            raise KubectlError("", "Error from server (NotFound)")
        return self.world.objects[path]

    def changes(self):
        """Returns the recorded changes as the plugin reads them, with their bodies."""
        reader = HistoryReader(self)
        history = reader.read(EVERYTHING)
        return reader.load_bodies(history, history.list_ordinary_entries(EVERYTHING))

    def steps(self, **wishes):
        """Returns the steps that `undo` would plan. `wishes` are options of `plan_undo`."""
        changes = self.changes()
        live = read_live_objects(self, (each.entry.place for each in changes))
        return plan_undo(changes, live, **wishes)

    def step(self, **wishes):
        """Returns the only step of `steps`, and fails if there is not exactly one."""
        [step] = self.steps(**wishes)
        return step


def prune(harness, after=MINUTE):
    """Advances the clock, runs a new operator's history pruner once, and returns that operator.

    The store of this operator is limited to 1 MiB, so an agent's share is 64 KiB.
    """
    operator = OperatorHarness(harness.world)
    reconcile_with_retention(operator, after=after)
    operator.reconcile_once(operator.pruner)
    harness.replica.clock.forward(timedelta(seconds=3))
    return operator


def build_write(kind, operation, old, new):
    return Request(
        uid="1",
        operation=Operation(operation),
        group=kind.group,
        version="v1",
        resource=kind.resource,
        subresource="",
        namespace="shop",
        name="x",
        user=build_user_info(KIRO),
        object=new,
        old_object=old,
        dry_run=False,
    )
