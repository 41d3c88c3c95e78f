"""Reads what the agent rule `UnprotectedOwner` needs (agent_rules/owners.py)."""

from dataclasses import replace
from datetime import datetime

from countersign.agent_rules.owners import find_protecting_environments
from countersign.agent_rules.rule import RuleContext
from countersign.api.finalizers import list_protecting_finalizers
from countersign.api.protected_kinds import FOLLOWED_KINDS, may_have_dependents
from countersign.api.types import Change, Target
from countersign.cache.owners import is_ephemeral_owner
from countersign.cache.views import LiveReader, LiveReadQuery
from countersign.decision.classify import Deletion, parse_deletion
from countersign.decision.own_work import OwnWorkCheck
from countersign.decision.scale_to_zero import is_target_gone
from countersign.kube.document import get_string, get_string_map
from countersign.kube.errors import ForbiddenKindError
from countersign.kube.owner_references import list_owners
from countersign.kube.times import parse_optional_time


async def add_owners(
    live: LiveReader, context: RuleContext, now: datetime, timeout: float
) -> RuleContext:
    """Fills in `losses`, and `owners` if the object is protected. Raises CannotDecideError."""
    request = context.request
    stored = parse_deletion(request)
    if isinstance(stored, Deletion):  # An existing object may be protected for what it owns.
        context = replace(context, losses=await live.count_losses(stored.target, timeout=timeout))
    if not find_protecting_environments(context):
        return context
    owners = {}
    for reference in list_owners(request.object):
        if is_ephemeral_owner(reference):
            continue
        target = await live.resolve_owner(reference, request.namespace, timeout=timeout)
        if target and (owner := await _read_owner(live, target, context, now, timeout)):
            owners[reference] = owner
    return replace(context, owners=owners)


async def _read_owner(
    live: LiveReader, target: Target, context: RuleContext, now: datetime, timeout: float
) -> OwnWorkCheck | None:
    """Returns None if the owner is gone, or if nobody would look at its dependents."""
    if not may_have_dependents(target):
        return None
    query = LiveReadQuery(losses=(target,), with_creators=True)
    losses = (await live.read_live(query, timeout=timeout)).losses[target]
    # The operator finds only such owners (operator/protection/observed_owners.py).
    is_observed = losses.is_confirmed_owner or any(
        each.kind in FOLLOWED_KINDS for each in losses.workloads
    )
    try:
        document = await live.read_partial(target, timeout=timeout)
    except ForbiddenKindError:
        document = {"metadata": {"uid": target.uid}} if is_observed else None
    if is_target_gone(target, document):
        return None
    snapshot = context.snapshot
    deletion = Deletion(
        target,
        Change(),
        get_string_map(document, "metadata", "labels"),
        get_string_map(document, "metadata", "annotations"),
        target.namespace,
        finalizers=list_protecting_finalizers(target.kind, document, snapshot.exempt_finalizers),
    )
    created = parse_optional_time(get_string(document, "metadata", "creationTimestamp"))
    counted = losses if is_observed else None
    return OwnWorkCheck(deletion, created, context.who, now, counted, snapshot)
