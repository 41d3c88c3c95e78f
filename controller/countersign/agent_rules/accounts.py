"""Judges requests that give an agent the rights of a ServiceAccount: a workload, a token, or a
shell in a pod.

People can sign for what ends by itself and leads no further. Nobody can sign for what leads to our
settings, our guards or a second human.
"""

from collections.abc import Callable
from typing import Final

from countersign.agent_rules import acts
from countersign.agent_rules.pods import reaches_node
from countersign.agent_rules.rule import Case, Finding, Known
from countersign.api.names import ALL_AGENTS, LABEL_ACCOUNTS
from countersign.decision.identify import SERVICE_ACCOUNT, Agent
from countersign.decision.request import Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.cel import literal
from countersign.kube.document import mapping, text
from countersign.kube.terms import NAMESPACE, Term, named
from countersign.policies.matching import USERNAME
from countersign.rbac.assess import user_of
from countersign.rbac.privileged_accounts import BUILT_IN, KUBE_SYSTEM, agent_accounts

STRONGER: Final = (
    "has more permissions than agents may have, or can take over a ServiceAccount that does"
)
APPLY: Final = "Ask the person you work for to apply this manifest (kubectl apply -f FILE)."
KEEP_ACCOUNT: Final = f"Do not switch to another ServiceAccount, because the workload may need these permissions. {APPLY}"
_IN_ITS_NODE: Final = reaches_node(named("pod"))


def home_of(user: UserInfo) -> str:
    """The namespace of a ServiceAccount; "" for other users."""
    return user.username.split(":")[2] if user.username.startswith(SERVICE_ACCOUNT) else ""


def agent_of(user: UserInfo, snapshot: Snapshot) -> Agent | None:
    """In a namespace for agents alone, an account that nobody registered is an agent too."""
    who = snapshot.directory.identify(user)
    if isinstance(who, Agent):
        return who
    home = snapshot.namespaces.get(home_of(user))
    if (
        home is None
        or home.labels.get(LABEL_ACCOUNTS) != ALL_AGENTS
        or home.meta.name.startswith("kube-")
    ):
        return None
    return Agent(user.username, (user.username,), (), who.key)


def workload(case: Case) -> Finding:
    if closed := always_denied(case, "run workloads as"):
        return f"{closed} {KEEP_ACCOUNT}"
    if not is_privileged(case):
        return None
    return without_name(case.request) or acts.running(case)


def without_name(request: Request) -> str:
    if not request.name and text(request.object, "metadata", "generateName"):
        return "This workload requires approval, and reviewers cannot approve a generated name. Set metadata.name, and retry."
    return ""


def token(case: Case) -> Finding:
    if closed := always_denied(case, "get tokens of"):
        return f"{closed} If a token is needed, ask the person you work for to run: kubectl -n {case.request.namespace} create token {case.account}"
    if not is_privileged(case):
        return None
    if mapping(case.request.object, "spec").get("expirationSeconds", acts.HOUR) > acts.HOUR:
        return "This token requires approval, which is possible only for tokens of up to one hour. Request a shorter one (--duration=1h)."
    return acts.token(case)


def lasting_token(case: Case) -> Finding:
    if closed := always_denied(case, "get tokens of"):
        return f"{closed} {APPLY}"
    if is_privileged(case):
        return f"Tokens of the ServiceAccount {case.account} require approval, and a token in a Secret cannot be approved because it never expires. Request a one-hour token instead."
    return None


def entering(case: Case) -> Finding:
    if case.read is None:
        return "There is no such pod. List the pods again to find its current name."
    namespace = case.request.namespace
    instead = f"Read the pod's logs, or ask the person you work for to run: kubectl -n {namespace} exec -it {case.request.name} -- sh"
    if _IN_ITS_NODE.of({"pod": mapping(case.read, "spec")}):
        return f"Agents may not exec into pods that have host access, because the node holds the credentials of all its pods. {instead}"
    if closed := always_denied(case, "exec into pods of"):
        return f"{closed} {instead}"
    if not case.strength.deep.isdisjoint({namespace, "*"}):
        if acts.has_secrets(mapping(case.read, "spec")):
            return f"Agents may not exec into pods that use Secrets, in a namespace with a ServiceAccount that {STRONGER}. {instead}"
        return acts.entering(case)
    return acts.entering(case) if is_privileged(case) else None


def is_privileged(case: Case) -> bool:
    user = user_of(case.request.namespace, case.account)
    return (
        case.strength.has(case.request.namespace, case.account)
        and agent_of(user, case.snapshot) is None
    )


def always_denied(case: Case, deed: str) -> str:
    """Why nobody can sign for the use of the account; "" if somebody can, or if nobody has to."""
    namespace = case.request.namespace
    other = agent_of(user_of(namespace, case.account), case.snapshot)
    if other is not None and not (
        isinstance(case.who, Agent) and set(case.who.identities) <= set(other.identities)
    ):
        return f"Agents may not {deed} another agent, because a sponsor could then approve their own agent's changes."
    if not is_privileged(case):
        return ""
    further = {
        *case.strength.far,
        *(place for place, _ in agent_accounts(case.snapshot.identities.values())),
    }
    return (
        ""
        if further.isdisjoint({namespace, "*"})
        else f"Agents may not {deed} the ServiceAccount {case.account}, which {STRONGER}."
    )


def of_somebody(account: Term, *, asks: bool = False) -> Callable[[Known], str]:
    """CEL: whether the account is stronger, or an agent's, and not the requester's own.

    `asks`: the API server also asks its authorizers for the two most usual rights, since the
    account may be stronger by now. An expression has room for two questions (k8s.io/apiserver
    pkg/apis/cel/config.go).
    """

    def narrow(known: Known) -> str:
        home = NAMESPACE.cel
        ways = [known.among({*known.strength.accounts, *known.agents} - BUILT_IN, "name")]
        # A pattern is shorter than the list. The webhook knows which of these are the cluster's own
        # controllers.
        others = {name for _, name in BUILT_IN if not name.endswith("-controller")}
        ways.append(
            f'{home} == "{KUBE_SYSTEM}" && (name.endsWith("-controller") || {known.one_of(others, "name")})'
        )
        if asks:
            may = f'authorizer.serviceAccount({home}, name).group("").resource(what).namespace({home}).check("delete")'
            ways.append(
                f'["persistentvolumeclaims", "namespaces"].exists(what, [{may}].exists(it, it.allowed() || it.errored()))'
            )
        is_other = f'{USERNAME} != {literal(SERVICE_ACCOUNT)} + {home} + ":" + name'
        return f'[{account.cel}].exists(name, name != "" && {is_other} && ({" || ".join(ways)}))'

    return narrow
