"""Splits each webhook entry into one for Countersign's own namespace and one for all others.

The chart value `splitWebhooks` turns this on.

DigitalOcean's upgrade check rejects a fail-closed webhook for the core or `apps` API group that
selects both kube-system and its own namespace. It does not read matchConditions
(digitalocean/clusterlint, checks/doks/admission_controller_webhook_replacement.go). Leaving out a
namespace would weaken the protection. So one entry gets our namespace, and another all the rest:
each request matches exactly one of them.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from countersign.kube.document import Json
from countersign.policies.objects import NAMESPACES, build_namespace_name_selector

_PREFIX: Final = "own-namespace."
_CHECKED_GROUPS: Final = frozenset({"", "apps", "*"})


def split_webhooks_by_namespace_selector(
    webhooks: Iterable[Json], namespace: str
) -> Iterator[Json]:
    for entry in webhooks:
        groups = {group for rule in entry["rules"] for group in rule["apiGroups"]}
        if entry["failurePolicy"] != "Fail" or groups.isdisjoint(_CHECKED_GROUPS):
            yield entry
            continue
        yield _add_namespace_selector(entry, build_namespace_name_selector({namespace}, "NotIn"))
        yield _add_namespace_selector(entry, build_namespace_name_selector({namespace})) | {
            "name": _PREFIX + entry["name"],
            "rules": [each for rule in entry["rules"] for each in _select_namespaced_rules(rule)],
        }


def rejoin_split_webhooks(webhooks: Sequence[Json]) -> Iterator[Json]:
    """The entries as they were before `split_webhooks_by_namespace_selector`."""
    names = {entry["name"] for entry in webhooks}
    for entry in webhooks:
        if _PREFIX + entry["name"] in names:
            *before, _ = entry["namespaceSelector"]["matchExpressions"]
            yield {**entry, "namespaceSelector": {"matchExpressions": before} if before else {}}
        elif not entry["name"].startswith(_PREFIX):
            yield entry


def _add_namespace_selector(webhook: Json, selector: Json) -> Json:
    expressions = [
        *webhook["namespaceSelector"].get("matchExpressions", ()),
        *selector["matchExpressions"],
    ]
    return {**webhook, "namespaceSelector": {"matchExpressions": expressions}}


def _select_namespaced_rules(rule: Json) -> Iterator[Json]:
    """The part of a rule to which a namespaceSelector applies.

    Other cluster-scoped objects match every selector, so they would be sent twice.
    """
    if rule["scope"] != "Cluster":
        yield {**rule, "scope": "Namespaced"}
    namespaces = [each for each in rule["resources"] if each.partition("/")[0] in NAMESPACES]
    if rule["scope"] != "Namespaced" and "" in rule["apiGroups"] and namespaces:
        yield {**rule, "apiGroups": [""], "resources": namespaces, "scope": "Cluster"}
