"""Adds the route /authorize to the webhook."""

from countersign.features.authorizer.authorize import Authorizing
from countersign.features.authorizer.endpoint import build_authorizer_router
from countersign.features.authorizer.metrics import AccessCounters
from countersign.webhook.extension import WebhookContext, WebhookExtension


def extend_webhook(context: WebhookContext) -> WebhookExtension:
    settings, outside = context.settings, context.outside
    if not settings.authorizer:
        return WebhookExtension()
    counters = AccessCounters(context.metrics.registry)
    service = Authorizing(
        outside.state, outside.clock, outside.log, counters, our_namespace=settings.namespace
    )
    return WebhookExtension(routers=[build_authorizer_router(service, counters)])
