"""Lists the permissions that a rendered chart grants."""

from collections.abc import Iterator
from typing import Any

from tests.chart.rendering import Chart

Grant = tuple[str, str, str, str]
"""API group, resource, verb, and the one name it is about or ""."""


def grants(role: dict[str, Any]) -> Iterator[Grant]:
    for rule in role.get("rules") or []:
        for group in rule["apiGroups"]:
            for resource in rule["resources"]:
                for verb in rule["verbs"]:
                    for name in rule.get("resourceNames", [""]):
                        yield group, resource, verb, name


def granted(chart: Chart, name: str, kind: str = "ClusterRole") -> set[Grant]:
    return set(grants(chart.find(kind, name)))
