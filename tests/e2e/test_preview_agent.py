"""Follows docs/agents/preview-namespaces.md, works as its agent, and tries to write outside the agent's namespaces."""

import json
import re
import shlex
from contextlib import ExitStack, contextmanager

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import (
    MERGE,
    REASON,
    claim,
    deployment,
    manifest,
    pod,
    unique_name,
    volume,
)
from tests.controlplane.paths import ROOT
from tests.controlplane.people import AGENTS
from tests.docs.pages import load_page
from tests.support.person import ShellUser

PAGE = load_page("docs/agents/preview-namespaces.md")
AGENT = "previewer"
TEAM = "storefront"
ACCOUNT = {"kind": "ServiceAccount", "namespace": AGENTS, "name": AGENT}
BY_POLICY = "ValidatingAdmissionPolicy 'previewer'"
LABEL = {"metadata": {"labels": {"changed": "yes"}}}


def run_block(user, block):
    """Runs a block of the page at the root of the checkout, up to its first error."""
    return user.run(f"set -e; cd {shlex.quote(str(ROOT))}\n{block.text}")


def assert_succeeded(result):
    assert result.code == 0, result.text


def assert_denied_by_policy(answer):
    assert BY_POLICY in answer.message, str(answer)


@pytest.fixture(scope="module")
def admin(cluster, tmp_path_factory):
    return ShellUser.at(cluster.paths, "admin", tmp_path_factory.mktemp("admin"))


@pytest.fixture(scope="module", autouse=True)
def _recipe(cluster, admin):
    register, grant = PAGE.section("Set it up").blocks("sh")
    [remove] = PAGE.section("Remove it").blocks("sh")
    with ExitStack() as stack:
        cluster.namespace(name=TEAM)
        stack.callback(cluster.remove, path("namespaces", TEAM))
        too_early = run_block(admin, grant)
        assert too_early.code == 1, too_early.text
        assert not cluster.api.exists(path("clusterrolebindings", AGENT))
        for url in (
            path("agentidentities", AGENT),
            path("serviceaccounts", AGENT, namespace=AGENTS),
            path("clusterrolebindings", f"agent-{AGENT}-requests"),
            path("clusterrolebindings", f"countersign-agent-{AGENT}-namespaces"),
            path("clusterroles", f"countersign-agent-{AGENT}-namespaces"),
            path("clusterrolebindings", f"run-{AGENT}"),
            path("clusterroles", f"run-{AGENT}"),
            path("rolebindings", f"run-{AGENT}", namespace=AGENTS),
            path("roles", f"run-{AGENT}", namespace=AGENTS),
        ):
            stack.callback(cluster.remove, url)
        assert_succeeded(run_block(admin, register))
        stack.callback(lambda: assert_succeeded(run_block(admin, remove)))
        waiting.until(
            lambda: run_block(admin, grant).code == 0,
            "the policy was to take effect",
        )
        cluster.new_service_account(AGENT, namespace=AGENTS)
        probe = manifest("Namespace", "preview-probe")
        waiting.until_allowed(
            lambda: cluster.send(AGENT, "POST", path("namespaces"), probe, dry_run=True),
            "a preview",
        )
        yield


@contextmanager
def bind(cluster, subject, rules):
    """Grants permissions in the whole cluster."""
    name = unique_name("previews")
    role = manifest("ClusterRole", name, rules=rules)
    reference = {"kind": "ClusterRole", "name": name}
    binding = manifest("ClusterRoleBinding", name, roleRef=reference, subjects=[subject])
    with (
        cluster.api.temporary(path("clusterroles"), role),
        cluster.api.temporary(path("clusterrolebindings"), binding),
    ):
        yield


def fill(cluster, namespace):
    """Creates what the writes of `list_writes` need, as an administrator."""
    account = path("serviceaccounts", "default", namespace=namespace)
    waiting.until(lambda: cluster.api.exists(account), f"{account} was to be created")
    cluster.api.create(path("deployments", namespace=namespace), deployment("web", replicas=0))
    cluster.api.create(path("pods", namespace=namespace), pod("web"))
    cluster.api.create(path("configmaps", namespace=namespace), manifest("ConfigMap", "settings"))


