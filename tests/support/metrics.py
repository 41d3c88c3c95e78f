"""Parses the Prometheus metrics that a process exposes."""

import re
from typing import Protocol


class Metrics(Protocol):
    def render_metrics(self) -> tuple[bytes, str]: ...


def read_metric_samples(metrics: Metrics) -> dict[str, float]:
    """Returns each sample's value, keyed by its name and labels as they appear in the exposition
    text.
    """
    text, content_type = metrics.render_metrics()
    assert content_type.startswith("text/plain")
    return {
        name: float(value)
        for name, value in re.findall(r"^([^#\s]\S*) (\S+)$", text.decode(), re.MULTILINE)
    }
