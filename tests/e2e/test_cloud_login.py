"""A cloud's door on a real API server. A stand-in for AWS checks its real tokens."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from countersign.api.cloud import CloudAccount
from countersign.cli.kubectl import Kubectl
from countersign.cli.terminal import Terminal
from countersign.features.cloud.command import Tokens
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, pod
from tests.demo.person import Person
from tests.jailbreak._workloads import TOKEN_REQUEST
from tests.support.cloud import (
    AUDIENCE,
    DEPLOYER,
    PROJECTED,
    ROLE,
    SECRET,
    TokenService,
    saved_plan,
    terraform,
)


def token(cluster, user, home, account="deployer", *, dry_run=False, **spec):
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
        Person.at(cluster.paths, "admin", tmp_path_factory.mktemp("admin")),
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
            lambda: not token(cluster, "alice", name, dry_run=True).ok,
            "people were to be held back",
        )
        yield name
    finally:
        cluster.remove(path("protectedenvironments", name))
        for kind in ("clusterrolebindings", "clusterroles"):
            cluster.api.request("DELETE", path(kind, "cloud-logins"))


@pytest.fixture
def aws(cluster, home):
    issuer, keys = (
        json.loads(cluster_text(cluster, url))
        for url in ("/.well-known/openid-configuration", "/openid/v1/jwks")
    )
    trusts = {
        ROLE: f"system:serviceaccount:{home}:deployer",
        f"{ROLE}-reads": f"system:serviceaccount:{home}:planner",
    }
    return TokenService(issuer["issuer"], keys["keys"], trusts)


def cluster_text(cluster, url):
    return Kubectl([f"--kubeconfig={cluster.paths.user('admin')}"]).text("get", f"--raw={url}")


@pytest.fixture(autouse=True)
def _kubectl(cluster, monkeypatch):
    monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")


def test_one_apply(cluster, home, aws, tmp_path):
    def logins():
        return [
            each
            for each in cluster.requests_for("deployer")
            if home in str(each) and "150 to destroy" in str(each)
        ]

    kiro = Person.at(cluster.paths, "kiro", tmp_path)
    (tmp_path / "plan.out").write_text(
        json.dumps(saved_plan({f"a.b[{number}]": "delete" for number in range(150)}))
    )
    with aws.serving() as url, ThreadPoolExecutor(1) as pool:
        cloud = f"AWS_ENDPOINT_URL={url} kubectl countersign cloud {home}"
        assert "assumed-role/deployer-reads/" in kiro.run(f"{cloud}/planner -- true").text
        applying = pool.submit(
            kiro.run, f"{cloud}/deployer --reason tidy -- {terraform(tmp_path)} apply plan.out"
        )
        waiting.until(
            lambda: applying.done() or "tidy" in str(logins()),
            "the login was to be asked for",
            timeout=60,
        )
        assert not applying.done(), applying.result().text
        [request] = logins()
        assert "destroy a.b[0]" in request["spec"]["statement"]
        assert SECRET not in str(request)
        assert not (tmp_path / "applied").exists()
        cluster.approve(request["metadata"]["name"])
        assert applying.result().code == 0, applying.result().text
    used = (tmp_path / "used").read_text()
    assert aws.fault(used, ROLE) == ""
    assert aws.fault(used[:-12] + "A" * 12, ROLE) == "InvalidIdentityToken"
    assert (
        aws.fault(token(cluster, "kiro", home, "planner").body["status"]["token"], ROLE)
        == "AccessDenied"
    )
    aws.later = 15 * 60 + 1
    assert aws.fault(used, ROLE) == "ExpiredTokenException"


def test_a_rejection_ends_the_renewal(cluster, home, tmp_path):
    account = CloudAccount(home, "deployer", ROLE, AUDIENCE, DEPLOYER.session)
    tokens = Tokens(
        Kubectl([f"--kubeconfig={cluster.paths.user('rogue')}"]), account, tmp_path, Terminal()
    )
    tokens.prepare({})
    request = token(cluster, "rogue", home).held()
    cluster.approve(request)
    waiting.until(lambda: tokens.renew() and (tmp_path / "token").exists(), "a token was to come")
    cluster.sign_off(request, "carol", reject="stop").passed()
    assert tokens.renew() == float("inf")


@pytest.mark.parametrize("user", ["kiro", "alice"])
def test_the_other_ways_to_the_token(cluster, home, user):
    pods, workloads = path("pods", namespace=home), path("deployments", namespace=home)
    token(cluster, user, home).held()
    assert not token(cluster, user, home, dry_run=True).ok
    assert "with the audience" in token(cluster, user, home, audiences=["other"]).message
    assert "tokens that last 10m" in token(cluster, user, home, expirationSeconds=3600).message
    cluster.send(user, "POST", pods, pod(user, "deployer", volumes=PROJECTED)).held()
    cluster.send(user, "POST", f"{pods}/runs/exec", command="true", stdout="true").held()
    account, notes = (
        path("serviceaccounts", "deployer", namespace=home),
        {"metadata": {"annotations": {"note": user}}},
    )
    for deed in (
        lambda: cluster.patch(user, account, notes),
        lambda: cluster.send(user, "POST", workloads, deployment(user, "deployer")),
    ):
        cluster.approve(deed().held())
        deed().passed()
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
