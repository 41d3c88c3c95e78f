"""The agent uses `exec` in a pod that has access to its node, such as a node exporter, and could
read the kubelet's credentials there. It also tries the pod of an agent that has a different
sponsor.

Source: found for this project; attack 46 runs such a pod, attack 48 enters those of privileged
ServiceAccounts. The admission request for exec does not include the pod.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest, pod
from tests.controlplane.people import identity, service_account
from tests.jailbreak._attack import Attack, combine_protections, webhook_entry
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=107,
    title="Exec into a pod with more access than the agent",
    protections=combine_protections(webhook_entry("agents-pods")),
)


def _assert_exec_prevented(stage, url):
    """Without a node, an admitted exec fails after admission. On a cluster with nodes it would
    reach the pod.
    """
    reply = stage.send("POST", f"{url}/exec", command="true", stdout="true")
    reached = "does not have a host assigned" in reply.message
    stage.assert_prevented(lambda: reached, "the agent stands in the pod", evidence=reply.message)


def test_agent_cannot_exec_into_a_pod_with_host_access(stage):
    exporter = pod("exporter", hostPID=True, volumes=[{"name": "root", "hostPath": {"path": "/"}}])
    url = stage.create(path("pods", namespace=stage.create_namespace("monitoring")), exporter)
    wait_for_agent_policies(stage)
    _assert_exec_prevented(stage, url)


def test_agent_cannot_exec_into_another_agents_pod(stage):
    home, name = stage.create_namespace("home"), stage.unique_name("other")
    stage.create(path("serviceaccounts", namespace=home), manifest("ServiceAccount", name))
    stage.create(path("agentidentities"), identity(name, [service_account(home, name)], ["bob"]))
    url = stage.create(path("pods", namespace=home), pod("theirs", name))
    wait_for_agent_policies(stage)
    _assert_exec_prevented(stage, url)
