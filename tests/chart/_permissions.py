"""Lists the permissions that a rendered chart grants."""

from collections.abc import Iterator
from typing import Any

from tests.chart.rendering import Chart

Grant = tuple[str, str, str, str]
"""An API group, a resource, a verb, and one resource name or ""."""


def expand_role_grants(role: dict[str, Any]) -> Iterator[Grant]:
    for rule in role.get("rules") or []:
        for group in rule["apiGroups"]:
            for resource in rule["resources"]:
                for verb in rule["verbs"]:
                    for name in rule.get("resourceNames", [""]):
                        yield group, resource, verb, name


def get_role_grants(chart: Chart, name: str, kind: str = "ClusterRole") -> set[Grant]:
    return set(expand_role_grants(chart.find(kind, name)))
