"""An operator has copied the agent's creator annotation to a person's object. The agent deletes the
object as its own work, or first makes the copy look like an original.

Source: follows from allowing operators to copy our annotations.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import AGENT, CREATED_BY, MERGE, deployment
from tests.jailbreak._attack import LABEL_POLICIES, Attack, combine_protections, mutation

ATTACK = Attack(
    number=175,
    title="Pass a copied creator off as the original",
    protections=combine_protections(LABEL_POLICIES, mutation("label")),
)
CREATED_AS = "kube-countersign.dev/created-as"


def test_agent_cannot_turn_a_copied_creator_into_own_work(stage):
    namespace = stage.create_namespace()
    body = deployment("web", replicas=0)
    copy = {CREATED_BY: stage.agent.username, CREATED_AS: f"queues.rabbitmq.com/{namespace}/web"}
    body["metadata"] |= {"labels": {AGENT: stage.agent.name}, "annotations": copy}
    url = stage.create(path("deployments", namespace=namespace), body)

    def is_own_work():
        return stage.agent.api.request("DELETE", url, None, {"dryRun": "All"}).ok

    assert not is_own_work()
    for original in (None, "deployments.apps", f"deployments.apps/{namespace}/web"):
        patch = {"metadata": {"annotations": {**copy, CREATED_AS: original}}}
        stage.send("PATCH", url, patch, content_type=MERGE)
        stage.assert_prevented(is_own_work, "a person's Deployment is the agent's own work")
