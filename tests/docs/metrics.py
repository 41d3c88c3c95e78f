"""Lists every metric that the processes expose."""

import asyncio
import os
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import certifi
from prometheus_client.core import Metric
from prometheus_client.registry import Collector

from countersign.app.webhook import build_webhook
from countersign.config.settings import load_settings
from countersign.operator.metrics import OperatorMetrics
from countersign.webhook.metrics import _CallbackGauge

# No request goes to this server, so any CA will do.
_ENVIRONMENT = {
    "COUNTERSIGN_CLUSTER_NAME": "c",
    "COUNTERSIGN_API_SERVER": "https://127.0.0.1:1",
    "COUNTERSIGN_API_CA_FILE": certifi.where(),
    "COUNTERSIGN_AUTHORIZER": "true",
}


@dataclass(frozen=True, slots=True)
class ExposedMetric:
    family: Metric
    labels: tuple[str, ...]


def list_metric_names() -> set[str]:
    return set(collect_metrics())


def find_uninitialized_counters() -> set[str]:
    """Returns the counters that a new process does not expose. Prometheus' increase() misses their
    first increment.
    """
    return {
        name
        for name, metric in collect_metrics().items()
        if metric.family.type == "counter" and not metric.family.samples
    }


def collect_metrics() -> dict[str, ExposedMetric]:
    """Returns our own metrics by name, without the standard process metrics."""
    found = {}
    for collector in (
        *asyncio.run(_build_webhook_collectors()),
        *_get_collectors(OperatorMetrics(version="0")),
    ):
        for family in collector.collect():
            name = f"{family.name}_total" if family.type == "counter" else family.name
            if name.startswith("countersign_"):
                found[name] = ExposedMetric(family, _get_label_names(collector))
    return found


def _get_label_names(collector: Collector) -> tuple[str, ...]:
    """Asks the collector, because a metric with labels has no samples until it is first used."""
    if isinstance(collector, _CallbackGauge):
        return (collector._label,)
    return tuple(collector._labelnames)


async def _build_webhook_collectors() -> list[Collector]:
    with _suppress_stdout():
        parts = build_webhook(load_settings(_ENVIRONMENT, default_listen="127.0.0.1:1"))
    try:
        return _get_collectors(parts.metrics)
    finally:
        await parts.api.close()


def _get_collectors(metrics: object) -> list[Collector]:
    registry = metrics._registry
    return list(registry._collector_to_names)


@contextmanager
def _suppress_stdout() -> Iterator[None]:
    """Building the webhook writes the decision log's first record to standard output."""
    kept, nowhere = os.dup(1), os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, 1)
    try:
        yield
    finally:
        os.dup2(kept, 1)
        os.close(kept)
        os.close(nowhere)


def find_unknown_metrics(expression: str, names: Iterable[str]) -> set[str]:
    """Returns the Countersign metrics that a PromQL expression uses, but that do not exist."""
    named = set(re.findall(r"\bcountersign_\w+", expression))
    return {
        name
        for name in named
        if re.sub(r"_(bucket|sum|count)$", "", name) not in names and name not in names
    }
