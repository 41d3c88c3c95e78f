"""Which kinds are protected, and CEL expressions that recognise destructive requests on them.

The entries for agents and for other requesters share these.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.names import GROUP
from countersign.api.protected_kinds import STATEFUL_SETS
from countersign.api.types import GroupResource, Protect, ProtectedEnvironment
from countersign.kube.cel import cel, join_with_and, join_with_or, negate
from countersign.policies.matching import build_environment_covers_namespace_cel
from countersign.policies.objects import ClusterConfig

MAX_EXPRESSION_LENGTH: Final = 16_000
"""Characters in one expression that is compiled from environments.

The API server rejects 100,000, and takes seconds to compile 30,000. Above this limit we use a wider
condition, never a narrower one, and the webhook evaluates each environment itself.
"""

_NAME_LABEL: Final = "kubernetes.io/metadata.name"

SCALES_TO_ZERO: Final = cel(t"""
    request.operation == "UPDATE"
    && request.resource.group == "apps"
    // Without `spec.replicas`, an object has one replica, and the subresource `scale` has none.
    && object.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) == 0
    && oldObject.?spec.replicas.orValue(request.?subResource.orValue("") == "scale" ? 0 : 1) > 0
""")
CAUSES_OUTAGE: Final = cel(t"""
    {SCALES_TO_ZERO:cel}
    // A load balancer releases its address, which the cloud provider then gives to somebody else.
    || request.operation == "UPDATE"
      && request.resource.group == "" && request.resource.resource == "services"
      && request.?subResource.orValue("") == ""
      && oldObject.?spec.type.orValue("") == "LoadBalancer"
      && oldObject.?status.loadBalancer.ingress.orValue([]).size() > 0
      && object.?spec.type.orValue("") != "LoadBalancer"
""")
_CHANGES_LABEL: Final = cel(t"""
    // Countersign's own labels do not count, since every write by an agent sets one of them.
    object.metadata.?labels.orValue({{}}).exists(key, !key.startsWith({GROUP + "/"})
      && (!(key in oldObject.metadata.?labels.orValue({{}}))
        || oldObject.metadata.?labels.orValue({{}})[key] != object.metadata.?labels.orValue({{}})[key]))
    || oldObject.metadata.?labels.orValue({{}}).exists(key, !key.startsWith({GROUP + "/"})
      && !(key in object.metadata.?labels.orValue({{}})))
""")


def list_extra_protected_kinds(environments: Sequence[ProtectedEnvironment]) -> list[GroupResource]:
    """The kinds that the environments list in `spec.resources`."""
    return [kind for environment in environments for kind in environment.resources]


def protects_workloads(environments: Sequence[ProtectedEnvironment]) -> bool:
    return any(environment.protect is Protect.EVERYTHING for environment in environments)


def match_deletions_of_data_owning_objects(
    cluster_config: ClusterConfig, protected_kinds: Sequence[GroupResource]
) -> tuple[list[GroupResource], str]:
    """The further kinds of which only some objects own data, and a CEL expression for deletions.

    The expression is false only for an object of these kinds that owns no data, or that is deleted
    with `--cascade=orphan`. For `protected_kinds` it is always true, since their controllers may
    delete the data even then.
    """
    kinds = sorted(
        {STATEFUL_SETS, *(kind for kind, _ in cluster_config.observed.objects)}
        - set(protected_kinds),
        key=str,
    )
    is_of_these_kinds = join_with_or(
        *(
            cel(t"""
                request.resource.group == {kind.group} && request.resource.resource == {kind.resource}
            """)
            for kind in kinds
        )
    )
    uids = sorted(uid for _, uid in cluster_config.observed.objects)
    return kinds, cel(t"""
        !{is_of_these_kinds:cel}
        || request.?options.propagationPolicy.orValue("") != "Orphan"
          && (oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("") == "Delete"
            || oldObject.metadata.?uid.orValue("") in {uids})
    """)


def find_label_selected_environments(
    environments: Sequence[ProtectedEnvironment],
) -> list[ProtectedEnvironment]:
    """The environments that a namespace can leave when its labels change.

    The label with the namespace's name does not count, since nobody can change it.
    """
    return [
        environment
        for environment in environments
        if {
            *environment.selector.match_labels,
            *(requirement.key for requirement in environment.selector.match_expressions),
        }
        - {_NAME_LABEL}
    ]


def match_namespace_leaving_environment(environments: Sequence[ProtectedEnvironment]) -> str:
    """CEL: the update takes a namespace out of an environment.

    With very many environments, it matches every update that changes the namespace's labels.
    """
    exact = join_with_or(
        *(
            join_with_and(
                build_environment_covers_namespace_cel(environment, "oldObject"),
                negate(build_environment_covers_namespace_cel(environment, "object")),
            )
            for environment in find_label_selected_environments(environments)
        )
    )
    leaves = exact if len(exact) <= MAX_EXPRESSION_LENGTH else _CHANGES_LABEL
    return cel(t'request.operation == "UPDATE" && {leaves:cel}')
