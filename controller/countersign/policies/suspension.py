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
from countersign.kube.cel import cel
from countersign.kube.document import Json
from countersign.policies.matching import OBJECT_NAME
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
    build_validating_policy,
    build_validation,
)
from countersign.policies.shards import split_identities_into_cel_shards

_IS_AGENT_IDENTITY: Final = cel(t"""
    request.resource.group == {GROUP} && request.resource.resource == "agentidentities"
""")
_RENEWS_LEASE: Final = cel(t"""
    request.resource.group == "coordination.k8s.io"
    && request.resource.resource == "leases"
    && request.operation == "UPDATE"
    && request.namespace != "kube-node-lease"
    && {build_unchanged_cel("spec", "renewTime"):cel}
    && {build_unchanged_cel("metadata", "managedFields"):cel}
    && {build_managed_fields_bounded_cel(str(MAX_MANAGED_FIELDS)):cel}
    && timestamp(object.?spec.renewTime.orValue("1970-01-01T00:00:00Z"))
      >= timestamp(oldObject.?spec.renewTime.orValue("1970-01-01T00:00:00Z"))
""")
"""CEL: whether the request only renews a Lease, as leader election does.

A suspended agent may still do that, since one that loses its Lease would keep restarting. It must
not take or end the Lease of a controller or a node. Nothing says whose a Lease is, so the agent may
only move `renewTime` forward.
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
                cel(t"{shards[0].match_except_controllers_cel:cel} || {_IS_AGENT_IDENTITY:cel}"),
            )
        ]
        if len(shards) == 1
        else [],
        "variables": {"renews": _RENEWS_LEASE},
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
        yield build_validation(
            cel(t"!{shard.match_except_controllers_cel:cel} || variables.renews"),
            f"{sentences.AGENT_SUSPENDED} {describe_suspension(suspension)}. Nothing was changed. You can still read. "
            "Stop your task, do not retry or look for another way, and tell the person you work for.",
        )
        yield build_validation(
            cel(t"""
                // The dry run that checks whether a suspension is enforced expects this denial.
                !({_IS_AGENT_IDENTITY:cel}
                  && request.?subResource.orValue("") == "status"
                  && request.?dryRun.orValue(false)
                  && {OBJECT_NAME:cel} in {names})
            """),
            sentences.render_suspension_dry_run_denial(suspension.id),
        )
        yield build_validation(
            cel(t"""
                // Without its AgentIdentity or one of its subjects, this policy would miss the agent.
                !({_IS_AGENT_IDENTITY:cel}
                  && request.?subResource.orValue("") == ""
                  && (request.operation == "DELETE"
                    || request.operation == "UPDATE" && !oldObject.spec.subjects.all(subject, subject in object.spec.subjects))
                  && {OBJECT_NAME:cel} in {names})
            """),
            "This agent is suspended, and could write again without its AgentIdentity or one of its subjects. "
            "First end the suspension with `kubectl countersign resume`.",
        )
