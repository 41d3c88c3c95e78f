"""Decides again from a live read (step 3 of webhook/review.py).

What has to be read depends on the verdict, and the verdict on what was read: the live read may find
a round that the cache lacks, and then the round after that must be looked for too. So reading and
deciding alternate, until `build_live_query` asks for nothing that was not read.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from countersign.api.protected_kinds import ENVIRONMENTS, NAMESPACES, REVIEWERS
from countersign.api.types import Target
from countersign.cache.views import LiveReadQuery
from countersign.decision.classify import (
    AccessRequest,
    ConfigResourceWrite,
    Deletion,
    NamespaceRelabel,
    ProtectedChange,
)
from countersign.decision.decide import (
    DecisionFacts,
    find_latest_change_request,
    is_approved_everywhere,
    may_be_own_work,
)
from countersign.decision.identify import Machine
from countersign.decision.registration import do_new_reviewers_need_approval
from countersign.decision.response import Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import AllowVerdict
from countersign.kube.errors import CannotDecideError
from countersign.signatures.statement import Act, compute_act_digest
from countersign.webhook.admission import Admission
from countersign.webhook.evaluate import ChangeEvaluator, Evaluation

_MAX_LIVE_READS: Final = 4

CONTENDED: Final = "other requests are changing the same change request at this moment."


async def decide_live(
    admission: Admission, evaluator: ChangeEvaluator, change: ProtectedChange, query: LiveReadQuery
) -> Evaluation:
    """Read and decide, beginning with `query`.

    Raises CannotDecideError if a read fails, or if `_MAX_LIVE_READS` are not enough.
    """
    for _ in range(_MAX_LIVE_READS):
        live_read = await admission.read_live(query)
        now = admission.dependencies.clock.now()
        evaluation = evaluator.evaluate_change(
            admission.request, change, live_read.snapshot, now, live_read.losses
        )
        needed = build_live_query(evaluation)
        if query.is_superset_of(needed):
            return replace(evaluation, live_read=live_read)
        query = query.merge_with(needed)
    raise CannotDecideError(CONTENDED)


def build_live_query(evaluation: Evaluation) -> LiveReadQuery:
    """What must be read live before this verdict can be trusted.

    This includes the current and the next round of each act whose approval could allow the change.
    Only if the next round does not exist is the current one known to be the latest. The rounds of
    the namespace's deletion are read only if the snapshot has one of them. The rejection of any
    overlapping request would end an approval, so no rejection may be missed.

    If a cluster-scoped target owns data in several namespaces, their labels come from the cache.
    """
    facts = evaluation.facts
    snapshot = facts.snapshot
    target = facts.change.target
    checks_own_work = _must_check_own_work(evaluation)
    names = list(_list_round_names(facts.act, snapshot))
    losses = []
    if isinstance(facts.change, Deletion):
        losses.append(target)
    if act := facts.workload_deletion:
        names += _list_round_names(act, snapshot)
    if act := facts.namespace_deletion:
        namespace_request = find_latest_change_request(act.digest, snapshot)
        if namespace_request is not None:
            names += _list_round_names(act, snapshot)
            losses.append(namespace_request.target)
    may_use_approval = evaluation.verdict.change_request is not None
    return LiveReadQuery(
        requests=tuple(names),
        new_rejections=may_use_approval and bool(facts.reach.targets),
        namespace=_get_namespace_to_read(facts.change),
        requester=facts.who.username if isinstance(facts.who, Machine) else "",
        losses=tuple(losses),
        with_creators=checks_own_work,
        all_requests=_relies_on_open_registration(facts),
        volumes_of=target if evaluation.needs_retention else None,
        is_approved=evaluation.needs_retention and not evaluation.is_own_work,
        recreated=_list_target_and_namespace(facts) if checks_own_work else (),
    )


def _must_check_own_work(evaluation: Evaluation) -> bool:
    """Own work is decided for each environment, so even an approved change may rely on it."""
    facts = evaluation.facts
    verdict = evaluation.verdict
    if isinstance(verdict, AllowVerdict) and verdict.reason is Reason.GLASS_BROKEN:
        return False
    if facts.change.target.kind == NAMESPACES:
        # The check may list hundreds of kinds, so it is left out while the approvals suffice. If a
        # live read finds that they do not, its losses lack the creators, and prove nothing.
        return may_be_own_work(replace(facts, losses={})) and not is_approved_everywhere(facts)
    return isinstance(verdict, AllowVerdict) and may_be_own_work(facts)


def _list_round_names(act: Act, snapshot: Snapshot) -> Iterator[str]:
    """The name of the current round's change request, and those that the next round's may have."""
    next_round = 1
    current = find_latest_change_request(act.digest, snapshot)
    if current is not None:
        yield current.meta.name
        next_round = current.round + 1
    for name in act.list_request_names(next_round):
        yield name
        # Look at a later name only if another act's change request has taken this one.
        holder = snapshot.requests.get(name)
        if holder is None or compute_act_digest(holder) == act.digest:
            return


def _get_namespace_to_read(change: ProtectedChange) -> str:
    match change:
        case Deletion() if change.kind == NAMESPACES:
            return change.target.name
        case Deletion():
            return change.protecting_namespace
        case NamespaceRelabel():
            return change.target.name
        case AccessRequest():
            return change.target.namespace
        case ConfigResourceWrite() if change.kind == ENVIRONMENTS:
            return "kube-system"  # The cache lacks its labels that only a new selector uses.
        case ConfigResourceWrite():
            return ""


def _relies_on_open_registration(facts: DecisionFacts) -> bool:
    """Whether the change is to a Reviewer while new reviewers need no approval yet.

    Any approved change request may close registration, so all of them must then be read.
    """
    return (
        isinstance(facts.change, ConfigResourceWrite)
        and facts.change.kind == REVIEWERS
        and not do_new_reviewers_need_approval(facts.snapshot, facts.now)
    )


def _list_target_and_namespace(facts: DecisionFacts) -> tuple[Target, ...]:
    """The objects whose earlier deletions the live read looks for.

    If either was recreated after an approved deletion, the target may not count as own work.
    `OwnWorkCheck._replaces_deleted_object` has the rule. It takes the earlier deletions of other
    objects, such as the target's owner, from the cache.
    """
    target = facts.change.target
    if facts.namespace is None:
        return (target,)
    meta = facts.namespace.meta
    return (target, Target("", "v1", "namespaces", meta.name, uid=meta.uid))
