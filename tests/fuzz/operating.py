"""The real reconciler of change requests in the random scenarios, and what must hold once it has
caught up. It runs only when a rule says so, and is down in between.
"""

from collections import Counter
from collections.abc import Callable
from typing import Final

from hypothesis import strategies as st
from hypothesis.stateful import invariant, rule

from countersign.decision.request import Request
from countersign.decision.response import Reason
from tests.fuzz import choices
from tests.fuzz.asking import COOL_OFF
from tests.fuzz.choices import get_signing_key
from tests.fuzz.oracle import get_outcome, may_wait_again
from tests.fuzz.signing import ApprovalStateMachine
from tests.support.kinds import OURS, Json
from tests.support.objects import MINUTE
from tests.support.operator import OperatorHarness
from tests.support.replicas import get_change_request_name

OPEN: Final = ("Pending", "Approved")
STAND_BY: Final = ("grace", "heidi", "ivan", "judy")
"""Enough reviewers for the strictest rules in choices.py."""
MAX_RETRIES: Final = 4

reached: Counter[str] = Counter()
"""How often this process saw each status, and where following the advice led."""


class OperatorStateMachine(ApprovalStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.operator: OperatorHarness | None = None
        self.ended: dict[str, str] = {}
        """The final outcome of each ChangeRequest that has had one, by its UID."""

    def start_operator(self) -> OperatorHarness:
        if self.operator is None:
            self.operator = OperatorHarness(self.world, history=False, cool_off=COOL_OFF)
        return self.operator

    @rule()
    def stop_operator(self) -> None:
        self.operator = None

    @rule(kind=st.sampled_from([*OURS, "namespaces"]))
    def let_operator_lag(self, kind: str) -> None:
        self.start_operator().memory.freeze(kind)

    @rule()
    def reconcile(self) -> None:
        """Runs the reconciler once, with whatever its cache holds."""
        operator = self.start_operator()
        operator.watches.deliver_pending_events()
        operator.reconcile_once(operator.lifecycle, operator.memory.snapshot())
        self.what_has_ended_stays_ended()

    @rule()
    def catch_up(self) -> None:
        """Gives the operator a current cache, and a minute to look at every request again."""
        self.start_operator().memory.thaw()
        self.world.now += MINUTE
        self.reconcile()
        for request in self.requests():
            reached[f"status {get_outcome(request)}"] += 1
            if get_outcome(request) in OPEN:
                why = self.oracle.explain_why_it_must_have_ended(request)
                assert not why, f"{request['metadata']['name']} is open, although {why}"

    @invariant()
    def what_has_ended_stays_ended(self) -> None:
        for request in self.requests():
            uid = request["metadata"]["uid"]
            outcome = get_outcome(request)
            assert self.ended.get(uid, outcome) == outcome, (
                f"no longer {self.ended[uid]}: {request}"
            )
            if outcome not in OPEN and not may_wait_again(request):
                self.ended[uid] = outcome

    def follow_the_advice(self, build_request: Callable[[], Request | None]) -> None:
        """Does what the denials and the status say, with enough reviewers at hand.

        The change must be allowed in the end, unless a denial says that no approval can help.
        """
        # After the clock was set back, a new agent's requests end until it has caught up.
        for identity in self.world.list_objects("agentidentities"):
            created = choices.parse_timestamp(identity["metadata"]["creationTimestamp"])
            self.world.now = max(self.world.now, created)
        for name in STAND_BY:
            key = {"name": "hard", "publicKey": get_signing_key(f"{name}-hard").public_key.strip()}
            self.story.add_reviewer(name, keys=[key], teams=["sre", "data"])
        self._retry_until_allowed(build_request)
        for name in STAND_BY:
            self.world.delete("reviewers", name)

    def _retry_until_allowed(self, build_request: Callable[[], Request | None]) -> None:
        told = []
        for _ in range(MAX_RETRIES):
            self.catch_up()
            request = build_request()
            if request is None:
                return
            answer = self.ask(request, self.healthy)
            told.append(answer.message)
            if answer.reason is Reason.REJECTED:
                self.world.now += COOL_OFF
            elif answer.reason is Reason.PENDING:
                self._collect_approvals(get_change_request_name(answer), answer.message)
            else:
                reached[f"advice led to {answer.reason.value}"] += 1
                return
        raise AssertionError(f"the advice leads nowhere: {told}")

    def _collect_approvals(self, name: str, denial: str) -> None:
        """Asks the reviewers whom the status names, one by one, as long as it says Pending."""
        self.reconcile()  # The request may be new.
        request = self._get_request(name)
        assert get_outcome(request) == "Pending", f"{denial}\nBut: {request['status']['message']}"
        while get_outcome(request) == "Pending":
            asked = request["status"]["remainingReviewers"]
            if not any(self._approve_with_any_key(request, person) for person in asked):
                return  # Each was told why not. The next denial must then advise something else.
            self.reconcile()
            request = self._get_request(name)

    def _approve_with_any_key(self, request: Json, person: str) -> bool:
        return any(
            self.submit(request, person, key, "Approve", self.healthy)
            for key in reversed(choices.KEYS)  # The hardware key counts everywhere.
        )

    def _get_request(self, name: str) -> Json:
        request = self.world.get("changerequests", name)
        assert request is not None
        return request
