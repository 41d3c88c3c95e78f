"""Adds the route /authorize to the webhook."""

from countersign.features.authorizer.authorize import AuthorizationService
from countersign.features.authorizer.endpoint import build_authorizer_router
from countersign.features.authorizer.metrics import AuthorizerMetrics
from countersign.webhook.extension import WebhookContext, WebhookExtension


def extend_webhook(context: WebhookContext) -> WebhookExtension:
    if not context.settings.authorizer:
        return WebhookExtension()
    counters = AuthorizerMetrics(context.metrics.registry)
    service = build_authorizer(context, counters)
    return WebhookExtension(routers=[build_authorizer_router(service, counters)])


def build_authorizer(context: WebhookContext, metrics: AuthorizerMetrics) -> AuthorizationService:
    dependencies, namespace = context.dependencies, context.settings.namespace
    return AuthorizationService(
        dependencies.state, dependencies.clock, dependencies.log, metrics, our_namespace=namespace
    )
