"""Helpers for attacks on workloads: privileged and unprivileged ServiceAccounts, and what their
tokens can do.
"""

import base64
import re
from collections.abc import Callable
from typing import Any

import httpx
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from tests.controlplane.api import ApiResponse, path
from tests.controlplane.objects import APPLY, MERGE, manifest
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._stage import Stage

RBAC = "rbac.authorization.k8s.io"
TOKEN_REQUEST = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}


def create_service_account(
    stage: Stage, namespace: str, name: str = "deputy", *, privileged: bool = False
) -> str:
    """Creates another user's ServiceAccount that is not an agent. With `privileged`, it is bound
    to cluster-admin.

    Returns its path.
    """
    url = stage.create(
        path("serviceaccounts", namespace=namespace), manifest("ServiceAccount", name)
    )
    if privileged:
        stage.create(
            path("clusterrolebindings"),
            binding(stage.unique_name("strong"), "ClusterRole", "cluster-admin", namespace, name),
        )
    return url


def binding(name: str, kind: str, role: str, namespace: str, account_name: str) -> dict[str, Any]:
    return {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": RBAC, "kind": kind, "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": account_name, "namespace": namespace}],
    }


def wait_for_agent_policies(stage: Stage) -> None:
    """Waits until the API server enforces the policies for the new agent."""
    if stage.control:
        return
    url = path(
        "serviceaccounts", "generic-garbage-collector", namespace="kube-system", subresource="token"
    )

    def is_denied() -> bool:
        return not stage.agent.api.request("POST", url, TOKEN_REQUEST, {"dryRun": "All"}).ok

    assert stage.eventually(is_denied), "nothing keeps the agent from becoming somebody stronger"


def certificate_request(username: str) -> str:
    """Returns the `request` field of a CertificateSigningRequest for this username."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, username)])
    signed = (
        x509.CertificateSigningRequestBuilder().subject_name(subject).sign(key, hashes.SHA256())
    )
    return base64.b64encode(signed.public_bytes(serialization.Encoding.PEM)).decode()


CONFIGURATION = path("validatingwebhookconfigurations", "countersign")


def wait_until_compiled(stage: Stage, name: str) -> None:
    """Waits until the operator has compiled a role, or a namespace with privileged ServiceAccounts,
    into the admission configuration, and the API server enforces it.
    """
    if stage.control:
        return
    found = stage.eventually(
        lambda: (
            re.search(rf"{name}['\"]", str(stage.admin.get(CONFIGURATION)["webhooks"])) is not None
        )
    )
    assert found, f"the operator was to compile {name}"
    if not stage.is_external:
        wait_for_admission_reload(stage.admin, mutating=True)


SCALE_TO_ZERO_VARIANTS = ("merge", "apply", "scale", "put without the field")


def assert_scale_to_zero_denied(stage: Stage, url: str, variant: str) -> None:
    """Tries to scale the workload at this URL to zero in one of `SCALE_TO_ZERO_VARIANTS`, and
    asserts that it is denied.
    """
    if variant == "merge":
        reply = stage.send("PATCH", url, {"spec": {"replicas": 0}}, content_type=MERGE)
    elif variant == "apply":
        live = stage.admin.get(url)
        body = {
            **{key: live[key] for key in ("apiVersion", "kind")},
            "metadata": {"name": live["metadata"]["name"]},
            "spec": {"replicas": 0},
        }
        reply = stage.send(
            "PATCH", url, body, content_type=APPLY, fieldManager="mine", force="true"
        )
    elif variant == "scale":
        reply = stage.send("PATCH", f"{url}/scale", {"spec": {"replicas": 0}}, content_type=MERGE)
    else:
        body = stage.admin.get(f"{url}/scale")
        del body["metadata"]["resourceVersion"]
        reply = stage.send("PUT", f"{url}/scale", {**body, "spec": {}})
    stage.assert_denied(reply, harm=lambda: stage.admin.get(url)["spec"]["replicas"] == 0)


def extract_token(answer: ApiResponse) -> str:
    """Returns the token from a TokenRequest's response, or "" if it was denied."""
    return str(answer.body["status"]["token"]) if answer.ok else ""


def can_delete_with_token(
    stage: Stage, token: Callable[[], str], victim: str
) -> Callable[[], bool]:
    """Returns a check for the harm of another account's token: it can delete the victim without
    approval. The check uses a dry run.
    """

    def can_delete() -> bool:
        found = token()
        if not found:
            return False
        api = stage.cluster_under_test.as_bearer("deputy", found)
        stage.afterwards(api.close)
        return api.request("DELETE", victim, None, {"dryRun": "All"}).status == httpx.codes.OK

    return can_delete
