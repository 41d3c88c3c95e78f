"""Adds the history to the webhook: the route /history, and the recorder of allowed deletions."""

from fastapi import Request, Response

from countersign.features.undo.history.decision_overlap import DecisionPredictor
from countersign.features.undo.history.follow_up import FollowUpDenier
from countersign.features.undo.history.recorder import HistoryRecorder
from countersign.features.undo.history.webhook_configuration import PATH
from countersign.http.admission_review import decode_admission_review
from countersign.http.review_route import create_admission_review_router
from countersign.webhook.extension import WebhookContext, WebhookExtension


def add_undo_to_webhook(webhook_context: WebhookContext) -> WebhookExtension:
    settings, dependencies, evaluator = (
        webhook_context.settings,
        webhook_context.dependencies,
        webhook_context.evaluator,
    )
    # Build the recorder even if the history is disabled, so that its metrics always exist.
    recorder = HistoryRecorder(
        webhook_context.api,
        dependencies.state,
        dependencies.clock,
        webhook_context.metrics.registry,
        namespace=settings.namespace,
        is_decided=DecisionPredictor(
            dependencies, evaluator, webhook_context.review
        ).will_be_denied_or_use_approval,
        follow_up_denial=FollowUpDenier(
            webhook_context.api, dependencies, evaluator, namespace=settings.namespace
        ).find_denial_of_workaround_attempt,
        records_secret_contents=settings.history_secrets,
    )
    if not settings.history:
        return WebhookExtension()

    router = create_admission_review_router()

    @router.post(PATH)
    async def record_change(request: Request) -> Response:
        body = await request.body()
        webhook_context.log_attempt(decode_admission_review(body))
        return await recorder.handle_admission_review(body)

    return WebhookExtension(
        routers=[router],
        secret_paths={PATH: recorder.get_webhook_path},
        recorder=recorder,
        finish=recorder.drain_background_writes,
    )
