"""Reports each agent's open bypasses in the status of its AgentIdentity, a metric and Events.

It runs after each change of identities or of their roles and bindings. Other authorizers do not
announce changes, so it also asks them about a few agents each minute.
See docs/security/check-for-bypasses.md.

The status has the condition `Held`. It is True if the agent cannot bypass Countersign directly.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import batched
from typing import Final

from countersign.api.names import GROUP, VERSION
from countersign.api.status import build_bypass_status_fields, read_condition
from countersign.api.types import AgentIdentity, Target
from countersign.cache.views import CachedState
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError, Clock
from countersign.kube.errors import CountersignError
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, KubernetesEvent, StatusReport
from countersign.operator.status import StatusWriter
from countersign.rbac.access_review import AccessReviewClient
from countersign.rbac.agent_bindings import AgentRbacIndex
from countersign.rbac.assess import (
    Posture,
    PostureContext,
    find_bypasses_open_to_agent,
    list_subject_access_reviews_to_send,
    list_users_agent_can_act_as,
)
from countersign.rbac.cache import RbacCache
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.rbac.index import RbacIndexCache

_log = logging.getLogger(__name__)

PERIOD: Final = 60.0
# seconds to wait after a change before the agents' permissions are assessed again
DEBOUNCE: Final = 2.0
_MAX_CONCURRENT_REVIEWS: Final = 8
_MAX_USERS_PER_AGENT: Final = 12
_ROUTINE_REVIEWS_PER_PERIOD: Final = 30
"""The average number of SubjectAccessReviews for agents whose RBAC permissions have not changed.

The least recently checked come first. So the cost at rest does not grow with the number of agents.
"""
_MAX_MESSAGE_LENGTH: Final = 1000
_PLURAL: Final = "agentidentities"


@dataclass(frozen=True, slots=True)
class PostureOutputs:
    """Where the posture is reported: the AgentIdentity's status, Events and metrics."""

    statuses: StatusWriter
    event_recorder: ApiEventRecorder
    metrics: OperatorMetrics


@dataclass(frozen=True, slots=True)
class _AccessReviewResults:
    """The results of the SubjectAccessReviews for one agent."""

    rbac_posture: Posture
    """The agent's posture according to RBAC alone, at the time of the reviews."""
    answers: Mapping[RbacRequest, bool]
    checked_at: float
    """Monotonic seconds."""
    rechecked: bool
    """Whether the reviews were repeated.

    Right after an RBAC change, the authorizers' answers may be stale.
    """


