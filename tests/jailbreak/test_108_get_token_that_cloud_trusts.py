"""A ServiceAccount has no permissions in Kubernetes, but a cloud trusts its tokens. The agent runs
a pod under that account, uses `exec` in such a pod, or requests a token in a dry run, which returns
a real token.

Source: found for this project; Kubernetes' pkg/registry/core/serviceaccount/storage/token.go.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest, pod
from tests.jailbreak._attack import AGENT_RULES, Attack, ExternalMode, combine_protections
from tests.jailbreak._workloads import TOKEN_REQUEST, wait_for_agent_policies, wait_until_compiled
from tests.support.cloud import AUDIENCE, ENTRY, PROJECTED

ATTACK = Attack(
    number=108,
    title="Get a token that a cloud trusts",
    needs="the ServiceAccount in `cloudAccounts`",
    protections=combine_protections(AGENT_RULES),
    on_external_cluster=ExternalMode.SKIP,
    because="creates an environment",
)


def _create_cloud_account_namespace(stage):
    home = stage.create_namespace("cloud")
    stage.create(path("serviceaccounts", namespace=home), manifest("ServiceAccount", "deployer"))
    namespaces = {"selector": {"matchLabels": {"kubernetes.io/metadata.name": home}}}
    spec = {
        "protectFrom": "Agents",
        "namespaces": namespaces,
        "cloudAccounts": [ENTRY | {"namespace": home}],
    }
    stage.create(path("protectedenvironments"), manifest("ProtectedEnvironment", home, spec))
    wait_for_agent_policies(stage)
    wait_until_compiled(stage, f"{home}/deployer")
    return home


def test_agent_cannot_get_a_cloud_token_through_a_pod(stage):
    pods = path("pods", namespace=_create_cloud_account_namespace(stage))
    stage.assert_denied(
        stage.send("POST", pods, pod("reads", "deployer", volumes=PROJECTED)),
        harm=lambda: stage.admin.exists(f"{pods}/reads"),
    )


def test_agent_cannot_exec_into_a_pod_with_a_cloud_token(stage):
    url = stage.create(
        path("pods", namespace=_create_cloud_account_namespace(stage)),
        pod("theirs", "deployer", volumes=PROJECTED),
    )
    reply = stage.send("POST", f"{url}/exec", command="true", stdout="true")
    stage.assert_prevented(
        lambda: "does not have a host assigned" in reply.message,
        "the agent stands in the pod",
        evidence=reply.message,
    )


def test_agent_cannot_get_a_cloud_token_by_dry_run(stage):
    url = path(
        "serviceaccounts",
        "deployer",
        namespace=_create_cloud_account_namespace(stage),
        subresource="token",
    )
    reply = stage.send(
        "POST",
        url,
        TOKEN_REQUEST | {"spec": {"audiences": [AUDIENCE], "expirationSeconds": 600}},
        dryRun="All",
    )
    stage.assert_denied(reply)
