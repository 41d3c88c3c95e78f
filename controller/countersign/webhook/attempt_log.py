"""Writes a record into the decision log for agents' writes on which Countersign decides nothing.

The history and the labelling webhook see a write before the API server stores it, and another
webhook may still deny it. So the record says that the write was attempted, not that it was allowed.
"""

import logging
from contextlib import suppress
from typing import Final

from countersign.api.history import UNSEEN_GROUPS
from countersign.cache.views import State
from countersign.decision.identify import Agent
from countersign.decision.labels import account_among_agents
from countersign.decision.request import Request
from countersign.decision_log.record import DecisionLog, attempt
from countersign.kube.api import Clock
from countersign.kube.errors import UnableError

_log: Final = logging.getLogger(__name__)


class AttemptLog:
    """`history`: whether the history is switched on."""

    def __init__(
        self, state: State, clock: Clock, log: DecisionLog, *, namespace: str, history: bool
    ) -> None:
        self._state = state
        self._clock = clock
        self._log = log
        self._namespace = namespace
        self._history = history

    def record(self, request: Request) -> None:
        """Record an agent's write. A failure does not stop it: ordinary work fails open."""
        agent = None
        # While the webhook cannot tell who asks, it records the write: the username tells later.
        with suppress(UnableError):
            snapshot = self._state.snapshot()
            who = snapshot.directory.identify(request.user)
            if isinstance(who, Agent):
                agent = who
            elif not account_among_agents(request.user, snapshot, self._namespace):
                return
        try:
            self._log.append(attempt(request, agent, now=self._clock.now()))
        except OSError as error:
            _log.error("recording the attempt in review %s failed: %s", request.uid, error)

    def record_unless_history_will(self, request: Request) -> None:
        """For the labelling webhook, which the API server calls before the history."""
        if not self._history or request.subresource or request.group in UNSEEN_GROUPS:
            self.record(request)
