"""The mutating webhook configuration that sets our labels where the mutating policy cannot be
stored: below Kubernetes 1.36, or where a provider rejects it.

It fails open. An object without a label is nobody's own work, so an outage costs an approval and
never an environment. The validating policy (policies/agent_label.py) still denies a forged creator.

It is called for agents, for people whose objects get a creator, and for writes that bring a wrong
creator along, such as a restore from a backup, which the validating policy would deny otherwise.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api import protection_levels
from countersign.api.names import GROUP, LABEL_PROTECTED
from countersign.api.types import ProtectedEnvironment, ProtectFrom
from countersign.decision.labels import holds_people, noting_people
from countersign.kube.cel import FALSE, every, negated, some
from countersign.kube.document import Json
from countersign.policies import metadata
from countersign.policies.matching import is_builtin, is_human
from countersign.policies.objects import (
    Guard,
    Site,
    client,
    condition,
    mutating_configuration,
    operation,
    rules_for,
)
from countersign.policies.shards import Shard

PATH: Final = "/label"
_MOST_ENVIRONMENTS: Final = 8  # the API server evaluates each entry's selector for each creation


def label_webhook(
    site: Site,
    name: str,
    shards: Sequence[Shard],
    rules: Sequence[Json],
    environments: Sequence[ProtectedEnvironment],
) -> Guard:
    """`rules`: those of the mutating policy whose place it takes."""
    new_namespace = every(operation("CREATE"), metadata.IS_NAMESPACE, is_human())
    others = some(
        new_namespace if any(map(holds_people, environments)) else FALSE,
        every(metadata.changes_ours(site), negated(is_builtin())),
    )
    # Other people's writes pay for each entry, so the first shard shares one with them.
    first, *rest = [shard.only for shard in shards] or [FALSE]
    entries = [
        _entry(site, f"agents-{index}", rules, asks)
        for index, asks in enumerate([some(first, others), *rest])
    ]
    created = [
        rule.body()
        for rule in rules_for(sorted(metadata.noted_kinds(site), key=str), ["CREATE"], "Namespaced")
    ]
    entries += [
        {**_entry(site, f"people-{index}", created, is_human()), "namespaceSelector": selector}
        for index, selector in enumerate(_namespace_selectors(noting_people(environments)))
    ]
    return mutating_configuration(site, name, entries)


def _namespace_selectors(environments: Sequence[ProtectedEnvironment]) -> list[Json]:
    """The environments' own selectors, since a new namespace gets our label only a moment later."""
    if len(environments) > _MOST_ENVIRONMENTS:
        held = (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)
        values = [*protection_levels.enforced(held), *protection_levels.on_trial(held)]
        return [{"matchExpressions": [_requirement(LABEL_PROTECTED, "In", values)]}]
    return [_namespace_selector(each) for each in environments]


def _namespace_selector(environment: ProtectedEnvironment) -> Json:
    selector = environment.selector
    requirements = [
        *(_requirement(key, "In", [value]) for key, value in sorted(selector.match_labels.items())),
        *(
            _requirement(each.key, each.operator, each.values)
            for each in selector.match_expressions
        ),
    ]
    if environment.exclude:
        excluded = sorted(environment.exclude)
        requirements.append(_requirement("kubernetes.io/metadata.name", "NotIn", excluded))
    return {"matchExpressions": requirements} if requirements else {}


def _requirement(key: str, operator: str, values: Sequence[str]) -> Json:
    return {"key": key, "operator": operator, **({"values": list(values)} if values else {})}


def _entry(site: Site, name: str, rules: Sequence[Json], expression: str) -> Json:
    return {
        "name": f"{name}.label.{GROUP}",
        "clientConfig": client(site, PATH),
        "rules": list(rules),
        "failurePolicy": "Ignore",
        "matchPolicy": "Equivalent",
        "namespaceSelector": {},
        "objectSelector": {},
        "reinvocationPolicy": "IfNeeded",  # runs again if a later webhook removes a label
        "sideEffects": "NoneOnDryRun",
        "timeoutSeconds": 3,
        "admissionReviewVersions": ["v1"],
        "matchConditions": [condition("needs-our-labels", expression)],
    }
