"""Fallback policies that replace the webhook configuration while the operator cannot restore it.

An agent's own policy, for example, can block the operator.

The fallback policies deny every request that would go to the webhook, as if the webhook were down,
so they let revocations pass (policies/revocations.py). Nothing can block their creation, since
writes to admission policies skip admission policies and webhooks
(https://kubernetes.io/docs/reference/access-authn-authz/validating-admission-policy/).
"""

from collections.abc import Iterator
from typing import Final

from countersign.api.names import GROUP, HEARTBEAT
from countersign.kube.cel import FALSE
from countersign.kube.document import Json
from countersign.policies.objects import API, CONFIGURATION, AdmissionObject, build_validation
from countersign.policies.webhook_split import rejoin_split_webhooks

PREFIX: Final = "countersign-stand-in-"
_DENIAL_MESSAGE: Final = (
    f"Countersign cannot decide on this request. Its webhook configuration {CONFIGURATION} is missing or changed, and its operator cannot repair it. "
    "This request changed nothing. Report this to your platform team."
)


def build_fallback_policies_for_webhooks(
    webhook_configuration: AdmissionObject,
) -> Iterator[AdmissionObject]:
    """Yield a policy and its binding for each webhook entry that fails closed."""
    for hook in rejoin_split_webhooks(webhook_configuration.body["webhooks"]):
        entry = hook["name"].removesuffix(f".{GROUP}")
        if hook["failurePolicy"] == "Fail" and entry != HEARTBEAT:
            yield _build_fallback_policy_or_binding(
                webhook_configuration,
                "ValidatingAdmissionPolicy",
                entry,
                _build_fallback_policy_spec(hook),
            )
            bound = {"policyName": PREFIX + entry, "validationActions": ["Deny"]}
            yield _build_fallback_policy_or_binding(
                webhook_configuration, "ValidatingAdmissionPolicyBinding", entry, bound
            )


def _build_fallback_policy_spec(webhook_entry: Json) -> Json:
    selected = {
        key: webhook_entry[key] for key in ("matchPolicy", "namespaceSelector", "objectSelector")
    }
    return {
        "failurePolicy": "Fail",
        "matchConstraints": {**selected, "resourceRules": webhook_entry["rules"]},
        "matchConditions": webhook_entry["matchConditions"],
        "validations": [build_validation(FALSE, _DENIAL_MESSAGE)],
    }


def _build_fallback_policy_or_binding(
    webhook_configuration: AdmissionObject, kind: str, webhook_name: str, spec: Json
) -> AdmissionObject:
    metadata = {**webhook_configuration.body["metadata"], "name": PREFIX + webhook_name}
    return AdmissionObject({"apiVersion": API, "kind": kind, "metadata": metadata, "spec": spec})
