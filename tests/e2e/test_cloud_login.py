"""Tests approval of cloud credentials on a real API server. A fake AWS token service verifies the
real ServiceAccount tokens.
"""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from countersign.api.cloud import CloudAccount
from countersign.cli.cluster.kubectl import Kubectl
from countersign.cli.console.terminal import Terminal
from countersign.features.cloud.command import CloudTokenRefresher
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, pod
from tests.jailbreak._workloads import TOKEN_REQUEST
from tests.support.cloud import (
    AUDIENCE,
    DEPLOYER,
    PROJECTED,
    ROLE,
    SECRET,
    FakeAwsSts,
    build_terraform_plan,
    install_fake_terraform,
)
from tests.support.person import ShellUser


def request_token(cluster, user, home, account="deployer", *, dry_run=False, **spec):
    body = TOKEN_REQUEST | {"spec": {"audiences": [AUDIENCE], "expirationSeconds": 600, **spec}}
    return cluster.send(
        user,
        "POST",
        path("serviceaccounts", account, namespace=home, subresource="token"),
        body,
        dry_run=dry_run,
    )


@pytest.fixture(scope="module")
def home(cluster, tmp_path_factory):
    name, admin = (
        cluster.namespace("cloud"),
        ShellUser.at(cluster.paths, "admin", tmp_path_factory.mktemp("admin")),
    )
    try:
        for account in (f"deployer --role {ROLE}", f"planner --role {ROLE}-reads --unsigned"):
            ran = admin.run(
                f"kubectl countersign add cloud-account {name}/{account} --agent kiro --yes"
            )
            assert ran.code == 0, ran.text
        cluster.api.create(path("pods", namespace=name), pod("runs", "deployer"))
        cluster.api.patch(path("protectedenvironments", name), {"spec": {"protectFrom": "People"}})
        waiting.until(
            lambda: not request_token(cluster, "alice", name, dry_run=True).ok,
            "people were to be held back",
        )
        yield name
    finally:
        cluster.remove_environment(name)
        for kind in ("clusterrolebindings", "clusterroles"):
            cluster.api.request("DELETE", path(kind, "cloud-logins"))


@pytest.fixture
def aws(cluster, home):
    issuer, keys = (
        json.loads(get_raw_as_admin(cluster, url))
        for url in ("/.well-known/openid-configuration", "/openid/v1/jwks")
    )
    trusts = {
        ROLE: f"system:serviceaccount:{home}:deployer",
        f"{ROLE}-reads": f"system:serviceaccount:{home}:planner",
    }
    return FakeAwsSts(issuer["issuer"], keys["keys"], trusts)


def get_raw_as_admin(cluster, url):
    return Kubectl([f"--kubeconfig={cluster.paths.user('admin')}"]).run_text("get", f"--raw={url}")


@pytest.fixture(autouse=True)
def _kubectl(cluster, monkeypatch):
    monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")


def test_cloud_command_runs_after_approval_and_its_token_expires(cluster, home, aws, tmp_path):
    def list_cloud_access_requests():
        return [
            each
            for each in cluster.list_requests_for_target("deployer")
            if home in str(each) and "150 to destroy" in str(each)
        ]

    kiro = ShellUser.at(cluster.paths, "kiro", tmp_path)
    (tmp_path / "plan.out").write_text(
        json.dumps(build_terraform_plan({f"a.b[{number}]": "delete" for number in range(150)}))
    )
    with aws.serve_on_loopback() as url, ThreadPoolExecutor(1) as pool:
        cloud = f"AWS_ENDPOINT_URL={url} kubectl countersign cloud {home}"
        assert "assumed-role/deployer-reads/" in kiro.run(f"{cloud}/planner -- true").text
        applying = pool.submit(
            kiro.run,
            f"{cloud}/deployer --reason tidy -- {install_fake_terraform(tmp_path)} apply plan.out",
        )
        waiting.until(
            lambda: applying.done() or "tidy" in str(list_cloud_access_requests()),
            "the login was to be asked for",
            timeout=60,
        )
        assert not applying.done(), applying.result().text
        [request] = list_cloud_access_requests()
        assert "destroy a.b[0]" in request["spec"]["statement"]
        assert SECRET not in str(request)
        assert not (tmp_path / "applied").exists()
        cluster.approve(request["metadata"]["name"])
        assert applying.result().code == 0, applying.result().text
    used = (tmp_path / "used").read_text()
    assert aws.find_token_error(used, ROLE) == ""
    assert aws.find_token_error(used[:-12] + "A" * 12, ROLE) == "InvalidIdentityToken"
    assert (
        aws.find_token_error(
            request_token(cluster, "kiro", home, "planner").body["status"]["token"], ROLE
        )
        == "AccessDenied"
    )
    aws.later = 15 * 60 + 1
    assert aws.find_token_error(used, ROLE) == "ExpiredTokenException"


def test_rejection_stops_cloud_token_renewal(cluster, home, tmp_path):
    account = CloudAccount(home, "deployer", ROLE, AUDIENCE, DEPLOYER.session)
    tokens = CloudTokenRefresher(
        Kubectl([f"--kubeconfig={cluster.paths.user('rogue')}"]), account, tmp_path, Terminal()
    )
    tokens.write_token_request({})
    request = request_token(cluster, "rogue", home).held()
    cluster.approve(request)
    waiting.until(
        lambda: tokens.renew_token() and (tmp_path / "token").exists(), "a token was to come"
    )
    cluster.sign_and_submit(request, "carol", reject="stop").passed()
    assert tokens.renew_token() == float("inf")


@pytest.mark.parametrize("user", ["kiro", "alice"])
def test_getting_a_cloud_account_token_without_the_cloud_command_is_denied(cluster, home, user):
    pods, workloads = path("pods", namespace=home), path("deployments", namespace=home)
    request_token(cluster, user, home).held()
    assert not request_token(cluster, user, home, dry_run=True).ok
    assert "with the audience" in request_token(cluster, user, home, audiences=["other"]).message
    assert (
        "tokens that last 10m" in request_token(cluster, user, home, expirationSeconds=3600).message
    )
    cluster.send(user, "POST", pods, pod(user, "deployer", volumes=PROJECTED)).held()
    cluster.send(user, "POST", f"{pods}/runs/exec", command="true", stdout="true").held()
    account, notes = (
        path("serviceaccounts", "deployer", namespace=home),
        {"metadata": {"annotations": {"note": user}}},
    )
    for send_write in (
        lambda: cluster.patch(user, account, notes),
        lambda: cluster.send(user, "POST", workloads, deployment(user, "deployer")),
    ):
        cluster.approve(send_write().held())
        send_write().passed()
    waiting.until(
        lambda: any(
            each["metadata"]["name"].startswith(f"{user}-") for each in cluster.api.list(pods)
        ),
        "controllers were to go on",
    )
    cluster.patch(user, f"{workloads}/{user}", {"spec": {"template": notes}}).held()
    cluster.patch(user, f"{workloads}/{user}", {"spec": {"replicas": 2}}).passed()
    cluster.patch(user, f"{pods}/runs", notes).passed()
    cluster.send(user, "POST", pods, pod(user, "planner")).passed()
