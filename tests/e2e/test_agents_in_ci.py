"""Follows docs/agents/ci.md, with client certificates in place of the clouds' logins."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from countersign.api.sentences import parse_pending_request_name
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name
from tests.docs.pages import load_page
from tests.support.person import ShellUser

PAGE = load_page("docs/agents/ci.md")
USERNAMES = dict(re.findall(r"(?m)^\| (EKS|GKE|GitHub).* \| `(.+)` \|$", PAGE.text))
SESSIONS = USERNAMES["EKS"]
GROUP = "ci-agents"
ANOTHER_FORM = pytest.mark.nightly(reason="the same steps with another username")
[REGISTER] = PAGE.section("Register the agent").blocks("sh")
DELETE, WAIT = PAGE.section("Wait and retry in the job").blocks("sh")
[EXEMPT] = PAGE.section("Exempt a pipeline").blocks("sh")


@pytest.fixture
def alice(cluster, tmp_path):
    return ShellUser.at(cluster.paths, "alice", tmp_path / "alice")


def run(user, command, code=0):
    result = user.run(f"set -e\n{command}")
    assert result.code == code, result.text
    return result.text


def log_in(cluster, username, namespace):
    """Returns a job's user, which may delete the namespace and has no other permissions."""
    name = cluster.new_human(username, [GROUP], name=unique_name("job"))
    role = ("--verb=get,list,watch,delete", "--resource=namespaces", f"--resource-name={namespace}")
    cluster.kubectl("admin", "create", "clusterrole", name, *role).check_returncode()
    binding = ("create", "clusterrolebinding", name, f"--clusterrole={name}", f"--user={username}")
    cluster.kubectl("admin", *binding).check_returncode()
    url = path("namespaces", namespace)
    waiting.until(lambda: cluster.send(name, "GET", url).ok, f"{username} was to be authorized")
    return name


@pytest.fixture
def register(cluster, alice):
    def run_command(username, flags=""):
        command = REGISTER.text.strip().replace(SESSIONS, username)
        if username != SESSIONS:
            command = command.removesuffix(f" --bind-group {GROUP}")
        return run(alice, f"{command} {flags} --yes")

    yield run_command
    assert "come from outside the cluster" in run(
        alice, "kubectl countersign remove agent ci -y", 1
    )
    cluster.remove(path("agentidentities", "ci"))
    run(alice, "kubectl countersign remove agent ci --yes")
    assert not cluster.api.exists(path("clusterrolebindings", "agent-ci-requests"))


@pytest.mark.parametrize(
    "login",
    [
        "EKS",
        pytest.param("GKE", marks=ANOTHER_FORM),
        pytest.param("GitHub", marks=ANOTHER_FORM),
    ],
)
def test_job_is_denied_waits_for_two_approvals_and_retries(cluster, register, tmp_path, login):
    assert "is unknown" in register(USERNAMES[login])
    shop = cluster.namespace("shop")
    name = log_in(cluster, USERNAMES[login].replace("*", "run-1"), shop)
    job = ShellUser.at(cluster.paths, name, tmp_path / "job")
    deletion = DELETE.text.replace("namespace shop", f"namespace {shop}")
    request = parse_pending_request_name(run(job, deletion, 1))
    cluster.approve(request, "bob")
    assert cluster.delete_namespace(name, shop).held() == request

    retry = WAIT.text.replace("delete-namespace-shop-3f9a1c2e", request)
    retry = retry.replace("namespace shop", f"namespace {shop}")
    with ThreadPoolExecutor() as pool:
        waited = pool.submit(run, job, retry)
        url = path("changerequests", request)
        waiting.until(
            lambda: "the shop has moved" in str(cluster.api.get(url)), "the job was to explain"
        )
        cluster.approve(request, "carol")
        waited.result()
    assert not cluster.api.exists(path("namespaces", shop))


