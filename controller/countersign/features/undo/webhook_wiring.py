"""Adds the history to the webhook: the route /history, and the recorder of allowed deletions."""

from fastapi import Request, Response

from countersign.features.undo.history.decision_overlap import Foresight
from countersign.features.undo.history.follow_up import Road
from countersign.features.undo.history.recorder import Recorder
from countersign.features.undo.history.webhook_configuration import PATH
from countersign.http.admission_review import decode
from countersign.http.review_route import create_review_router
from countersign.webhook.extension import WebhookContext, WebhookExtension


def extend_webhook(context: WebhookContext) -> WebhookExtension:
    settings, outside, judge = context.settings, context.outside, context.judge
    # Built even if the history is off, so that its metrics always exist.
    recorder = Recorder(
        context.api,
        outside.state,
        outside.clock,
        context.metrics.registry,
        namespace=settings.namespace,
        is_decided=Foresight(
            outside, judge, context.review, secrets=settings.history_secrets
        ).is_decided,
        road=Road(context.api, outside, judge, namespace=settings.namespace).refusal,
        contents=settings.history_secrets,
    )
    if not settings.history:
        return WebhookExtension()

    router = create_review_router()

    @router.post(PATH)
    async def record_change(request: Request) -> Response:
        body = await request.body()
        context.log_attempt(decode(body))
        return await recorder.answer(body)

    return WebhookExtension(
        routers=[router],
        secret_paths={PATH: recorder.path},
        recorder=recorder,
        finish=recorder.finish,
    )
