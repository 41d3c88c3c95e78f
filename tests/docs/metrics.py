"""Every metric that the processes show."""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

import certifi
from prometheus_client.core import Metric
from prometheus_client.registry import Collector

from countersign.app.webhook import build_webhook
from countersign.config.settings import read
from countersign.operator.metrics import OperatorMetrics

# Nothing is asked of this server; any authority will do.
_ENVIRONMENT = {
    "COUNTERSIGN_CLUSTER_NAME": "c",
    "COUNTERSIGN_API_SERVER": "https://127.0.0.1:1",
    "COUNTERSIGN_API_CA_FILE": certifi.where(),
    "COUNTERSIGN_AUTHORIZER": "true",
}


def families() -> set[str]:
    """Names of our own metrics, not of those of the process itself."""
    return {name for name, _ in _shown()}


def helps() -> dict[str, str]:
    return {name: family.documentation for name, family in _shown()}


def silent_at_first() -> set[str]:
    """Counters that a new process does not show: their first rise is from nothing, which
    Prometheus' increase() does not see.
    """
    return {name for name, family in _shown() if family.type == "counter" and not family.samples}


def _shown() -> Iterator[tuple[str, Metric]]:
    for collector in (*asyncio.run(_webhook()), *_collectors(OperatorMetrics(version="0"))):
        for family in collector.collect():
            name = f"{family.name}_total" if family.type == "counter" else family.name
            if name.startswith("countersign_"):
                yield name, family


async def _webhook() -> list[Collector]:
    with _quiet():
        parts = build_webhook(read(_ENVIRONMENT, listen="127.0.0.1:1"))
    try:
        return _collectors(parts.metrics)
    finally:
        await parts.api.close()


def _collectors(metrics: object) -> list[Collector]:
    registry = metrics._registry
    return list(registry._collector_to_names)


@contextmanager
def _quiet() -> Iterator[None]:
    """The decision log's first record goes to where records go: standard output."""
    kept, nowhere = os.dup(1), os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, 1)
    try:
        yield
    finally:
        os.dup2(kept, 1)
        os.close(kept)
        os.close(nowhere)


def unknown(expression: str, names: Iterable[str]) -> set[str]:
    """What an expression of Prometheus names of ours that is not there."""
    named = set(re.findall(r"\bcountersign_\w+", expression))
    return {
        name
        for name in named
        if re.sub(r"_(bucket|sum|count)$", "", name) not in names and name not in names
    }
