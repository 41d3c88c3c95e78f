"""Records in the decision log those writes by agents that need no decision from Countersign.

The history webhook and the labelling webhook see a write before the API server stores it, and
another webhook may still deny it. So the record says that the write was attempted, not that it was
allowed.
"""

import logging
from contextlib import suppress
from typing import Final

from countersign.api.history import UNSEEN_GROUPS
from countersign.cache.views import CachedState
from countersign.decision.identify import Agent
from countersign.decision.request import Request
from countersign.decision_log.record import DecisionLog, build_record_of_undecided_write
from countersign.kube.api import Clock
from countersign.kube.errors import CannotDecideError

_log: Final = logging.getLogger(__name__)


class AttemptLog:
    def __init__(self, state: CachedState, clock: Clock, log: DecisionLog) -> None:
        self._state = state
        self._clock = clock
        self._log = log

    def log_attempted_agent_write(self, request: Request) -> None:
        """Records an agent's write.

        A logging failure does not block the write, since ordinary work fails open.
        """
        agent = None
        # If the webhook cannot identify the requester now, it records the write anyway. The
        # username shows later who it was.
        with suppress(CannotDecideError):
            who = self._state.snapshot().identify(request.user)
            if not isinstance(who, Agent):
                return
            agent = who
        try:
            self._log.append(build_record_of_undecided_write(request, agent, now=self._clock.now()))
        except OSError as error:
            _log.error("recording the attempt in review %s failed: %s", request.uid, error)

    def log_write_unless_history_will(self, request: Request) -> None:
        """Records the write unless the history webhook will.

        This is for the labelling webhook, which the API server calls first.
        """
        if request.subresource or request.group in UNSEEN_GROUPS:
            self.log_attempted_agent_write(request)
