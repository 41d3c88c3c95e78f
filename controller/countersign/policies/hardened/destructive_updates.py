"""Admission policies of the hardened profile that deny agents destructive updates.

Such an update to a protected object, like scaling it to zero, is a substitute for deleting it.

Daily work is allowed: scaling to one, deleting by name, replacing. An agent may also make such
updates to its own work (`ownWork`), which it may delete anyway. Some destructive updates look like
ordinary work (evictions, rates, suspended Jobs), so detect those by monitoring.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY
from countersign.api.protected_kinds import DATA_KINDS, RUNNING_KINDS, SCALABLE_KINDS
from countersign.api.types import AgentIdentity, Mode, Profile, ProtectedEnvironment
from countersign.kube.cel import FALSE, cel, join_with_and, join_with_or, negate
from countersign.policies.matching import (
    USERNAME,
    build_environment_covers_namespace_cel,
    build_is_shared_agent_cel,
)
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_agents_only_match_conditions,
    build_is_agent_variable_after_match,
    build_match_constraints,
    build_named_match_condition,
    build_rules_for_kinds,
    build_validating_policy,
    build_validation,
)
from countersign.policies.shards import AgentShard

NAME: Final = "countersign-hardened-emptying"
NAME_DEFINITIONS: Final = "countersign-hardened-definitions"
_ASK: Final = "ask the person you work for to do it."
_KEDA_PAUSED_ANNOTATION: Final = "autoscaling.keda.sh/paused-replicas"

_DELETES_COLLECTION: Final = 'request.operation == "DELETE" && request.?name.orValue("") == ""'
"""CEL: the API server runs admission for each object of a deletecollection, without a name."""

_HAD_REPLICAS: Final = cel(t"""
    has(oldObject.spec) && type(oldObject.spec) == map
    && "replicas" in oldObject.spec && type(oldObject.spec.replicas) == int
""")
_HAS_REPLICAS: Final = cel(t"""
    has(object.spec) && type(object.spec) == map
    && "replicas" in object.spec && type(object.spec.replicas) == int
""")
_SCALES_TO_ZERO: Final = cel(t"""
    request.operation == "UPDATE"
    // The subresource `scale` omits a 0.
    && (request.?subResource.orValue("") == "scale"
        && ({_HAD_REPLICAS:cel} ? oldObject.spec.replicas : 0) > 0
        && ({_HAS_REPLICAS:cel} ? object.spec.replicas : 0) == 0
      || request.?subResource.orValue("") == ""
        && ({_HAD_REPLICAS:cel} ? oldObject.spec.replicas : -1) > 0
        && ({_HAS_REPLICAS:cel} ? object.spec.replicas : -1) == 0)
    // The webhook handles Deployments and StatefulSets, whose scaling to zero can be approved.
    && !(request.resource.group == "apps" && request.resource.resource in {[kind.resource for kind in SCALABLE_KINDS]})
""")
_AUTOSCALES_TO_ZERO: Final = cel(t"""
    // A HorizontalPodAutoscaler gets a minimum of zero (the feature HPAScaleToZero).
    request.operation in ["CREATE", "UPDATE"]
      && request.resource.group == "autoscaling" && request.resource.resource == "horizontalpodautoscalers"
      && request.?subResource.orValue("") == ""
      && object.spec.?minReplicas.orValue(1) == 0
    // A ScaledObject is paused at zero. KEDA also reads `00` and `+0` as zero.
    || request.operation in ["CREATE", "UPDATE"]
      && request.resource.group == "keda.sh" && request.resource.resource == "scaledobjects"
      && request.?subResource.orValue("") == ""
      && object.metadata.?annotations[?{_KEDA_PAUSED_ANNOTATION}].orValue("").matches("^[+-]?0+$")
      && (oldObject == null
        || !oldObject.metadata.?annotations[?{_KEDA_PAUSED_ANNOTATION}].orValue("").matches("^[+-]?0+$"))
