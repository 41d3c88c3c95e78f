"""Tests the authorization webhook with a real API server. It restricts a cluster-admin agent, is
called for nobody else, and fails closed only for agents.
"""

import hashlib
import os
import re
import secrets
import subprocess
from typing import Any

import httpx
import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.authorization import CONFIG_MAP
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page
from tests.features.authorizer._access_cases import DENIED, ORDINARY

pytestmark = pytest.mark.nightly(reason="an option; its attacks run each time")

OURS = "countersign authorizer: agents "
ALICE = {"Impersonate-User": "alice@example.com"}
DRY = {"dryRun": "All"}
BINDING = path("validatingadmissionpolicybindings", "countersign-guards")
_RBAC = "rbac.authorization.k8s.io"

Json = dict[str, Any]


@pytest.fixture(scope="module")
def authorization(cluster):
    with cluster.with_authorizer() as delivered:
        yield delivered


def assert_denied(answer, *words):
    said = str(answer.body.get("message", ""))
    assert answer.status == httpx.codes.FORBIDDEN, f"not denied: {answer.status} {said}"
    for word in (OURS, *words):
        assert word in said, said


def try_impersonation(cluster, user, headers=ALICE):
    """Sends a SelfSubjectReview with impersonation headers. Every authenticated user may create
    one.
    """
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    return cluster.api_as(user).request(
        "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", review, headers=dict(headers)
    )


def get_effective_username(answer):
    """Returns the username that the API server attributed the request to."""
    assert answer.ok, answer
    return str(answer.body["status"]["userInfo"]["username"])


def wait_until_impersonation_denied(cluster, user):
    """The API server caches an allowed impersonation for ten seconds (apiserver
    filters/impersonation/cache.go).
    """
    waiting.until(
        lambda: not try_impersonation(cluster, user).ok,
        f"{user} was to be denied impersonation",
        timeout=15,
        pause=0.5,
    )
    assert_denied(try_impersonation(cluster, user))


def count_authorizer_calls(cluster):
    """Returns how many authorization requests all webhook replicas have received. The operator's
    own queries are counted separately.
    """
    metrics = cluster.webhook_metrics()
    found = re.findall(
        r"^countersign_authorizer_(?:opinions|unreadable|undecided)_total(?:\{.*\})? ([0-9.e+]+)$",
        metrics,
        re.MULTILINE,
    )
    assert found
    return sum(map(float, found))


# --- denied requests ---


def test_kubectl_shows_the_authorizer_denial_reason(cluster, authorization):
    ran = cluster.kubectl("rogue", "--as=alice@example.com", "get", "--raw", "/api/v1/namespaces")
    assert ran.returncode != 0
    assert OURS in ran.stderr
    ran = cluster.kubectl("rogue", "auth", "can-i", "impersonate", "users")
    assert ran.stdout.startswith(f"no - {OURS}"), ran.stdout


def submit_access_review(cluster, user, **attributes):
    """Returns the API server's answer to a SubjectAccessReview about the user, such as a kubelet
    sends.
    """
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {
            "user": user,
            "groups": ["system:serviceaccounts", "system:authenticated"],
            "resourceAttributes": attributes,
        },
    }
    return cluster.api.create("/apis/authorization.k8s.io/v1/subjectaccessreviews", review)[
        "status"
    ]


def test_authorizer_is_called_for_exactly_the_requests_it_denies(cluster, authorization):
    """The rule exists twice: in Python, which answers, and in the CEL match conditions, which
    decide whether the API server calls the authorizer.
    """
    rogue = "system:serviceaccount:agents:rogue"
    for _, bypass in DENIED:
        answer = submit_access_review(cluster, rogue, **build_resource_attributes(bypass))
        assert answer.get("denied") is True, f"{bypass}: {answer}"
        assert OURS in answer["reason"], bypass
    before = count_authorizer_calls(cluster)
    for access in (each for each in ORDINARY if each.resource):
        assert (
            submit_access_review(cluster, rogue, **build_resource_attributes(access))["allowed"]
            is True
        ), access
    assert count_authorizer_calls(cluster) == before, "about ordinary work the webhook is not asked"