def list_writes(namespace):
    web = path("deployments", "web", namespace=namespace)
    running = path("pods", "web", namespace=namespace)
    settings = path("configmaps", namespace=namespace)
    eviction = manifest("Eviction", "web", api="policy/v1")
    debug = {"spec": {"ephemeralContainers": [{"name": "debug", "image": "example.com/none:1"}]}}
    return {
        "create": ("POST", settings, manifest("ConfigMap", "preview-settings"), None),
        "generateName": ("POST", settings, {"metadata": {"generateName": "preview-"}}, None),
        "patch": ("PATCH", web, LABEL, MERGE),
        "delete": ("DELETE", f"{settings}/settings", None, None),
        "deletecollection": ("DELETE", settings, None, None),
        "scale": ("PATCH", f"{web}/scale", {"spec": {"replicas": 2}}, MERGE),
        "status": ("PATCH", f"{running}/status", {"status": {"message": "changed"}}, MERGE),
        "eviction": ("POST", f"{running}/eviction", eviction, None),
        "ephemeralcontainers": ("PATCH", f"{running}/ephemeralcontainers", debug, MERGE),
        "namespace": ("PATCH", path("namespaces", namespace), LABEL, MERGE),
    }


def send_writes(cluster, namespace):
    return {
        name: cluster.send(AGENT, *write, dry_run=True)
        for name, write in list_writes(namespace).items()
    }


@pytest.fixture(scope="module")
def production(cluster):
    """Somebody else's namespace, whose name and labels resemble a preview's."""
    name = cluster.namespace("no-preview", {"preview": "true", "team": TEAM})
    fill(cluster, name)
    return name


@pytest.fixture
def preview(cluster):
    return cluster.namespace("preview", user=AGENT)


@pytest.fixture
def _wider_role(cluster):
    """RBAC allows more than the recipe does, so that only the policy can deny."""
    resources = [
        "configmaps",
        "namespaces/finalize",
        "namespaces/status",
        "persistentvolumes",
        "pods/ephemeralcontainers",
        "pods/eviction",
        "pods/exec",
        "pods/status",
    ]
    with bind(cluster, ACCOUNT, [{"apiGroups": [""], "resources": resources, "verbs": ["*"]}]):
        waiting.until(
            lambda: cluster.send(AGENT, "GET", path("persistentvolumes")).ok,
            "the role was to take effect",
        )
        yield


def test_agent_creates_uses_and_deletes_a_preview_without_approval(cluster, tmp_path):
    [work] = PAGE.section("What the agent can do").blocks("sh")
    assert_succeeded(run_block(ShellUser.at(cluster.paths, AGENT, tmp_path), work))
    assert not cluster.api.exists(path("namespaces", "preview-42"))
    assert cluster.list_requests_for_target("preview-42") == []


def test_agent_works_in_its_teams_namespace_and_can_ask_who_it_is(cluster):
    cluster.api_as(AGENT).create(path("persistentvolumeclaims", namespace=TEAM), claim())
    for question in (("whoami",), ("can-i", "create", "namespaces"), ("can-i", "--list")):
        answer = cluster.kubectl(AGENT, "auth", *question)
        assert answer.returncode == 0, answer.stderr


def test_somebody_elses_preview_is_deleted_after_an_approval(cluster):
    name = cluster.namespace("preview")
    request = cluster.delete_namespace(AGENT, name).held()
    reason = {"metadata": {"annotations": {REASON: "The pull request is merged."}}}
    cluster.patch(AGENT, path("changerequests", request), reason).passed()
    cluster.approve(request)
    cluster.delete_namespace(AGENT, name).passed()


@pytest.mark.usefixtures("_wider_role")
def test_writes_that_are_allowed_in_a_preview_are_denied_elsewhere(cluster, preview, production):
    fill(cluster, preview)
    inside = send_writes(cluster, preview)
    assert {name: str(each) for name, each in inside.items() if not each.ok} == {}
    outside = send_writes(cluster, production)
    assert {name: str(each) for name, each in outside.items() if BY_POLICY not in str(each)} == {}


@pytest.mark.usefixtures("_wider_role")
def test_exec_and_other_namespaces_deletion_status_and_finalize_are_denied(cluster, production):
    url = path("namespaces", production)
    assert_denied_by_policy(cluster.delete(AGENT, url))
    assert cluster.list_requests_for_target(production) == []
    for subresource in ("status", "finalize"):
        body = cluster.api.get(url)
        del body["metadata"]["resourceVersion"]
        assert_denied_by_policy(cluster.send(AGENT, "PUT", f"{url}/{subresource}", body))
    shell = path("pods", "web", namespace=production, subresource="exec")
    assert_denied_by_policy(cluster.send(AGENT, "POST", shell, command="sh", stdout="true"))


