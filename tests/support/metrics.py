"""What Prometheus reads from a process."""

import re
from typing import Protocol


class Metrics(Protocol):
    def exposition(self) -> tuple[bytes, str]: ...


def shown(metrics: Metrics) -> dict[str, float]:
    """Each sample by its name and labels, as it stands on the page."""
    text, content_type = metrics.exposition()
    assert content_type.startswith("text/plain")
    return {
        name: float(value)
        for name, value in re.findall(r"^([^#\s]\S*) (\S+)$", text.decode(), re.MULTILINE)
    }