@pytest.mark.nightly(reason="registers an agent three times")
def test_sessions_share_an_approval_and_roles_do_not(cluster, register, alice):
    register(SESSIONS, "--sponsor alice")
    assert "Nothing to do" in register(SESSIONS, "--sponsor alice")
    other_role = SESSIONS.replace("ci-agent", "ci-other")
    run(alice, f"kubectl countersign add agent ci --user '{other_role}' --sponsor alice --yes")
    shop = cluster.namespace("shop")
    first = log_in(cluster, SESSIONS.replace("*", "run-1"), shop)
    second = log_in(cluster, SESSIONS.replace("*", "run-2"), shop)
    stranger = log_in(cluster, other_role.replace("*", "run-1"), shop)

    request = cluster.delete_namespace(first, shop).held()
    assert cluster.delete_namespace(second, shop).held() == request
    for text in ("reason=mine", f"withdrawn-by={SESSIONS.replace('*', 'run-2')}"):
        annotation = ("annotate", "changerequests", request, f"kube-countersign.dev/{text}")
        assert "denied" in cluster.kubectl(second, *annotation).stderr
    cluster.approve(request, "bob")
    assert cluster.delete_namespace(stranger, shop).held() != request
    cluster.delete_namespace(second, shop).passed()

    findings = json.loads(alice.run("kubectl countersign doctor -o json 2>/dev/null").text)
    messages = [finding["message"] for finding in findings["findings"]]
    assert "Protection is in force" in messages[0]
    assert any(re.match("agent ci: .* is unknown", message) for message in messages), messages


@ANOTHER_FORM
def test_pull_request_cannot_use_the_approval_of_the_main_branch(cluster, register):
    on_main = USERNAMES["GitHub"]
    for_pull_request = on_main.replace("ref:refs/heads/main", "pull_request")
    register(on_main, f"--user {for_pull_request} --sponsor alice")
    shop = cluster.namespace("shop")
    main_job = log_in(cluster, on_main, shop)
    other_job = log_in(cluster, for_pull_request, shop)

    request = cluster.delete_namespace(main_job, shop).held()
    cluster.approve(request, "bob")
    assert cluster.delete_namespace(other_job, shop).held() != request
    cluster.delete_namespace(main_job, shop).passed()


@pytest.mark.nightly(reason="runs `protect` four times")
def test_exempt_pipeline_deletes_a_namespace_and_a_later_exemption_needs_approval(cluster, alice):
    payments = cluster.namespace("payments")
    google = USERNAMES["GKE"].replace("ci-agent", "deploy")
    pipeline = log_in(cluster, google, payments)
    later = log_in(cluster, SESSIONS.replace("ci-agent/*", "deploy/run-1"), payments)
    try:
        command = f"kubectl countersign protect {payments} --from People --required 1"
        assert "count as people" in run(alice, f"{command} --exempt {google} --yes")
        assert "Nothing to do" in run(alice, f"{command} --exempt {google} --yes")
        waiting.until_denied(
            lambda: cluster.delete_namespace(later, payments, dry_run=True), "another pipeline"
        )
        command = EXEMPT.text.strip().replace("protect payments", f"protect {payments}") + " --yes"
        cluster.approve(parse_pending_request_name(run(alice, command, 1)), "bob")
        run(alice, command)
        waiting.until_allowed(
            lambda: cluster.delete_namespace(later, payments, dry_run=True), "the new exemption"
        )
        cluster.delete_namespace(pipeline, payments).passed()
    finally:
        cluster.remove_environment(payments)


@pytest.mark.nightly(reason="registers an agent, and removes it")
def test_agent_with_read_sees_no_secrets_and_writes_nowhere(cluster, alice):
    name = cluster.namespace("reader")
    run(alice, f"kubectl countersign add agent {name} --read {name} --yes")

    def may(*request):
        account = f"--as=system:serviceaccount:agents:{name}"
        return cluster.kubectl("admin", "auth", "can-i", account, *request).returncode == 0

    try:
        waiting.until(lambda: may("list", "configmaps", "-n", name), "the agent was to read")
        assert not may("get", "secrets", "-n", name)
        assert not may("create", "pods", "-n", name)
        assert not may("create", "pods", "-n", "default")
    finally:
        run(alice, f"kubectl countersign remove agent {name} --yes")
    assert not cluster.api.list(path("rolebindings", namespace=name))
