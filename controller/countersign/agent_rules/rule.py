"""Defines an agent rule, and the inputs that it is evaluated and compiled with."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from countersign.api.data_owners import ObservedOwners
from countersign.api.deployers import FluxSourceConsumer
from countersign.api.types import GroupResource, Losses, Profile, Target
from countersign.decision.classify import AccessRequest, Deletion
from countersign.decision.coverage import find_environments_with_cloud_account
from countersign.decision.identify import Agent, Human
from countersign.decision.own_work import OwnWorkCheck
from countersign.decision.request import Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.cel import FALSE, TRUE, quote_string_list
from countersign.kube.document import Json, JsonObject
from countersign.kube.owner_references import OwnerReference
from countersign.kube.terms import ALWAYS, NAMESPACE, CelTerm
from countersign.policies.objects import ResourceRule
from countersign.rbac.privileged_accounts import NamespacedName, PrivilegedAccounts


@dataclass(frozen=True, slots=True)
class RuleContext:
    """An admission request, and the data that the webhook has read to evaluate a rule on it."""

    request: Request
    who: Agent | Human
    snapshot: Snapshot
    privileged_accounts: PrivilegedAccounts
    """Only the built-in controllers, unless the rule needs the others (webhook/rule_lookups.py)."""
    related_object: JsonObject | None = None
    """The object that `AgentRule.reads` names, or None if it does not exist."""
    account: str = ""
    """The ServiceAccount that `AgentRule.account` names."""
    consumers: Sequence[FluxSourceConsumer] = ()
    """Set for rules with `RuleLookup.CONSUMERS`."""
    suspended_by_requester: bool = False
    """Set for rules with `RuleLookup.SUSPENSION`."""
    triggered_deletion: Deletion | None = None
    """Set for rules with `RuleLookup.TRIGGERED_DELETION`."""
    losses: Losses | None = None
    """Set for rules with `RuleLookup.OWNERS`, like `owners`, if the object exists already."""
    owners: Mapping[OwnerReference, OwnWorkCheck] = field(default_factory=dict)
    """The agent's deletion of each owner that exists, and that the webhook would be asked about."""
    profile: Profile = Profile.STANDARD
    read_error: str = ""
    """The denial if `related_object` exists, but cannot be read."""


class RuleLookup(Enum):
    """Additional data that the webhook reads before it evaluates a rule."""

    CONSUMERS = auto()
    """The Kustomizations and HelmReleases that deploy from the requested source."""
    NAMESPACE = auto()
    """The request's namespace, which the snapshot otherwise takes from the cache."""
    OWNERS = auto()
    """The owners that the written object names, and what would be deleted with it and with them."""
    SUSPENSION = auto()
    """Whether the requester suspended the requested object."""
    TRIGGERED_DELETION = auto()
    """Whether another tool may delete data because of the update's labels and annotations."""


type Finding = AccessRequest | Deletion | str | None
"""The result of a rule.

It is a change that reviewers can approve, a denial message if nobody can approve the request, or
None if the rule allows it.
"""


