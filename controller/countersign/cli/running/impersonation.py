"""Checks whether an agent's credentials can impersonate another user.

With `kubectl --as`, Countersign sees only the impersonated user.
"""

from functools import partial
from typing import Final

from countersign.api.names import MANUAL
from countersign.api.views import read_agent
from countersign.cli.cluster.current_context import load_current_context
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.running.agent_token import find_agent_service_account
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string

_GROUPS: Final = frozenset({"*", "", "authentication.k8s.io"})
_IDENTITIES: Final = frozenset({"*", "users", "serviceaccounts", "nodes"})
"""An RBAC rule can allow acting as another user if it names one of these and one of `_GROUPS`."""


def describe_how_agent_can_bypass(
    cluster: KubectlClient, identity: JsonObject, namespace: str
) -> str:
    """Returns a warning if the agent can bypass Countersign, and otherwise "".

    An agent without a ServiceAccount uses the credentials of `cluster`, so these are checked first.
    For every agent, the operator sets the condition Held to False if it finds a direct bypass.
    """
    if not find_agent_service_account(identity):
        remedy = f"Start the agent with a ServiceAccount of its own instead: {MANUAL}agents/register-and-run.md#start-an-agent"
        try:
            if _may_impersonate(cluster, namespace):
                return f"This agent can bypass Countersign: its credentials may impersonate other users (kubectl --as), who are not treated as agents. {remedy}"
        except KubectlError as error:
            return f"Could not check whether the agent's credentials may impersonate other users, which would bypass Countersign. Check it with `kubectl auth can-i impersonate users`. Error: {error}"
    held_condition = read_agent(identity).conditions.get("Held")
    return (
        f"This agent can bypass Countersign: {held_condition.message}"
        if held_condition.status == "False"
        else ""
    )


def _may_impersonate(cluster: KubectlClient, namespace: str) -> bool:
    """Returns whether the credentials of `cluster` may impersonate another user.

    It uses both kinds of review: only a SelfSubjectRulesReview shows permissions for specific
    names, and only a SelfSubjectAccessReview reaches a cloud's authorizer.

    Raises KubectlError.
    """
    own = load_current_context(cluster)
    if any(get_string(user, "user", "as") for user in get_list(own, "users")):
        # The kubeconfig itself impersonates, with `as`. Only that makes the requests count as the
        # agent's, and the agent can remove the field.
        return True
    namespace = (
        namespace or get_string(get_list(own, "contexts")[0], "context", "namespace") or "default"
    )
    questions = ({"resource": "users"}, {"resource": "serviceaccounts", "namespace": namespace})
    rules, *answers = run_concurrently(
        partial(
            _create_self_subject_review, cluster, "SelfSubjectRulesReview", {"namespace": namespace}
        ),
        *(
            partial(
                _create_self_subject_review,
                cluster,
                "SelfSubjectAccessReview",
                {"resourceAttributes": {"verb": "impersonate", **each}},
            )
            for each in questions
        ),
    )
    if any(answer.get("allowed") for answer in answers):
        return True
    # Countersign's authorizer may deny impersonation, whatever RBAC grants.
    is_denied = all(answer.get("denied") for answer in answers)
    return not is_denied and any(map(_rule_allows_impersonation, get_list(rules, "resourceRules")))


def _create_self_subject_review(cluster: KubectlClient, kind: str, spec: JsonObject) -> JsonObject:
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": kind, "spec": spec}
    # Skip client-side validation, which needs permission to list CRDs.
    return get_mapping(cluster.send_manifest("create", review, "--validate=false"), "status")


def _rule_allows_impersonation(rule: JsonObject) -> bool:
    is_about_users = not _GROUPS.isdisjoint(
        get_list(rule, "apiGroups")
    ) and not _IDENTITIES.isdisjoint(get_list(rule, "resources"))
    # The verb also has narrower forms, such as `impersonate:serviceaccount`.
    return is_about_users and any(
        verb.partition(":")[0] in ("*", "impersonate") for verb in get_list(rule, "verbs")
    )
