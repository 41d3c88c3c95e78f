"""Adds the history to the webhook: the route /history, and the recorder of allowed deletions."""

from fastapi import Request, Response

from countersign.features.undo.history.decision_overlap import DecisionPredictor
from countersign.features.undo.history.follow_up import FollowUpDenier
from countersign.features.undo.history.recorder import HistoryRecorder
from countersign.features.undo.history.webhook_configuration import PATH
from countersign.http.admission_review import decode_admission_review
from countersign.http.review_route import create_review_router
from countersign.webhook.extension import WebhookContext, WebhookExtension


def extend_webhook(context: WebhookContext) -> WebhookExtension:
    settings, dependencies, evaluator = context.settings, context.dependencies, context.evaluator
    # Built even if the history is off, so that its metrics always exist.
    recorder = HistoryRecorder(
        context.api,
        dependencies.state,
        dependencies.clock,
        context.metrics.registry,
        namespace=settings.namespace,
        is_decided=DecisionPredictor(
            dependencies, evaluator, context.review, secrets=settings.history_secrets
        ).is_denied_or_approved,
        follow_up_denial=FollowUpDenier(
            context.api, dependencies, evaluator, namespace=settings.namespace
        ).find_follow_up_denial,
        records_secret_contents=settings.history_secrets,
    )
    if not settings.history:
        return WebhookExtension()

    router = create_review_router()

    @router.post(PATH)
    async def record_change(request: Request) -> Response:
        body = await request.body()
        context.log_attempt(decode_admission_review(body))
        return await recorder.handle_review(body)

    return WebhookExtension(
        routers=[router],
        secret_paths={PATH: recorder.get_webhook_path},
        recorder=recorder,
        finish=recorder.drain_background_writes,
    )
