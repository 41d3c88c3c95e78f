"""Tells the history which requests it must leave to the decision.

The API server calls all validating webhooks at the same time, perhaps at different replicas. So the
history cannot see the answer of /validate or /rules, and works it out itself, without side effects.
"""

from dataclasses import replace
from typing import Final

from countersign.agent_rules.table import RULES
from countersign.api.protected_kinds import AUTOSCALERS
from countersign.decision.classify import (
    Deletion,
    Relabelling,
    Shrinking,
    Stopping,
    classify,
    gives_up_address,
    leaves_no_replica,
)
from countersign.decision.decide import Withhold
from countersign.decision.identify import BUILTIN_CONTROLLERS, Agent, Human
from countersign.decision.request import Operation, Request
from countersign.decision.response import Reason
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.kinds import is_custom
from countersign.kube.document import items, mapping, text
from countersign.kube.errors import CountersignError
from countersign.webhook.allows import BY_APPROVAL
from countersign.webhook.dependencies import Outside
from countersign.webhook.evaluate import Judge
from countersign.webhook.review import Review

_SECONDS: Final = 1.0  # of the two that the API server waits for the history
_IN_DOUBT: Final = (Reason.UNABLE, Reason.UNKNOWN)


class Foresight:
    def __init__(self, outside: Outside, judge: Judge, review: Review, *, secrets: bool) -> None:
        """`secrets`: whether the history records the contents of Secrets."""
        self._rows = [row for row in RULES if not (secrets and row.unkept)]
        self._outside = outside
        self._judge = judge
        self._review = review

    async def is_decided(self, request: Request) -> bool:
        """Whether we deny the request, or allow it by an approval and record it ourselves then.

        False in doubt: `undo` sees that an attempt was not stored, but cannot see a missing entry.
        """
        if request.user.username in BUILTIN_CONTROLLERS:
            return False
        try:
            return await self._by_validate(request) or (
                any(row.meets(request) for row in self._rows)
                and await self._ask(request, rules=True)
            )
        except CountersignError:
            return False

    async def _by_validate(self, request: Request) -> bool:
        snapshot = self._outside.state.snapshot()
        match classify(request):
            case Deletion() as change if _ends_object(request, snapshot):
                return await self._guarded(request, change, snapshot)
            case Relabelling() as change:
                return await self._guarded(request, change, snapshot)
            case Stopping() if _stops(request):
                return await self._ask(request)
            case Shrinking() if _may_drop_claims(request):
                return await self._ask(request)
            case _:
                return False

    async def _guarded(
        self, request: Request, change: Deletion | Relabelling, snapshot: Snapshot
    ) -> bool:
        """A repeated denial is answered from memory."""
        now = self._outside.clock.now()
        verdict = self._judge.judge(request, change, snapshot, now, {}).verdict
        if isinstance(verdict, Withhold) or verdict.request is not None:
            return True
        # Only a live read shows whose work it is, and whether it owns volumes.
        needs_read = verdict.reason is Reason.OWN_WORK or (
            request.operation is Operation.DELETE
            and is_custom(request.group)
            and isinstance(snapshot.directory.identify(request.user), Agent | Human)
            and (await self._outside.live.losses(change.target, timeout=_SECONDS)).owns_surely
        )
        return needs_read and await self._ask(request)

    async def _ask(self, request: Request, *, rules: bool = False) -> bool:
        answer = await self._review.rehearse(
            replace(request, dry_run=True),
            deadline=self._outside.clock.monotonic() + _SECONDS,
            rules=rules,
        )
        if answer.allowed:
            return answer.reason in BY_APPROVAL or answer.reason is Reason.DRY_RUN
        return answer.reason not in _IN_DOUBT


# `classify` relies on the API server to send only some updates (policies/webhooks/). The history
# gets all of them, so these functions repeat that choice.


def _ends_object(request: Request, snapshot: Snapshot) -> bool:
    if request.operation is Operation.DELETE or _stops(request):
        return True
    if gives_up_address(request):
        return bool(items(request.old_object, "status", "loadBalancer", "ingress"))
    before, after = (
        {text(owner, "uid") for owner in items(each, "metadata", "ownerReferences")}
        for each in (request.old_object, request.object)
    )
    return not after <= before and isinstance(snapshot.directory.identify(request.user), Human)


def _replicas(request: Request) -> tuple[int, int]:
    """Before and after. A Scale leaves zero out."""
    absent = 0 if request.subresource == "scale" else 1
    before, after = (
        mapping(each, "spec").get("replicas", absent)
        for each in (request.old_object, request.object)
    )
    return before, after


def _stops(request: Request) -> bool:
    return leaves_no_replica(request) and _replicas(request)[0] > 0


def _may_drop_claims(request: Request) -> bool:
    if request.subresource == "scale":
        before, after = _replicas(request)
        return after < before
    spec = mapping(request.object, "spec")
    if request.kind in AUTOSCALERS:
        is_changed = spec != mapping(request.old_object, "spec") or mapping(
            request.object, "metadata", "annotations"
        ) != mapping(request.old_object, "metadata", "annotations")
        return is_changed and text(spec, "scaleTargetRef", "kind") == "StatefulSet"
    return "Delete" in mapping(spec, "persistentVolumeClaimRetentionPolicy").values()
