"""Evaluates requests that lend an agent a ServiceAccount: a workload, a token, a shell in a pod.

Reviewers can approve the use of a privileged ServiceAccount, unless it could lead to further
privileges (docs/reference/decision-rules.md, Access that reviewers can approve).
"""

from collections.abc import Callable, Collection
from typing import Final

from countersign.agent_rules import acts
from countersign.agent_rules.pods import has_node_access
from countersign.agent_rules.rule import Finding, RuleContext, RuleFilterInputs
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX, Agent, Human
from countersign.decision.request import Request
from countersign.kube.cel import cel
from countersign.kube.document import get_mapping
from countersign.kube.terms import CelTerm, make_variable_term
from countersign.rbac.assess import build_service_account_user
from countersign.rbac.privileged_accounts import (
    BUILT_IN_ACCOUNTS,
    KUBE_SYSTEM,
    list_agent_service_accounts,
)

PRIVILEGED_DESCRIPTION: Final = (
    "has more permissions than agents may have, or can take over a ServiceAccount that does"
)
ASK_SPONSOR_TO_APPLY: Final = (
    "Ask the person you work for to apply this manifest (kubectl apply -f FILE)."
)
KEEP_ACCOUNT_HINT: Final = f"Do not switch to another ServiceAccount, because the workload may need these permissions. {ASK_SPONSOR_TO_APPLY}"
_POD_HAS_NODE_ACCESS: Final = has_node_access(make_variable_term("pod"))


def evaluate_workload_service_account(context: RuleContext) -> Finding:
    if why := explain_why_access_cannot_be_approved(context, "run workloads as"):
        return f"{why} {KEEP_ACCOUNT_HINT}"
    if not uses_privileged_service_account(context):
        return None
    if message := deny_workload_with_generate_name(context.request):
        return message
    return acts.build_workload_access_request(context)


def deny_workload_with_generate_name(request: Request) -> str:
    if request.has_generated_name:
        return "This workload requires approval, and reviewers cannot approve a generated name. Set metadata.name instead of generateName, and retry."
    return ""


def evaluate_token_request(context: RuleContext) -> Finding:
    if why := explain_why_access_cannot_be_approved(context, "get tokens of"):
        return f"{why} If a token is needed, ask the person you work for to run: kubectl -n {context.request.namespace} create token {context.account}"
    if not uses_privileged_service_account(context):
        return None
    spec = get_mapping(context.request.object, "spec")
    if spec.get("expirationSeconds", acts.HOUR_SECONDS) > acts.HOUR_SECONDS:
        return "This token requires approval, which is possible only for tokens of up to one hour. Request a shorter one (--duration=1h)."
    return acts.build_token_access_request(context)


def evaluate_service_account_token_secret(context: RuleContext) -> Finding:
    if why := explain_why_access_cannot_be_approved(context, "get tokens of"):
        return f"{why} {ASK_SPONSOR_TO_APPLY}"
    if uses_privileged_service_account(context):
        return f"Tokens of the ServiceAccount {context.account} require approval, and a token in a Secret cannot be approved because it never expires. Request a one-hour token instead."
    return None


def evaluate_pod_exec(context: RuleContext) -> Finding:
    if context.related_object is None:
        return "There is no such pod. List the pods again to find its current name."
    pod = get_mapping(context.related_object, "spec")
    namespace = context.request.namespace
    instead = f"Read the pod's logs, or ask the person you work for to run: kubectl -n {namespace} exec -it {context.request.name} -- sh"
    if _POD_HAS_NODE_ACCESS.evaluate({"pod": pod}):
        return f"Agents may not exec into pods that have host access, because the node holds the credentials of all its pods. {instead}"
    if why := explain_why_access_cannot_be_approved(context, "exec into pods of"):
        return f"{why} {instead}"
    if _includes_namespace(context.privileged_accounts.cross_namespace, namespace):
        if acts.pod_uses_secrets(pod):
            return f"Agents may not exec into pods that use Secrets, in a namespace with a ServiceAccount that {PRIVILEGED_DESCRIPTION}. {instead}"
        return acts.build_exec_access_request(context)
    if uses_privileged_service_account(context):
        return acts.build_exec_access_request(context)
    return None