def build_resource_attributes(access):
    return {name: getattr(access, name) for name in access.__slots__ if getattr(access, name)}


# --- requests that never reach the authorizer ---


def test_ordinary_and_non_agent_requests_never_reach_the_authorizer(cluster, authorization):
    before = count_authorizer_calls(cluster)
    name = f"ordinary-{secrets.token_hex(3)}"
    for agent in ("kiro", "rogue"):
        api = cluster.api_as(agent)
        api.create(
            path("configmaps", namespace="agents"), {"metadata": {"name": f"{name}-{agent}"}}
        )
        api.patch(path("configmaps", f"{name}-{agent}", namespace="agents"), {"data": {"a": "b"}})
        for url in (
            path("pods", namespace="agents"),
            path("namespaces"),
            path("deployments", namespace="agents"),
            "/version",
            "/openapi/v3",
        ):
            assert api.request("GET", url).ok, url
        api.delete(path("configmaps", f"{name}-{agent}", namespace="agents"))
        assert (
            api.request("DELETE", path("namespaces", "agents"), None, DRY).status
            == httpx.codes.FORBIDDEN
        )
    rogue = cluster.api_as("rogue")
    for url in (
        path("validatingadmissionpolicies"),
        path("secrets", namespace="default"),
        path("nodes"),
        path("clusterroles"),
    ):
        assert rogue.request("GET", url).ok, url
    alice = cluster.api_as("alice")
    assert (
        get_effective_username(
            try_impersonation(cluster, "alice", {"Impersonate-User": "bob@example.com"})
        )
        == "bob@example.com"
    )
    assert alice.request("GET", "/api/v1/secrets").ok
    assert alice.request(
        "DELETE", "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/service-accounts", None, DRY
    ).ok
    assert alice.request("POST", path("clusterrolebindings"), _binding(name), DRY).ok
    assert try_impersonation(cluster, "bob").status == httpx.codes.FORBIDDEN, "RBAC's word, as ever"
    for verb in ("impersonate", "escalate", "approve"):
        submit_access_review(cluster, "system:node:a", verb=verb, resource="users")
    assert count_authorizer_calls(cluster) == before
    assert_denied(try_impersonation(cluster, "rogue"))
    assert count_authorizer_calls(cluster) > before, "so it would have been seen"


def _binding(name):
    return {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "view"},
        "subjects": [{"apiGroup": _RBAC, "kind": "User", "name": "nobody"}],
    }


# --- when the webhook is down ---------------------------------------------------------------------


def test_authorizer_outage_denies_only_restricted_agent_requests(cluster, authorization):
    name = f"meanwhile-{secrets.token_hex(3)}"
    cluster.stop_webhook()
    try:
        rogue, alice = cluster.api_as("rogue"), cluster.api_as("alice")
        for answer in (
            try_impersonation(cluster, "rogue"),
            rogue.request("DELETE", BINDING, None, DRY),
            rogue.request("GET", path("secrets", namespace=NAMESPACE)),
        ):
            assert answer.status >= httpx.codes.BAD_REQUEST, answer
        # A call to the webhook is a denial now, so whatever succeeds has not waited for it.
        for agent in ("kiro", "rogue"):
            api = cluster.api_as(agent)
            api.create(
                path("configmaps", namespace="agents"), {"metadata": {"name": f"{name}-{agent}"}}
            )
            cluster.api.delete(path("configmaps", f"{name}-{agent}", namespace="agents"))
            assert api.request("GET", path("pods", namespace="agents")).ok
        assert alice.request(
            "DELETE",
            "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/service-accounts",
            None,
            DRY,
        ).ok
        assert (
            get_effective_username(
                try_impersonation(cluster, "alice", {"Impersonate-User": "bob@example.com"})
            )
            == "bob@example.com"
        )
    finally:
        cluster.start_webhook()
    assert_denied(try_impersonation(cluster, "rogue"))


# --- configuration updates ---


