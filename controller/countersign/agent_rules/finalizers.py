"""The agent rule that keeps a custom resource protected by its finalizer (api/finalizers.py).

Without the finalizer, or through a new owner, an agent could delete the object without approval.
"""

from typing import Final

from countersign.agent_rules.rule import (
    AgentRule,
    Finding,
    RuleContext,
    build_cel_variables_for_request,
)
from countersign.api.types import Mode
from countersign.decision.classify import Deletion, parse_deletion
from countersign.decision.coverage import add_protecting_finalizers, find_environments_for_deletion
from countersign.policies.objects import ResourceRule
from countersign.policies.webhooks.finalizers import match_evading_update

_DENIAL: Final = (
    "Agents may not remove this custom resource's finalizers, since deleting it would then need no approval. "
    "If you used kubectl replace, use kubectl apply, which keeps metadata.finalizers. Otherwise ask the person you work for to do it."
)


def _evaluate_update(context: RuleContext) -> Finding:
    """The rule `NewOwner` has already denied a new owner, whichever entry has sent the request."""
    request = context.request
    snapshot = context.snapshot
    evades = match_evading_update(snapshot.exempt_finalizers)
    if not evades.evaluate(build_cel_variables_for_request(request)):
        return None
    deletion = parse_deletion(request)
    if not isinstance(deletion, Deletion):
        return _DENIAL
    deletion = add_protecting_finalizers(deletion, request, context.who, snapshot)
    environments = find_environments_for_deletion(deletion, snapshot, context.who)
    is_enforced = any(environment.mode is Mode.ENFORCE for environment in environments)
    return _DENIAL if deletion.finalizers and is_enforced else None


FINALIZER_RULE: Final = AgentRule(
    "CustomFinalizer",
    [ResourceRule("*", ["*"], ["UPDATE"])],
    _DENIAL,
    match_evading_update(exempt=()),
    _evaluate_update,
)
