"""Adds the history to the webhook: the route /history, and the recorder of allowed writes."""

from fastapi import Request, Response

from countersign.api.history import get_history_namespace
from countersign.features.undo.history.copy_rule import CopyRule
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.endpoint import HistoryEndpoint
from countersign.features.undo.history.entry_writer import HistoryEntryWriter
from countersign.features.undo.history.follow_up import FollowUpDenier
from countersign.features.undo.history.recorder import HistoryRecorder
from countersign.features.undo.history.shares import FullShares
from countersign.features.undo.history.webhook_configuration import PATH
from countersign.http.admission_review import decode_admission_review
from countersign.http.review_route import create_admission_review_router
from countersign.webhook.extension import WebhookContext, WebhookExtension


def add_undo_to_webhook(context: WebhookContext) -> WebhookExtension:
    api = context.api
    settings = context.settings
    dependencies = context.dependencies
    store = get_history_namespace(settings.namespace)
    creations = CreationLookup(api, store=store)
    # Build the writer even if the history is disabled, so that its metrics always exist.
    writer = HistoryEntryWriter(api, context.metrics.registry, creations, store=store)
    if not settings.history:
        return WebhookExtension()

    shares = FullShares(api, dependencies.clock, store=store)
    rule = CopyRule(writer, creations, shares, with_secrets=settings.history_secrets)
    recorder = HistoryRecorder(api, dependencies.state, dependencies.clock, settings, writer, rule)
    follow_ups = FollowUpDenier(api, dependencies, context.evaluator, creations)
    endpoint = HistoryEndpoint(dependencies, settings, recorder, rule, follow_ups)
    router = create_admission_review_router(answer_unreadable=endpoint.answer_unreadable_review)

    @router.post(PATH)
    async def record_change(request: Request) -> Response:
        review = decode_admission_review(await request.body())
        context.log_attempt(review)
        return await endpoint.answer_review(review)

    return WebhookExtension(
        routers=[router],
        secret_paths={PATH: endpoint.get_path},
        recorder=recorder,
        finish=writer.drain,
    )
