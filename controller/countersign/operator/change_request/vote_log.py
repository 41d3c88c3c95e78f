"""Writes a record to the decision log for each Approval that counts.

The webhook's record only shows that an Approval was submitted: Kubernetes may still fail to store
it, for example because its name is taken. And a rejection can be stored while no webhook runs.
"""

from collections import deque
from collections.abc import Iterable
from typing import Final

from countersign.api.outcomes import COUNTED
from countersign.api.types import Approval
from countersign.decision.quorum import ApprovalTally
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Clock
from countersign.operator.reports import append_log_record

_MAX_REMEMBERED: Final = 1000


class VoteLog:
    def __init__(self, log: DecisionLog, clock: Clock) -> None:
        """`clock` is the node's, as in the webhook's records.

        The API server's time has only whole seconds, and would date a vote before its submission.
        """
        self._log = log
        self._clock = clock
        # The UIDs of the Approvals that were logged last. Their status may not say `Counted` yet.
        self._logged: deque[str] = deque(maxlen=_MAX_REMEMBERED)

    def record_new_votes(self, approvals: Iterable[Approval], tally: ApprovalTally) -> None:
        """Call this before writing their status, so that a crash in between loses no record."""
        approving = {vote.approval for vote in tally.approvals_and_self_confirmation}
        for approval in approvals:
            counts = approval is tally.rejection or approval.meta.name in approving
            if not counts or approval.counted or approval.meta.uid in self._logged:
                continue
            self._logged.append(approval.meta.uid)
            # A plugin that does not know the reason `Counted` recognises a vote by `verdict`.
            # Without that field, its `report` would count this record as a change.
            append_log_record(
                self._log,
                self._clock,
                reason=COUNTED,
                verdict=approval.verdict.value,
                changeRequest=approval.change_request,
                reviewers=[approval.reviewer],
                approvals=[approval.meta.name],
            )
