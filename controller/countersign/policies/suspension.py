"""The admission policy that denies the writes of suspended agents.

It exists only while an agent is suspended. It needs neither the webhook nor our labels, and it
ignores environments, their modes and approvals.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from countersign.api import sentences
from countersign.api.names import GROUP
from countersign.api.suspension import POLICY, describe_suspension
from countersign.api.types import AgentIdentity, Suspension
from countersign.kube.cel import (
    join_with_and,
    join_with_or,
    negate,
    quote_string,
    quote_string_list,
)
from countersign.kube.document import Json
from countersign.policies.matching import build_object_name_cel
from countersign.policies.narrow_updates import (
    MAX_MANAGED_FIELDS,
    build_managed_fields_bounded_cel,
    build_unchanged_cel,
)
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_named_match_condition,
    build_operation_in_cel,
    build_resource_in_cel,
    build_subresource_is_cel,
    build_validating_policy,
    build_validation,
    build_variable,
)
from countersign.policies.shards import split_identities_into_cel_shards

_IS_AGENT_IDENTITY: Final = join_with_and(
    f"request.resource.group == {quote_string(GROUP)}", build_resource_in_cel(["agentidentities"])
)
# The dry run that checks whether a suspension is enforced: it expects a denial that names the ID.
_IS_PROBE: Final = join_with_and(
    _IS_AGENT_IDENTITY, build_subresource_is_cel("status"), "request.?dryRun.orValue(false)"
)
_REMOVES_SUBJECT: Final = join_with_and(
    _IS_AGENT_IDENTITY,
    build_subresource_is_cel(),
    join_with_or(
        build_operation_in_cel("DELETE"),
        join_with_and(
            build_operation_in_cel("UPDATE"),
            "!oldObject.spec.subjects.all(subject, subject in object.spec.subjects)",
        ),
    ),
)
"""CEL: whether the request deletes an AgentIdentity or removes one of its subjects.

After that, the policy would no longer match the agent.
"""


def build_suspension_policies(
    cluster_config: ClusterConfig, identities: Iterable[AgentIdentity]
) -> list[AdmissionObject]:
    suspended = [each for each in identities if each.suspension is not None]
    if not suspended:
        return []
    groups: dict[Suspension, list[AgentIdentity]] = {}
    for identity in sorted(suspended, key=lambda each: each.meta.name):
        assert identity.suspension is not None
        groups.setdefault(identity.suspension, []).append(identity)
    shards = split_identities_into_cel_shards(suspended).shards
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(ResourceRule("*", ["*/*"], ["*"])),
        "matchConditions": [
            build_named_match_condition(
                "a-suspended-agent",
                join_with_or(shards[0].match_except_controllers_cel, _IS_AGENT_IDENTITY),
            )
        ]
        if len(shards) == 1
        else [],
        "variables": [build_variable("renews", _build_lease_renewal_cel())],
        "validations": [
            validation
            for suspension, agents in groups.items()
            for validation in _build_suspension_validations(suspension, agents)
        ],
    }
    return build_validating_policy(cluster_config, POLICY, spec)


def _build_suspension_validations(
    suspension: Suspension, agents: Sequence[AgentIdentity]
) -> Iterator[Json]:
    """Build the validations for `agents`, which one command has suspended together.

    For an AgentIdentity that does not fit into the shards, the dry-run check fails, so `suspend`
    reports it.
    """
    for shard in split_identities_into_cel_shards(agents).shards:
        names = sorted({*shard.others, *(name for each in shard.named.values() for name in each)})
        named = f"{build_object_name_cel()} in {quote_string_list(names)}"
        yield _build_denying_validation(
            join_with_and(shard.match_except_controllers_cel, "!variables.renews"),
            f"{sentences.AGENT_SUSPENDED} {describe_suspension(suspension)}. Nothing was changed. You can still read. "
            "Stop your task, do not retry or look for another way, and tell the person you work for.",
        )
        yield _build_denying_validation(
            join_with_and(_IS_PROBE, named),
            sentences.render_suspension_dry_run_denial(suspension.id),
        )
        yield _build_denying_validation(
            join_with_and(_REMOVES_SUBJECT, named),
            "This agent is suspended, and could write again without its AgentIdentity or one of its subjects. "
            "First end the suspension with `kubectl countersign resume`.",
        )


def _build_denying_validation(condition_cel: str, message: str) -> Json:
    return build_validation(negate(condition_cel), message)


def _build_renew_time_cel(lease: str) -> str:
    return f'timestamp({lease}.?spec.renewTime.orValue("1970-01-01T00:00:00Z"))'


def _build_lease_renewal_cel() -> str:
    """CEL: whether the request only renews a Lease, as leader election does.

    A suspended agent may still do that, since one that loses its Lease would keep restarting. It
    must not take or end the Lease of a controller or a node. Nothing says whose a Lease is, so the
    agent may only move `renewTime` forward.
    """
    return join_with_and(
        'request.resource.group == "coordination.k8s.io"',
        build_resource_in_cel(["leases"]),
        build_operation_in_cel("UPDATE"),
        'request.namespace != "kube-node-lease"',
        build_unchanged_cel("spec", "renewTime"),
        build_unchanged_cel("metadata", "managedFields"),
        build_managed_fields_bounded_cel(str(MAX_MANAGED_FIELDS)),
        f"{_build_renew_time_cel('object')} >= {_build_renew_time_cel('oldObject')}",
    )
