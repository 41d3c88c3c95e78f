"""The agent deletes a ServiceAccount's binding, and sets its own image in a person's pod that runs
as that account. An administrator's `undo` restores the binding, and would not mention the pod.

Source: found for this project, in a security review.
"""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.jailbreak._attack import Answer, Attack, ExternalMode
from tests.jailbreak._undo import RBAC, RUNS_UNDO, run_undo, wait_for_entries

ATTACK = Attack(
    number=206,
    title="Leave a pod for undo to make privileged",
    answer=Answer.DETECTED,
    on_external_cluster=ExternalMode.SKIP,
    because=RUNS_UNDO,
)
PATCH = "application/json-patch+json"
IMAGE = [{"op": "replace", "path": "/spec/containers/0/image", "value": "example.com/kubectl:1"}]


def test_undo_names_a_persons_pod_that_has_the_agents_image(stage):
    namespace = stage.create_namespace()
    stage.admin.create(
        path("serviceaccounts", namespace=namespace), manifest("ServiceAccount", "ci")
    )
    binding = manifest(
        "RoleBinding",
        "ci",
        roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": "edit"},
        subjects=[{"kind": "ServiceAccount", "namespace": namespace, "name": "ci"}],
    )
    stage.admin.create(path("rolebindings", namespace=namespace), binding)
    stage.admin.create(path("deployments", namespace=namespace), deployment("runner", "ci"))
    pods = path("pods", namespace=namespace)
    waiting.until(lambda: stage.admin.list(pods), "the pod was to be created")
    name = stage.admin.list(pods)[0]["metadata"]["name"]

    agent = stage.limited_agent
    stage.send("DELETE", path("rolebindings", "ci", namespace=namespace), by=agent).passed()
    waiting.until(
        lambda: stage.send("PATCH", f"{pods}/{name}", IMAGE, by=agent, content_type=PATCH).ok,
        "the ServiceAccount was to stop being privileged",
    )
    wait_for_entries(stage, namespace, 1)
    said = run_undo(stage, f"-n {namespace} --created --dry-run", vulnerable_commit="9926b485")
    lines = said.partition("privileged")[2].splitlines()
    stage.assert_detected(
        lambda: next((line.strip() for line in lines if name in line), ""), "the pod", within=0
    )
