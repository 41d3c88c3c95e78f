"""Writes a record to the decision log for each withdrawal of a change request.

No webhook sees a withdrawal. And a sponsor's can follow a final outcome, when it lifts the stop
after a rejection. So a condition of its own says which withdrawal has been logged.
"""

from typing import Final

from countersign.api.status import read_condition
from countersign.api.types import ChangeRequest
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Clock
from countersign.operator.reports import Condition, StatusReport, append_log_record
from countersign.operator.status import StatusWriter

_CONDITION: Final = "Withdrawn"


class WithdrawalLog:
    def __init__(self, log: DecisionLog, clock: Clock, statuses: StatusWriter) -> None:
        """`clock` is the node's, as in the webhook's records."""
        self._log = log
        self._clock = clock
        self._statuses = statuses

    async def record_new_withdrawal(self, request: ChangeRequest) -> None:
        """Raises ApiError."""
        if not request.withdrawn_by:
            return
        meta = request.meta
        message = f"{request.withdrawn_by} withdrew it."
        status = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
        if read_condition(status, _CONDITION).message == message:
            return
        # The record comes first, so that a crash in between repeats it, and does not lose it.
        withdrawal = {"changeRequest": meta.name, "by": request.withdrawn_by}
        append_log_record(self._log, self._clock, withdrawal=withdrawal)
        condition = Condition(_CONDITION, holds=True, reason=_CONDITION, message=message)
        await self._statuses.write_status(StatusReport("changerequests", meta, (condition,)))
