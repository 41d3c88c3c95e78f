"""Adds the history to the webhook: its routes, and the recorder of allowed writes."""

from countersign.api.history import get_history_namespace
from countersign.features.undo.history.always import AlwaysRecorder
from countersign.features.undo.history.always_routes import build_deletion_router
from countersign.features.undo.history.copy_rule import CopyRule
from countersign.features.undo.history.coverage_reporter import CoverageReporter
from countersign.features.undo.history.coverage_store import CoverageStore
from countersign.features.undo.history.crd_objects import CrdObjectCopier
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.entry_writer import (
    HistoryEntryWriter,
    create_changes_counter,
)
from countersign.features.undo.history.recorder import HistoryRecorder
from countersign.features.undo.history.shares import FullShares
from countersign.features.undo.history.waiting import CopyWaiter
from countersign.features.undo.history.webhook_configuration import (
    ALWAYS_CLUSTER_PATH,
    ALWAYS_PATH,
    OPERATORS_PATH,
)
from countersign.features.undo.history.writes import RecordedWrites
from countersign.webhook.extension import WebhookContext, WebhookExtension


def add_undo_to_webhook(context: WebhookContext) -> WebhookExtension:
    """Builds the history's routes and recorders. The extension is empty if the history is off."""
    api = context.api
    settings = context.settings
    dependencies = context.dependencies
    store = get_history_namespace(settings.namespace)
    creations = CreationLookup(api, store=store)
    # The metric exists even if the history is disabled.
    counter = create_changes_counter(context.metrics.registry)
    if not settings.history:
        return WebhookExtension()

    writer = HistoryEntryWriter(api, counter, creations, store=store)
    # Under `recordDeletions: Always`, and for a CRD's objects, a deletion goes on without its copy.
    # So the write of that copy waits as long as the API server allows.
    always_writer = HistoryEntryWriter(api, counter, creations, store=store, write_timeout=60)
    clock = context.server_clock
    coverage = CoverageReporter(CoverageStore(api, clock, store=store), clock)
    crd_objects = CrdObjectCopier(api, always_writer, coverage, namespace=settings.namespace)
    shares = FullShares(api, dependencies.clock, store=store)
    rule = CopyRule(writer, creations, shares, with_secrets=settings.history_secrets)
    recorder = HistoryRecorder(
        api, dependencies, settings, writer, rule, crd_objects=crd_objects, creations=creations
    )

    # /ready-to-copy runs the same code, with a writer that only waits.
    waiter = CopyWaiter(api, dependencies.clock, writer, store=store)
    waiting_rule = CopyRule(waiter, creations, shares, with_secrets=settings.history_secrets)
    waiting_recorder = HistoryRecorder(
        api, dependencies, settings, waiter, waiting_rule, crd_objects=None, creations=creations
    )

    always = AlwaysRecorder(
        dependencies.state,
        dependencies.clock,
        settings,
        always_writer,
        counter,
        crd_objects=crd_objects,
        coverage=coverage,
    )

    async def drain() -> None:
        await writer.drain()
        await always.drain()
        await crd_objects.drain()
        await coverage.renew(is_last=True)

    return WebhookExtension(
        routers=[
            build_deletion_router(always, coverage, ALWAYS_PATH, ALWAYS_CLUSTER_PATH),
            build_deletion_router(always, coverage, OPERATORS_PATH, is_beside_approval=True),
        ],
        secret_routes=(ALWAYS_PATH, ALWAYS_CLUSTER_PATH, OPERATORS_PATH),
        writes=RecordedWrites(
            context, recorder, waiting_recorder, rule, creations=creations, shares=shares
        ),
        recorder=recorder,
        task=coverage.run,
        finish=drain,
    )
