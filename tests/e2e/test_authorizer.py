"""The authorizer, asked by a real API server: it holds a cluster-admin agent, is asked about nobody
else, and fails closed for agents alone.
"""

import hashlib
import os
import re
import secrets
import subprocess
import time
from typing import Any

import httpx
import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.authorization import CONFIG_MAP
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.paths import ROOT
from tests.docs.pages import page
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


def denied(answer, *words):
    said = str(answer.body.get("message", ""))
    assert answer.status == httpx.codes.FORBIDDEN, f"not denied: {answer.status} {said}"
    for word in (OURS, *words):
        assert word in said, said


def become(cluster, user, headers=ALICE):
    """Asks the API server, as somebody else, who one is: everybody who is authenticated may."""
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    return cluster.api_as(user).request(
        "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", review, headers=dict(headers)
    )


def became(answer):
    """Whom the API server took the requester for."""
    assert answer.ok, answer
    return str(answer.body["status"]["userInfo"]["username"])


def wait_denied(cluster, user):
    """The API server goes by an impersonation that it has let through for ten seconds (apiserver
    filters/impersonation/cache.go).
    """
    waiting.until(
        lambda: not become(cluster, user).ok,
        f"{user} was to be denied impersonation",
        timeout=15,
        pause=0.5,
    )
    denied(become(cluster, user))


def counted(cluster):
    """How often the webhook was asked for an opinion on somebody's attempt (the operator's own
    questions are counted apart), on all replicas.
    """
    metrics = cluster.webhook_metrics()
    found = re.findall(
        r"^countersign_authorizer_(?:opinions|unreadable|undecided)_total(?:\{.*\})? ([0-9.e+]+)$",
        metrics,
        re.MULTILINE,
    )
    assert found
    return sum(map(float, found))


# --- what it denies -------------------------------------------------------------------------------


def test_kubectl_says_so(cluster, authorization):
    ran = cluster.kubectl("rogue", "--as=alice@example.com", "get", "--raw", "/api/v1/namespaces")
    assert ran.returncode != 0
    assert OURS in ran.stderr
    ran = cluster.kubectl("rogue", "auth", "can-i", "impersonate", "users")
    assert ran.stdout.startswith(f"no - {OURS}"), ran.stdout


def asked(cluster, user, **attributes):
    """What the API server answers to somebody else's question, such as a kubelet's."""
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


def test_the_api_server_asks_about_exactly_what_the_rule_denies(cluster, authorization):
    """The same rule stands in Python, which answers, and in CEL, by which the API server decides
    whether to ask.
    """
    rogue = "system:serviceaccount:agents:rogue"
    for _, bypass in DENIED:
        answer = asked(cluster, rogue, **attributes(bypass))
        assert answer.get("denied") is True, f"{bypass}: {answer}"
        assert OURS in answer["reason"], bypass
    before = counted(cluster)
    for access in (each for each in ORDINARY if each.resource):
        assert asked(cluster, rogue, **attributes(access))["allowed"] is True, access
    assert counted(cluster) == before, "about ordinary work the webhook is not asked"


def attributes(access):
    return {name: getattr(access, name) for name in access.__slots__ if getattr(access, name)}


# --- whom it never asks about ---------------------------------------------------------------------


def test_ordinary_requests_and_everybody_elses_never_reach_the_webhook(cluster, authorization):
    before = counted(cluster)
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
        became(become(cluster, "alice", {"Impersonate-User": "bob@example.com"}))
        == "bob@example.com"
    )
    assert alice.request("GET", "/api/v1/secrets").ok
    assert alice.request(
        "DELETE", "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/service-accounts", None, DRY
    ).ok
    assert alice.request("POST", path("clusterrolebindings"), _binding(name), DRY).ok
    assert become(cluster, "bob").status == httpx.codes.FORBIDDEN, "RBAC's word, as ever"
    for verb in ("impersonate", "escalate", "approve"):
        asked(cluster, "system:node:a", verb=verb, resource="users")
    assert counted(cluster) == before
    denied(become(cluster, "rogue"))
    assert counted(cluster) > before, "so it would have been seen"


def _binding(name):
    return {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": "view"},
        "subjects": [{"apiGroup": _RBAC, "kind": "User", "name": "nobody"}],
    }


# --- when the webhook is down ---------------------------------------------------------------------


