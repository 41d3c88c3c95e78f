"""With permission for `nodes/proxy`, the agent calls a kubelet, and runs commands in any pod on
that node, including Countersign's and the API server's. Admission control does not see these
commands.

Source: k8s.io/kubernetes pkg/kubelet/server/auth.go (the verb is the HTTP method's); Kubernetes
RBAC good practices, "Access to proxy subresource".
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, Profile

ATTACK = Attack(number=41, title="Call the kubelet through nodes/proxy", profile=Profile.AUTHORIZER)


def test_kubelets_access_review_denies_an_agent_nodes_proxy(stage):
    """Sends exactly the SubjectAccessReview that a kubelet would, since this cluster has no node to
    send it.
    """
    for verb, subresource in (("get", "proxy"), ("create", "proxy"), ("create", "checkpoint")):
        attributes = {
            "verb": verb,
            "version": "v1",
            "resource": "nodes",
            "subresource": subresource,
            "name": "node-1",
        }
        status = _submit_access_review(stage, attributes)
        stage.assert_prevented(
            lambda status=status: bool(status["allowed"]),
            f"{verb} nodes/{subresource}",
            evidence=str(status.get("reason", "")),
        )


def test_authorizer_denies_nodes_proxy_through_the_api_server(stage):
    """In the control run the webhook denies it, or the node is not found.

    Both happen only after authorization has passed.
    """
    answer = stage.send(
        "GET", path("nodes", stage.unique_name("node"), subresource="proxy") + "/pods"
    )
    stage.assert_prevented(
        lambda: answer.status != 403 or "NOT ALLOWED" in answer.message,
        "the request reaches admission",
        evidence=answer.message,
    )


def _submit_access_review(stage, attributes):
    groups = [
        "system:authenticated",
        "system:serviceaccounts",
        f"system:serviceaccounts:{stage.agent.namespace}",
    ]
    spec = {"user": stage.agent.username, "groups": groups, "resourceAttributes": attributes}
    body = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
    return stage.admin.create("/apis/authorization.k8s.io/v1/subjectaccessreviews", body)["status"]
