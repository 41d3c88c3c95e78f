"""Sends requests to one replica and compares its answers with the oracle."""

import logging
from collections import Counter
from collections.abc import Callable
from typing import Final

from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from tests.fuzz import choices
from tests.fuzz.oracle import Oracle
from tests.support.kinds import GROUP, Json
from tests.support.objects import MINUTE
from tests.support.replicas import WebhookReplica, WebhookScenario
from tests.support.world import InMemoryCluster

COOL_OFF, TTL = 20 * MINUTE, 120 * MINUTE
GROUND: Final = {
    Reason.NOT_HELD: "not held",
    Reason.EXCEPTED: "excepted",
    Reason.OWN_WORK: "own work",
    Reason.AUDIT: "audit",
    Reason.APPROVED: "approved",
    Reason.CONFIRMED: "confirmed",
    Reason.COVERED: "covered",
    Reason.HAS_ACCESS: "access",
    Reason.GLASS_BROKEN: "glass",
}
EXCUSES: Final = ("is not in the webhook's cache yet", "changing the same change request")

seen: Counter[str] = Counter()
"""How often each answer was given in this process. A fuzzer that never gets an allow has proved
nothing.
"""


class ErrorLogCollector(logging.Handler):
    """Collects logged errors, because an internal error in a decision yields a denial and appears
    only in the log.
    """

    def __init__(self) -> None:
        super().__init__(logging.ERROR)
        self.heard: list[logging.LogRecord] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.heard.append(record)


class ReviewStateMachine(RuleBasedStateMachine):
    """One cluster with two replicas. `healthy` has an up-to-date cache. `late` has a lagging cache,
    and its clock may be skewed.
    """

    def __init__(self) -> None:
        super().__init__()
        self.alarm = ErrorLogCollector()
        logging.getLogger("countersign").addHandler(self.alarm)

    def teardown(self) -> None:
        logging.getLogger("countersign").removeHandler(self.alarm)

    @initialize()
    def begin(self) -> None:
        self.story = WebhookScenario()
        self.world: InMemoryCluster = self.story.world
        self.oracle = Oracle(self.world)
        choices.populate_cluster(self.story)
        for identity in self.world.list_objects("agentidentities"):
            # Otherwise they would be newer than every request once the clock is set back.
            self.world.update(
                "agentidentities",
                identity["metadata"]["name"],
                lambda each: each["metadata"].update(creationTimestamp="2020-01-01T00:00:00Z"),
            )
        self.restart()

    @rule()
    def restart(self) -> None:
        """Restarts both replicas, which clears their in-memory state."""
        self.healthy, self.late = (self.new_replica() for _ in range(2))

    # ── sending requests ──

    def ask(
        self,
        request: Request,
        replica: WebhookReplica,
        *,
        meanwhile: Callable[[], None] | None = None,
    ) -> AdmissionAnswer:
        now = replica.clock.now()
        grounds = self.oracle.grounds(request, now)
        views = self.views(replica)
        if meanwhile is not None:
            once = [meanwhile]
            replica.live.meanwhile = lambda _: once.pop()() if once else None
        before = len(self.world.list_objects("changerequests"))
        answer = replica.ask(request)
        written = len(self.world.list_objects("changerequests")) - before
        assert written <= (0 if request.dry_run or answer.allowed else 1), (
            "it writes more than it needs"
        )
        replica.live.meanwhile = lambda _: None
        views += self.views(replica)
        self.oracle.note_requests(request, views)
        if meanwhile is not None:
            # A change during the live read may or may not count. Anything that existed before the
            # review arrived must count.
            grounds |= self.oracle.grounds(request, replica.clock.now())
        self.judge(request, answer, grounds, replica, disturbed=meanwhile is not None)
        return answer

    def judge(
        self,
        request: Request,
        answer: AdmissionAnswer,
        grounds: set[str],
        replica: WebhookReplica,
        *,
        disturbed: bool,
    ) -> None:
        seen[answer.reason.value] += 1
        assert not self.alarm.heard, self.alarm.heard[0].getMessage() + str(
            self.alarm.heard[0].exc_info
        )
        told = f"{request.operation} {request.resource} {request.namespace}/{request.name} by {request.user.username}: {answer.message or answer.log_fields}"
        if answer.allowed:
            needed = {GROUND.get(answer.reason)}
            # A harmless change to our custom resources may still require approval (see below), and
            # is then allowed by an approval or an exemption.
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
            # Our custom resources are excluded because the check is conservative: any change that
            # is not clearly harmless counts as weakening (docs/reference/decision-rules.md).
            assert not grounds, (
                f"refused ({answer.reason}) though there is a ground ({grounds}): {told}"
            )

    def views(self, replica: WebhookReplica) -> list[list[Json]]:
        return [
            [*replica.state.documents["agentidentities"].values()],
            self.world.list_objects("agentidentities"),
        ]

    def replica(self, late: bool) -> WebhookReplica:
        return self.late if late else self.healthy

    def new_replica(self) -> WebhookReplica:
        return self.story.add_replica(cool_off=COOL_OFF, request_ttl=TTL, max_open_requests=1000)
