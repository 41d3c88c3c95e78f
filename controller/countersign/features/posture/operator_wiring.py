"""Adds the reconciler that reports each agent's bypasses to the operator."""

from countersign.api.types import Mode
from countersign.cache.informer import get_collection_path
from countersign.decision.snapshot import Snapshot
from countersign.features.posture.reconciler import PostureOutputs, PostureReconciler
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import AdmissionCompiler
from countersign.policies.hardened.policy_jail import is_covered_by_policy_jail
from countersign.rbac.access_review import AccessReviewClient
from countersign.rbac.assess import PostureContext


def extend_operator(context: OperatorContext, _: AdmissionCompiler) -> OperatorExtension:
    settings = context.settings

    def terms(snapshot: Snapshot) -> PostureContext:
        return PostureContext(
            settings.namespace,
            settings.profile,
            any(environment.mode is Mode.ENFORCE for environment in snapshot.environments.values()),
            frozenset(
                name
                for name, identity in snapshot.identities.items()
                if settings.policy_jail and is_covered_by_policy_jail(identity)
            ),
        )

    postures = PostureReconciler(
        context.state,
        context.rbac,
        AccessReviewClient(context.api),
        PostureOutputs(context.statuses, context.event_recorder, context.metrics),
        context.clock,
        terms,
    )
    context.watches.add_listener(get_collection_path("agentidentities"), lambda *_: postures.wake())
    return OperatorExtension(task=postures.run)
