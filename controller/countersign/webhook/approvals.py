"""Validates a new Approval, so that its author reads the exact reason."""

from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest
from countersign.cache.views import Question
from countersign.decision import denial
from countersign.decision.decide import Permit, Withhold
from countersign.decision.quorum import check
from countersign.decision.request import Request
from countersign.decision.response import Answer, Reason
from countersign.decision.scale_to_zero import check_target
from countersign.decision.votes import ApprovalRefused
from countersign.kube.api import Clock
from countersign.kube.errors import UnableError
from countersign.webhook.annotations import saying, with_context
from countersign.webhook.dependencies import LOOK_SECONDS, Outside

_JUST: Final = 1.0
"""Seconds. A watch delivers an Approval within milliseconds."""


class JustSigned:
    """Memory may not have a new Approval yet.

    So the webhook looks live at these requests before it refuses the change again.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._signed: dict[str, float] = {}

    def add(self, request: str) -> None:
        now = self._clock.monotonic()
        self._signed = {name: at for name, at in self._signed.items() if now - at < _JUST} | {
            request: now
        }

    def __contains__(self, request: str) -> bool:
        return self._clock.monotonic() - self._signed.get(request, float("-inf")) < _JUST


class NewApprovals:
    def __init__(self, outside: Outside, just_signed: JustSigned) -> None:
        self._outside = outside
        self._just_signed = just_signed

    async def check(self, request: Request, approval: Approval, deadline: float) -> Answer:
        asked = Question(requests=(approval.change_request,))
        look = await self._outside.live.look(
            asked, timeout=self._outside.left(deadline, LOOK_SECONDS)
        )
        change_request = look.snapshot.requests.get(approval.change_request)
        said: dict[str, object] = {
            "changeRequest": approval.change_request,
            "verdict": approval.verdict.value,
        }
        try:
            vote = check(
                approval, change_request, request.user, look.snapshot, self._outside.clock.now()
            )
            if change_request is not None and approval.verdict is not ReviewerVerdict.REJECT:
                await self._check_target(change_request, deadline)
        except ApprovalRefused as refused:
            answer = denial.invalid((str(refused),), refused.fault, refused.signature)
            answer = with_context(request, look.snapshot, Withhold(Reason.INVALID), answer=answer)
            return saying(
                answer, {**said, "fault": refused.fault.value}, {"fault": refused.fault.value}
            )
        self._just_signed.add(approval.change_request)
        answer = with_context(request, look.snapshot, Permit(Reason.ACCEPTED))
        return saying(answer, {**said, "reviewers": [vote.reviewer]}, {"reviewer": vote.reviewer})

    async def _check_target(self, signed: ChangeRequest, deadline: float) -> None:
        """Raises ApprovalRefused if the target was changed after somebody had asked to delete
        it.
        """
        try:
            live = await self._outside.live.target(
                signed.target, timeout=self._outside.left(deadline, LOOK_SECONDS)
            )
        except UnableError:
            return  # the decision about the deletion compares it again
        check_target(signed, live)
