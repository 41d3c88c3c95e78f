"""Policies that take the webhook configuration's place while something refuses its return, such as
an agent's own policy.

They refuse whatever the webhook would be asked about, as if it did not answer. Nobody can refuse
them: the API server asks nobody about policies
(https://kubernetes.io/docs/reference/access-authn-authz/validating-admission-policy/).
"""

from collections.abc import Iterator
from typing import Final

from countersign.api.names import GROUP, HEARTBEAT
from countersign.kube.cel import FALSE
from countersign.kube.document import Json
from countersign.policies.objects import API, CONFIGURATION, Guard, refusal
from countersign.policies.webhook_split import joined

PREFIX: Final = "countersign-stand-in-"
_REFUSED: Final = (
    f"Countersign cannot decide on this request. Its webhook configuration {CONFIGURATION} is missing or changed, and its operator cannot repair it. "
    "This request changed nothing. Report this to your platform team."
)


def stand_ins(configuration: Guard) -> Iterator[Guard]:
    """A policy and its binding for each entry that fails closed."""
    for hook in joined(configuration.body["webhooks"]):
        entry = hook["name"].removesuffix(f".{GROUP}")
        if hook["failurePolicy"] == "Fail" and entry != HEARTBEAT:
            yield _made(configuration, "ValidatingAdmissionPolicy", entry, _spec(hook))
            bound = {"policyName": PREFIX + entry, "validationActions": ["Deny"]}
            yield _made(configuration, "ValidatingAdmissionPolicyBinding", entry, bound)


def _spec(hook: Json) -> Json:
    selected = {key: hook[key] for key in ("matchPolicy", "namespaceSelector", "objectSelector")}
    return {
        "failurePolicy": "Fail",
        "matchConstraints": {**selected, "resourceRules": hook["rules"]},
        "matchConditions": hook["matchConditions"],
        "validations": [refusal(FALSE, _REFUSED)],
    }


def _made(configuration: Guard, kind: str, entry: str, spec: Json) -> Guard:
    metadata = {**configuration.body["metadata"], "name": PREFIX + entry}
    return Guard({"apiVersion": API, "kind": kind, "metadata": metadata, "spec": spec})
