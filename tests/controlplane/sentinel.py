"""Knows when the API server goes by what was just written to admissionregistration.k8s.io.

It takes policies and bindings up in ticks of about a second (apiserver's policy source) and
webhooks a moment after their event. Each is read through one watch in order: so once a sentinel
that was written *afterwards* is in force, everything written before it is.
"""

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, Final

from tests.controlplane import waiting
from tests.controlplane.api import Answer, Api, Json, path
from tests.controlplane.objects import manifest, unique

_RULE: Final = {
    "apiGroups": [""],
    "apiVersions": ["v1"],
    "operations": ["CREATE"],
    "resources": ["configmaps"],
}
_LABEL: Final = 'Object{metadata: Object.metadata{labels: {"sentinel": "yes"}}}'


def serves_mutating_policies(admin: Api) -> bool:
    """From Kubernetes 1.36 on."""
    served = admin.get("/apis/admissionregistration.k8s.io/v1")["resources"]
    return any(each["name"] == "mutatingadmissionpolicies" for each in served)


def settle(admin: Api, *, mutating: bool = False) -> None:
    """Waits until everything that was written before is in force. Raises StartFailed.

    `mutating`: also mutating policies, where the API server has them.
    """
    with ExitStack() as stack:
        for probe in [
            _policy(admin, stack),
            _webhook(admin, stack),
            *([_mutation(admin, stack)] if mutating and serves_mutating_policies(admin) else []),
        ]:
            waiting.until(
                probe, "the API server was to take up its admission configuration", pause=0.05
            )


def _ask(admin: Api, name: str) -> Answer:
    return admin.request(
        "POST",
        path("configmaps", namespace="default"),
        manifest("ConfigMap", name),
        {"dryRun": "All"},
    )


def _only(name: str) -> list[Json]:
    return [
        {"name": "the-sentinel", "expression": f'object.metadata.?name.orValue("") == "{name}"'}
    ]


def _create(admin: Api, stack: ExitStack, kind: str, plural: str, name: str, **parts: Any) -> None:
    admin.create(path(plural), manifest(kind, name, **parts))
    stack.callback(admin.request, "DELETE", path(plural, name))


def _policy(admin: Api, stack: ExitStack) -> Callable[[], bool]:
    name = unique("sentinel-policy")
    refusal = [{"expression": "false", "message": "the sentinel"}]
    spec = {
        "matchConstraints": {"resourceRules": [_RULE]},
        "matchConditions": _only(name),
        "validations": refusal,
    }
    _create(
        admin, stack, "ValidatingAdmissionPolicy", "validatingadmissionpolicies", name, spec=spec
    )
    bound = {"policyName": name, "validationActions": ["Deny"]}
    _create(
        admin,
        stack,
        "ValidatingAdmissionPolicyBinding",
        "validatingadmissionpolicybindings",
        name,
        spec=bound,
    )
    return lambda: not _ask(admin, name).ok


def _webhook(admin: Api, stack: ExitStack) -> Callable[[], bool]:
    """Nobody listens on port 1: under `Fail` that refuses, at once."""
    name = unique("sentinel-webhook")
    webhook = {
        "name": f"{name}.example.com",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "rules": [_RULE],
        "matchConditions": _only(name),
        "failurePolicy": "Fail",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "timeoutSeconds": 1,
    }
    _create(
        admin,
        stack,
        "ValidatingWebhookConfiguration",
        "validatingwebhookconfigurations",
        name,
        webhooks=[webhook],
    )
    return lambda: not _ask(admin, name).ok


def _mutation(admin: Api, stack: ExitStack) -> Callable[[], bool]:
    name = unique("sentinel-mutation")
    spec = {
        "matchConstraints": {"resourceRules": [_RULE]},
        "matchConditions": _only(name),
        "reinvocationPolicy": "Never",
        "mutations": [
            {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": _LABEL}}
        ],
    }
    _create(admin, stack, "MutatingAdmissionPolicy", "mutatingadmissionpolicies", name, spec=spec)
    _create(
        admin,
        stack,
        "MutatingAdmissionPolicyBinding",
        "mutatingadmissionpolicybindings",
        name,
        spec={"policyName": name},
    )
    return lambda: "sentinel" in _ask(admin, name).body["metadata"].get("labels", {})
