"""Evaluates one agent rule, after reading from the cluster what that rule needs.

The rules themselves are pure (agent_rules/table.py). Each declares what it needs in the fields
`reads`, `account` and `lookup`, and gets it in a `RuleContext`. No field asks for the privileged
ServiceAccounts: `RuleLookups.evaluate` decides which rules get them.
"""

from collections.abc import Sequence
from dataclasses import replace

from countersign.agent_rules.deployer_suspensions import was_sync_suspended_by_requester
from countersign.agent_rules.deployers import parse_changed_source
from countersign.agent_rules.rule import (
    AgentRule,
    Finding,
    RuleContext,
    RuleLookup,
    build_cel_variables_for_request,
)
from countersign.api.deletion_triggers import DeletionTrigger
from countersign.api.types import Profile, Target
from countersign.cache.views import LiveReader
from countersign.decision.identify import Agent, Human
from countersign.decision.request import Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.kube.errors import CannotDecideError, UnreadableObjectError
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.privileged_accounts import BASELINE_PRIVILEGED_ACCOUNTS
from countersign.rbac.privileged_cache import LivePrivilegedAccounts
from countersign.webhook.deletion_triggers import find_triggered_deletion
from countersign.webhook.owners import add_owners


class RuleLookups:
    """Reads the inputs of agent rules.

    Its methods raise CannotDecideError if a read fails, except for a read of the history.
    """

    def __init__(
        self,
        live: LiveReader,
        accounts: LivePrivilegedAccounts,
        clock: Clock,
        *,
        triggers: Sequence[DeletionTrigger],
        history_namespace: str,
        profile: Profile,
    ) -> None:
        self._live = live
        self._accounts = accounts
        self._clock = clock
        self._triggers = triggers
        self._history_namespace = history_namespace
        self._profile = profile

    async def build_context(
        self,
        rule: AgentRule,
        request: Request,
        who: Agent | Human,
        snapshot: Snapshot,
        timeout: float,
    ) -> RuleContext:
        """Read the object that `rule.reads` names, and find the ServiceAccount that is used."""
        related = None
        read_error = ""
        if rule.reads and (target := rule.reads(request)):
            try:
                related = await self._live.read_target(target, timeout=timeout)
            except UnreadableObjectError as error:
                read_error = str(error)
        account = ""
        if rule.account:
            account = rule.account.evaluate(build_cel_variables_for_request(request, related))
        return RuleContext(
            request,
            who,
            snapshot,
            BASELINE_PRIVILEGED_ACCOUNTS,  # `_evaluate_with_permissions` replaces this.
            read_error=read_error,
            related_object=related,
            account=account,
            profile=self._profile,
        )

    async def evaluate(self, rule: AgentRule, context: RuleContext, timeout: float) -> Finding:
        """Add to the result of `build_context` what else the rule needs, and evaluate the rule."""
        match rule.lookup:
            case RuleLookup.NAMESPACE:  # The live read has put it into the snapshot.
                return rule.evaluate_request(context)
            case RuleLookup.OWNERS:
                context = await add_owners(self._live, context, self._clock.now(), timeout)
                return rule.evaluate_request(context)
            case RuleLookup.SUSPENSION:
                suspended = await self._was_suspended_by_requester(context.request, timeout)
                return rule.evaluate_request(replace(context, suspended_by_requester=suspended))
            case RuleLookup.TRIGGERED_DELETION:
                deletion = await find_triggered_deletion(
                    self._live, context.request, self._triggers, context.snapshot, timeout
                )
                return rule.evaluate_request(replace(context, triggered_deletion=deletion))
            case RuleLookup.CONSUMERS:
                source = parse_changed_source(context.request)
                try:
                    consumers = await self._live.list_flux_consumers(source, timeout=timeout)
                except UnreadableObjectError as error:
                    return f"Another object may use this source. {error}"
                context = replace(context, consumers=consumers)
                used = sorted({(each.reference.namespace, each.account) for each in consumers})
                return await self._evaluate_with_permissions(rule, context, used)
            case None:
                if not _depends_on_permissions(rule, context):
                    return rule.evaluate_request(context)
                used = [(context.request.namespace, context.account)] if context.account else []
                return await self._evaluate_with_permissions(rule, context, used)

    async def _evaluate_with_permissions(
        self, rule: AgentRule, context: RuleContext, used: Sequence[tuple[str, str]]
    ) -> Finding:
        """Evaluate a rule that asks which ServiceAccounts are privileged.

        The cached RBAC objects are enough for a denial. For any other result, the API server is
        asked about each ServiceAccount in `used` that is not an agent's. `used` has the namespace
        and the name of those that the request uses.
        """
        privileged = await self._accounts.get_privileged_accounts(context.snapshot)
        finding = rule.evaluate_request(replace(context, privileged_accounts=privileged))
        if isinstance(finding, str) or not used:
            return finding
        for namespace, name in used:
            user = build_service_account_user(namespace, name)
            if isinstance(context.snapshot.identify(user), Agent):
                continue  # Its own requests are subject to the same rules.
            privileged = await self._accounts.check_privilege_by_access_review(
                privileged, namespace, name
            )
        return rule.evaluate_request(replace(context, privileged_accounts=privileged))

    async def _was_suspended_by_requester(self, request: Request, timeout: float) -> bool:
        async def has_history_entry(name: str) -> bool:
            entry = Target("", "v1", "configmaps", name, self._history_namespace)
            try:
                return await self._live.read_target(entry, timeout=timeout) is not None
            except CannotDecideError:
                # Act as if the history were disabled. Reviewers can still approve the request.
                return False

        return await was_sync_suspended_by_requester(request, has_history_entry)


def _depends_on_permissions(rule: AgentRule, context: RuleContext) -> bool:
    """Whether the result may depend on which ServiceAccounts are privileged."""
    if rule.evaluator is None or rule.cloud or rule.only_unrecorded_secrets:
        return False
    # A rule about a ServiceAccount allows a request that uses none.
    return rule.account is None or bool(context.account)
