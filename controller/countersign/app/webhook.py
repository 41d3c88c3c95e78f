"""Connects the webhook's services (app/webhook_wiring.py) to the cluster, and runs the process."""

import asyncio
import logging
import socket
from dataclasses import dataclass

import uvloop

from countersign.app.webhook_wiring import (
    WebhookAdapters,
    WebhookServices,
    build_webhook_app,
    build_webhook_services,
)
from countersign.cache.informer import Informer, WatchedState
from countersign.cache.live_read import ApiLiveReader
from countersign.cache.store import ClusterCache
from countersign.certificates.serving import ServingCertificate
from countersign.config.client import VERSION, build_api_client
from countersign.config.settings import Settings
from countersign.decision_log.stored.writer import StoredLogWriter
from countersign.decision_log.writer import StreamDecisionLog
from countersign.http.server import HttpServer
from countersign.kube.client import KubernetesApi
from countersign.kube.clock import ServerClock, SystemClock
from countersign.webhook.apiserver_probe import ApiServerProbe
from countersign.webhook.change_request_client import ApiChangeRequestStore
from countersign.webhook.metrics import PrometheusMetrics


@dataclass(frozen=True, slots=True)
class WebhookComponents:
    """The components of the webhook process. The caller must close `api` at shutdown."""

    api: KubernetesApi
    watches: Informer
    certificate: ServingCertificate
    api_server_probe: ApiServerProbe
    metrics: PrometheusMetrics
    services: WebhookServices
    stored_log: StoredLogWriter


def build_webhook(settings: Settings) -> WebhookComponents:
    """Build the webhook's components. Call this inside the running event loop.

    Raises OSError if the decision log is not writable.
    """
    clock = SystemClock()
    api = build_api_client(settings, "webhook")
    watches = Informer(api, clock, stale_after=settings.stale_after.total_seconds())
    state = WatchedState(
        watches,
        ClusterCache(
            settings.cluster_name, settings.page, settings.namespace, settings.exempt_finalizers
        ),
    )
    metrics = PrometheusMetrics(version=VERSION)
    metrics.register_gauge(
        "countersign_state_age_seconds",
        "Seconds for which each kind's watch has been silent or failing.",
        "resource",
        watches.get_seconds_since_watch_responses,
    )
    metrics.register_gauge(
        "countersign_clock_ahead_seconds",
        "How far this process's clock is ahead of another's.",
        "of",
        lambda: {"kube-apiserver": api.clock_ahead.total_seconds()},
    )
    server_clock = ServerClock(clock, lambda: api.clock_ahead)
    stored_log = StoredLogWriter(
        api,
        server_clock,
        size_mib=settings.log_ring_mib,
        count_dropped=metrics.count_unstored_records,
    )
    log = StreamDecisionLog(
        replica=settings.replica, version=VERSION, clock=clock, copy=stored_log.add
    )
    certificate = ServingCertificate(
        api,
        server_clock,
        namespace=settings.namespace,
        name=settings.webhook_host,
        period=settings.certificate_every.total_seconds(),
        client_authorities=settings.client_authorities,
    )
    metrics.register_gauge(
        "countersign_serving_certificate_expiry_timestamp_seconds",
        "When the certificate that this replica serves expires (Unix time).",
        "certificate",
        certificate.get_expiry_timestamps,
    )
    adapters = WebhookAdapters(
        api=api,
        clock=clock,
        watches=watches,
        state=state,
        live=ApiLiveReader(api, state.snapshot, clock_ahead=lambda: api.clock_ahead),
        requests=ApiChangeRequestStore(api, lambda: log.position),
        log=log,
        metrics=metrics,
        clock_ahead=lambda: api.clock_ahead,
    )
    return WebhookComponents(
        api=api,
        watches=watches,
        certificate=certificate,
        api_server_probe=ApiServerProbe(api, clock),
        metrics=metrics,
        services=build_webhook_services(settings, adapters),
        stored_log=stored_log,
    )


_log = logging.getLogger(__name__)


def run_webhook(settings: Settings) -> int:
    """Serve until SIGTERM, and return exit status 0 after a clean shutdown."""
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return runner.run(_serve_webhook(settings))


async def _serve_webhook(settings: Settings) -> int:
    parts = build_webhook(settings)
    checks = [parts.certificate.check_readiness, parts.api_server_probe.ready]
    app = build_webhook_app(
        parts.services,
        checks,
        parts.stored_log.get_failure,
        parts.watches.list_stopped_watches,
    )
    web = HttpServer(app, parts.certificate.context, drain=settings.drain.total_seconds())
    family = socket.AF_INET6 if ":" in settings.listen_host else socket.AF_INET
    listening = socket.create_server((settings.listen_host, settings.listen_port), family=family)
    background = [
        asyncio.create_task(parts.watches.run(), name="watches"),
        asyncio.create_task(parts.certificate.run(), name="certificate"),
        asyncio.create_task(parts.api_server_probe.run(), name="reach"),
        asyncio.create_task(parts.stored_log.run(), name="stored log"),
    ]

    def is_ready() -> bool:
        return not any(check() for check in (parts.services.review.check_readiness, *checks))

    background += [
        asyncio.create_task(extension.task(is_ready, lambda: web.draining), name="a feature's task")
        for extension in parts.services.extensions
        if extension.task
    ]
    serving = asyncio.create_task(web.serve(sockets=[listening]), name="server")
    try:
        done, _ = await asyncio.wait([serving, *background], return_when=asyncio.FIRST_COMPLETED)
        for task in done - {serving}:
            _log.critical(
                "%s ended: stopping the webhook", task.get_name(), exc_info=task.exception()
            )
        web.should_exit = True
        await serving
        return 0 if serving in done else 1
    finally:
        for task in background:
            task.cancel()
        await asyncio.gather(*background, return_exceptions=True)
        await parts.stored_log.stop()
        for extension in parts.services.extensions:
            if extension.finish:
                await extension.finish()
        await parts.api.close()
