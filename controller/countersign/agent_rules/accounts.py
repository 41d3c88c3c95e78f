"""Evaluates requests that give an agent the permissions of a ServiceAccount: a workload, a token,
or a shell in a pod.

Reviewers can approve access that expires and allows no further escalation. Nobody can approve
access that leads to Countersign's custom resources, its admission policies and webhooks, or a
second human's identity.
"""

from collections.abc import Callable
from typing import Final

from countersign.agent_rules import acts
from countersign.agent_rules.pods import has_node_access
from countersign.agent_rules.rule import Finding, RuleContext, RuleFilterInputs
from countersign.api.names import ALL_AGENTS, LABEL_ACCOUNTS
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX, Agent
from countersign.decision.request import Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.cel import quote_string
from countersign.kube.document import get_mapping, get_string
from countersign.kube.terms import NAMESPACE, CelTerm, make_variable_term
from countersign.policies.matching import USERNAME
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


def get_service_account_namespace(user: UserInfo) -> str:
    """The namespace of a ServiceAccount; "" for other users."""
    return user.username.split(":")[2] if user.username.startswith(SERVICE_ACCOUNT_PREFIX) else ""


def identify_agent_from_user(user: UserInfo, snapshot: Snapshot) -> Agent | None:
    """Return the user as an agent, or None. In a namespace reserved for agents, even an
    unregistered ServiceAccount is an agent.
    """
    who = snapshot.directory.identify_user(user)
    if isinstance(who, Agent):
        return who
    home = snapshot.namespaces.get(get_service_account_namespace(user))
    if (
        home is None
        or home.labels.get(LABEL_ACCOUNTS) != ALL_AGENTS
        or home.meta.name.startswith("kube-")
    ):
        return None
    return Agent(user.username, (user.username,), (), who.key)


def evaluate_workload_service_account(rule_context: RuleContext) -> Finding:
    if closed := explain_why_access_cannot_be_approved(rule_context, "run workloads as"):
        return f"{closed} {KEEP_ACCOUNT_HINT}"
    if not uses_privileged_service_account(rule_context):
        return None
    return deny_workload_with_generate_name(
        rule_context.request
    ) or acts.build_workload_access_request(rule_context)


def deny_workload_with_generate_name(request: Request) -> str:
    if not request.name and get_string(request.object, "metadata", "generateName"):
        return "This workload requires approval, and reviewers cannot approve a generated name. Set metadata.name, and retry."
    return ""


def evaluate_token_request(rule_context: RuleContext) -> Finding:
    if closed := explain_why_access_cannot_be_approved(rule_context, "get tokens of"):
        return f"{closed} If a token is needed, ask the person you work for to run: kubectl -n {rule_context.request.namespace} create token {rule_context.account}"
    if not uses_privileged_service_account(rule_context):
        return None
    if (
        get_mapping(rule_context.request.object, "spec").get("expirationSeconds", acts.HOUR_SECONDS)
        > acts.HOUR_SECONDS
    ):
        return "This token requires approval, which is possible only for tokens of up to one hour. Request a shorter one (--duration=1h)."
    return acts.build_token_access_request(rule_context)


def evaluate_service_account_token_secret(rule_context: RuleContext) -> Finding:
    if closed := explain_why_access_cannot_be_approved(rule_context, "get tokens of"):
        return f"{closed} {ASK_SPONSOR_TO_APPLY}"
    if uses_privileged_service_account(rule_context):
        return f"Tokens of the ServiceAccount {rule_context.account} require approval, and a token in a Secret cannot be approved because it never expires. Request a one-hour token instead."
    return None


