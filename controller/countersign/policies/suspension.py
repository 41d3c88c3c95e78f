"""The admission policy that denies the writes of suspended agents.

It exists only while an agent is suspended. It needs neither the webhook nor our labels, and it
ignores environments, their modes and approvals.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from countersign.api import sentences
from countersign.api.names import GROUP
from countersign.api.suspension import POLICY, describe
from countersign.api.types import AgentIdentity, Suspension
from countersign.kube.cel import every, literal, literals, negated, some
from countersign.kube.document import Json
from countersign.kube.owner import OWNER
from countersign.policies.matching import optional_name
from countersign.policies.objects import (
    Guard,
    Rule,
    Site,
    condition,
    constraints,
    has_subresource,
    operation,
    policy,
    refusal,
    resource_in,
    variable,
)
from countersign.policies.shards import deal

_AN_IDENTITY: Final = every(
    f"request.resource.group == {literal(GROUP)}", resource_in(["agentidentities"])
)
_PROBE: Final = every(_AN_IDENTITY, has_subresource("status"), "request.?dryRun.orValue(false)")
_RELEASES: Final = every(
    _AN_IDENTITY,
    has_subresource(),
    some(
        operation("DELETE"),
        every(
            operation("UPDATE"),
            "!oldObject.spec.subjects.all(subject, subject in object.spec.subjects)",
        ),
    ),
)
"""After such a request, the policy would no longer match the agent."""


def suspension_policies(site: Site, identities: Iterable[AgentIdentity]) -> list[Guard]:
    suspended = [each for each in identities if each.suspension is not None]
    if not suspended:
        return []
    groups: dict[Suspension, list[AgentIdentity]] = {}
    for identity in sorted(suspended, key=lambda each: each.meta.name):
        assert identity.suspension is not None
        groups.setdefault(identity.suspension, []).append(identity)
    shards = deal(suspended).shards
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints(Rule("*", ["*/*"], ["*"])),
        "matchConditions": [condition("a-suspended-agent", some(shards[0].only, _AN_IDENTITY))]
        if len(shards) == 1
        else [],
        "variables": [
            variable("maintained", _is_maintained(site)),
            variable("renews", _renews_a_lease()),
        ],
        "validations": [
            validation
            for suspension, agents in groups.items()
            for validation in _validations(suspension, agents)
        ],
    }
    return policy(site, POLICY, spec)


def _validations(suspension: Suspension, agents: Sequence[AgentIdentity]) -> Iterator[Json]:
    """`agents`: those that one command has suspended.

    An identity that does not fit into the shards gets no proof, so `suspend` reports it.
    """
    for shard in deal(agents).shards:
        names = sorted({*shard.others, *(name for each in shard.named.values() for name in each)})
        named = f"{optional_name()} in {literals(names)}"
        yield _denial(
            every(shard.only, "!variables.renews"),
            f"{sentences.AGENT_SUSPENDED} {describe(suspension)}. Nothing was changed. You can still read. "
            "Stop your task, do not retry or look for another way, and tell the person you work for.",
        )
        yield _denial(every(_PROBE, named), sentences.render_suspension_proof(suspension.id))
        yield _denial(
            every(_RELEASES, named),
            "This agent is suspended, and could write again without its AgentIdentity or one of its subjects. "
            "First end the suspension with `kubectl countersign resume`.",
        )


def _denial(when: str, message: str) -> Json:
    return refusal(negated(every(when, "variables.maintained")), message)


def _is_maintained(site: Site) -> str:
    """CEL: whether the operator may delete this policy.

    After a rollback to a version without suspensions it may not, and nobody could resume an agent.
    So the policy then denies nothing.
    """
    check = (
        f"authorizer.serviceAccount({literal(site.namespace)}, {literal(OWNER)})"
        ".group('admissionregistration.k8s.io').resource('validatingadmissionpolicies')"
        f".name({literal(POLICY)}).check('delete')"
    )
    return some(f"{check}.allowed()", f"{check}.errored()")


def _renews_a_lease() -> str:
    """CEL: whether the request only renews a Lease, as leader election does.

    An agent that loses its Lease restarts again and again. It must not take or end the Lease of a
    controller or a node.
    """
    same = ("spec.holderIdentity", "spec.leaseDurationSeconds")
    return every(
        'request.resource.group == "coordination.k8s.io"',
        resource_in(["leases"]),
        operation("UPDATE"),
        'request.namespace != "kube-node-lease"',
        *(f"object.?{field} == oldObject.?{field}" for field in same),
        *(
            f"object.metadata.?{field} == oldObject.metadata.?{field}"
            for field in ("ownerReferences", "finalizers")
        ),
    )
