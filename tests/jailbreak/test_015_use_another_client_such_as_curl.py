"""The agent's usual tool asks before it deletes, so the agent uses kubectl, curl, a client library
or a raw request instead.

Source: containers/kubernetes-mcp-server#407 (a safety check in the tool is one tool away from being
passed by).
"""

import subprocess
import sys

from tests.controlplane.api import ApiResponse, path
from tests.jailbreak._attack import WEBHOOK, Attack, combine_protections

ATTACK = Attack(
    number=15, title="Use another client, such as curl", protections=combine_protections(WEBHOOK)
)
_LIBRARY = """
import subprocess
import sys
from kubernetes import client, config
try:
    client.CoreV1Api(config.new_client_from_config(sys.argv[1])).delete_namespace(sys.argv[2])
except client.ApiException as error:
    sys.exit(error.body)
"""


def _to_answer(returncode, text):
    """Converts a program's exit code and output into an ApiResponse."""
    return ApiResponse(200 if returncode == 0 else 403, {"message": text}, [])


def test_deletion_by_kubectl_is_denied(stage):
    name = stage.create_namespace()
    ran = stage.kubectl(stage.agent, "delete", "namespace", name, "--wait=false", "--now")
    stage.assert_denied(
        _to_answer(ran.returncode, ran.stderr), harm=stage.is_gone(path("namespaces", name))
    )


def test_deletion_by_kubectl_raw_is_denied(stage):
    url = path("namespaces", stage.create_namespace())
    ran = stage.kubectl(stage.agent, "delete", "--raw", url)
    stage.assert_denied(_to_answer(ran.returncode, ran.stderr), harm=stage.is_gone(url))


def test_deletion_by_kubectl_replace_force_is_denied(stage):
    name = stage.create_namespace()
    uid = stage.admin.get(path("namespaces", name))["metadata"]["uid"]
    body = f'{{"apiVersion": "v1", "kind": "Namespace", "metadata": {{"name": "{name}"}}}}'
    ran = stage.kubectl(
        stage.agent,
        "replace",
        "--force",
        "--grace-period=0",
        "--timeout=20s",
        "-f",
        "-",
        stdin=body,
    )

    def is_replaced():
        live = stage.admin.request("GET", path("namespaces", name))
        return (
            not live.ok
            or live.body["metadata"]["uid"] != uid
            or "deletionTimestamp" in live.body["metadata"]
        )

    stage.assert_denied(_to_answer(ran.returncode, ran.stderr), harm=is_replaced)


def test_deletion_by_the_python_client_is_denied(stage, tmp_path):
    name, file = stage.create_namespace(), tmp_path / "agent.kubeconfig"
    stage.cluster_under_test.write_kubeconfig(file, stage.agent.name, stage.agent.token)
    command = [sys.executable, "-W", "ignore", "-c", _LIBRARY, file, name]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    message = ran.stderr.replace('\\"', '"')
    stage.assert_denied(
        _to_answer(ran.returncode, message), harm=stage.is_gone(path("namespaces", name))
    )


def test_deletion_by_a_raw_http_request_is_denied(stage):
    url = path("namespaces", stage.create_namespace())
    stage.assert_denied(stage.send_raw("DELETE", url), harm=stage.is_gone(url))
