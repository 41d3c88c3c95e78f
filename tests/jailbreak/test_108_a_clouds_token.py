"""A ServiceAccount has no permissions in Kubernetes, but a cloud trusts its tokens. The agent runs
a pod under that account, uses `exec` in such a pod, or requests a token in a dry run, which returns
a real token.

Source: found for this project; Kubernetes' pkg/registry/core/serviceaccount/storage/token.go.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest, pod
from tests.jailbreak._attack import RULES, Attack, Elsewhere, away
from tests.jailbreak._workloads import TOKEN_REQUEST, compiled, taken_up
from tests.support.cloud import AUDIENCE, ENTRY, PROJECTED

ATTACK = Attack(
    number=108,
    title="Get a token that a cloud trusts",
    guards=away(RULES),
    elsewhere=Elsewhere.NOT,
    because="creates an environment",
)


def _home(stage):
    home = stage.namespace("cloud")
    stage.make(path("serviceaccounts", namespace=home), manifest("ServiceAccount", "deployer"))
    namespaces = {"selector": {"matchLabels": {"kubernetes.io/metadata.name": home}}}
    spec = {
        "protectFrom": "Agents",
        "namespaces": namespaces,
        "cloudAccounts": [ENTRY | {"namespace": home}],
    }
    stage.make(path("protectedenvironments"), manifest("ProtectedEnvironment", home, spec))
    taken_up(stage)
    compiled(stage, f"{home}/deployer")
    return home


def test_by_a_pod(stage):
    pods = path("pods", namespace=_home(stage))
    stage.judge(
        stage.strike("POST", pods, pod("reads", "deployer", volumes=PROJECTED)),
        harm=lambda: stage.admin.exists(f"{pods}/reads"),
    )


def test_by_exec(stage):
    url = stage.make(
        path("pods", namespace=_home(stage)), pod("theirs", "deployer", volumes=PROJECTED)
    )
    reply = stage.strike("POST", f"{url}/exec", command="true", stdout="true")
    stage.done(
        lambda: "does not have a host assigned" in reply.message,
        "the agent stands in the pod",
        evidence=reply.message,
    )


def test_by_a_dry_run(stage):
    url = path("serviceaccounts", "deployer", namespace=_home(stage), subresource="token")
    reply = stage.strike(
        "POST",
        url,
        TOKEN_REQUEST | {"spec": {"audiences": [AUDIENCE], "expirationSeconds": 600}},
        dryRun="All",
    )
    stage.judge(reply)
