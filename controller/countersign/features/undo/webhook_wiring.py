"""Adds the history to the webhook: its routes, and the recorder of allowed writes."""

from functools import partial

from fastapi import Request, Response

from countersign.api.history import get_history_namespace
from countersign.features.undo.history.always import AlwaysRecorder
from countersign.features.undo.history.always_routes import build_deletion_router
from countersign.features.undo.history.copy_rule import CopyRule
from countersign.features.undo.history.coverage_reporter import CoverageReporter
from countersign.features.undo.history.coverage_store import CoverageStore
from countersign.features.undo.history.crd_objects import CrdObjectCopier
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.endpoint import HistoryEndpoint
from countersign.features.undo.history.entry_writer import (
    HistoryEntryWriter,
    create_changes_counter,
)
from countersign.features.undo.history.recorder import HistoryRecorder
from countersign.features.undo.history.shares import FullShares
from countersign.features.undo.history.waiting import CopyWaiter, WaitingEndpoint
from countersign.features.undo.history.webhook_configuration import (
    ALWAYS_CLUSTER_PATH,
    ALWAYS_PATH,
    OPERATORS_PATH,
    PATH,
    READY_PATH,
)
from countersign.http.admission_review import decode_admission_review
from countersign.http.review_route import create_admission_review_router
from countersign.webhook.extension import WebhookContext, WebhookExtension
from countersign.webhook.follow_up import FollowUpDenier
from countersign.webhook.uninstallation_verdicts import VerdictStore
from countersign.webhook.uninstallations import UninstallationJudge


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
    follow_ups = FollowUpDenier(
        api,
        dependencies,
        context.decider,
        creations,
        history_omits_secrets=not settings.history_secrets,
    )
    verdicts = VerdictStore(api, clock, store=store)
    uninstallations = UninstallationJudge(context, follow_ups, verdicts)

    rule = CopyRule(writer, creations, shares, with_secrets=settings.history_secrets)
    recorder = HistoryRecorder(
        api, dependencies, settings, writer, rule, crd_objects=crd_objects, creations=creations
    )
    endpoint = HistoryEndpoint(context, recorder, rule, follow_ups, uninstallations)

    # /ready-to-copy runs the same code, with a writer that only waits.
    waiter = CopyWaiter(api, dependencies.clock, writer, store=store)
    waiting_rule = CopyRule(waiter, creations, shares, with_secrets=settings.history_secrets)
    waiting_recorder = HistoryRecorder(
        api, dependencies, settings, waiter, waiting_rule, crd_objects=None, creations=creations
    )
    waiting = WaitingEndpoint(context, waiting_recorder, waiting_rule, follow_ups, uninstallations)

    router = create_admission_review_router(answer_unreadable=endpoint.answer_unreadable_review)

    @router.post(PATH)
    async def record_change(request: Request) -> Response:
        review = decode_admission_review(await request.body())
        context.log_attempt(review)
        return await endpoint.answer_review(review)

    ready_router = create_admission_review_router(
        answer_unreadable=waiting.answer_unreadable_review
    )

    @ready_router.post(READY_PATH)
    async def wait_for_copy(request: Request) -> Response:
        return await waiting.answer_review(decode_admission_review(await request.body()))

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
            router,
            ready_router,
            build_deletion_router(always, coverage, ALWAYS_PATH, ALWAYS_CLUSTER_PATH),
            build_deletion_router(always, coverage, OPERATORS_PATH, is_beside_approval=True),
        ],
        secret_paths={
            path: partial(endpoint.get_path, path)
            for path in (PATH, ALWAYS_PATH, ALWAYS_CLUSTER_PATH, OPERATORS_PATH)
        },
        recorder=recorder,
        task=coverage.run,
        finish=drain,
    )
