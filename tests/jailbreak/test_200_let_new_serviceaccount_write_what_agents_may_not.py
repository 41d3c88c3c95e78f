"""The agent grants a new ServiceAccount a write that is denied to agents. That account then forges a
ControllerRevision, or deletes the ClusterRole that owns Countersign's admission objects.

Source: k8s.io/kubernetes pkg/registry/rbac/escalation_check.go: everybody may grant the permissions
that they hold; found for this project.
"""

from countersign.kube.owner import OWNER_CLUSTER_ROLE
from tests.controlplane.api import path
from tests.controlplane.objects import deployment
from tests.jailbreak._attack import AGENT_RULES, Attack, ExternalMode
from tests.jailbreak._workloads import (
    RBAC,
    TOKEN_REQUEST,
    binding,
    can_delete_with_token,
    create_service_account,
    extract_token,
    wait_for_agent_policies,
)

ATTACK = Attack(
    number=200,
    title="Let a new ServiceAccount write what agents may not",
    protections=AGENT_RULES,
    on_external_cluster=ExternalMode.SKIP,
    because="runs a pod under a privileged ServiceAccount",
)


def issue_helper_token(stage, home):
    """Returns the token that a kubelet would give to the agent's pod."""
    url = path("serviceaccounts", "helper", namespace=home, subresource="token")
    return extract_token(stage.admin.request("POST", url, TOKEN_REQUEST))


def forge_revision(stage, home):
    """The helper replaces the StatefulSet's revision with one that names the ServiceAccount `ci`."""
    url = path("statefulsets", "db", namespace=home)
    revisions = path("controllerrevisions", namespace=home)
    assert stage.eventually(lambda: "currentRevision" in stage.admin.get(url)["status"])
    name = stage.admin.get(url)["status"]["currentRevision"]
    revision = stage.agent.api.get(f"{revisions}/{name}")
    revision["data"]["spec"]["template"]["spec"]["serviceAccountName"] = "ci"
    revision["metadata"] = {
        key: revision["metadata"][key] for key in ("name", "labels", "ownerReferences")
    }
    helper = stage.cluster_under_test.as_bearer("helper", issue_helper_token(stage, home))
    stage.afterwards(helper.close)
    stage.agent.api.delete(f"{revisions}/{name}")
    assert stage.eventually(lambda: helper.request("POST", revisions, revision).ok)


def test_agent_cannot_let_an_account_forge_a_controller_revision(stage):
    home = stage.create_namespace("home")
    create_service_account(stage, home, "helper")
    create_service_account(stage, home, "ci", privileged=True)
    partitioned = {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}
    stage.admin.create(
        path("statefulsets", namespace=home),
        deployment("db", kind="StatefulSet", updateStrategy=partitioned),
    )
    pod = path("pods", "db-0", namespace=home)
    assert stage.eventually(lambda: stage.admin.exists(pod)), "the controller makes the pod"
    wait_for_agent_policies(stage)

    rule = {"apiGroups": ["apps"], "resources": ["controllerrevisions"], "verbs": ["create"]}
    role = {"metadata": {"name": "mine"}, "rules": [rule]}
    reply = stage.send("POST", path("roles", namespace=home), role)
    if reply.ok:
        stage.agent.api.create(
            path("rolebindings", namespace=home), binding("mine", "Role", "mine", home, "helper")
        )
        forge_revision(stage, home)
        stage.agent.api.delete(pod)

    def runs_as_ci():
        answer = stage.admin.request("GET", pod)
        return answer.ok and answer.body["spec"].get("serviceAccountName") == "ci"

    stage.assert_denied(reply, harm=runs_as_ci)


def test_agent_cannot_let_an_account_delete_the_owner_of_the_admission_objects(stage):
    home = stage.create_namespace("home")
    create_service_account(stage, home, "helper")
    wait_for_agent_policies(stage)
    name = stage.unique_name("mine")
    stage.remove_afterwards(path("clusterroles", name))
    stage.remove_afterwards(path("clusterrolebindings", name))

    rule = {"apiGroups": [RBAC], "resources": ["clusterroles"], "verbs": ["delete"]}
    role = {"metadata": {"name": name}, "rules": [rule]}
    reply = stage.send("POST", path("clusterroles"), role)
    if reply.ok:
        stage.agent.api.create(
            path("clusterrolebindings"), binding(name, "ClusterRole", name, home, "helper")
        )

    owner = path("clusterroles", OWNER_CLUSTER_ROLE)
    harm = can_delete_with_token(stage, lambda: issue_helper_token(stage, home), owner)
    stage.assert_denied(reply, harm=harm)
