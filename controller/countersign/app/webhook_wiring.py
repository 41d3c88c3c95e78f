"""Connects the webhook's services to each other, and to their routes.

The process (app/webhook.py) passes in adapters for a real cluster. Tests and the benchmark pass in
adapters for a cluster in memory.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial

from fastapi import FastAPI

from countersign.api.history import PATH, get_history_namespace
from countersign.app.features import list_feature_hook_functions
from countersign.cache.shared_reads import SharedLiveReads
from countersign.cache.views import CachedState, LiveReader, Watches
from countersign.config.settings import Settings
from countersign.decision.limits import PendingRequestLimits
from countersign.decision_log.proofs.writer import ProofLog
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Api, Clock
from countersign.kube.clock import ServerClock
from countersign.rbac.access_review import AccessReviewClient
from countersign.rbac.cache import RbacCache
from countersign.rbac.people import read_people
from countersign.rbac.privileged_cache import LivePrivilegedAccounts
from countersign.webhook.admission import LIVE_READ_TIMEOUT
from countersign.webhook.agent_rules import AgentRuleEvaluator
from countersign.webhook.app import create_app
from countersign.webhook.approvals import RecentApprovals
from countersign.webhook.attempt_log import AttemptLog
from countersign.webhook.change_requests import ChangeRequestOpener, ChangeRequestStore
from countersign.webhook.decider import ChangeDecider
from countersign.webhook.dependencies import WebhookDependencies
from countersign.webhook.evaluate import ChangeEvaluator, DecisionSettings
from countersign.webhook.extension import WebhookContext, WebhookExtension
from countersign.webhook.follow_up import FollowUpDenier
from countersign.webhook.labelling import Labeller
from countersign.webhook.metrics import PrometheusMetrics
from countersign.webhook.parsers import SchemaResourceParsers
from countersign.webhook.review import AdmissionPipeline
from countersign.webhook.routes import (
    build_decision_router,
    build_heartbeat_router,
    build_label_router,
    build_removal_router,
)
from countersign.webhook.uninstallation_verdicts import VerdictStore
from countersign.webhook.uninstallations import UninstallationJudge
from countersign.webhook.write_access import WriteAccessCheck
from countersign.webhook.writes import WriteEndpoint, build_waiting_router, build_write_router


@dataclass(frozen=True, slots=True)
class WebhookAdapters:
    """Everything through which the webhook's services do I/O."""

    api: Api
    clock: Clock
    watches: Watches
    state: CachedState
    live: LiveReader
    requests: ChangeRequestStore
    log: DecisionLog
    metrics: PrometheusMetrics
    clock_ahead: Callable[[], timedelta] = timedelta


@dataclass(frozen=True, slots=True)
class WebhookServices:
    context: WebhookContext
    review: AdmissionPipeline
    writes: WriteEndpoint
    waiting: WriteEndpoint
    attempts: AttemptLog
    labeller: Labeller
    extensions: tuple[WebhookExtension, ...]


def build_webhook_services(settings: Settings, adapters: WebhookAdapters) -> WebhookServices:
    api = adapters.api
    clock = adapters.clock
    state = adapters.state
    log = adapters.log
    dependencies = WebhookDependencies(
        state=state,
        live=adapters.live,
        clock=clock,
        log=ProofLog(log),
        metrics=adapters.metrics,
        parsers=SchemaResourceParsers(),
        rejections=adapters.requests,
    )
    rbac = RbacCache(adapters.watches)
    evaluator = ChangeEvaluator(
        dependencies.parsers,
        DecisionSettings(
            cool_off=settings.cool_off,
            own_namespace=settings.namespace,
            profile=settings.profile,
            glass_ahead=settings.glass_ahead,
        ),
        partial(read_people, rbac),
    )
    opener = ChangeRequestOpener(
        adapters.requests,
        ttl=settings.request_ttl,
        limits=PendingRequestLimits(settings.max_open_requests),
        remember=settings.stale_after,
    )
    agent_rules = AgentRuleEvaluator(
        adapters.live,
        LivePrivilegedAccounts(rbac, AccessReviewClient(api)),
        clock,
        history_omits_secrets=not settings.history_secrets,
        extra_triggers=settings.deletion_triggers,
        namespace=settings.namespace,
        profile=settings.profile,
    )
    recent_approvals = RecentApprovals(clock)
    decider = ChangeDecider(evaluator, opener, recent_approvals)
    shared_reads = SharedLiveReads(adapters.live, timeout=LIVE_READ_TIMEOUT)
    write_access = WriteAccessCheck(decider, shared_reads)
    attempts = AttemptLog(state, clock, log)
    context = WebhookContext(
        settings,
        api,
        dependencies,
        AdmissionPipeline(dependencies, decider, agent_rules, write_access, recent_approvals),
        decider,
        agent_rules,
        write_access,
        adapters.metrics,
        ServerClock(clock, adapters.clock_ahead, tolerance=timedelta(seconds=2)),
    )
    extensions = tuple(extend(context) for extend in list_feature_hook_functions("webhook"))
    labeller = Labeller(
        api,
        state,
        namespace=settings.namespace,
        secrets=not settings.history_secrets,
        unlabelled_kinds=settings.unlabelled_kinds,
        observe=attempts.log_write_unless_history_will,
    )
    history = next((each.writes for each in extensions if each.writes), None)
    follow_ups = FollowUpDenier(context, history)
    store = get_history_namespace(settings.namespace)
    verdicts = VerdictStore(api, context.server_clock, store=store)
    uninstallations = UninstallationJudge(context, follow_ups, verdicts, history)
    recorder = next((each.recorder for each in extensions if each.recorder), None)
    review = AdmissionPipeline(
        replace(dependencies, history=recorder),
        decider,
        agent_rules,
        write_access,
        recent_approvals,
        uninstallations,
    )
    return WebhookServices(
        context,
        review,
        writes=WriteEndpoint(context, follow_ups, uninstallations, history, only_waits=False),
        waiting=WriteEndpoint(context, follow_ups, uninstallations, history, only_waits=True),
        attempts=attempts,
        labeller=labeller,
        extensions=extensions,
    )


def build_webhook_app(
    services: WebhookServices,
    readiness_checks: Sequence[Callable[[], str]] = (),
    get_log_failure: Callable[[], str] = str,
    list_stopped_watches: Callable[[], list[str]] = list,
) -> FastAPI:
    metrics = services.context.metrics
    extensions = services.extensions
    secret_routes = [PATH, *(route for each in extensions for route in each.secret_routes)]
    return create_app(
        # FastAPI tries the routes in this order, so the busiest come first.
        [
            build_decision_router(services.review, metrics),
            build_write_router(services.writes, services.attempts),
            build_waiting_router(services.waiting),
            *(router for each in extensions for router in each.routers),
            build_label_router(services.labeller),
            build_heartbeat_router(get_log_failure, list_stopped_watches),
            build_removal_router(services.context.dependencies),
        ],
        metrics,
        readiness_checks=[services.review.check_readiness, *readiness_checks],
        secret_paths={route: partial(services.writes.get_path, route) for route in secret_routes},
        callers=frozenset(services.context.settings.client_names),
    )
