"""Reports each agent's open bypasses in the status of its AgentIdentity, a metric and Events
(docs/posture.md).

It runs after each change of identities or of their roles and bindings, and once a minute, since other
authorizers do not announce changes.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from countersign.api.names import GROUP, VERSION
from countersign.api.status import read_condition, write_bypasses
from countersign.api.types import AgentIdentity, Target
from countersign.cache.views import State
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError, Clock
from countersign.kube.errors import CountersignError
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, Notice, Report
from countersign.operator.status import StatusBoard
from countersign.rbac.access_review import ApiAccess
from countersign.rbac.agent_bindings import AgentsRbac
from countersign.rbac.assess import (
    BORROWED,
    Posture,
    PostureTerms,
    assess,
    bearers,
    questions,
)
from countersign.rbac.cache import RightsBook
from countersign.rbac.evaluate import Rbac, RbacRequest
from countersign.rbac.index import RbacView

_log = logging.getLogger(__name__)

PERIOD: Final = 60.0
APART: Final = 2.0  # seconds between a change and the round that assesses it
_AT_ONCE: Final = 8
_BEARERS: Final = 12
_AGAIN: Final = 100
"""Agents in a round about whom the authorizers are asked again, the longest ago first.

So a thousand agents do not keep the API server busy.
"""
_LONGEST: Final = 1000
_PLURAL: Final = "agentidentities"


@dataclass(frozen=True, slots=True)
class Told:
    """Where the findings go."""

    statuses: StatusBoard
    notices: ApiNotices
    meter: OperatorMetrics


@dataclass(frozen=True, slots=True)
class _Asked:
    """The authorizers' answers about one agent."""

    by_rbac: Posture
    """Its posture by RBAC alone at that time."""
    said: Mapping[RbacRequest, bool]
    at: float
    """Monotonic seconds."""
    twice: bool
    """Whether we asked again. Directly after a change of RBAC, their answers may be old."""


