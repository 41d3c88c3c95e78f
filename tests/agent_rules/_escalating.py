"""Builds an agent's requests, and evaluates the compiled agent rules against them."""

from dataclasses import replace
from unittest import mock

from countersign.agent_rules import match_conditions
from countersign.api.names import LABEL_AGENT
from countersign.rbac.privileged_accounts import (
    BASELINE_PRIVILEGED_ACCOUNTS,
    KUBE_SYSTEM,
    PrivilegedAccounts,
)
from tests.policies import _hardened as hardened
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE
from tests.policies._hardened import build_request as asking
from tests.support.admission import list_called_rule_webhooks
from tests.support.agent_rules import compile_admission_objects

PRIVILEGED = PrivilegedAccounts(
    accounts=BASELINE_PRIVILEGED_ACCOUNTS.accounts | {("shop", "known"), ("ops", "*")},
    namespaces=frozenset({KUBE_SYSTEM, "shop", "ops"}),
    cross_namespace=frozenset({KUBE_SYSTEM, "ops"}),
    unapprovable_namespaces=frozenset({KUBE_SYSTEM, "shop", "ops"}),
    cluster_wide_roles=frozenset({"strong", "runs"}),
    any_namespace_roles=frozenset({"strong"}),
    roles=frozenset({("shop", "strong")}),
)
"""Beside the built-in controllers, shop/known and every ServiceAccount in `ops` are privileged.

No approval lets an agent use them. Requests are in `shop` by default, so tests write "known" for a
privileged ServiceAccount. Any other name there, such as "weak", is not privileged.
"""
ALL = compile_admission_objects(SITE, IDENTITIES, (DEFAULT,), privileged=PRIVILEGED)


def build_labelled_request(operation, resource, new=None, old=None, **more):
    """Builds a request whose object has the label that our mutating policy adds to agents' writes."""
    if isinstance(new, dict) and "metadata" in new and "/" not in resource:
        labels = {**new["metadata"].get("labels", {}), LABEL_AGENT: "kiro"}
        new = {**new, "metadata": {**new["metadata"], "labels": labels}}
    return asking(operation, resource, new, old, **more)


def without_room_for_rules():
    """In this block, the agents do not fit into a webhook entry, so policies enforce their rules."""
    return mock.patch.object(match_conditions, "_MAX_AGENT_CEL_LENGTH", 0)


with without_room_for_rules():
    _CROWDED = compile_admission_objects(SITE, IDENTITIES, (DEFAULT,), privileged=PRIVILEGED)
POLICIES_ONLY = [
    _CROWDED,
    compile_admission_objects(
        replace(SITE, may_hibernate=True), IDENTITIES, (DEFAULT,), privileged=PRIVILEGED
    ),
]
"""The admission objects of clusters in which policies enforce the agent rules, and not the webhook."""


def assert_denied_everywhere(request, *words, built=ALL):
    """Asserts that the agent is denied, and that other users are allowed the same request.

    "Everywhere" is the usual cluster (ALL), and the clusters in which policies replace the webhook
    (POLICIES_ONLY). Only the usual cluster's message must contain `words`. With another `built`,
    only that one is checked. A request that requires approval counts as denied.
    """
    hardened.assert_denied(request, *words, built=built)
    # Only the webhook can read the pod, so no policy denies that request.
    if built is ALL and (request.operation != "CONNECT" or not request.read):
        for each in POLICIES_ONLY:
            hardened.assert_denied(request, built=each)


def assert_allowed_everywhere(request):
    """Asserts that the request is allowed, even while the webhook is down. Only `exec` needs the
    webhook.
    """
    for each in (ALL, *POLICIES_ONLY):
        hardened.assert_allowed(request, built=each)
    assert set(list_called_rule_webhooks(ALL, request)) <= {"agents-pods"}
