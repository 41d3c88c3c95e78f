"""Adds the reconciler that reports each agent's bypasses to the operator."""

from countersign.api.types import Mode
from countersign.cache.informer import path_of
from countersign.decision.snapshot import Snapshot
from countersign.features.posture.reconciler import Postures, Told
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import CompiledGuards
from countersign.policies.hardened.policy_jail import is_jailed
from countersign.rbac.access_review import ApiAccess
from countersign.rbac.assess import PostureTerms


def extend_operator(context: OperatorContext, _: CompiledGuards) -> OperatorExtension:
    settings = context.settings

    def terms(snapshot: Snapshot) -> PostureTerms:
        return PostureTerms(
            settings.namespace,
            settings.profile,
            any(environment.mode is Mode.ENFORCE for environment in snapshot.environments.values()),
            frozenset(
                name
                for name, identity in snapshot.identities.items()
                if settings.policy_jail and is_jailed(identity)
            ),
        )

    postures = Postures(
        context.state,
        context.rbac,
        ApiAccess(context.api),
        Told(context.statuses, context.notices, context.metrics),
        context.clock,
        terms,
    )
    context.watches.follow(path_of("agentidentities"), lambda *_: postures.wake())
    return OperatorExtension(task=postures.run)
