"""Evaluates the agent rules (agent_rules/table.py), and reads the cluster data that each needs."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace

from countersign.agent_rules import deployer_suspensions
from countersign.agent_rules.accounts import get_service_account_namespace, identify_agent_from_user
from countersign.agent_rules.deletion_triggers import list_rules
from countersign.agent_rules.deployers import parse_changed_source
from countersign.agent_rules.rule import (
    AgentRule,
    Finding,
    RuleContext,
    RuleLookup,
    build_cel_variables_for_request,
)
from countersign.agent_rules.table import RULES
from countersign.api.deletion_triggers import DELETION_TRIGGERS, DeletionTrigger
from countersign.api.history import get_history_namespace
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Mode, Profile, Target
from countersign.cache.views import LiveReader, LiveReadQuery
from countersign.decision import denial
from countersign.decision.classify import AccessRequest, Deletion
from countersign.decision.coverage import (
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
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.privileged_accounts import BASELINE_PRIVILEGED_ACCOUNTS
from countersign.rbac.privileged_cache import LivePrivilegedAccounts
from countersign.webhook.annotations import add_log_fields, annotate_answer, build_allow
from countersign.webhook.deletion_triggers import find_triggered_deletion

_UNREGISTERED_AGENT_DENIAL = "This requires approval, and only a registered agent can request that. Ask the person you work for to register you with: kubectl countersign add agent"
_TWO_APPROVALS_DENIAL = "This update also changes a label or annotation that can make another tool delete data, and each part requires its own approval. Make the two changes one after the other."


@dataclass(frozen=True, slots=True)
class ApprovableAccess:
    """The result of an agent rule that allows the request only if reviewers have approved it."""

    rule: str
    access: AccessRequest | Deletion
    snapshot: Snapshot


def deny_by_rule_needing_no_lookup(request: Request, snapshot: Snapshot) -> AdmissionAnswer | None:
    """Return the denial from an agent rule that needs no data besides the request, or None."""
    if identify_agent_from_user(request.user, snapshot) is None:
        return None
    for rule in RULES:
        if (
            rule.evaluator is None
            and rule.matches_request(request)
            and _is_rule_enforced(rule, snapshot)
        ):
            return _deny_or_warn(request, snapshot, rule, rule.denial_message)
    return None


class AgentRuleEvaluator:
    def __init__(
        self,
        live: LiveReader,
        account_tracker: LivePrivilegedAccounts,
        clock: Clock,
        *,
        unkept: bool = False,
        extra_triggers: Sequence[DeletionTrigger] = (),
        namespace: str = "countersign",
        profile: Profile = Profile.STANDARD,
    ) -> None:
        """`unkept` says whether the history omits the contents of Secrets. `namespace` is
        Countersign's own namespace.
        """
        self._history_namespace = get_history_namespace(namespace)
        self._rules = [
            row for row in list_rules(extra_triggers) if unkept or not row.only_unrecorded_secrets
        ]
        self._triggers = (*DELETION_TRIGGERS, *extra_triggers)
        self._profile = profile
        self._clock = clock
        self._live = live
        self._account_tracker = account_tracker

    def find_matching_rules(self, request: Request) -> list[AgentRule]:
        return [row for row in self._rules if row.matches_request(request)]

    async def evaluate_rules(
        self, request: Request, *, timeout: float
    ) -> AdmissionAnswer | ApprovableAccess:
        """Evaluate the matching agent rules after a live read (invariant 6). Raises CannotDecideError."""
        rows = self.find_matching_rules(request)
        try:
            async with asyncio.timeout(timeout):
                live_read = await self._live.read_live(
                    LiveReadQuery(namespace=get_service_account_namespace(request.user)),
                    timeout=timeout,
                )
                return await self._evaluate_matching_rules(
                    request, rows, live_read.snapshot, timeout
                )
        except TimeoutError as error:
            raise CannotDecideError(
                "reading the ServiceAccount's permissions took too long."
            ) from error

    async def _evaluate_matching_rules(
        self, request: Request, rules: Sequence[AgentRule], snapshot: Snapshot, timeout: float
    ) -> AdmissionAnswer | ApprovableAccess:
        # a newer operator may have compiled rules that this webhook version does not have
        if not rules:
            answer = denial.deny_unrecognized_request(
                f"This version of Countersign has no rule for {request.operation} of {request.kind}. Retry. If it persists, tell your platform team."
            )
            return annotate_answer(request, snapshot, DenyVerdict(Reason.UNKNOWN), answer)
        if not find_environments_with_cloud_account(request.namespace, snapshot):
            rules = [row for row in rules if not row.cloud]
        who = identify_agent_from_user(request.user, snapshot)
        if who is None:
            return await self._evaluate_rule_for_non_agent(
                request, next((row for row in rules if row.cloud), None), snapshot, timeout
            )
        if static_denial := deny_by_rule_needing_no_lookup(request, snapshot):
            return static_denial
        signable = None
        for row in rules:
            match await self._evaluate_rule(row, request, who, snapshot, timeout):
                case str() as sentence:
                    return _deny_or_warn(request, snapshot, row, sentence)
                case AccessRequest() | Deletion() if not isinstance(
                    snapshot.directory.identify_user(request.user), Agent
                ):
                    return _deny_or_warn(request, snapshot, row, _UNREGISTERED_AGENT_DENIAL)
                case Deletion() if signable:  # This rule is the last one.
                    return _deny_or_warn(request, snapshot, row, _TWO_APPROVALS_DENIAL)
                case (AccessRequest() | Deletion()) as access:
                    # If several rules require approval, the last one is used. Rules about cloud
                    # access come last, since gaining a cloud role is more severe.
                    signable = ApprovableAccess(row.name, access, snapshot)
                case None:
                    continue
        return signable or build_allow(request, snapshot, AllowVerdict(Reason.NOT_GUARDED))

    async def _evaluate_rule_for_non_agent(
        self, request: Request, rule: AgentRule | None, snapshot: Snapshot, timeout: float
    ) -> AdmissionAnswer | ApprovableAccess:
        """Evaluate a request from somebody who is not an agent.

        People need approval from the environments that list the cloud account. Machines are
        allowed, since they only continue work that has already been admitted.
        """
        who = snapshot.directory.identify_user(request.user)
        if rule is None or rule.evaluator is None or not isinstance(who, Human):
            return build_allow(request, snapshot, AllowVerdict(Reason.NOT_GUARDED))
        context = await self._gather_rule_inputs(rule, request, who, snapshot, timeout)
        # The pod may be created after this check, so assume any ServiceAccount.
        account = "" if rule.reads and context.related_object is None else context.account
        applicable = select_applicable_environments(
            find_environments_with_cloud_account(request.namespace, snapshot, account),
            who,
            request.user,
        )
        finding = rule.evaluator(context) if applicable.environments else None
        if finding is None:
            verdict = AllowVerdict(
                Reason.EXCEPTED if applicable.excepted else Reason.NOT_GUARDED, applicable.excepted
            )
        elif all(each.mode is Mode.AUDIT for each in applicable.environments):
            verdict = AllowVerdict(Reason.AUDIT, applicable.environments)
        elif not isinstance(finding, str):
            return ApprovableAccess(rule.name, finding, snapshot)
        elif is_break_glass_active(snapshot, self._clock.now()):
            verdict = AllowVerdict(Reason.GLASS_BROKEN, applicable.environments)
        else:
            return _deny_or_warn(request, snapshot, rule, finding)
        return build_allow(request, snapshot, verdict)

    async def _gather_rule_inputs(
        self,
        rule: AgentRule,
        request: Request,
        who: Agent | Human,
        snapshot: Snapshot,
        timeout: float,
    ) -> RuleContext:
        read = (
            await self._live.read_target(rule.reads(request), timeout=timeout)
            if rule.reads
            else None
        )
        return RuleContext(
            request,
            who,
            snapshot,
            BASELINE_PRIVILEGED_ACCOUNTS,
            read,
            rule.account.evaluate(build_cel_variables_for_request(request, read))
            if rule.account
            else "",
            profile=self._profile,
        )

    async def _evaluate_rule(
        self,
        rule: AgentRule,
        request: Request,
        agent: Agent,
        snapshot: Snapshot,
        timeout: float,
    ) -> Finding:
        context = await self._gather_rule_inputs(rule, request, agent, snapshot, timeout)
        account = context.account
        if rule.lookup is RuleLookup.SUSPENSION:
            return rule.evaluate_request(
                await self._add_deployer_suspension_to_inputs(context, timeout)
            )
        if rule.lookup is RuleLookup.TRIGGERED_DELETION:
            deletion = await find_triggered_deletion(
                self._live, request, self._triggers, snapshot, timeout
            )
            return rule.evaluate_request(replace(context, triggered_deletion=deletion))
        if rule.lookup is RuleLookup.CONSUMERS:
            return await self._evaluate_rule_for_flux_source_users(rule, context, timeout)
        if (
            rule.evaluator is None
            or rule.cloud
            or rule.only_unrecorded_secrets
            or (rule.account and not account)
        ):
            # these rules do not depend on any account's RBAC permissions
            return rule.evaluate_request(context)
        context = replace(
            context,
            privileged_accounts=await self._account_tracker.get_privileged_accounts(snapshot),
        )
        finding = rule.evaluate_request(context)
        if (
            isinstance(finding, str)
            or not account
            or identify_agent_from_user(
                build_service_account_user(request.namespace, account), snapshot
            )
        ):
            return finding
        return rule.evaluate_request(
            replace(
                context,
                privileged_accounts=await self._account_tracker.check_privilege_by_access_review(
                    context.privileged_accounts, request.namespace, account
                ),
            )
        )

    async def _add_deployer_suspension_to_inputs(
        self, context: RuleContext, timeout: float
    ) -> RuleContext:
        async def has_history_entry(name: str) -> bool:
            entry = Target("", "v1", "configmaps", name, self._history_namespace)
            try:
                return await self._live.read_target(entry, timeout=timeout) is not None
            except CannotDecideError:  # if the history cannot be read, act as if it were disabled; reviewers can still approve the request
                return False

        return replace(
            context,
            suspended_by_requester=await deployer_suspensions.was_sync_suspended_by_requester(
                context.request, has_history_entry
            ),
        )

    async def _evaluate_rule_for_flux_source_users(
        self, rule: AgentRule, context: RuleContext, timeout: float
    ) -> Finding:
        request = context.request
        source = parse_changed_source(request)
        consumers = await self._live.list_flux_consumers(source, timeout=timeout)
        privileged_accounts = await self._account_tracker.get_privileged_accounts(context.snapshot)
        context = replace(context, consumers=consumers, privileged_accounts=privileged_accounts)
        if isinstance(finding := rule.evaluate_request(context), str):
            return finding
        for namespace, name in sorted(
            {(each.reference.namespace, each.account) for each in consumers}
        ):
            if not identify_agent_from_user(
                build_service_account_user(namespace, name), context.snapshot
            ):
                privileged_accounts = await self._account_tracker.check_privilege_by_access_review(
                    privileged_accounts, namespace, name
                )
        return rule.evaluate_request(replace(context, privileged_accounts=privileged_accounts))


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
        within = "" if request.kind == NAMESPACES else request.namespace
        resource = request.resource + ("/token" if request.subresource == "token" else "")
        target = Target(request.group, request.version, resource, request.target_name, within)
        who = snapshot.directory.identify_user(request.user)
        context = denial.DenialContext(who, request.operation, target, snapshot.cluster.name)
        answer = denial.deny_forbidden(context, message)
        answer = annotate_answer(request, snapshot, DenyVerdict(Reason.FORBIDDEN), answer)
    else:
        environments = tuple(snapshot.environments.values())
        reason = Reason.AUDIT if environments else Reason.NOT_HELD
        answer = build_allow(request, snapshot, AllowVerdict(reason, environments), (message,))
    return add_rule_name_to_logs(answer, rule.name)


def add_rule_name_to_logs(answer: AdmissionAnswer, rule: str) -> AdmissionAnswer:
    return add_log_fields(answer, {"rule": rule}, {"rule": rule})
