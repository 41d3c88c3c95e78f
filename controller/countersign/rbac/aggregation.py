"""Finds the ClusterRoles whose rules Kubernetes copies into an aggregated one."""

from collections.abc import Sequence
from contextlib import suppress

from countersign.api.types import Selector, SelectorRequirement
from countersign.kube.document import JsonObject, get_list, get_string, get_string_map


def aggregates(role: JsonObject, part: JsonObject) -> bool:
    """Whether the `aggregationRule` of a ClusterRole selects another one."""
    labels = get_string_map(part, "metadata", "labels")
    for selector in get_list(role, "aggregationRule", "clusterRoleSelectors"):
        requirements = tuple(
            SelectorRequirement(
                get_string(term, "key"),
                get_string(term, "operator"),
                tuple(get_list(term, "values")),
            )
            for term in get_list(selector, "matchExpressions")
        )
        with suppress(ValueError):  # Only a forged copy has an unknown operator.
            if Selector(get_string_map(selector, "matchLabels"), requirements).matches(labels):
                return True
    return False


def list_parts(role: JsonObject, cluster_roles: Sequence[JsonObject]) -> list[JsonObject]:
    """Returns the role, and those that it aggregates, directly or not."""
    parts = [role]
    pending = [role]
    while pending:
        whole = pending.pop()
        if "aggregationRule" in whole:
            new = [part for part in cluster_roles if aggregates(whole, part) and part not in parts]
            parts += new
            pending += new
    return parts