def uses_privileged_service_account(context: RuleContext) -> bool:
    """Whether `context.account` is privileged, and is not an agent's.

    An agent's ServiceAccount never counts, since its own requests are subject to these rules.
    """
    if not context.privileged_accounts.is_privileged(context.request.namespace, context.account):
        return False
    return _identify_used_account_as_agent(context) is None


def explain_why_access_cannot_be_approved(context: RuleContext, action: str) -> str:
    """Return why nobody can approve this use of the ServiceAccount.

    Returns "" if it can be approved, or needs no approval.
    """
    other = _identify_used_account_as_agent(context)
    if other is not None and not _has_all_identities_of(other, context.who):
        return f"Agents may not {action} another agent, because a sponsor could then approve their own agent's changes. A sponsor is a person who runs an agent."
    if not uses_privileged_service_account(context):
        return ""
    # In these namespaces, a privileged ServiceAccount leads to more than the approved access.
    unapprovable = set(context.privileged_accounts.unapprovable_namespaces)
    agent_accounts = list_agent_service_accounts(context.snapshot.identities.values())
    unapprovable.update(namespace for namespace, _ in agent_accounts)
    if _includes_namespace(unapprovable, context.request.namespace):
        return f"Agents may not {action} the ServiceAccount {context.account}, which {PRIVILEGED_DESCRIPTION}."
    return ""


def _identify_used_account_as_agent(context: RuleContext) -> Agent | None:
    user = build_service_account_user(context.request.namespace, context.account)
    who = context.snapshot.identify(user)
    return who if isinstance(who, Agent) else None


def _has_all_identities_of(other: Agent, who: Agent | Human) -> bool:
    """Whether `other` has every AgentIdentity that the requester `who` has.

    The requester's sponsors are then sponsors of `other` too, and cannot approve its changes. An
    unregistered agent's sponsors are unknown, so it may use no other account.
    """
    if not isinstance(who, Agent) or not who.is_registered:
        return who == other
    return set(who.identities) <= set(other.identities)


def _includes_namespace(namespaces: Collection[str], namespace: str) -> bool:
    return namespace in namespaces or "*" in namespaces


def build_privileged_account_cel_filter(
    account: CelTerm, *, check_authorizer: bool = False
) -> Callable[[RuleFilterInputs], str]:
    """Return a rule's `narrow`, which builds a CEL prefilter for the ServiceAccount's name.

    The filter is true if the ServiceAccount is privileged or an agent's, and is not the requester's
    own. It can be true for other ServiceAccounts too. It can miss one that has become
    privileged since the operator compiled the filter.

    To narrow that gap, `check_authorizer` makes the CEL ask the API server's authorizer whether the
    ServiceAccount may delete PVCs or its namespace. An expression's cost limit allows two such
    checks (k8s.io/apiserver pkg/apis/cel/config.go).
    """

    def render_filter_cel(inputs: RuleFilterInputs) -> str:
        listed = {*inputs.privileged_accounts.accounts, *inputs.agents} - BUILT_IN_ACCOUNTS
        is_listed = inputs.render_namespaced_name_match_cel(listed, "name")
        others = {name for _, name in BUILT_IN_ACCOUNTS if not name.endswith("-controller")}
        is_privileged = cel(t"""
            {is_listed:cel}
            // Matching the suffix is shorter than listing every name. The webhook then checks which
            // of the matching accounts are really built-in controllers. An admission policy that
            // replaces the webhook denies them all.
            || request.?namespace.orValue("") == {KUBE_SYSTEM}
              && (name.endsWith("-controller") || name in {sorted(others)})
        """)
        if check_authorizer:
            is_privileged = cel(t"""
                {is_privileged:cel}
                || ["persistentvolumeclaims", "namespaces"].exists(what,
                  [authorizer.serviceAccount(request.?namespace.orValue(""), name).group("").resource(what).namespace(request.?namespace.orValue("")).check("delete")]
                    .exists(it, it.allowed() || it.errored()))
            """)
        return cel(t"""
            // CEL has no `let`, so `[value].exists(name, …)` binds a value to a variable.
            [{account.cel:cel}].exists(name, name != ""
              && request.userInfo.?username.orValue("") != {SERVICE_ACCOUNT_PREFIX} + request.?namespace.orValue("") + ":" + name
              && {is_privileged:cel})
        """)

    return render_filter_cel
