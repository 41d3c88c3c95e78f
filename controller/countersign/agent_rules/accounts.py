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


def identify_agent(user: UserInfo, snapshot: Snapshot) -> Agent | None:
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


def evaluate_workload(context: RuleContext) -> Finding:
    if closed := explain_unapprovable_access(context, "run workloads as"):
        return f"{closed} {KEEP_ACCOUNT_HINT}"
    if not is_privileged_account(context):
        return None
    return deny_generated_name(context.request) or acts.build_workload_access(context)


def deny_generated_name(request: Request) -> str:
    if not request.name and get_string(request.object, "metadata", "generateName"):
        return "This workload requires approval, and reviewers cannot approve a generated name. Set metadata.name, and retry."
    return ""


def evaluate_token_request(context: RuleContext) -> Finding:
    if closed := explain_unapprovable_access(context, "get tokens of"):
        return f"{closed} If a token is needed, ask the person you work for to run: kubectl -n {context.request.namespace} create token {context.account}"
    if not is_privileged_account(context):
        return None
    if (
        get_mapping(context.request.object, "spec").get("expirationSeconds", acts.HOUR_SECONDS)
        > acts.HOUR_SECONDS
    ):
        return "This token requires approval, which is possible only for tokens of up to one hour. Request a shorter one (--duration=1h)."
    return acts.build_token_access(context)


def evaluate_token_secret(context: RuleContext) -> Finding:
    if closed := explain_unapprovable_access(context, "get tokens of"):
        return f"{closed} {ASK_SPONSOR_TO_APPLY}"
    if is_privileged_account(context):
        return f"Tokens of the ServiceAccount {context.account} require approval, and a token in a Secret cannot be approved because it never expires. Request a one-hour token instead."
    return None


def evaluate_pod_exec(context: RuleContext) -> Finding:
    if context.read is None:
        return "There is no such pod. List the pods again to find its current name."
    namespace = context.request.namespace
    instead = f"Read the pod's logs, or ask the person you work for to run: kubectl -n {namespace} exec -it {context.request.name} -- sh"
    if _POD_HAS_NODE_ACCESS.evaluate({"pod": get_mapping(context.read, "spec")}):
        return f"Agents may not exec into pods that have host access, because the node holds the credentials of all its pods. {instead}"
    if closed := explain_unapprovable_access(context, "exec into pods of"):
        return f"{closed} {instead}"
    if not context.strength.cross_namespace.isdisjoint({namespace, "*"}):
        if acts.pod_uses_secrets(get_mapping(context.read, "spec")):
            return f"Agents may not exec into pods that use Secrets, in a namespace with a ServiceAccount that {PRIVILEGED_DESCRIPTION}. {instead}"
        return acts.build_exec_access(context)
    return acts.build_exec_access(context) if is_privileged_account(context) else None


def is_privileged_account(context: RuleContext) -> bool:
    user = build_service_account_user(context.request.namespace, context.account)
    return (
        context.strength.is_privileged(context.request.namespace, context.account)
        and identify_agent(user, context.snapshot) is None
    )


def explain_unapprovable_access(context: RuleContext, action: str) -> str:
    """Return why nobody can approve this use of the ServiceAccount, or "" if it can be approved or
    needs no approval.
    """
    namespace = context.request.namespace
    other = identify_agent(build_service_account_user(namespace, context.account), context.snapshot)
    if other is not None and not (
        isinstance(context.who, Agent) and set(context.who.identities) <= set(other.identities)
    ):
        return f"Agents may not {action} another agent, because a sponsor could then approve their own agent's changes. A sponsor is a person who runs an agent."
    if not is_privileged_account(context):
        return ""
    further = {
        *context.strength.unapprovable_namespaces,
        *(place for place, _ in list_agent_service_accounts(context.snapshot.identities.values())),
    }
    return (
        ""
        if further.isdisjoint({namespace, "*"})
        else f"Agents may not {action} the ServiceAccount {context.account}, which {PRIVILEGED_DESCRIPTION}."
    )


def build_privileged_account_filter(
    account: CelTerm, *, check_authorizer: bool = False
) -> Callable[[RuleFilterInputs], str]:
    """Return a builder of CEL that checks whether the ServiceAccount is privileged or an agent's,
    and is not the requester's own.

    With `check_authorizer`, the CEL also asks the API server's authorizer about the two most common
    permissions, since the ServiceAccount may have gained them meanwhile. An expression's cost limit
    allows two such checks (k8s.io/apiserver pkg/apis/cel/config.go).
    """

    def render_filter_cel(inputs: RuleFilterInputs) -> str:
        home = NAMESPACE.cel
        ways = [
            inputs.render_namespaced_match_cel(
                {*inputs.strength.accounts, *inputs.agents} - BUILT_IN_ACCOUNTS, "name"
            )
        ]
        # Matching the suffix is shorter than listing all names. The webhook then checks which of
        # them are built-in controllers.
        others = {name for _, name in BUILT_IN_ACCOUNTS if not name.endswith("-controller")}
        ways.append(
            f'{home} == "{KUBE_SYSTEM}" && (name.endsWith("-controller") || {inputs.render_in_list_cel(others, "name")})'
        )
        if check_authorizer:
            may = f'authorizer.serviceAccount({home}, name).group("").resource(what).namespace({home}).check("delete")'
            ways.append(
                f'["persistentvolumeclaims", "namespaces"].exists(what, [{may}].exists(it, it.allowed() || it.errored()))'
            )
        is_other = f'{USERNAME} != {quote_string(SERVICE_ACCOUNT_PREFIX)} + {home} + ":" + name'
        return f'[{account.cel}].exists(name, name != "" && {is_other} && ({" || ".join(ways)}))'

    return render_filter_cel
