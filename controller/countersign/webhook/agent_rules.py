"""Answers a request that matches agent rules (agent_rules/table.py).

Each matching rule allows the request, denies it, or turns it into a protected change that reviewers
can approve. One denial is enough. webhook/rule_lookups.py reads what each rule needs.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from countersign.agent_rules.deletion_triggers import list_rules
from countersign.agent_rules.rule import AgentRule, RuleLookup
from countersign.agent_rules.table import RULES
from countersign.api.deletion_triggers import DELETION_TRIGGERS, DeletionTrigger
from countersign.api.history import get_history_namespace
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Mode, Profile, Target
from countersign.cache.views import LiveReader, LiveReadQuery
from countersign.decision import denial
from countersign.decision.classify import AccessRequest, Deletion
from countersign.decision.coverage import (
    Environments,
    find_environments_with_cloud_account,
    select_applicable_environments,
)
from countersign.decision.emergency import is_break_glass_active
from countersign.decision.identify import Agent, Human
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import AllowVerdict, DenyVerdict
from countersign.kube.api import Clock
from countersign.kube.errors import CannotDecideError
from countersign.rbac.privileged_cache import LivePrivilegedAccounts
from countersign.webhook.annotations import add_log_fields, annotate_answer, build_allow
from countersign.webhook.rule_lookups import RuleLookups

_TWO_APPROVALS_DENIAL = "This update also changes a label or annotation that can make another tool delete data, and each part requires its own approval. Make the two changes one after the other."


@dataclass(frozen=True, slots=True)
class ApprovableAccess:
    """A request that an agent rule has made a protected change. `decide_admission` decides it."""

    rule: str
    access: AccessRequest | Deletion
    snapshot: Snapshot


def deny_by_unconditional_rule(request: Request, snapshot: Snapshot) -> AdmissionAnswer | None:
    """Return the denial from the first enforced rule that matches an agent and has no evaluator."""
    if not isinstance(snapshot.identify(request.user), Agent):
        return None
    for rule in RULES:
        always_denies = rule.evaluator is None
        if always_denies and rule.matches_request(request) and _is_rule_enforced(rule, snapshot):
            return _deny_or_warn(request, snapshot, rule, rule.denial_message)
    return None


class AgentRuleEvaluator:
    """Combines the results of all agent rules that match a request."""

    def __init__(
        self,
        live: LiveReader,
        accounts: LivePrivilegedAccounts,
        clock: Clock,
        *,
        history_omits_secrets: bool = False,
        extra_triggers: Sequence[DeletionTrigger] = (),
        namespace: str = "countersign",
        profile: Profile = Profile.STANDARD,
    ) -> None:
        """`namespace` is Countersign's own namespace."""
        self._live = live
        self._clock = clock
        self._rules = [
            rule
            for rule in list_rules(extra_triggers)
            if history_omits_secrets or not rule.only_unrecorded_secrets
        ]
        self._lookups = RuleLookups(
            live,
            accounts,
            clock,
            triggers=(*DELETION_TRIGGERS, *extra_triggers),
            history_namespace=get_history_namespace(namespace),
            profile=profile,
        )

    def find_matching_rules(self, request: Request) -> list[AgentRule]:
        return [rule for rule in self._rules if rule.matches_request(request)]

    async def evaluate_rules(
        self, request: Request, *, timeout: float
    ) -> AdmissionAnswer | ApprovableAccess:
        """Evaluate the matching rules (invariant "only after a live read").

        Raises CannotDecideError.
        """
        rules = self.find_matching_rules(request)
        needs_namespace = any(rule.lookup is RuleLookup.NAMESPACE for rule in rules)
        namespace = request.namespace if needs_namespace else ""
        query = LiveReadQuery(requester=request.user.username, namespace=namespace)
        try:
            async with asyncio.timeout(timeout):
                live_read = await self._live.read_live(query, timeout=timeout)
                return await self._evaluate(rules, request, live_read.snapshot, timeout)
        except TimeoutError as error:
            raise CannotDecideError("reading what the agent rules need took too long.") from error

    async def _evaluate(
        self, rules: Sequence[AgentRule], request: Request, snapshot: Snapshot, timeout: float
    ) -> AdmissionAnswer | ApprovableAccess:
        # During a rolling upgrade, the next release's operator may already have compiled a rule
        # into the webhook configuration that this webhook pod does not have.
        if not rules:
            answer = denial.deny_unrecognized_request(
                f"This version of Countersign has no rule for {request.operation} of {request.kind}. Retry. If it persists, tell your platform team."
            )
            return annotate_answer(request, snapshot, DenyVerdict(Reason.UNKNOWN), answer)
        if not find_environments_with_cloud_account(request.namespace, snapshot):
            rules = [rule for rule in rules if not rule.cloud]

        who = snapshot.identify(request.user)
        if isinstance(who, Agent):
            return await self._evaluate_for_agent(rules, request, who, snapshot, timeout)
        # Only the rules about cloud accounts apply to people. They cover different resources, so at
        # most one matches. No rule applies to machines, such as kubelets, controllers and CI.
        cloud_rules = [rule for rule in rules if rule.cloud]
        if cloud_rules and isinstance(who, Human):
            return await self._evaluate_for_human(cloud_rules[0], request, who, snapshot, timeout)
        return build_allow(request, snapshot, AllowVerdict(Reason.NOT_GUARDED))

    async def _evaluate_for_agent(
        self,
        rules: Sequence[AgentRule],
        request: Request,
        agent: Agent,
        snapshot: Snapshot,
        timeout: float,
    ) -> AdmissionAnswer | ApprovableAccess:
        if answer := deny_by_unconditional_rule(request, snapshot):
            return answer
        approvable = None
        for rule in rules:
            context = await self._lookups.build_context(rule, request, agent, snapshot, timeout)
            finding = context.read_error or await self._lookups.evaluate(rule, context, timeout)
            if finding is None:
                continue
            if isinstance(finding, str):
                return _deny_or_warn(request, snapshot, rule, finding)
            # An approval for access must not also cover a deletion. The rule that finds deletions
            # comes last, so all access is known by then.
            if approvable and isinstance(finding, Deletion):
                return _deny_or_warn(request, snapshot, rule, _TWO_APPROVALS_DENIAL)
            # A later rule's access replaces an earlier one's. The rules about cloud accounts come
            # later, since gaining a cloud role is more severe.
            approvable = ApprovableAccess(rule.name, finding, snapshot)
        return approvable or build_allow(request, snapshot, AllowVerdict(Reason.NOT_GUARDED))

    async def _evaluate_for_human(
        self, rule: AgentRule, request: Request, who: Human, snapshot: Snapshot, timeout: float
    ) -> AdmissionAnswer | ApprovableAccess:
        """Apply a rule about cloud accounts to a person's request.

        People need approval from the environments that list the cloud account that they use.
        """

        def allow(reason: Reason, environments: Environments = ()) -> AdmissionAnswer:
            return build_allow(request, snapshot, AllowVerdict(reason, environments))

        context = await self._lookups.build_context(rule, request, who, snapshot, timeout)
        account = context.account
        if rule.reads and context.related_object is None:
            account = ""  # The pod may be created after this check, so assume any ServiceAccount.
        listing = find_environments_with_cloud_account(request.namespace, snapshot, account)
        applicable = select_applicable_environments(listing, who, request.user)

        finding = None
        if rule.evaluator and applicable.environments:
            finding = context.read_error or rule.evaluator(context)
        if finding is None and applicable.excepted:
            return allow(Reason.EXCEPTED, applicable.excepted)
        if finding is None:
            return allow(Reason.NOT_GUARDED)
        if all(each.mode is Mode.AUDIT for each in applicable.environments):
            return allow(Reason.AUDIT, applicable.environments)
        if not isinstance(finding, str):
            return ApprovableAccess(rule.name, finding, snapshot)
        if is_break_glass_active(snapshot, self._clock.now()):
            return allow(Reason.GLASS_BROKEN, applicable.environments)
        return _deny_or_warn(request, snapshot, rule, finding)


