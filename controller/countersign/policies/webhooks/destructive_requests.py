"""Which kinds are protected, and CEL expressions that recognise destructive requests on them.

The entries for agents and for other requesters share these.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.names import GROUP
from countersign.api.protected_kinds import SERVICES, STATEFUL_SETS
from countersign.api.types import GroupResource, Protect, ProtectedEnvironment
from countersign.kube.cel import (
    join_with_and,
    join_with_or,
    negate,
    quote_string,
    quote_string_list,
)
from countersign.policies.matching import build_environment_covers_namespace_cel
from countersign.policies.objects import (
    ClusterConfig,
    build_operation_in_cel,
    build_resource_in_cel,
    build_subresource_is_cel,
)

MAX_EXPRESSION_LENGTH: Final = 16_000
"""Characters in one expression that is compiled from environments.

The API server rejects 100,000, and takes seconds to compile 30,000. Above this limit we use a wider
condition, never a narrower one, and the webhook evaluates each environment itself.
"""

_NAME_LABEL: Final = "kubernetes.io/metadata.name"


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
            join_with_and(
                f"request.resource.group == {quote_string(kind.group)}",
                build_resource_in_cel([kind.resource]),
            )
            for kind in kinds
        )
    )
    owns_data = join_with_or(
        'oldObject.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("") == "Delete"',
        f'oldObject.metadata.?uid.orValue("") in {quote_string_list(sorted(uid for _, uid in cluster_config.observed.objects))}',
    )
    return kinds, join_with_or(
        negate(is_of_these_kinds),
        join_with_and(
            negate('request.?options.propagationPolicy.orValue("") == "Orphan"'), owns_data
        ),
    )


def match_scale_to_zero() -> str:
    """CEL: the update removes the last replica.

    Without `spec.replicas`, an object has one replica, and the subresource `scale` has none.
    """
    default = f"({build_subresource_is_cel('scale')} ? 0 : 1)"
    after, before = (
        f"{tree}.?spec.replicas.orValue({default})" for tree in ("object", "oldObject")
    )
    return join_with_and(
        build_operation_in_cel("UPDATE"),
        'request.resource.group == "apps"',
        f"{after} == 0",
        f"{before} > 0",
    )


def match_update_causing_outage() -> str:
    """CEL: the update scales a workload to zero, or releases the address of a load balancer.

    The cloud provider then gives that address to somebody else.
    """
    is_service = join_with_and(
        'request.resource.group == ""',
        build_resource_in_cel([SERVICES.resource]),
        build_subresource_is_cel(),
    )
    has_address = join_with_and(
        _match_load_balancer("oldObject"),
        "oldObject.?status.loadBalancer.ingress.orValue([]).size() > 0",
    )
    return join_with_or(
        match_scale_to_zero(),
        join_with_and(
            build_operation_in_cel("UPDATE"),
            is_service,
            has_address,
            negate(_match_load_balancer("object")),
        ),
    )


def _match_load_balancer(object_variable: str) -> str:
    return f'{object_variable}.?spec.type.orValue("") == "LoadBalancer"'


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
    return join_with_and(
        build_operation_in_cel("UPDATE"),
        exact if len(exact) <= MAX_EXPRESSION_LENGTH else _match_label_change(),
    )


def _match_label_change() -> str:
    """CEL: a label is added, changed or removed.

    Countersign's own labels do not count, since every write by an agent sets one of them.
    """
    old, new = (f"{tree}.metadata.?labels.orValue({{}})" for tree in ("oldObject", "object"))
    foreign = f"!key.startsWith({quote_string(GROUP + '/')})"
    return join_with_or(
        f"{new}.exists(key, {join_with_and(foreign, f'!(key in {old}) || {old}[key] != {new}[key]')})",
        f"{old}.exists(key, {join_with_and(foreign, f'!(key in {new})')})",
    )