class PostureReconciler:
    def __init__(
        self,
        state: CachedState,
        rbac_cache: RbacCache,
        access: AccessReviewClient,
        outputs: PostureOutputs,
        clock: Clock,
        build_context: Callable[[Snapshot], PostureContext],
    ) -> None:
        self._state = state
        self._rbac_cache = rbac_cache
        self._access = access
        self._outputs = outputs
        self._clock = clock
        self._build_context = build_context
        self._woken = asyncio.Event()
        self._view = RbacIndexCache[AgentRbacIndex](rbac_cache, self.wake)
        self._review_results: dict[str, _AccessReviewResults] = {}
        self._assessed: dict[tuple[str, bool], tuple[object, Posture]] = {}
        self._reported: dict[str, Posture] = {}
        self._period_began = clock.monotonic()
        # How many routine reviews may still be sent. An agent's check is never cut short, so this
        # can become negative, which the next periods make up for.
        self._routine_budget = 0
        # SubjectAccessReview results, cached for one reconcile
        self._answers: dict[tuple[str, frozenset[str], str, RbacRequest], bool] = {}

    def wake(self) -> None:
        self._woken.set()

    async def run(self) -> None:
        """Run forever."""
        while True:
            self._woken.clear()
            try:
                await self.reconcile()
            except CountersignError as error:
                _log.warning("Computing the agents' posture failed: %s", error)
            except Exception:  # noqa: BLE001  # one malformed object must not crash the operator
                _log.exception("Computing the agents' posture failed")
            with suppress(TimeoutError):
                await asyncio.wait_for(self._woken.wait(), PERIOD - DEBOUNCE)
            # Wait a moment: people create an agent first and its RoleBindings afterwards, and
            # without them it would look harmless.
            await asyncio.sleep(DEBOUNCE)

    async def reconcile(self) -> None:
        """Assesses every agent once. Raises CountersignError."""
        snapshot = self._state.snapshot()
        # a copy, since AgentIdentities may change during the pass
        identities = tuple(snapshot.identities.values())
        rbac = await self._get_agent_rbac(identities)
        if rbac is None:
            await self._report_rbac_is_unreadable(identities)
            return
        terms = self._build_context(snapshot)
        found: dict[str, Posture] = {}
        self._answers.clear()
        self._begin_period_if_due()
        for identity in sorted(identities, key=self._get_last_check_time):
            posture = await self._assess_agent_for_bypasses(identity, rbac, terms)
            found[identity.meta.name] = posture
            if posture is not self._reported.get(
                identity.meta.name
            ) and await self._write_assessment_to_agent_status(identity, posture):
                self._reported[identity.meta.name] = posture
        for known in (self._review_results, self._reported):
            for name in known.keys() - found.keys():
                del known[name]
        self._assessed = {key: value for key, value in self._assessed.items() if key[0] in found}
        self._outputs.metrics.set_agents_without_bypass(
            {name: posture.has_no_direct_bypass for name, posture in found.items()}
        )

    def _begin_period_if_due(self) -> None:
        now = self._clock.monotonic()
        if now - self._period_began >= PERIOD - 1:
            self._period_began = now
            self._routine_budget = min(self._routine_budget, 0) + _ROUTINE_REVIEWS_PER_PERIOD
            self._reported.clear()  # So a status is written again if a write conflict has lost it.

    def _get_last_check_time(self, identity: AgentIdentity) -> float:
        asked = self._review_results.get(identity.meta.name)
        return asked.checked_at if asked else 0.0

    async def _get_agent_rbac(self, identities: Sequence[AgentIdentity]) -> Rbac | None:
        index = await self._view.get_index(
            {each.meta.name: each.subjects for each in identities},
            lambda roles, bindings: AgentRbacIndex(roles, bindings, identities),
        )
        return index.get_agent_roles_and_bindings() if index else None

    async def _assess_agent_for_bypasses(
        self, identity: AgentIdentity, rbac: Rbac, posture_context: PostureContext
    ) -> Posture:
        """The posture of one agent. If the authorizers do not answer, only RBAC counts."""
        name, now = identity.meta.name, self._clock.monotonic()
        by_rbac = await self._assess_agent_if_inputs_changed(identity, rbac, posture_context)
        asked = self._review_results.get(name)
        # Send the SubjectAccessReviews if RBAC has changed what the agent may do (`not known`).
        # Repeat them in the next pass, since the first answers may be stale, and then as routine.
        known = asked is not None and asked.rbac_posture == by_rbac
        is_routine = asked is not None and known and asked.rechecked
        is_due = (
            self._routine_budget > 0 and self._get_last_check_time(identity) < self._period_began
        )
        if asked is None or not is_routine or is_due:
            sent_before = len(self._answers)
            try:
                answers = await self._run_access_reviews(
                    list_users_agent_can_act_as(identity, rbac)[:_MAX_USERS_PER_AGENT],
                    list_subject_access_reviews_to_send(by_rbac),
                )
            except ApiError as error:
                _log.warning("The authorizers could not be asked about %s: %s", name, error)
                return by_rbac
            if is_routine:
                self._routine_budget -= len(self._answers) - sent_before
            asked = self._review_results[name] = _AccessReviewResults(
                by_rbac, answers, now, rechecked=known
            )
            if not known:
                self.wake()
        return await self._assess_agent_if_inputs_changed(
            identity, rbac, posture_context, asked.answers
        )

    async def _assess_agent_if_inputs_changed(
        self,
        identity: AgentIdentity,
        rbac: Rbac,
        posture_context: PostureContext,
        answers: Mapping[RbacRequest, bool] | None = None,
    ) -> Posture:
        """Returns the agent's posture, and computes it again only if an input changed.

        Computing it takes some milliseconds for each agent.
        """
        place, known = (
            (identity.meta.name, answers is None),
            (identity, rbac, posture_context, answers),
        )
        if place not in self._assessed or self._assessed[place][0] != known:
            self._assessed[place] = (
                known,
                await asyncio.to_thread(
                    find_bypasses_open_to_agent, identity, rbac, posture_context, answers or {}
                ),
            )
        return self._assessed[place][1]

    async def _run_access_reviews(
        self, users: Sequence[UserInfo], requests: Sequence[RbacRequest]
    ) -> Mapping[RbacRequest, bool]:
        """Sends the SubjectAccessReviews, and returns whether the agent is allowed each request.

        The agent is allowed a request if any of its users is. Raises ApiError.
        """
        answers: dict[RbacRequest, bool] = {}
        for user in users:
            rest = [request for request in requests if not answers.get(request)]
            for part in batched(rest, _MAX_CONCURRENT_REVIEWS, strict=False):
                results = await asyncio.gather(
                    *(self._is_allowed(user, request) for request in part)
                )
                answers.update(zip(part, results, strict=True))
        return answers

    async def _is_allowed(self, user: UserInfo, request: RbacRequest) -> bool:
        """Returns whether the authorizers allow the user this request.

        Each SubjectAccessReview is sent only once in a pass, since several agents share users, such
        as the anonymous one. Raises ApiError.
        """
        key = (user.username, user.groups, str(user.extra), request)
        if key not in self._answers:
            self._answers[key] = await self._access.is_allowed(user, request)
        return self._answers[key]

    async def _write_assessment_to_agent_status(
        self, identity: AgentIdentity, bypass_assessment: Posture
    ) -> bool:
        """Write the posture to the AgentIdentity's status. Return False if the write failed."""
        condition = build_no_bypass_status_condition(bypass_assessment)
        status = self._outputs.statuses.get_cached_status(
            _PLURAL, identity.meta.name, identity.meta.uid
        )
        before = read_condition(status, "Held").status
        fields = build_bypass_status_fields([opening.report for opening in bypass_assessment.open])
        try:
            await self._outputs.statuses.write_status(
                StatusReport(_PLURAL, identity.meta, (condition,), fields)
            )
        except ApiError as error:
            _log.warning("The posture of %s could not be written: %s", identity.meta.name, error)
            return False
        if condition.holds is False and before != "False":
            _log.warning("Agent %s is not held: %s", identity.meta.name, condition.message)
            about = Target(GROUP, VERSION, _PLURAL, identity.meta.name, uid=identity.meta.uid)
            await self._outputs.event_recorder.record_event(
                KubernetesEvent("AgentIdentity", about, "NotHeld", condition.message, warning=True)
            )
        return True

    async def _report_rbac_is_unreadable(self, identities: Iterable[AgentIdentity]) -> None:
        """Report that roles and bindings cannot be read.

        While they are still being listed, the previous findings stay.
        """
        if not self._rbac_cache.watch_error:
            return
        message = f"The operator cannot read roles and bindings, so it cannot tell whether this agent can bypass Countersign. Check the operator's RBAC permissions. The error: {self._rbac_cache.watch_error}"
        condition = Condition(
            "Held", holds=None, reason="RightsUnknown", message=message[:_MAX_MESSAGE_LENGTH]
        )
        for identity in identities:
            await self._outputs.statuses.write_status(
                StatusReport(_PLURAL, identity.meta, (condition,))
            )


def build_no_bypass_status_condition(bypass_assessment: Posture) -> Condition:
    if bypass_assessment.worst_direct_bypass is not None:
        return Condition(
            "Held",
            holds=False,
            reason=bypass_assessment.worst_direct_bypass.bypass.name,
            message=bypass_assessment.worst_direct_bypass.description[:_MAX_MESSAGE_LENGTH],
        )
    if not bypass_assessment.is_conclusive:
        message = bypass_assessment.why_inconclusive
        if bypass_assessment.has_human_permissions:
            return Condition("Held", holds=None, reason="RightsOfPeople", message=message)
        return Condition("Held", holds=None, reason="GroupsUnknown", message=message)
    if bypass_assessment.open:
        names = ", ".join(opening.bypass.name for opening in bypass_assessment.open)
        message = f"The agent cannot bypass Countersign directly. For its indirect bypasses ({names}) and their remedies, see status.bypasses."
        return Condition("Held", holds=True, reason="OnlyIndirect", message=message)
    return Condition(
        "Held",
        holds=True,
        reason="NoBypass",
        message="The agent's permissions allow no known bypass of Countersign.",
    )
