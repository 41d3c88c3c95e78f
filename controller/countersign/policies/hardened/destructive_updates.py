"""Keeps agents from emptying protected objects instead of deleting them (hardened profile).

Daily work is allowed: scaling to one, deleting by name, replacing. An agent may also empty its own
work (`ownWork`), which it may delete anyway. Some ways to empty an object look like ordinary work
(evictions, rates, suspended Jobs): detect those by monitoring.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY
from countersign.api.protected_kinds import BUILT_IN, RUNNING, SCALED
from countersign.api.types import Mode, Profile, ProtectedEnvironment
from countersign.kube.cel import FALSE, every, literal, negated, some
from countersign.policies.matching import USERNAME, covers
from countersign.policies.objects import (
    Guard,
    Rule,
    Site,
    condition,
    constraints,
    has_subresource,
    matched_agents,
    only_agents,
    operation,
    policy,
    refusal,
    resource_in,
    rules_for,
    variable,
)
from countersign.policies.shards import Shard

NAME: Final = "countersign-hardened-emptying"
NAME_DEFINITIONS: Final = "countersign-hardened-definitions"
_NAMESPACE: Final = "namespaceObject"
_ASK: Final = "ask the person you work for to do it."
_PAUSED: Final = "autoscaling.keda.sh/paused-replicas"


def emptying_policies(
    site: Site, shards: Sequence[Shard], environments: Sequence[ProtectedEnvironment]
) -> list[Guard]:
    """Empty in the standard profile."""
    if site.profile is not Profile.HARDENED:
        return []
    enforced = [environment for environment in environments if environment.mode is Mode.ENFORCE]
    return (
        [*_workloads(site, shards, enforced), *_definitions(site, shards)]
        if shards and enforced
        else []
    )


def _workloads(
    site: Site, shards: Sequence[Shard], environments: Sequence[ProtectedEnvironment]
) -> list[Guard]:
    guarded = [
        *BUILT_IN,
        *RUNNING,
        *(kind for environment in environments for kind in environment.resources),
    ]
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            **constraints(
                Rule("*", ["*"], ["CREATE", "UPDATE", "DELETE"]), Rule("*", ["*/scale"], ["UPDATE"])
            ),
            "excludeResourceRules": [rule.body() for rule in rules_for(guarded, ["DELETE"])],
        },
        "matchConditions": [
            *only_agents(shards),
            condition("emptying", some(_collection(), _to_zero(), _no_minimum())),
        ],
        "variables": [*matched_agents(shards), variable("held", _held(site, environments))],
        "validations": [
            refusal(
                negated(every(_collection(), "variables.agent", "variables.held")),
                "Agents may not delete whole collections (deletecollection) in a protected namespace. Delete only the objects that you need to, each by its name.",
            ),
            refusal(
                negated(
                    every(some(_to_zero(), _no_minimum()), "variables.agent", "variables.held")
                ),
                f"Agents may not scale this workload to zero in a protected namespace. Keep at least one replica, or {_ASK}",
            ),
        ],
    }
    return policy(site, NAME, spec)


# The most characters that environments may add to one expression: the API server takes seconds to
# compile 30,000. With more characters, every namespace counts as held, and the strictest `ownWork`
# of all environments applies.
_ROOM: Final = 16_000


def _held(site: Site, environments: Sequence[ProtectedEnvironment]) -> str:
    """CEL: whether an environment holds the namespace, and the namespace is not the agent's own
    work. Objects without a namespace are always held.
    """
    inside = [
        every(covers(environment, _NAMESPACE), negated(_own_work(site, environment.own_work)))
        for environment in environments
    ]
    exact = some(f"{_NAMESPACE} == null", some(*inside))
    if len(exact) <= _ROOM:
        return exact
    bounds = [environment.own_work for environment in environments]
    strictest = None if None in bounds else min(bound for bound in bounds if bound is not None)
    return some(f"{_NAMESPACE} == null", negated(_own_work(site, strictest)))


def _own_work(site: Site, bound: timedelta | None) -> str:
    """CEL: whether the agent created the namespace recently.

    CEL has no clock, so the operator updates the time every 15 minutes.
    """
    if bound is None or site.now is None:
        return FALSE
    since = site.now - bound
    return every(
        f'{_NAMESPACE}.metadata.?annotations[?{literal(ANNOTATION_CREATED_BY)}].orValue("") == {USERNAME}',
        # At run time this is a text, although its declared type is a timestamp (k8s.io/apiserver
        # pkg/admission/plugin/cel/compile.go).
        f"timestamp(dyn({_NAMESPACE}.metadata.creationTimestamp)) >= timestamp({literal(since.strftime('%Y-%m-%dT%H:%M:%SZ'))})",
    )


def _collection() -> str:
    """CEL: whether this is a deletecollection.

    The API server asks about each object then, and the request has no name.
    """
    return every(operation("DELETE"), 'request.?name.orValue("") == ""')


def _to_zero() -> str:
    """CEL: whether the request scales an object of any kind to zero, by `scale` (which leaves 0
    out) or in the object itself.
    """
    scale = every(
        has_subresource("scale"),
        f"{_replicas('oldObject', '0')} > 0",
        f"{_replicas('object', '0')} == 0",
    )
    whole = every(
        has_subresource(),
        f"{_replicas('oldObject', '-1')} > 0",
        f"{_replicas('object', '-1')} == 0",
    )
    # By the webhook.
    signed_for = every(
        'request.resource.group == "apps"', resource_in([kind.resource for kind in SCALED])
    )
    return every(operation("UPDATE"), some(scale, whole), negated(signed_for))


def _replicas(tree: str, absent: str) -> str:
    return (
        f'(has({tree}.spec) && type({tree}.spec) == map && "replicas" in {tree}.spec && type({tree}.spec.replicas) == int '
        f"? {tree}.spec.replicas : {absent})"
    )


def _no_minimum() -> str:
    """CEL: whether the request writes an autoscaler that may scale to zero (the feature
    HPAScaleToZero), or pauses one of KEDA's at zero.
    """
    kind = every(
        operation("CREATE", "UPDATE"),
        'request.resource.group == "autoscaling"',
        resource_in(["horizontalpodautoscalers"]),
    )
    paused, before = (
        f'{tree}.metadata.?annotations[?{literal(_PAUSED)}].orValue("") == "0"'
        for tree in ("object", "oldObject")
    )
    keda = every(
        operation("CREATE", "UPDATE"),
        'request.resource.group == "keda.sh"',
        resource_in(["scaledobjects"]),
    )
    return some(
        every(kind, has_subresource(), "object.spec.?minReplicas.orValue(1) == 0"),
        every(keda, has_subresource(), paused, some("oldObject == null", negated(before))),
    )


def _definitions(site: Site, shards: Sequence[Shard]) -> list[Guard]:
    """Removing a version or a property from a definition hides or empties all objects of that kind
    at once.
    """
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints(
            Rule("apiextensions.k8s.io", ["customresourcedefinitions"], ["UPDATE"])
        ),
        "matchConditions": only_agents(shards),
        "variables": matched_agents(shards),
        "validations": [
            refusal(
                some("object.spec == oldObject.spec", "!variables.agent"),
                f"Agents may not change the spec of a CustomResourceDefinition, since that can hide or empty all of its objects: {_ASK}",
            ),
        ],
    }
    return policy(site, NAME_DEFINITIONS, spec)
