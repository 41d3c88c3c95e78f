"""Connects the webhook's services to each other, and to their routes.

The process (app/webhook.py) passes in adapters for a real cluster. Tests and the benchmark pass in
adapters for a cluster in memory.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from fastapi import FastAPI

from countersign.app.features import list_hooks
from countersign.cache.views import LiveLook, State, Watches
from countersign.config.settings import Settings
from countersign.decision.limits import Bounds
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Api, Clock
from countersign.rbac.access_review import ApiAccess
from countersign.rbac.cache import RightsBook
from countersign.rbac.privileged_cache import LiveStrengths
from countersign.webhook.agent_rules import Door
from countersign.webhook.app import create_app
from countersign.webhook.attempt_log import AttemptLog
from countersign.webhook.change_requests import Opening, Requests
from countersign.webhook.dependencies import Outside
from countersign.webhook.evaluate import Judge, Terms
from countersign.webhook.extension import WebhookContext, WebhookExtension
from countersign.webhook.labelling import Labeller
from countersign.webhook.metrics import PrometheusMetrics
from countersign.webhook.parsers import WireParsers
from countersign.webhook.review import Review
from countersign.webhook.routes import (
    build_decision_router,
    build_heartbeat_router,
    build_label_router,
)


@dataclass(frozen=True, slots=True)
class WebhookAdapters:
    """Everything through which the webhook's services do I/O."""

    api: Api
    clock: Clock
    watches: Watches
    state: State
    live: LiveLook
    requests: Requests
    log: DecisionLog
    metrics: PrometheusMetrics


@dataclass(frozen=True, slots=True)
class WebhookServices:
    context: WebhookContext
    review: Review
    labeller: Labeller
    extensions: tuple[WebhookExtension, ...]


def build_webhook_services(settings: Settings, adapters: WebhookAdapters) -> WebhookServices:
    api, clock, state, log = adapters.api, adapters.clock, adapters.state, adapters.log
    outside = Outside(state, adapters.live, clock, log, adapters.metrics, WireParsers())
    judge = Judge(
        outside.parsers,
        Terms(
            cool_off=settings.cool_off,
            our_namespace=settings.namespace,
            profile=settings.profile,
            glass_ahead=settings.glass_ahead,
        ),
    )
    opening = Opening(
        adapters.requests,
        ttl=settings.request_ttl,
        bounds=Bounds(settings.max_open_requests),
        remember=settings.stale_after,
    )
    agent_rules = Door(
        adapters.live,
        LiveStrengths(RightsBook(adapters.watches), ApiAccess(api)),
        clock,
        unkept=not settings.history_secrets,
        namespace=settings.namespace,
    )
    attempts = AttemptLog(state, clock, log, namespace=settings.namespace, history=settings.history)
    context = WebhookContext(
        settings,
        api,
        outside,
        judge,
        Review(outside, judge, opening, agent_rules),
        adapters.metrics,
        attempts.record,
    )
    extensions = tuple(extend(context) for extend in list_hooks("webhook"))
    recorder = next((each.recorder for each in extensions if each.recorder), None)
    return WebhookServices(
        context=context,
        review=Review(replace(outside, history=recorder), judge, opening, agent_rules),
        labeller=Labeller(
            api,
            state,
            namespace=settings.namespace,
            secrets=not settings.history_secrets,
            observe=attempts.record_unless_history_will,
        ),
        extensions=extensions,
    )


def build_webhook_app(
    services: WebhookServices, readiness_checks: Sequence[Callable[[], str]] = ()
) -> FastAPI:
    metrics, extensions = services.context.metrics, services.extensions
    return create_app(
        # FastAPI tries the routes in this order, so the busiest come first.
        [
            build_decision_router(services.review, metrics),
            *(router for each in extensions for router in each.routers),
            build_label_router(services.labeller),
            build_heartbeat_router(),
        ],
        metrics,
        readiness_checks=[services.review.ready, *readiness_checks],
        secret_paths={
            route: path for each in extensions for route, path in each.secret_paths.items()
        },
        callers=frozenset(services.context.settings.client_names),
    )