@dataclass(frozen=True, slots=True)
class RuleFilterInputs:
    """What the operator knows about the cluster when it compiles the rules' match conditions.

    With it, the API server sends fewer requests to the webhook. If a list of names is too long, the
    condition matches more requests instead.
    """

    privileged_accounts: PrivilegedAccounts
    agents: Collection[NamespacedName]
    """The ServiceAccounts of agents."""
    listed_kinds: Sequence[GroupResource]
    """The kinds that environments list."""
    max_list_length: int
    """The maximum number of characters in one CEL list of names."""
    cloud: Collection[NamespacedName] = ()
    """The ServiceAccounts that a cloud provider trusts, and whose use requires approval."""
    data_owners: ObservedOwners = field(default_factory=ObservedOwners)
    is_shared_cel: str = FALSE
    """CEL: whether the requester is a shared agent."""

    def render_in_list_cel(self, names: Collection[str], text: str = NAMESPACE.cel) -> str:
        """Return CEL that checks whether the expression `text` is one of the names.

        It is always true if `*` is among them, or if their list would be too long.
        """
        listed = quote_string_list(sorted(names))
        if "*" in names or len(listed) > self.max_list_length:
            return TRUE
        return f"{text} in {listed}"

    def render_namespaced_name_match_cel(
        self, names: Collection[NamespacedName], name_cel: str
    ) -> str:
        """Return CEL that checks whether `name_cel`, in the request's namespace, is in `names`.

        The name `*` stands for all objects in its namespace. If `names` is too long, the CEL
        matches more objects. It has no parentheses of its own.
        """
        whole_namespaces = {namespace for namespace, name in names if name == "*"}
        singles = {(namespace, name) for namespace, name in names if name != "*"}
        qualified_cel = f'{NAMESPACE.cel} + "/" + {name_cel}'
        is_single = self.render_in_list_cel({"/".join(each) for each in singles}, qualified_cel)
        if is_single == TRUE:  # That list is too long, so try the names without their namespaces.
            is_single = self.render_in_list_cel({name for _, name in singles}, name_cel)
        return f"{self.render_in_list_cel(whole_namespaces)} || {is_single}"


@dataclass(frozen=True, slots=True)
class AgentRule:
    """One agent rule. It applies to a request if `on` and `when` match.

    The request is then denied with `denial_message`, unless the rule has an `evaluator`, which
    decides instead. Where an admission policy replaces the webhook, no `evaluator` runs, and the
    policy denies what `narrow` matches (agent_rules/match_conditions.py).
    """

    name: str
    """The rule's name in the decision log and the metrics. Never change it."""
    on: Sequence[ResourceRule]
    denial_message: str
    when: CelTerm = ALWAYS
    evaluator: Callable[[RuleContext], Finding] | None = None
    narrow: Callable[[RuleFilterInputs], str] | None = None
    """Builds a CEL prefilter. The API server sends a request for this rule only if that matches.

    So it should match every request that `evaluator` would not allow.
    """
    reads: Callable[[Request], Target | None] | None = None
    """Names an object that the webhook must read for this rule, such as the pod of an `exec`."""
    account: CelTerm | None = None
    """The ServiceAccount whose permissions the agent would gain.

    In this expression, the variable `read` is the object that `reads` names.
    """
    denies_in_audit: bool = False
    """Whether the rule also denies while all environments are in Audit mode.

    Other rules only warn in that case.
    """
    cloud: bool = False
    """Whether the rule only applies if `account` is a cloud account whose use requires approval.

    Such a rule also applies to people who need approval.
    """
    only_unrecorded_secrets: bool = False
    """Whether the rule only applies while the history does not record the contents of Secrets."""
    lookup: RuleLookup | None = None

    def evaluate_request(self, context: RuleContext) -> Finding:
        """Evaluate a request that matches this rule."""
        if self.evaluator is None:
            return self.denial_message
        if self.account and not context.account:
            return None
        if self.cloud and not find_environments_with_cloud_account(
            context.request.namespace, context.snapshot, context.account
        ):
            return None
        return self.evaluator(context)

    def matches_request(self, request: Request) -> bool:
        suffix = f"/{request.subresource}" if request.subresource else ""
        resources = {request.resource + suffix, "*" + suffix}
        is_listed = any(
            request.operation in each.operations
            and each.group in ("*", request.group)
            and not resources.isdisjoint(each.resources)
            for each in self.on
        )
        return is_listed and bool(self.when.evaluate(build_cel_variables_for_request(request)))


def build_cel_variables_for_request(
    request: Request, related_object: JsonObject | None = None
) -> Json:
    """Return the request as the variables against which a `CelTerm` is evaluated."""
    return {
        "object": request.object,
        "oldObject": request.old_object,
        "request": {
            "name": request.name,
            "namespace": request.namespace,
            "resource": {"group": request.group, "resource": request.resource},
        },
        "read": related_object,
    }