""")


def build_destructive_update_policies(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
    identities: Sequence[AgentIdentity],
) -> list[AdmissionObject]:
    """Build the policies of the hardened profile. The standard profile has none."""
    if cluster_config.profile is not Profile.HARDENED:
        return []
    enforced = [environment for environment in environments if environment.mode is Mode.ENFORCE]
    return (
        [
            *_build_workload_policy(cluster_config, agent_shards, enforced, identities),
            *_build_crd_policy(cluster_config, agent_shards),
        ]
        if agent_shards and enforced
        else []
    )


def _build_workload_policy(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
    identities: Sequence[AgentIdentity],
) -> list[AdmissionObject]:
    protected_kinds = [
        *DATA_KINDS,
        *RUNNING_KINDS,
        *(kind for environment in environments for kind in environment.resources),
    ]
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            **build_match_constraints(
                ResourceRule("*", ["*"], ["CREATE", "UPDATE", "DELETE"]),
                ResourceRule("*", ["*/scale"], ["UPDATE"]),
            ),
            "excludeResourceRules": [
                rule.render() for rule in build_rules_for_kinds(protected_kinds, ["DELETE"])
            ],
        },
        "matchConditions": [
            *build_agents_only_match_conditions(agent_shards),
            build_named_match_condition(
                "emptying",
                cel(t"""
                    {_DELETES_COLLECTION:cel} || {_SCALES_TO_ZERO:cel} || {_AUTOSCALES_TO_ZERO:cel}
                """),
            ),
        ],
        "variables": {
            **build_is_agent_variable_after_match(agent_shards),
            "shared": build_is_shared_agent_cel(identities),
            "held": _build_protected_namespace_cel(cluster_config, environments),
        },
        "validations": [
            build_validation(
                cel(t"!({_DELETES_COLLECTION:cel} && variables.agent && variables.held)"),
                "Agents may not delete whole collections (deletecollection) in a protected namespace. Delete only the objects that you need to, each by its name.",
            ),
            build_validation(
                cel(t"""
                    !(({_SCALES_TO_ZERO:cel} || {_AUTOSCALES_TO_ZERO:cel}) && variables.agent && variables.held)
                """),
                f"Agents may not scale this workload to zero in a protected namespace. Keep at least one replica, or {_ASK}",
            ),
        ],
    }
    return build_validating_policy(cluster_config, NAME, spec)


# How many characters environments may add to one expression: the API server takes seconds to
# compile 30,000. Above this limit, every namespace counts as protected, and the strictest `ownWork`
# of all environments applies.
_MAX_EXPRESSION_LENGTH: Final = 16_000


def _build_protected_namespace_cel(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> str:
    """CEL: whether an environment protects the namespace, and it is not the agent's own work.

    Cluster-scoped objects are always protected.
    """
    inside = [
        join_with_and(
            build_environment_covers_namespace_cel(environment, "namespaceObject"),
            negate(_build_namespace_created_by_agent_cel(cluster_config, environment.own_work)),
        )
        for environment in environments
    ]
    exact = join_with_or("namespaceObject == null", join_with_or(*inside))
    if len(exact) <= _MAX_EXPRESSION_LENGTH:
        return exact
    bounds = [environment.own_work for environment in environments]
    strictest = None if None in bounds else min(bound for bound in bounds if bound is not None)
    is_own_work = _build_namespace_created_by_agent_cel(cluster_config, strictest)
    return cel(t"namespaceObject == null || !{is_own_work:cel}")


def _build_namespace_created_by_agent_cel(
    cluster_config: ClusterConfig, max_age: timedelta | None
) -> str:
    """CEL: whether the agent created the namespace recently, and is not shared.

    CEL has no clock, so the operator updates the time every 15 minutes.
    """
    if max_age is None or cluster_config.now is None:
        return FALSE
    since = (cluster_config.now - max_age).strftime("%Y-%m-%dT%H:%M:%SZ")
    return cel(t"""
        !variables.shared
        && namespaceObject.metadata.?annotations[?{ANNOTATION_CREATED_BY}].orValue("") == {USERNAME:cel}
        // At run time creationTimestamp is a string, although its declared type is a timestamp
        // (k8s.io/apiserver pkg/admission/plugin/cel/compile.go).
        && timestamp(dyn(namespaceObject.metadata.creationTimestamp)) >= timestamp({since})
    """)


def _build_crd_policy(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    """Build the policy that denies agents changes to a CRD's spec.

    Removing a version or a property hides or empties all objects of that kind at once.
    """
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(
            ResourceRule("apiextensions.k8s.io", ["customresourcedefinitions"], ["UPDATE"])
        ),
        "matchConditions": build_agents_only_match_conditions(agent_shards),
        "variables": build_is_agent_variable_after_match(agent_shards),
        "validations": [
            build_validation(
                "object.spec == oldObject.spec || !variables.agent",
                f"Agents may not change the spec of a CustomResourceDefinition, since that can hide or empty all of its objects: {_ASK}",
            ),
        ],
    }
    return build_validating_policy(cluster_config, NAME_DEFINITIONS, spec)
