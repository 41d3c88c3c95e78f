"""Asking one replica, and holding its answer against the oracle."""

import logging
from collections import Counter
from collections.abc import Callable
from typing import Final

from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from countersign.decision.request import Operation, Request
from countersign.decision.response import Answer, Reason
from tests.fuzz import choices
from tests.fuzz.oracle import Oracle
from tests.support.kinds import GROUP, Json
from tests.support.objects import MINUTE
from tests.support.replicas import Replica, Story
from tests.support.world import World

COOL_OFF, TTL = 20 * MINUTE, 120 * MINUTE
GROUND: Final = {
    Reason.NOT_HELD: "not held",
    Reason.EXCEPTED: "excepted",
    Reason.OWN_WORK: "own work",
    Reason.AUDIT: "audit",
    Reason.APPROVED: "approved",
    Reason.CONFIRMED: "confirmed",
    Reason.COVERED: "covered",
    Reason.GLASS_BROKEN: "glass",
}
EXCUSES: Final = ("is not in the webhook's cache yet", "changing the same change request")

seen: Counter[str] = Counter()
"""How often each answer was given in this process: a fuzzer that is never allowed anything has
shown nothing.
"""


class Alarm(logging.Handler):
    """An error inside a decision is answered with a refusal, and told to nobody but the log."""

    def __init__(self) -> None:
        super().__init__(logging.ERROR)
        self.heard: list[logging.LogRecord] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.heard.append(record)


class Asking(RuleBasedStateMachine):
    """One cluster. `healthy` is a replica that misses nothing, `late` one whose memory lags and
    whose clock may be off.
    """

    def __init__(self) -> None:
        super().__init__()
        self.alarm = Alarm()
        logging.getLogger("countersign").addHandler(self.alarm)

    def teardown(self) -> None:
        logging.getLogger("countersign").removeHandler(self.alarm)

    @initialize()
    def begin(self) -> None:
        self.story = Story()
        self.world: World = self.story.world
        self.oracle = Oracle(self.world)
        choices.furnish(self.story)
        self.restart()

    @rule()
    def restart(self) -> None:
        """Both replicas anew: what they remembered is gone."""
        self.healthy, self.late = (self.new_replica() for _ in range(2))

    # ── asking ──

    def ask(
        self, request: Request, replica: Replica, *, meanwhile: Callable[[], None] | None = None
    ) -> Answer:
        now = replica.clock.now()
        grounds = self.oracle.grounds(request, now)
        views = self.views(replica)
        if meanwhile is not None:
            once = [meanwhile]
            replica.live.meanwhile = lambda _: once.pop()() if once else None
        before = len(self.world.listed("changerequests"))
        answer = replica.ask(request)
        written = len(self.world.listed("changerequests")) - before
        assert written <= (0 if request.dry_run or answer.allowed else 1), (
            "it writes more than it needs"
        )
        replica.live.meanwhile = lambda _: None
        views += self.views(replica)
        self.oracle.note_requests(request, views)
        if meanwhile is not None:
            # What happens while we look may count or not; what was there before the review came
            # must.
            grounds |= self.oracle.grounds(request, replica.clock.now())
        self.judge(request, answer, grounds, replica, disturbed=meanwhile is not None)
        return answer

    def judge(
        self,
        request: Request,
        answer: Answer,
        grounds: set[str],
        replica: Replica,
        *,
        disturbed: bool,
    ) -> None:
        seen[answer.reason.value] += 1
        assert not self.alarm.heard, self.alarm.heard[0].getMessage() + str(
            self.alarm.heard[0].exc_info
        )
        told = f"{request.operation} {request.resource} {request.namespace}/{request.name} by {request.user.username}: {answer.message or answer.chain}"
        if answer.allowed:
            needed = {GROUND.get(answer.reason)}
            # Held though it need not be, as below, and let through by signatures or an exception.
            if request.group == GROUP:
                needed.add(GROUND[Reason.NOT_HELD])
            assert needed & grounds or answer.reason is Reason.NOT_GUARDED, (
                f"{answer.reason} without a ground ({grounds}): {told}"
            )
            if answer.reason is Reason.NOT_GUARDED:
                assert request.operation is Operation.UPDATE, told
                assert request.resource == "namespaces", told
            return
        if answer.reason is Reason.UNABLE:
            told_to = (
                replica.state.unable
                or replica.live.broken
                or replica.requests.broken
                or replica.requests.lost
            )
            assert told_to or any(excuse in answer.message for excuse in EXCUSES), (
                f"unable for no reason: {told}"
            )
        elif (
            replica is self.healthy
            and not disturbed
            and request.group != GROUP
            and answer.reason is not Reason.UNKNOWN
        ):
            # Of changes to settings more is held than need be: what is not plainly harmless counts
            # as taken away (docs/rules.md).
            assert not grounds, (
                f"refused ({answer.reason}) though there is a ground ({grounds}): {told}"
            )

    def views(self, replica: Replica) -> list[list[Json]]:
        return [
            [*replica.state.documents["agentidentities"].values()],
            self.world.listed("agentidentities"),
        ]

    def replica(self, late: bool) -> Replica:
        return self.late if late else self.healthy

    def new_replica(self) -> Replica:
        return self.story.replica(cool_off=COOL_OFF, request_ttl=TTL, max_open_requests=1000)
