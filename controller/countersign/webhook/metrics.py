"""Prometheus metrics of the webhook."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final, override

from prometheus_client import (
    CONTENT_TYPE_LATEST,
    CollectorRegistry,
    Counter,
    Histogram,
    disable_created_metrics,
    generate_latest,
)
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.process_collector import ProcessCollector
from prometheus_client.registry import Collector

from countersign.decision.response import Reason

_BUCKETS: Final = (
    *(0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05),
    *(0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 8.0),
)

type Gauges = Callable[[], Mapping[str, float]]


class PrometheusMetrics:
    """Implements the metrics Protocols of the webhook's services and routes with Prometheus."""

    def __init__(self, *, version: str) -> None:
        disable_created_metrics()  # type: ignore[no-untyped-call]  # the library has no type annotation for this function
        self.registry = CollectorRegistry()
        self._registry = self.registry
        ProcessCollector(registry=self._registry)
        self._registry.register(
            _CallbackGauge(
                "countersign_build_info", "The running version.", "version", lambda: {version: 1.0}
            )
        )
        self._decisions = Counter(
            "countersign_decisions_total",
            "Decisions, by answer and reason.",
            ["allowed", "reason"],
            registry=self._registry,
        )
        self._undecided = Counter(
            "countersign_undecided_total",
            "Denials because Countersign itself failed.",
            ["cause"],
            registry=self._registry,
        )
        self._unrecorded = Counter(
            "countersign_decisions_unrecorded_total",
            "Decisions that could not be written to the decision log. All but revocations and the deletions that are only logged become denials.",
            registry=self._registry,
        )
        self._unstored = Counter(
            "countersign_stored_log_dropped_total",
            "Records that the webhook has left out of the stored decision log because of a limit, by share.",
            ["share"],
            registry=self._registry,
        )
        self._would_deny = Counter(
            "countersign_would_refuse_total",
            "Changes allowed only because an environment is in Audit mode, by environment. Without dry runs.",
            ["environment"],
            registry=self._registry,
        )
        self._by_rule = Counter(
            "countersign_rule_refusals_total",
            "Requests that an agent rule denied, also those that wait for approval. Without dry runs.",
            ["rule"],
            registry=self._registry,
        )
        self._seconds = Histogram(
            "countersign_decision_seconds",
            "Time to decide.",
            buckets=_BUCKETS,
            registry=self._registry,
        )
        self._received = Counter(
            "countersign_webhook_requests_total",
            "Requests to /validate, /rules and /access.",
            registry=self._registry,
        )
        self._unreadable = Counter(
            "countersign_webhook_unreadable_total",
            "Requests to /validate, /rules and /access that were answered with a 4xx.",
            ["code"],
            registry=self._registry,
        )
        # The counters of `_decisions` by their labels. Calling `labels` for each decision is slow.
        self._children: dict[tuple[bool, str], Counter] = {}
        for cause in ("unable", "error"):
            # create the counter at 0, so that Prometheus sees its first increase
            self._undecided.labels(cause)

    def observe_decision(self, *, allowed: bool, reason: str, seconds: float) -> None:
        """An answer with the reason `Unable` counts as undecided, and not as a decision."""
        self._seconds.observe(seconds)
        if reason == Reason.UNABLE:
            self._undecided.labels("unable").inc()
            return
        child = self._children.get((allowed, reason))
        if child is None:
            child = self._decisions.labels("true" if allowed else "false", reason)
            self._children[allowed, reason] = child
        child.inc()

    def count_decision_log_failure(self) -> None:
        self._unrecorded.inc()

    def count_unstored_records(self, share: str, count: int) -> None:
        self._unstored.labels(share).inc(count)

    def count_rule_denial(self, rule: str) -> None:
        self._by_rule.labels(rule).inc()

    def count_audit_mode_allow(self, environments: Iterable[str]) -> None:
        for environment in environments:
            self._would_deny.labels(environment).inc()

    def count_request(self) -> None:
        self._received.inc()

    def count_malformed_request(self, status: int) -> None:
        self._unreadable.labels(str(int(status))).inc()

    def count_internal_error(self) -> None:
        self._undecided.labels("error").inc()

    def register_gauge(self, name: str, help_text: str, label: str, read_values: Gauges) -> None:
        """Register a gauge whose values `read_values` returns at each scrape, by their `label`."""
        self._registry.register(_CallbackGauge(name, help_text, label, read_values))

    def render_metrics(self) -> tuple[bytes, str]:
        return generate_latest(self._registry), CONTENT_TYPE_LATEST


class _CallbackGauge(Collector):
    def __init__(self, name: str, help_text: str, label: str, read: Gauges) -> None:
        self._name = name
        self._help = help_text
        self._label = label
        self._read = read

    @override
    def collect(self) -> Iterable[Metric]:
        family = GaugeMetricFamily(self._name, self._help, labels=[self._label])
        for value, number in self._read().items():
            family.add_metric([value], number)
        yield family
