"""Waits until the API server enforces what was just written to admissionregistration.k8s.io.

The API server reloads policies and bindings about once a second (apiserver's policy source), and
webhooks shortly after their watch event. It reads each kind in order through one watch. So once a
sentinel that was written *afterwards* takes effect, so has everything written before it.
"""

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, Final

from tests.controlplane import waiting
from tests.controlplane.api import Api, ApiResponse, Json, path
from tests.controlplane.objects import manifest, unique_name

_RULE: Final = {
    "apiGroups": [""],
    "apiVersions": ["v1"],
    "operations": ["CREATE"],
    "resources": ["configmaps"],
}
_LABEL: Final = 'Object{metadata: Object.metadata{labels: {"sentinel": "yes"}}}'


def serves_mutating_policies(admin: Api) -> bool:
    """The API server serves them from Kubernetes 1.36."""
    served = admin.get("/apis/admissionregistration.k8s.io/v1")["resources"]
    return any(each["name"] == "mutatingadmissionpolicies" for each in served)


def wait_for_admission_reload(admin: Api, *, mutating: bool = False) -> None:
    """Waits until all admission objects written so far take effect. Raises WaitFailed.

    With `mutating`, this includes mutating policies, if the API server supports them.
    """
    with ExitStack() as stack:
        for probe in [
            _create_sentinel_policy(admin, stack),
            _create_sentinel_webhook(admin, stack),
            *(
                [_create_sentinel_mutation(admin, stack)]
                if mutating and serves_mutating_policies(admin)
                else []
            ),
        ]:
            waiting.until(
                probe, "the API server was to take up its admission configuration", pause=0.05
            )


def _dry_run_sentinel(admin: Api, name: str) -> ApiResponse:
    return admin.request(
        "POST",
        path("configmaps", namespace="default"),
        manifest("ConfigMap", name),
        {"dryRun": "All"},
    )


def _build_name_condition(name: str) -> list[Json]:
    return [
        {"name": "the-sentinel", "expression": f'object.metadata.?name.orValue("") == "{name}"'}
    ]


def _create_with_cleanup(
    admin: Api, stack: ExitStack, kind: str, plural: str, name: str, **parts: Any
) -> None:
    admin.create(path(plural), manifest(kind, name, **parts))
    stack.callback(admin.request, "DELETE", path(plural, name))


def _create_sentinel_policy(admin: Api, stack: ExitStack) -> Callable[[], bool]:
    name = unique_name("sentinel-policy")
    refusal = [{"expression": "false", "message": "the sentinel"}]
    spec = {
        "matchConstraints": {"resourceRules": [_RULE]},
        "matchConditions": _build_name_condition(name),
        "validations": refusal,
    }
    _create_with_cleanup(
        admin, stack, "ValidatingAdmissionPolicy", "validatingadmissionpolicies", name, spec=spec
    )
    bound = {"policyName": name, "validationActions": ["Deny"]}
    _create_with_cleanup(
        admin,
        stack,
        "ValidatingAdmissionPolicyBinding",
        "validatingadmissionpolicybindings",
        name,
        spec=bound,
    )
    return lambda: not _dry_run_sentinel(admin, name).ok


def _create_sentinel_webhook(admin: Api, stack: ExitStack) -> Callable[[], bool]:
    """Nothing listens on port 1, so with `failurePolicy: Fail` the webhook denies immediately."""
    name = unique_name("sentinel-webhook")
    webhook = {
        "name": f"{name}.example.com",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "rules": [_RULE],
        "matchConditions": _build_name_condition(name),
        "failurePolicy": "Fail",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "timeoutSeconds": 1,
    }
    _create_with_cleanup(
        admin,
        stack,
        "ValidatingWebhookConfiguration",
        "validatingwebhookconfigurations",
        name,
        webhooks=[webhook],
    )
    return lambda: not _dry_run_sentinel(admin, name).ok


def _create_sentinel_mutation(admin: Api, stack: ExitStack) -> Callable[[], bool]:
    name = unique_name("sentinel-mutation")
    spec = {
        "matchConstraints": {"resourceRules": [_RULE]},
        "matchConditions": _build_name_condition(name),
        "reinvocationPolicy": "Never",
        "mutations": [
            {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": _LABEL}}
        ],
    }
    _create_with_cleanup(
        admin, stack, "MutatingAdmissionPolicy", "mutatingadmissionpolicies", name, spec=spec
    )
    _create_with_cleanup(
        admin,
        stack,
        "MutatingAdmissionPolicyBinding",
        "mutatingadmissionpolicybindings",
        name,
        spec={"policyName": name},
    )
    return lambda: "sentinel" in _dry_run_sentinel(admin, name).body["metadata"].get("labels", {})