def test_while_the_webhook_is_down_agents_are_denied_and_all_else_goes_on(cluster, authorization):
    name = f"meanwhile-{secrets.token_hex(3)}"
    cluster.stop_webhook()
    try:
        rogue, alice = cluster.api_as("rogue"), cluster.api_as("alice")
        for answer in (
            become(cluster, "rogue"),
            rogue.request("DELETE", BINDING, None, DRY),
            rogue.request("GET", path("secrets", namespace=NAMESPACE)),
        ):
            assert answer.status >= httpx.codes.BAD_REQUEST, answer
        begun = time.monotonic()
        for agent in ("kiro", "rogue"):
            api = cluster.api_as(agent)
            api.create(
                path("configmaps", namespace="agents"), {"metadata": {"name": f"{name}-{agent}"}}
            )
            api.delete(path("configmaps", f"{name}-{agent}", namespace="agents"))
            assert api.request("GET", path("pods", namespace="agents")).ok
        assert alice.request(
            "DELETE",
            "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/service-accounts",
            None,
            DRY,
        ).ok
        assert (
            became(become(cluster, "alice", {"Impersonate-User": "bob@example.com"}))
            == "bob@example.com"
        )
        assert time.monotonic() - begun < 5, "nobody waited for the webhook"
    finally:
        cluster.start_webhook()
    denied(become(cluster, "rogue"))


# --- keeping up -----------------------------------------------------------------------------------


def test_a_new_agent_is_held_once_the_files_are_delivered(cluster, authorization):
    agent = cluster.new_agent(f"late-{secrets.token_hex(3)}", "cluster-admin")
    assert became(become(cluster, agent)) == "alice@example.com", (
        "its name is not in the API server's file yet"
    )
    authorization.deliver(naming=f"system:serviceaccount:agents:{agent}")
    denied(cluster.api_as(agent).request("DELETE", BINDING, None, DRY))
    wait_denied(cluster, agent)


def test_what_it_refuses_is_no_bypass_any_more(cluster, authorization):
    # A change of RBAC: what another authorizer says is asked only now and then.
    agent = cluster.new_agent(f"poke-{secrets.token_hex(3)}")
    authorization.deliver(naming=f"system:serviceaccount:agents:{agent}")

    def bypasses():
        return " ".join(cluster.api.get(path("agentidentities", "rogue"))["status"]["bypasses"])

    closed = ("CanImpersonate", "CanWritePolicies")
    waiting.until(
        lambda: not any(each in bypasses() for each in closed),
        f"{closed} were to be closed",
        timeout=90,
        explain=bypasses,
    )


# --- what docs/authorizer.md has people type -----------------------------------------------------


def typed(cluster, folder, script):
    """As the admin, in a folder, with what a person has in the PATH."""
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


def test_the_script_takes_nothing_that_the_operator_does_not_write(
    cluster, authorization, tmp_path
):
    """Whoever may write the ConfigMap shall not command the API server.

    The operator is away, so that nobody puts it right meanwhile.
    """
    url, folder = path("configmaps", CONFIG_MAP, namespace=NAMESPACE), tmp_path / "host"
    folder.mkdir()
    cluster.stop_operator()
    try:
        typed(cluster, tmp_path, "authorizer-files host").check_returncode()
        before = {file.name: file.read_text() for file in folder.iterdir()}
        data = cluster.api.get(url)["data"]
        for how, (old, new) in TAMPERED.items():
            assert old in data["authorization.yaml"], how
            changed = {
                "authorization.yaml": data["authorization.yaml"].replace(old, new),
                "kubeconfig": "server: https://mallory",
            }
            cluster.api.patch(url, {"data": changed})
            ran = typed(cluster, tmp_path, "authorizer-files host")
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


def test_the_page_shows_how_to_see_that_it_is_in_force(cluster, authorization, tmp_path):
    authorization.deliver()
    typed(cluster, tmp_path, "authorizer-files .").check_returncode()
    [block] = [
        each for each in page("docs/authorizer.md").blocks("sh") if "last_config_info" in each.text
    ]
    ran = typed(cluster, tmp_path, block.text)
    digest = hashlib.sha256((tmp_path / "authorization.yaml").read_bytes()).hexdigest()
    assert ran.stdout.count(digest) == 2, ran.stdout + ran.stderr
    assert f"no - {OURS}" in ran.stdout
