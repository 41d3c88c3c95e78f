"""Prometheus metrics of the operator."""

from collections.abc import Mapping
from datetime import datetime
from functools import partial

from prometheus_client import (
    CONTENT_TYPE_LATEST,
    CollectorRegistry,
    Counter,
    Gauge,
    disable_created_metrics,
    generate_latest,
)
from prometheus_client.process_collector import ProcessCollector


class OperatorMetrics:
    def __init__(self, *, version: str) -> None:
        disable_created_metrics()  # type: ignore[no-untyped-call]  # prometheus_client has no type annotation for this function
        self._registry = CollectorRegistry()
        ProcessCollector(registry=self._registry)
        gauge = partial(Gauge, registry=self._registry)
        counter = partial(Counter, registry=self._registry)
        gauge("countersign_build_info", "The running version.", ["version"]).labels(version).set(1)
        self._leading = gauge(
            "countersign_operator_leading", "1 while this process holds the Lease."
        )
        self._repairs = counter(
            "countersign_guard_repairs_total",
            "Admission policies and webhook configurations restored after tampering, by kind of change.",
            ["guard", "what"],
        )
        self._locked = gauge(
            "countersign_locked_down", "1 while agents are locked down after tampering."
        )
        self._glass = gauge(
            "countersign_glass_broken",
            "1 while break-glass is active, so that people need no approval.",
        )
        self._unreachable = gauge(
            "countersign_webhook_unreachable",
            "1 while the API server gets no answer from the webhook.",
        )
        self._watch_stopped = gauge(
            "countersign_watch_stopped",
            "1 while a watch has been silent or failing for longer than staleAfter.",
        )
        self._history_unwritable = gauge(
            "countersign_history_unwritable", "1 while a test write to the history fails."
        )
        self._history_shares = gauge(
            "countersign_history_share_used",
            "How full an agent's share of the history is. At 1, it may destroy nothing more that others created. Absent while it has destroyed nothing.",
            ["agent"],
        )
        self._deletion_evicted = gauge(
            "countersign_history_deletion_evicted_timestamp_seconds",
            "When this process last evicted a deletion's copy before it expired (Unix time), or 0.",
        )
        self._pending = gauge(
            "countersign_pending_requests", "Change requests that are pending; 0 on standbys."
        )
        self._oldest_pending = gauge(
            "countersign_oldest_pending_request_age_seconds",
            "How long the oldest pending change request has waited; 0 without one.",
        )
        self._released_volumes = gauge(
            "countersign_released_volumes",
            "Volumes that retainVolumes: Always retains after their PVCs were deleted; 0 on standbys.",
        )
        self._released_bytes = gauge(
            "countersign_released_volumes_bytes", "The total capacity of these released volumes."
        )
        self._rounds = counter(
            "countersign_operator_reconciles_total", "Reconcile rounds, by result.", ["result"]
        )
        self._succeeded: dict[str, float] = {}
        self._last = gauge(
            "countersign_operator_last_success_timestamp_seconds",
            "When reconciling last succeeded (Unix time).",
        )
        self._left = counter(
            "countersign_namespaces_left_total",
            "Namespaces that left an environment, by environment.",
            ["environment"],
        )
        self._weakened = counter(
            "countersign_protection_weakened_total",
            "Changes that removed protection or registered a key, by resource.",
            ["kind"],
        )
        for kind in ("agentidentities", "protectedenvironments", "reviewers"):
            self._weakened.labels(kind)
        self._agent_no_bypass = gauge(
            "countersign_agent_held",
            "1 if the operator found no direct bypass. It cannot see the permissions of an agent that uses a person's credentials.",
            ["agent"],
        )
        self._suspended = gauge(
            "countersign_agent_suspended",
            "1 while the API server denies a suspended agent's writes; 0 while it does not yet. Absent for other agents.",
            ["agent"],
        )
        self._satisfiable = gauge(
            "countersign_environment_satisfiable",
            "1 if an environment has more eligible reviewers than required approvals.",
            ["environment"],
        )
        self._reviewer_shortage = gauge(
            "countersign_environment_keys_expiry_timestamp_seconds",
            "When expiring keys leave an environment with too few reviewers (Unix time). Absent if they never do.",
            ["environment"],
        )
        self._expiry = gauge(
            "countersign_certificate_expiry_timestamp_seconds",
            "When the webhook's certificate expires (Unix time); 0 without a valid certificate, and on standbys.",
        )
        self._good = gauge(
            "countersign_certificate_good", "1 while the webhook's certificate is valid."
        )
        for result in ("done", "failed"):
            self._rounds.labels(result)
        self._notifications = counter(
            "countersign_notifications_total",
            "Notifications, by result. Failed ones are retried.",
            ["result"],
        )
        for result in ("sent", "failed"):
            self._notifications.labels(result)
        self._failing = gauge(
            "countersign_notification_addresses_failing",
            "Notification addresses that are invalid, or whose last delivery failed.",
        )

    def set_leader(self, is_leader: bool) -> None:
        self._leading.set(1 if is_leader else 0)

    def count_tampering_repair(self, admission_object: str, tampering_kind: str) -> None:
        self._repairs.labels(admission_object, tampering_kind).inc()

    def set_lockdown(self, is_locked: bool) -> None:
        self._locked.set(1 if is_locked else 0)

    def set_break_glass(self, is_active: bool) -> None:
        self._glass.set(1 if is_active else 0)

    def set_webhook_unreachable(self, is_unreachable: bool) -> None:
        self._unreachable.set(1 if is_unreachable else 0)

    def set_watch_stopped(self, is_stopped: bool) -> None:
        self._watch_stopped.set(1 if is_stopped else 0)

    def set_history_unwritable(self, is_unwritable: bool) -> None:
        self._history_unwritable.set(1 if is_unwritable else 0)

    def set_history_shares(self, used_by_agent: Mapping[str, float]) -> None:
        self._history_shares.clear()
        for agent, used in used_by_agent.items():
            self._history_shares.labels(agent).set(used)

    def set_deletion_evicted(self, timestamp: float) -> None:
        self._deletion_evicted.set(timestamp)

    def set_pending_requests(self, count: int, oldest_age_seconds: float) -> None:
        self._pending.set(count)
        self._oldest_pending.set(oldest_age_seconds)

    def set_released_volumes(self, count: int, size: float) -> None:
        self._released_volumes.set(count)
        self._released_bytes.set(size)

    def count_namespace_losing_protection(self, environment: str) -> None:
        self._left.labels(environment).inc()

    def count_protection_weakened(self, kind: str) -> None:
        self._weakened.labels(kind).inc()

    def set_agents_without_bypass(self, has_no_bypass: Mapping[str, bool]) -> None:
        self._agent_no_bypass.clear()
        for agent, holds in has_no_bypass.items():
            self._agent_no_bypass.labels(agent).set(1 if holds else 0)

    def set_suspended_agents(self, is_enforced_by_agent: Mapping[str, bool]) -> None:
        self._suspended.clear()
        for agent, holds in is_enforced_by_agent.items():
            self._suspended.labels(agent).set(1 if holds else 0)

    def set_has_enough_reviewers(self, has_enough_by_environment: Mapping[str, bool]) -> None:
        self._satisfiable.clear()
        for environment, holds in has_enough_by_environment.items():
            self._satisfiable.labels(environment).set(1 if holds else 0)

    def set_reviewer_shortages(self, time_by_environment: Mapping[str, datetime | None]) -> None:
        self._reviewer_shortage.clear()
        for environment, time in time_by_environment.items():
            if time:
                self._reviewer_shortage.labels(environment).set(time.timestamp())

    def set_certificate_expiry(self, expires_at: float) -> None:
        self._expiry.set(expires_at)
        self._good.set(1 if expires_at else 0)

    def count_notification(self, *, sent: bool) -> None:
        self._notifications.labels("sent" if sent else "failed").inc()

    def set_failing_notification_urls(self, count: int) -> None:
        self._failing.set(count)

    def count_reconcile(self, loop: str, *, succeeded: bool, timestamp: float) -> None:
        """Counts one run of a reconcile loop.

        The last-success metric reports the loop whose last success is the oldest.
        """
        self._rounds.labels("done" if succeeded else "failed").inc()
        self._succeeded[loop] = timestamp if succeeded else self._succeeded.get(loop, 0.0)
        self._last.set(min(self._succeeded.values()))

    def render_metrics(self) -> tuple[bytes, str]:
        """The body and content type of the response to /metrics."""
        return generate_latest(self._registry), CONTENT_TYPE_LATEST
