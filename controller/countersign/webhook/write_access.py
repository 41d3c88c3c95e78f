"""Denies an agent's write in a namespace to which it lacks access (decision/write_access.py).

The API server calls its webhooks in parallel, and shows only the first denial. So /validate, /rules
and /history begin with the same check as /access: all give one answer, and open one change request.

Only /access allows a write because of access, and only after a live read. If the cache shows access,
the others go on to their own checks and copies at once, as they do in any other namespace.
"""

from dataclasses import replace

from countersign.cache.shared_reads import SharedLiveReads
from countersign.decision.classify import is_scale_to_zero
from countersign.decision.coverage import find_environments_for_write_access
from countersign.decision.request import Operation
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import AllowVerdict
from countersign.decision.write_access import build_write_access, is_write_in_namespace
from countersign.webhook.admission import Admission
from countersign.webhook.allows import BY_APPROVAL
from countersign.webhook.annotations import build_allow
from countersign.webhook.decider import ChangeDecider
from countersign.webhook.evaluate import Evaluation, ProtectedRequest


class WriteAccessCheck:
    """Checks that an agent has write access where `agentWrites` requires it.

    Its methods raise CountersignError.
    """

    def __init__(self, decider: ChangeDecider, shared_reads: SharedLiveReads) -> None:
        self._decider = decider
        self._shared_reads = shared_reads

    async def answer(self, admission: Admission) -> AdmissionAnswer:
        """The answer of /access."""
        snapshot = admission.dependencies.state.snapshot()
        if not is_write_in_namespace(admission.request):
            return build_allow(admission.request, snapshot, AllowVerdict(Reason.NOT_GUARDED))
        admission = replace(admission, shared_reads=self._shared_reads)
        access = await self._evaluate_access(admission, snapshot, confirms_allow=True)
        if not access.is_allowed and (deletion := await self._find_approvable_deletion(admission)):
            answer = await self._decider.answer(admission, deletion)
            if not answer.allowed or answer.reason in BY_APPROVAL:
                return answer
        return await self._decider.build_answer(admission, access)

    async def find_denial(
        self, admission: Admission, *, confirms_allow: bool = False
    ) -> AdmissionAnswer | None:
        """Returns the denial for lack of access, or None if the calling endpoint can go on.

        With `confirms_allow`, access that the cache shows is verified by a live read.
        """
        request = admission.request
        snapshot = admission.dependencies.state.snapshot()
        if not is_write_in_namespace(request) or request.namespace not in snapshot.namespaces:
            return None
        who = snapshot.identify(request.user)
        if not find_environments_for_write_access(request.namespace, who, snapshot):
            return None
        admission = replace(admission, shared_reads=self._shared_reads)
        access = await self._evaluate_access(admission, snapshot, confirms_allow=confirms_allow)
        if access.is_allowed or await self._find_approvable_deletion(admission):
            return None
        answer = await self._decider.build_answer(admission, access)
        return None if answer.allowed else answer

    async def _evaluate_access(
        self, admission: Admission, snapshot: Snapshot, *, confirms_allow: bool
    ) -> Evaluation:
        change = build_write_access(admission.request, snapshot)
        access = await self._decider.decide_from_cache(admission, change, snapshot)
        if (access.is_allowed and confirms_allow) or self._decider.may_have_new_approval(access):
            return await self._decider.decide_again(admission, access)
        return access

    async def _find_approvable_deletion(self, admission: Admission) -> ProtectedRequest | None:
        """The request as a deletion, if it needs or has an approval of its own. That is enough.

        Of the updates, only the subresource `scale` counts. Any other could also change what its
        reviewers never saw.
        """
        request = admission.request
        is_scale = request.subresource == "scale" and is_scale_to_zero(request)
        if request.operation is not Operation.DELETE and not is_scale:
            return None
        preview = await self._decider.preview(admission)
        if preview is None:
            return None
        deletion, evaluation = preview
        if evaluation.is_own_work:  # Only a live read shows whose objects go with it.
            admission = replace(admission, request=deletion.request)
            evaluation = await self._decider.decide_again(admission, evaluation)
        if evaluation.is_allowed and evaluation.verdict.reason not in BY_APPROVAL:
            return None
        return deletion