def _is_rule_enforced(rule: AgentRule, snapshot: Snapshot) -> bool:
    return rule.denies_in_audit or any(
        each.mode is Mode.ENFORCE for each in snapshot.environments.values()
    )


def _deny_or_warn(
    request: Request, snapshot: Snapshot, rule: AgentRule, message: str
) -> AdmissionAnswer:
    """Deny a request that violates an agent rule.

    While all environments are in Audit mode, most rules only warn.
    """
    if _is_rule_enforced(rule, snapshot):
        target = _build_target_for_message(request)
        who = snapshot.identify(request.user)
        context = denial.DenialContext(who, request.operation, target, snapshot.cluster.name)
        answer = denial.deny_forbidden(context, message)
        answer = annotate_answer(request, snapshot, DenyVerdict(Reason.FORBIDDEN), answer)
    else:
        environments = tuple(snapshot.environments.values())
        reason = Reason.AUDIT if environments else Reason.NOT_HELD
        answer = build_allow(request, snapshot, AllowVerdict(reason, environments), (message,))
    return add_rule_name_to_logs(answer, rule.name)


def _build_target_for_message(request: Request) -> Target:
    namespace = "" if request.kind == NAMESPACES else request.namespace
    resource = request.resource
    if request.subresource == "token":
        resource += "/token"
    return Target(request.group, request.version, resource, request.target_name, namespace)


def add_rule_name_to_logs(answer: AdmissionAnswer, rule: str) -> AdmissionAnswer:
    return add_log_fields(answer, {"rule": rule}, {"rule": rule})
