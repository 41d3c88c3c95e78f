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
from countersign.kube.cel import FALSE, join_with_and, join_with_or, negate, quote_string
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
    build_operation_in_cel,
    build_resource_in_cel,
    build_rules_for_kinds,
    build_subresource_is_cel,
    build_validating_policy,
    build_validation,
    build_variable,
)
from countersign.policies.shards import AgentShard

NAME: Final = "countersign-hardened-emptying"
NAME_DEFINITIONS: Final = "countersign-hardened-definitions"
_NAMESPACE: Final = "namespaceObject"
_ASK: Final = "ask the person you work for to do it."
_KEDA_PAUSED_ANNOTATION: Final = "autoscaling.keda.sh/paused-replicas"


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
                join_with_or(
                    _build_delete_collection_cel(),
                    _build_scale_to_zero_cel(),
                    _build_autoscale_to_zero_cel(),
                ),
            ),
        ],
        "variables": [
            *build_is_agent_variable_after_match(agent_shards),
            build_variable("shared", build_is_shared_agent_cel(identities)),
            build_variable("held", _build_protected_namespace_cel(cluster_config, environments)),
        ],
        "validations": [
            build_validation(
                negate(
                    join_with_and(
                        _build_delete_collection_cel(), "variables.agent", "variables.held"
                    )
                ),
                "Agents may not delete whole collections (deletecollection) in a protected namespace. Delete only the objects that you need to, each by its name.",
            ),
            build_validation(
                negate(
                    join_with_and(
                        join_with_or(_build_scale_to_zero_cel(), _build_autoscale_to_zero_cel()),
                        "variables.agent",
                        "variables.held",
                    )
                ),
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
            build_environment_covers_namespace_cel(environment, _NAMESPACE),
            negate(_build_namespace_created_by_agent_cel(cluster_config, environment.own_work)),
        )
        for environment in environments
    ]
    exact = join_with_or(f"{_NAMESPACE} == null", join_with_or(*inside))
    if len(exact) <= _MAX_EXPRESSION_LENGTH:
        return exact
    bounds = [environment.own_work for environment in environments]
    strictest = None if None in bounds else min(bound for bound in bounds if bound is not None)
    return join_with_or(
        f"{_NAMESPACE} == null",
        negate(_build_namespace_created_by_agent_cel(cluster_config, strictest)),
    )


def _build_namespace_created_by_agent_cel(
    cluster_config: ClusterConfig, max_age: timedelta | None
) -> str:
    """CEL: whether the agent created the namespace recently, and is not shared.

    CEL has no clock, so the operator updates the time every 15 minutes.
    """
    if max_age is None or cluster_config.now is None:
        return FALSE
    since = cluster_config.now - max_age
    return join_with_and(
        "!variables.shared",
        f'{_NAMESPACE}.metadata.?annotations[?{quote_string(ANNOTATION_CREATED_BY)}].orValue("") == {USERNAME}',
        # At run time creationTimestamp is a string, although its declared type is a timestamp
        # (k8s.io/apiserver pkg/admission/plugin/cel/compile.go).
        f"timestamp(dyn({_NAMESPACE}.metadata.creationTimestamp)) >= timestamp({quote_string(since.strftime('%Y-%m-%dT%H:%M:%SZ'))})",
    )


def _build_delete_collection_cel() -> str:
    """CEL: whether this is a deletecollection.

    The API server then runs admission for each object, and the request has no name.
    """
    return join_with_and(build_operation_in_cel("DELETE"), 'request.?name.orValue("") == ""')


def _build_scale_to_zero_cel() -> str:
    """CEL: whether the request scales an object to zero, other than a Deployment or StatefulSet.

    It may use the `scale` subresource (which omits a 0), or change the object itself.
    """
    scale = join_with_and(
        build_subresource_is_cel("scale"),
        f"{_build_replicas_cel('oldObject', '0')} > 0",
        f"{_build_replicas_cel('object', '0')} == 0",
    )
    whole = join_with_and(
        build_subresource_is_cel(),
        f"{_build_replicas_cel('oldObject', '-1')} > 0",
        f"{_build_replicas_cel('object', '-1')} == 0",
    )
    # The webhook handles Deployments and StatefulSets, whose scaling to zero can be approved.
    handled_by_webhook = join_with_and(
        'request.resource.group == "apps"',
        build_resource_in_cel([kind.resource for kind in SCALABLE_KINDS]),
    )
    return join_with_and(
        build_operation_in_cel("UPDATE"), join_with_or(scale, whole), negate(handled_by_webhook)
    )


def _build_replicas_cel(object_variable: str, default: str) -> str:
    return (
        f'(has({object_variable}.spec) && type({object_variable}.spec) == map && "replicas" in {object_variable}.spec && type({object_variable}.spec.replicas) == int '
        f"? {object_variable}.spec.replicas : {default})"
    )


def _build_autoscale_to_zero_cel() -> str:
    """CEL: whether the request lets an autoscaler scale a workload to zero.

    It writes a HorizontalPodAutoscaler with a minimum of zero (the feature HPAScaleToZero), or
    pauses a KEDA ScaledObject at zero. KEDA also reads `00` and `+0` as zero.
    """
    kind = join_with_and(
        build_operation_in_cel("CREATE", "UPDATE"),
        'request.resource.group == "autoscaling"',
        build_resource_in_cel(["horizontalpodautoscalers"]),
    )
    paused, before = (
        f'{tree}.metadata.?annotations[?{quote_string(_KEDA_PAUSED_ANNOTATION)}].orValue("").matches("^[+-]?0+$")'
        for tree in ("object", "oldObject")
    )
    keda = join_with_and(
        build_operation_in_cel("CREATE", "UPDATE"),
        'request.resource.group == "keda.sh"',
        build_resource_in_cel(["scaledobjects"]),
    )
    return join_with_or(
        join_with_and(kind, build_subresource_is_cel(), "object.spec.?minReplicas.orValue(1) == 0"),
        join_with_and(
            keda,
            build_subresource_is_cel(),
            paused,
            join_with_or("oldObject == null", negate(before)),
        ),
    )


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
                join_with_or("object.spec == oldObject.spec", "!variables.agent"),
                f"Agents may not change the spec of a CustomResourceDefinition, since that can hide or empty all of its objects: {_ASK}",
            ),
        ],
    }
    return build_validating_policy(cluster_config, NAME_DEFINITIONS, spec)