class Postures:
    def __init__(
        self,
        state: State,
        rights: RightsBook,
        access: ApiAccess,
        told: Told,
        clock: Clock,
        terms: Callable[[Snapshot], PostureTerms],
    ) -> None:
        self._state = state
        self._rights = rights
        self._access = access
        self._told = told
        self._clock = clock
        self._terms = terms
        self._woken = asyncio.Event()
        self._view = RbacView[AgentsRbac](rights, self.wake)
        self._asked: dict[str, _Asked] = {}
        self._assessed: dict[tuple[str, bool], tuple[object, Posture]] = {}
        self._shown: dict[str, Posture] = {}
        self._room = 0  # for agents to be asked about again in this round
        self._said: dict[tuple[str, frozenset[str], str, RbacRequest], bool] = {}  # in this round

    def wake(self) -> None:
        self._woken.set()

    async def run(self) -> None:
        """Run forever."""
        while True:
            self._woken.clear()
            try:
                await self.round()
            except CountersignError as error:
                _log.warning("Computing the agents' posture failed: %s", error)
            except Exception:  # noqa: BLE001  # the operator must outlive one bad object
                _log.exception("Computing the agents' posture failed")
            with suppress(TimeoutError):
                await asyncio.wait_for(self._woken.wait(), PERIOD - APART)
            # People create an agent first and its rights afterwards: without them, it would look
            # harmless.
            await asyncio.sleep(APART)

    async def round(self) -> None:
        """Assesses every agent once. Raises CountersignError."""
        snapshot = self._state.snapshot()
        identities = tuple(snapshot.identities.values())  # copy: agents may change during a round
        rbac = await self._rbac(identities)
        if rbac is None:
            await self._tell_unknown(identities)
            return
        terms = self._terms(snapshot)
        found: dict[str, Posture] = {}
        self._said.clear()
        self._room = _AGAIN
        for identity in sorted(identities, key=self._last_asked):
            posture = await self._posture(identity, rbac, terms)
            found[identity.meta.name] = posture
            if posture is not self._shown.get(identity.meta.name) and await self._tell(
                identity, posture
            ):
                self._shown[identity.meta.name] = posture
        for known in (self._asked, self._shown):
            for name in known.keys() - found.keys():
                del known[name]
        self._assessed = {key: value for key, value in self._assessed.items() if key[0] in found}
        self._told.meter.postures({name: posture.held for name, posture in found.items()})

    def _last_asked(self, identity: AgentIdentity) -> float:
        asked = self._asked.get(identity.meta.name)
        return asked.at if asked else 0.0

    async def _rbac(self, identities: Sequence[AgentIdentity]) -> Rbac | None:
        index = await self._view.index(
            {each.meta.name: each.subjects for each in identities},
            lambda roles, bindings: AgentsRbac(roles, bindings, identities),
        )
        return index.rbac() if index else None

    async def _posture(self, identity: AgentIdentity, rbac: Rbac, terms: PostureTerms) -> Posture:
        """The posture of one agent. If the authorizers do not answer, only RBAC counts."""
        name, now = identity.meta.name, self._clock.monotonic()
        by_rbac = await self._assess(identity, rbac, terms)
        asked = self._asked.get(name)
        known = asked is not None and asked.by_rbac == by_rbac
        is_due = (
            asked is not None
            and (not asked.twice or now - asked.at >= PERIOD - 1)
            and self._room > 0
        )
        if asked is None or not known or is_due:
            self._room -= 1
            self._shown.pop(name, None)  # written again if it differs: a conflict may have lost it
            try:
                said = await self._ask(bearers(identity, rbac)[:_BEARERS], questions(by_rbac))
            except ApiError as error:
                _log.warning("The authorizers could not be asked about %s: %s", name, error)
                return by_rbac
            asked = self._asked[name] = _Asked(by_rbac, said, now, twice=known)
            if not known:
                self.wake()
        return await self._assess(identity, rbac, terms, asked.said)

    async def _assess(
        self,
        identity: AgentIdentity,
        rbac: Rbac,
        terms: PostureTerms,
        said: Mapping[RbacRequest, bool] | None = None,
    ) -> Posture:
        """Computed only if something is new: it takes some milliseconds for each agent."""
        place, known = (identity.meta.name, said is None), (identity, rbac, terms, said)
        if place not in self._assessed or self._assessed[place][0] != known:
            self._assessed[place] = (
                known,
                await asyncio.to_thread(assess, identity, rbac, terms, said or {}),
            )
        return self._assessed[place][1]

    async def _ask(
        self, users: Sequence[UserInfo], wanted: Sequence[RbacRequest]
    ) -> Mapping[RbacRequest, bool]:
        """An agent is allowed what one of its users is allowed. Raises ApiError."""
        answers: dict[RbacRequest, bool] = {}
        for user in users:
            rest = [request for request in wanted if not answers.get(request)]
            for begin in range(0, len(rest), _AT_ONCE):
                part = rest[begin : begin + _AT_ONCE]
                said = await asyncio.gather(*(self._allowed(user, request) for request in part))
                answers.update(zip(part, said, strict=True))
        return answers

    async def _allowed(self, user: UserInfo, request: RbacRequest) -> bool:
        """Ask each question once in a round, since several agents have the same users, such as the
        anonymous one. Raises ApiError.
        """
        key = (user.username, user.groups, str(user.extra), request)
        if key not in self._said:
            self._said[key] = await self._access.allowed(user, request)
        return self._said[key]

    async def _tell(self, identity: AgentIdentity, posture: Posture) -> bool:
        """False if it could not be written."""
        condition = held(posture)
        status = self._told.statuses.current(_PLURAL, identity.meta.name, identity.meta.uid)
        before = read_condition(status, "Held").status
        fields = write_bypasses([opening.report for opening in posture.open])
        try:
            await self._told.statuses.report(Report(_PLURAL, identity.meta, (condition,), fields))
        except ApiError as error:
            _log.warning("The posture of %s could not be written: %s", identity.meta.name, error)
            return False
        if condition.holds is False and before != "False":
            _log.warning("Agent %s is not held: %s", identity.meta.name, condition.message)
            about = Target(GROUP, VERSION, _PLURAL, identity.meta.name, uid=identity.meta.uid)
            await self._told.notices.tell(
                Notice("AgentIdentity", about, "NotHeld", condition.message, warning=True)
            )
        return True

    async def _tell_unknown(self, identities: Iterable[AgentIdentity]) -> None:
        """Report that roles and bindings cannot be read.

        While they are still being listed, the previous findings stay.
        """
        if not self._rights.fault:
            return
        message = f"The operator cannot read roles and bindings, so it cannot tell whether this agent can bypass Countersign. Check the operator's RBAC permissions. The error: {self._rights.fault}"
        condition = Condition(
            "Held", holds=None, reason="RightsUnknown", message=message[:_LONGEST]
        )
        for identity in identities:
            await self._told.statuses.report(Report(_PLURAL, identity.meta, (condition,)))


def held(posture: Posture) -> Condition:
    if posture.worst is not None:
        return Condition(
            "Held",
            holds=False,
            reason=posture.worst.bypass.name,
            message=posture.worst.sentence[:_LONGEST],
        )
    if not posture.known:
        return Condition("Held", holds=None, reason="RightsOfPeople", message=BORROWED)
    if posture.open:
        names = ", ".join(opening.bypass.name for opening in posture.open)
        message = f"The agent cannot bypass Countersign directly. For its indirect bypasses ({names}) and their remedies, see status.bypasses."
        return Condition("Held", holds=True, reason="OnlyIndirect", message=message)
    return Condition(
        "Held",
        holds=True,
        reason="NoBypass",
        message="The agent's permissions allow no known bypass of Countersign.",
    )
