"""Finds the rule that has something against an agent's request (agent_rules/table.py), and reads what the
rule must know.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace

from countersign.agent_rules import deployer_suspensions
from countersign.agent_rules.accounts import agent_of, home_of
from countersign.agent_rules.rule import Case, Finding, Lookup, Row, variables
from countersign.agent_rules.table import RULES
from countersign.api.deployers import Reference
from countersign.api.history import store_of
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Mode, Target
from countersign.cache.views import LiveLook, Question
from countersign.decision import denial
from countersign.decision.classify import Access
from countersign.decision.coverage import hold, listing
from countersign.decision.decide import Permit, Withhold
from countersign.decision.emergency import glass_is_broken
from countersign.decision.identify import Agent, Human
from countersign.decision.request import Request
from countersign.decision.response import Answer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.kube.errors import UnableError
from countersign.rbac.assess import user_of
from countersign.rbac.privileged_accounts import AT_LEAST
from countersign.rbac.privileged_cache import LiveStrengths
from countersign.webhook.annotations import saying, with_context

_UNREGISTERED = "This requires approval, and only a registered agent can request that. Ask the person you work for to register you with: kubectl countersign add agent"


@dataclass(frozen=True, slots=True)
class Signable:
    """The request passes if people have signed for it."""

    rule: str
    access: Access
    snapshot: Snapshot


def refused_at_once(request: Request, snapshot: Snapshot) -> Answer | None:
    """The refusal by a rule that needs nothing but the request."""
    if agent_of(request.user, snapshot) is None:
        return None
    row = next(
        (
            row
            for row in RULES
            if row.judge is None and row.meets(request) and _refuses(row, snapshot)
        ),
        None,
    )
    return _against(request, snapshot, row, row.says) if row else None


class Door:
    def __init__(
        self,
        live: LiveLook,
        strengths: LiveStrengths,
        clock: Clock,
        *,
        unkept: bool = False,
        namespace: str = "countersign",
    ) -> None:
        """`unkept`: whether the history leaves the contents of Secrets out. `namespace`: ours."""
        self._history = store_of(namespace)
        self._rows = [row for row in RULES if unkept or not row.unkept]
        self._clock = clock
        self._live = live
        self._strengths = strengths

    async def judge(self, request: Request, *, timeout: float) -> Answer | Signable:
        """Judge after a live look (invariant 6). Raises UnableError."""
        rows = [row for row in self._rows if row.meets(request)]
        try:
            async with asyncio.timeout(timeout):
                look = await self._live.look(
                    Question(namespace=home_of(request.user)), timeout=timeout
                )
                return await self._judge(request, rows, look.snapshot, timeout)
        except TimeoutError as error:
            raise UnableError("reading the ServiceAccount's permissions took too long.") from error

    async def _judge(
        self, request: Request, rows: Sequence[Row], snapshot: Snapshot, timeout: float
    ) -> Answer | Signable:
        if not rows:  # a newer operator may know more rules
            answer = denial.unknown(
                f"This version of Countersign has no rule for {request.operation} of {request.kind}. Retry."
            )
            return with_context(request, snapshot, Withhold(Reason.UNKNOWN), answer=answer)
        if not listing(request.namespace, snapshot):
            rows = [row for row in rows if not row.cloud]
        who = agent_of(request.user, snapshot)
        if who is None:
            return await self._of_others(
                request, next((row for row in rows if row.cloud), None), snapshot, timeout
            )
        if refused := refused_at_once(request, snapshot):
            return refused
        signable = None
        for row in rows:
            match await self._finding(row, request, who, snapshot, timeout):
                case str() as sentence:
                    return _against(request, snapshot, row, sentence)
                case Access() if not isinstance(snapshot.directory.identify(request.user), Agent):
                    return _against(request, snapshot, row, _UNREGISTERED)
                case Access() as access:
                    # The last counts: a cloud's role is graver.
                    signable = Signable(row.name, access, snapshot)
                case None:
                    continue
        return signable or with_context(request, snapshot, Permit(Reason.NOT_GUARDED))

    async def _of_others(
        self, request: Request, row: Row | None, snapshot: Snapshot, timeout: float
    ) -> Answer | Signable:
        """People are held by the environments that list a cloud account.

        Machines go on with what has passed.
        """
        who = snapshot.directory.identify(request.user)
        if row is None or row.judge is None or not isinstance(who, Human):
            return with_context(request, snapshot, Permit(Reason.NOT_GUARDED))
        case = await self._case(row, request, who, snapshot, timeout)
        # A missing pod may come at any moment, under any account.
        account = "" if row.reads and case.read is None else case.account
        held = hold(listing(request.namespace, snapshot, account), who, request.user)
        finding = row.judge(case) if held.environments else None
        if finding is None:
            permit = Permit(Reason.EXCEPTED if held.excepted else Reason.NOT_GUARDED, held.excepted)
        elif all(each.mode is Mode.AUDIT for each in held.environments):
            permit = Permit(Reason.AUDIT, held.environments)
        elif isinstance(finding, Access):
            return Signable(row.name, finding, snapshot)
        elif glass_is_broken(snapshot, self._clock.now()):
            permit = Permit(Reason.GLASS_BROKEN, held.environments)
        else:
            return _against(request, snapshot, row, finding)
        return with_context(request, snapshot, permit)

    async def _case(
        self, row: Row, request: Request, who: Agent | Human, snapshot: Snapshot, timeout: float
    ) -> Case:
        read = await self._live.target(row.reads(request), timeout=timeout) if row.reads else None
        return Case(
            request,
            who,
            snapshot,
            AT_LEAST,
            read,
            row.account.of(variables(request, read)) if row.account else "",
        )

    async def _finding(
        self, row: Row, request: Request, who: Agent, snapshot: Snapshot, timeout: float
    ) -> Finding:
        case = await self._case(row, request, who, snapshot, timeout)
        account = case.account
        if row.lookup is Lookup.SUSPENSION:
            return row.finding(await self._with_suspension(case, timeout))
        if row.lookup is Lookup.CONSUMERS:
            return await self._by_consumers(row, case, timeout)
        if row.judge is None or row.cloud or row.unkept or (row.account and not account):
            return row.finding(case)  # these need nobody's rights
        case = replace(case, strength=await self._strengths.of(snapshot))
        finding = row.finding(case)
        if (
            isinstance(finding, str)
            or not account
            or agent_of(user_of(request.namespace, account), snapshot)
        ):
            return finding
        return row.finding(
            replace(
                case,
                strength=await self._strengths.checked(case.strength, request.namespace, account),
            )
        )

    async def _with_suspension(self, case: Case, timeout: float) -> Case:
        async def is_recorded(name: str) -> bool:
            entry = Target("", "v1", "configmaps", name, self._history)
            try:
                return await self._live.target(entry, timeout=timeout) is not None
            except UnableError:  # as with the history off; people can still approve
                return False

        return replace(
            case,
            suspended_by_requester=await deployer_suspensions.is_own(case.request, is_recorded),
        )

    async def _by_consumers(self, row: Row, case: Case, timeout: float) -> Finding:
        request = case.request
        source = Reference(request.kind, request.namespace, request.target_name)
        consumers = await self._live.consumers(source, timeout=timeout)
        strength = await self._strengths.of(case.snapshot)
        case = replace(case, consumers=consumers, strength=strength)
        if isinstance(finding := row.finding(case), str):
            return finding
        for namespace, name in sorted(
            {(each.reference.namespace, each.account) for each in consumers}
        ):
            if not agent_of(user_of(namespace, name), case.snapshot):
                strength = await self._strengths.checked(strength, namespace, name)
        return row.finding(replace(case, strength=strength))


def _refuses(row: Row, snapshot: Snapshot) -> bool:
    return row.in_audit or any(each.mode is Mode.ENFORCE for each in snapshot.environments.values())


def _against(request: Request, snapshot: Snapshot, row: Row, sentence: str) -> Answer:
    """A refusal. While all environments are in Audit mode, most rules only warn."""
    if _refuses(row, snapshot):
        within = "" if request.kind == NAMESPACES else request.namespace
        resource = request.resource + ("/token" if request.subresource == "token" else "")
        target = Target(request.group, request.version, resource, request.target_name, within)
        case = denial.Case(
            snapshot.directory.identify(request.user),
            request.operation,
            target,
            snapshot.cluster.name,
        )
        answer = with_context(
            request, snapshot, Withhold(Reason.FORBIDDEN), answer=denial.forbidden(case, sentence)
        )
    else:
        trying = tuple(snapshot.environments.values())
        answer = with_context(
            request,
            snapshot,
            Permit(Reason.AUDIT if trying else Reason.NOT_HELD, trying),
            (sentence,),
        )
    return by_rule(answer, row.name)


def by_rule(answer: Answer, rule: str) -> Answer:
    return saying(answer, {"rule": rule}, {"rule": rule})