def evaluate_pod_exec(rule_context: RuleContext) -> Finding:
    if rule_context.related_object is None:
        return "There is no such pod. List the pods again to find its current name."
    namespace = rule_context.request.namespace
    instead = f"Read the pod's logs, or ask the person you work for to run: kubectl -n {namespace} exec -it {rule_context.request.name} -- sh"
    if _POD_HAS_NODE_ACCESS.evaluate({"pod": get_mapping(rule_context.related_object, "spec")}):
        return f"Agents may not exec into pods that have host access, because the node holds the credentials of all its pods. {instead}"
    if closed := explain_why_access_cannot_be_approved(rule_context, "exec into pods of"):
        return f"{closed} {instead}"
    if not rule_context.privileged_accounts.cross_namespace.isdisjoint({namespace, "*"}):
        if acts.pod_uses_secrets(get_mapping(rule_context.related_object, "spec")):
            return f"Agents may not exec into pods that use Secrets, in a namespace with a ServiceAccount that {PRIVILEGED_DESCRIPTION}. {instead}"
        return acts.build_exec_access_request(rule_context)
    return (
        acts.build_exec_access_request(rule_context)
        if uses_privileged_service_account(rule_context)
        else None
    )


def uses_privileged_service_account(rule_context: RuleContext) -> bool:
    user = build_service_account_user(rule_context.request.namespace, rule_context.account)
    return (
        rule_context.privileged_accounts.is_privileged(
            rule_context.request.namespace, rule_context.account
        )
        and identify_agent_from_user(user, rule_context.snapshot) is None
    )


def explain_why_access_cannot_be_approved(rule_context: RuleContext, action: str) -> str:
    """Return why nobody can approve this use of the ServiceAccount, or "" if it can be approved or
    needs no approval.
    """
    namespace = rule_context.request.namespace
    other = identify_agent_from_user(
        build_service_account_user(namespace, rule_context.account), rule_context.snapshot
    )
    if other is not None and not (
        isinstance(rule_context.who, Agent)
        and set(rule_context.who.identities) <= set(other.identities)
    ):
        return f"Agents may not {action} another agent, because a sponsor could then approve their own agent's changes. A sponsor is a person who runs an agent."
    if not uses_privileged_service_account(rule_context):
        return ""
    further = {
        *rule_context.privileged_accounts.unapprovable_namespaces,
        *(
            place
            for place, _ in list_agent_service_accounts(rule_context.snapshot.identities.values())
        ),
    }
    return (
        ""
        if further.isdisjoint({namespace, "*"})
        else f"Agents may not {action} the ServiceAccount {rule_context.account}, which {PRIVILEGED_DESCRIPTION}."
    )


def build_privileged_account_cel_filter(
    account_name_cel: CelTerm, *, check_authorizer: bool = False
) -> Callable[[RuleFilterInputs], str]:
    """Return a builder of CEL that checks whether the ServiceAccount is privileged or an agent's,
    and is not the requester's own.

    With `check_authorizer`, the CEL also asks the API server's authorizer about the two most common
    permissions, since the ServiceAccount may have gained them meanwhile. An expression's cost limit
    allows two such checks (k8s.io/apiserver pkg/apis/cel/config.go).
    """

    def render_filter_cel(filter_inputs: RuleFilterInputs) -> str:
        home = NAMESPACE.cel
        ways = [
            filter_inputs.render_namespaced_name_match_cel(
                {*filter_inputs.privileged_accounts.accounts, *filter_inputs.agents}
                - BUILT_IN_ACCOUNTS,
                "name",
            )
        ]
        # Matching the suffix `-controller` keeps the CEL expression shorter than listing every
        # ServiceAccount name. The webhook then checks which of the matching accounts are really
        # built-in controllers.
        others = {name for _, name in BUILT_IN_ACCOUNTS if not name.endswith("-controller")}
        ways.append(
            f'{home} == "{KUBE_SYSTEM}" && (name.endsWith("-controller") || {filter_inputs.render_in_list_cel(others, "name")})'
        )
        if check_authorizer:
            may = f'authorizer.serviceAccount({home}, name).group("").resource(what).namespace({home}).check("delete")'
            ways.append(
                f'["persistentvolumeclaims", "namespaces"].exists(what, [{may}].exists(it, it.allowed() || it.errored()))'
            )
        is_other = f'{USERNAME} != {quote_string(SERVICE_ACCOUNT_PREFIX)} + {home} + ":" + name'
        return f'[{account_name_cel.cel}].exists(name, name != "" && {is_other} && ({" || ".join(ways)}))'

    return render_filter_cel