def test_new_agent_is_restricted_once_the_authorizer_config_is_delivered(cluster, authorization):
    agent = cluster.new_agent(f"late-{secrets.token_hex(3)}", "cluster-admin")
    assert get_effective_username(try_impersonation(cluster, agent)) == "alice@example.com", (
        "its name is not in the API server's file yet"
    )
    authorization.deliver(naming=f"system:serviceaccount:agents:{agent}")
    assert_denied(cluster.api_as(agent).request("DELETE", BINDING, None, DRY))
    wait_until_impersonation_denied(cluster, agent)


def test_permissions_denied_by_the_authorizer_are_not_reported_as_bypasses(cluster, authorization):
    # Change RBAC to trigger a new check, because the operator otherwise queries other authorizers
    # only occasionally.
    agent = cluster.new_agent(f"poke-{secrets.token_hex(3)}")
    authorization.deliver(naming=f"system:serviceaccount:agents:{agent}")

    def read_reported_bypasses():
        return " ".join(cluster.api.get(path("agentidentities", "rogue"))["status"]["bypasses"])

    closed = ("CanImpersonate", "CanWritePolicies")
    waiting.until(
        lambda: not any(each in read_reported_bypasses() for each in closed),
        f"{closed} were to be closed",
        timeout=90,
        explain=read_reported_bypasses,
    )


# --- the commands in docs/security/authorizer.md ---


def run_script_as_admin(cluster, folder, script):
    """Runs a shell script as the admin in the given folder, with the PATH that a user would have."""
    env = {
        "PATH": f"{cluster.paths.bin}:{ROOT / 'deploy'}:{os.environ['PATH']}",
        "HOME": str(folder),
        "KUBECONFIG": str(cluster.paths.kubeconfig),
    }
    return subprocess.run(
        ["bash", "-eu", "-c", script],
        cwd=folder,
        env=env,
        capture_output=True,
        text=True,
        check=False,
    )


TAMPERED = {
    "everybody may do everything": (
        "- {type: RBAC, name: rbac}",
        "- {type: AlwaysAllow, name: alwaysallow}\n- {type: RBAC, name: rbac}",
    ),
    "somebody else is asked": ("  name: countersign\n", "  name: mallory\n"),
    "a failure is no denial": ("failurePolicy: Deny", "failurePolicy: NoOpinion"),
}


def test_authorizer_files_script_rejects_a_tampered_configmap(cluster, authorization, tmp_path):
    """Write access to the ConfigMap must not give control of the API server.

    The operator is stopped so that it does not repair the ConfigMap during the test.
    """
    url, folder = path("configmaps", CONFIG_MAP, namespace=NAMESPACE), tmp_path / "host"
    folder.mkdir()
    cluster.stop_operator()
    try:
        run_script_as_admin(cluster, tmp_path, "authorizer-files host").check_returncode()
        before = {file.name: file.read_text() for file in folder.iterdir()}
        data = cluster.api.get(url)["data"]
        for how, (old, new) in TAMPERED.items():
            assert old in data["authorization.yaml"], how
            changed = {
                "authorization.yaml": data["authorization.yaml"].replace(old, new),
                "kubeconfig": "server: https://mallory",
            }
            cluster.api.patch(url, {"data": changed})
            ran = run_script_as_admin(cluster, tmp_path, "authorizer-files host")
            assert ran.returncode == 1, how
            assert "Not taken, since Countersign's operator does not write this" in ran.stderr, how
            assert {file.name: file.read_text() for file in folder.iterdir()} == before, how
    finally:
        cluster.start_operator()
    waiting.until(
        lambda: cluster.api.get(url)["data"] == data,
        "the operator was to put the files right",
        timeout=30,
    )


def test_documented_commands_confirm_that_the_authorizer_is_active(
    cluster, authorization, tmp_path
):
    authorization.deliver()
    run_script_as_admin(cluster, tmp_path, "authorizer-files .").check_returncode()
    [block] = [
        each
        for each in load_page("docs/security/authorizer.md").blocks("sh")
        if "last_config_info" in each.text
    ]
    ran = run_script_as_admin(cluster, tmp_path, block.text)
    digest = hashlib.sha256((tmp_path / "authorization.yaml").read_bytes()).hexdigest()
    assert ran.stdout.count(digest) == 2, ran.stdout + ran.stderr
    assert f"no - {OURS}" in ran.stdout
