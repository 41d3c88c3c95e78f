"""Whether an agent's login can act as somebody else.

With `kubectl --as`, Countersign sees only that other user.
"""

from functools import partial
from typing import Final

from countersign.api.names import MANUAL
from countersign.api.views import read_agent
from countersign.cli.agent_token import account_in
from countersign.cli.current_context import current_context
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.kube.document import JsonObject, items, mapping, text

_GROUPS: Final = frozenset({"*", "", "authentication.k8s.io"})
_IDENTITIES: Final = frozenset({"*", "users", "serviceaccounts", "nodes"})


def why_not_held(cluster: Cluster, identity: JsonObject, namespace: str) -> str:
    """A warning for the person who starts the agent, or "". An agent without an account uses the
    login of `cluster`.
    """
    if not account_in(identity):
        remedy = f"Start the agent with a ServiceAccount of its own instead: {MANUAL}agents.md#start-it-under-that-identity"
        try:
            if _may_impersonate(cluster, namespace):
                return f"This agent can bypass Countersign: its credentials may impersonate other users (kubectl --as), who are not treated as agents. {remedy}"
        except KubectlError as error:
            return f"Could not check whether the agent's credentials may impersonate other users, which would bypass Countersign. Check it with `kubectl auth can-i impersonate users`. Error: {error}"
    held = read_agent(identity).conditions.get("Held")
    return f"This agent can bypass Countersign: {held.message}" if held.status == "False" else ""


def _may_impersonate(cluster: Cluster, namespace: str) -> bool:
    """Only the list of rules shows rights for single names.

    Only the questions reach a cloud's authorizer. Raises KubectlError.
    """
    own = current_context(cluster)
    if any(text(user, "user", "as") for user in items(own, "users")):
        return True  # the mark itself is an impersonation, which the agent can leave out
    namespace = namespace or text(items(own, "contexts")[0], "context", "namespace") or "default"
    questions = ({"resource": "users"}, {"resource": "serviceaccounts", "namespace": namespace})
    rules, *answers = at_once(
        partial(_ask, cluster, "SelfSubjectRulesReview", {"namespace": namespace}),
        *(
            partial(
                _ask,
                cluster,
                "SelfSubjectAccessReview",
                {"resourceAttributes": {"verb": "impersonate", **each}},
            )
            for each in questions
        ),
    )
    if any(answer.get("allowed") for answer in answers):
        return True
    # By Countersign's authorizer, whatever RBAC grants.
    is_denied = all(answer.get("denied") for answer in answers)
    return not is_denied and any(map(_impersonates, items(rules, "resourceRules")))


def _ask(cluster: Cluster, kind: str, spec: JsonObject) -> JsonObject:
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": kind, "spec": spec}
    # Validating needs the right to list CRDs.
    return mapping(cluster.write("create", review, "--validate=false"), "status")


def _impersonates(rule: JsonObject) -> bool:
    is_about_users = not _GROUPS.isdisjoint(
        items(rule, "apiGroups")
    ) and not _IDENTITIES.isdisjoint(items(rule, "resources"))
    return is_about_users and any(
        verb.partition(":")[0] in ("*", "impersonate") for verb in items(rule, "verbs")
    )