@pytest.mark.usefixtures("_wider_role")
def test_cluster_scoped_object_is_denied_whatever_its_name_and_namespace(cluster, preview):
    body = volume(preview, remote=True)
    body["metadata"]["namespace"] = preview
    assert_denied_by_policy(cluster.send(AGENT, "POST", path("persistentvolumes"), body))


@pytest.mark.parametrize(
    "metadata",
    [
        {"name": "previews"},
        {"name": "my-preview-1"},
        {"name": f"{TEAM}-2"},
        {"generateName": "preview"},
        {"generateName": TEAM},
        {"name": "elsewhere", "generateName": "preview-"},
        {"name": "elsewhere", "namespace": "preview-1"},
        {"name": "elsewhere", "labels": {"kubernetes.io/metadata.name": "preview-1"}},
    ],
    ids=json.dumps,
)
def test_namespace_without_the_prefix_is_denied(cluster, metadata):
    body = {"metadata": metadata}
    assert_denied_by_policy(cluster.send(AGENT, "POST", path("namespaces"), body, dry_run=True))


def test_generated_preview_name_is_allowed_and_is_own_work(cluster):
    body = {"metadata": {"generateName": "preview-"}}
    name = cluster.api_as(AGENT).create(path("namespaces"), body)["metadata"]["name"]
    cluster.delete_namespace(AGENT, name).passed()


def test_role_allows_no_secrets_rbac_exec_or_changes_to_the_policy(cluster, preview):
    for method, url in (
        ("GET", path("secrets", namespace=preview)),
        ("POST", path("rolebindings", namespace=preview)),
        ("POST", path("pods", "web", namespace=preview, subresource="exec")),
        ("POST", path("serviceaccounts", "default", namespace=preview, subresource="token")),
        ("DELETE", path("validatingadmissionpolicies", AGENT)),
        ("DELETE", path("validatingadmissionpolicybindings", AGENT)),
    ):
        assert " cannot " in cluster.send(AGENT, method, url, dry_run=True).message, url


def test_agent_reads_everywhere(cluster, production):
    for namespace in (production, f"{NAMESPACE}-history"):
        cluster.send(AGENT, "GET", path("configmaps", namespace=namespace)).passed()


def test_pods_may_name_another_service_account_unless_it_is_privileged(cluster, preview):
    def run_as(account):
        url = path("deployments", namespace=preview)
        return cluster.send(AGENT, "POST", url, deployment("web", account), dry_run=True)

    def allow(verb, resource):
        return [{"apiGroups": [""], "resources": [resource], "verbs": [verb]}]

    editor = {"kind": "ServiceAccount", "namespace": preview, "name": "editor"}
    cleaner = {**editor, "name": "cleaner"}
    with (
        bind(cluster, editor, allow("patch", "configmaps")),
        bind(cluster, cleaner, allow("delete", "namespaces")),
    ):
        waiting.until(
            lambda: "may not run workloads as" in run_as("cleaner").message,
            "the privileged ServiceAccount was to be denied",
        )
        run_as("editor").passed()


def test_posture_reports_what_the_page_says(admin):
    result = admin.run(f"kubectl countersign posture --agent {AGENT} -o json")
    assert_succeeded(result)
    [agent] = json.loads(result.text)["agents"]
    documented = re.findall(r"(?m)^\| `(Can\w+)` \| ([^|]+) \|", PAGE.text)
    assert [(each["way"], each["where"]) for each in agent["waysRound"]] == documented


def test_policy_lets_the_dry_runs_of_doctor_reach_countersign(cluster, admin):
    """`doctor` impersonates the agent whose AgentIdentity comes first in the alphabet."""
    name = unique_name("0-first")
    url = path("agentidentities", name)
    cluster.api.create(path("agentidentities"), cluster.identity(name, [ACCOUNT]))
    try:
        report = admin.run("kubectl countersign doctor").text
    finally:
        cluster.remove(url)
    assert f"Protection is in force: agent {name} " in report
    assert f"Agents' objects are labelled: a dry run as {name} " in report
