"""Records deletions as `recordDeletions: Always` does, in the webhook and in the operator."""

import asyncio
from dataclasses import replace

from prometheus_client import CollectorRegistry

from countersign.api.protected_kinds import CRDS
from countersign.api.types import GroupResource
from countersign.features.undo.history import always
from countersign.features.undo.history.admission_objects import AdmissionObjectCopyReconciler
from countersign.features.undo.history.coverage_reporter import CoverageReporter
from countersign.features.undo.history.coverage_store import CoverageStore
from countersign.features.undo.history.crd_objects import CrdObjectCopier
from countersign.features.undo.history.entry import parse_history_entry
from countersign.features.undo.history.entry_writer import (
    HistoryEntryWriter,
    create_changes_counter,
)
from countersign.kube.api import ListPage
from countersign.policies.objects import get_collection_path
from tests.features.undo.history._recorded import STORE, build_write
from tests.support.objects import build_user_info
from tests.support.operator import OperatorHarness
from tests.support.world import build_api_path

ALICE = "alice@example.com"
RBAC = "rbac.authorization.k8s.io"
CRD_NAME = "stores.example.com"
WEBHOOKS = get_collection_path("MutatingWebhookConfiguration")


def build_deletion(name="key", by="argo", metadata=None, **changes):
    old = {"metadata": {"name": name, "uid": name, **(metadata or {})}, "data": {"a": "MQ=="}}
    request = build_write(GroupResource("", "secrets"), "DELETE", old, None)
    request = replace(request, namespace="payments", name="", user=build_user_info(by))
    return replace(request, **changes)


def build_reporter(harness):
    clock = harness.replica.clock
    return CoverageReporter(CoverageStore(harness.api, clock, store=STORE), clock)


def record(harness, *requests, coverage=None, drive=None):
    """Sends the requests at once, and returns how many were counted as not recorded.

    `drive` is then called with the recorder.
    """
    context = harness.replica.services.context
    registry = CollectorRegistry()
    counter = create_changes_counter(registry)
    writer = HistoryEntryWriter(harness.api, counter, None, store=STORE)
    coverage = coverage or build_reporter(harness)
    crd_objects = CrdObjectCopier(harness.api, writer, coverage, namespace="countersign")
    recorder = always.AlwaysRecorder(
        context.dependencies.state,
        context.dependencies.clock,
        context.settings,
        writer,
        counter,
        crd_objects=crd_objects,
        coverage=coverage,
    )

    async def send():
        await asyncio.gather(*map(recorder.record, requests))
        if drive:
            await drive(recorder)
        await recorder.drain()
        await crd_objects.drain()

    asyncio.run(send())
    return registry.get_sample_value("countersign_history_changes_total", {"kept": "false"})


def list_entries(harness):
    stored = harness.world.list_objects("configmaps", namespace=STORE)
    return list(filter(None, map(parse_history_entry, stored)))


def build_cluster_deletion(kind, old, by=ALICE):
    request = build_write(kind, "DELETE", old, None)
    return replace(request, namespace="", name="", user=build_user_info(by))


def create_store(harness, name, namespace="payments", version="v1", **metadata):
    path = f"/apis/example.com/{version}/namespaces/{namespace}/stores/{name}"
    metadata = {"namespace": namespace, **metadata}
    document = {"apiVersion": f"example.com/{version}", "kind": "Store", "metadata": metadata}
    return harness.world.put(path, document)


def create_crd(harness, *, unserved=()):
    versions = [
        {"name": name, "served": name not in unserved, "storage": name == "v1"}
        for name in ("v2", "v1")
    ]
    spec = {"group": "example.com", "names": {"plural": "stores"}, "versions": versions}
    return harness.world.create(CRDS.resource, CRD_NAME, spec=spec)


def break_off_listings(harness, first_page, error):
    async def list_pages(*_, **__):
        yield ListPage(first_page, "1", has_more=True)
        raise error

    harness.api.list_pages = list_pages


class Leader(OperatorHarness):
    """An operator whose `catch_up` runs the reconciler that copies deleted admission objects."""

    def __init__(self, harness, **settings):
        super().__init__(harness.world, **settings)
        listeners = self.watches.listeners[build_api_path("configmaps", namespace=STORE)]
        [self.copier] = [
            listener.__self__
            for listener in listeners
            if isinstance(listener.__self__, AdmissionObjectCopyReconciler)
        ]

    def catch_up(self):
        self.watches.deliver_pending_events()
        asyncio.run(self.copier.reconcile(self.world.snapshot()))


def create_and_delete_configuration(harness, **metadata):
    harness.world.put(f"{WEBHOOKS}/gate", {"metadata": metadata, "webhooks": [{"name": "a"}]})
    harness.world.drop(f"{WEBHOOKS}/gate")
