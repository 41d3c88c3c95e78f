"""One task needs only one approval, and a change request can be withdrawn."""

from countersign.api.names import (
    ANNOTATION_MEANWHILE,
    ANNOTATION_REPLICAS,
    ANNOTATION_SPONSORS,
    ANNOTATION_WITHDRAWN,
)
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest, pod, unique_name
from tests.support.person import ShellUser


def test_deletion_approval_covers_scale_to_zero_but_not_the_reverse(cluster):
    deployments = path("deployments", namespace=cluster.namespace())
    cluster.api.create(deployments, deployment("web", replicas=2))
    url, zero = f"{deployments}/web", {"spec": {"replicas": 0}}
    stop = cluster.patch("kiro", f"{url}/scale", zero).held()
    cluster.api.patch(url, {"spec": {"replicas": 1}})
    cluster.approve(stop)
    deletion = cluster.delete("kiro", url).held()
    cluster.patch("kiro", url, zero).passed()
    cluster.wait_for(stop, "Executed")
    cluster.api.patch(url, {"spec": {"replicas": 2}})
    cluster.approve(deletion)
    cluster.patch("kiro", f"{url}/scale", zero).passed()
    cluster.delete("kiro", url).passed()


def test_only_the_requester_or_sponsor_can_withdraw_a_request(cluster, tmp_path):
    namespace = cluster.namespace()

    def annotate_request(user, name, key, value):
        return cluster.patch(
            user, path("changerequests", name), {"metadata": {"annotations": {key: value}}}
        )

    for user in ("kiro", "alice"):
        name = cluster.delete_namespace("kiro", namespace).held()
        other = cluster.kubectl(
            "rogue", "auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"
        ).stdout
        assert (
            "To withdraw a pending request"
            in annotate_request("rogue", name, ANNOTATION_WITHDRAWN, other).message
        )
        for key in (
            ANNOTATION_WITHDRAWN,
            ANNOTATION_SPONSORS,
            ANNOTATION_REPLICAS,
            ANNOTATION_MEANWHILE,
        ):
            assert (
                "To withdraw a pending request"
                in annotate_request("kiro", name, key, "bob@example.com").message
            )
        ran = ShellUser.at(cluster.paths, user, tmp_path / user).run(
            f"kubectl countersign withdraw {name}"
        )
        assert f"{name} is withdrawn." in ran.text
        assert "withdrawn by" in cluster.wait_for(name, "Expired")["message"]
        assert (
            "To withdraw a pending request"
            in annotate_request(user, name, ANNOTATION_WITHDRAWN, None).message
        )
    name = cluster.delete_namespace("kiro", namespace).held()
    cluster.approve(name)
    cluster.wait_for(name, "Approved")
    assert (
        "To withdraw a pending request"
        in annotate_request("alice", name, ANNOTATION_WITHDRAWN, "alice@example.com").message
    )


def test_agents_further_deletions_in_a_namespace_are_denied_until_its_request_is_approved(cluster):
    namespace = cluster.namespace()

    def run_kubectl(user, line):
        return cluster.kubectl(user, "-n", namespace, *line.split())

    run_kubectl("kiro", "create configmap mine")
    for line in ("create secret generic key", "create quota team --hard=pods=9"):
        run_kubectl("admin", line)
    cluster.api.create(path("deployments", namespace=namespace), deployment("web", replicas=0))
    name = cluster.delete("kiro", path("deployments", "web", namespace=namespace)).held()
    waiting.until_denied(
        lambda: cluster.delete("kiro", path("secrets", "key", namespace=namespace), dry_run=True),
        "the next way",
    )
    for line in ("delete secret --all", 'patch quota team -p {"spec":{"hard":{"pods":"0"}}}'):
        assert (
            f"BLOCKED BY ANOTHER REQUEST: {name}. "
            in run_kubectl("kiro", line).stderr.splitlines()[-1]
        )

    def is_attempt_recorded():
        run_kubectl("kiro", "delete secret key")
        return "delete secrets/key" in cluster.api.get(path("changerequests", name))["metadata"][
            "annotations"
        ].get(ANNOTATION_MEANWHILE, "")

    waiting.until(is_attempt_recorded, "reviewers were to see the attempt")
    waiting.until_allowed(
        lambda: cluster.delete("kiro", path("configmaps", "mine", namespace=namespace)),
        "its own ConfigMap",
    )
    cluster.approve(name)
    waiting.until_allowed(
        lambda: cluster.delete("kiro", path("secrets", "key", namespace=namespace)),
        "the rest of the job",
    )


def test_pending_request_also_blocks_the_agent_from_draining_nodes_that_run_the_namespaces_pods(
    cluster,
):
    namespace, busy, idle = cluster.namespace(), unique_name("busy"), unique_name("idle")
    running = pod("web")
    running["spec"] |= {"nodeName": busy, "terminationGracePeriodSeconds": 0}

    def cordon(node):
        return cluster.patch(
            "kiro", path("nodes", node), {"spec": {"unschedulable": True}}, dry_run=True
        )

    with (
        cluster.api.temporary(path("nodes"), manifest("Node", busy)),
        cluster.api.temporary(path("nodes"), manifest("Node", idle)),
    ):
        waiting.until_allowed(
            lambda: cluster.send("admin", "POST", path("pods", namespace=namespace), running),
            "a pod",
        )
        cordon(busy).passed()
        name = cluster.delete_namespace("kiro", namespace).held()
        waiting.until(lambda: name in cordon(busy).message, "the cordon was to be refused")
        cordon(idle).passed()
        cluster.api.delete(path("pods", "web", namespace=namespace))


def test_sponsor_can_lift_the_deletion_block_that_remains_after_an_agent_withdraws(
    cluster, tmp_path
):
    namespace = cluster.namespace()
    configmaps = path("configmaps", namespace=namespace)
    cluster.api.create(configmaps, manifest("ConfigMap", "settings"))
    name = cluster.delete_namespace("kiro", namespace).held()

    def withdraw(user):
        person = ShellUser.at(cluster.paths, user, tmp_path / user)
        return person.run(f"kubectl countersign withdraw {name}")

    def delete():
        return cluster.delete("kiro", f"{configmaps}/settings", dry_run=True)

    def username_of(user):
        return cluster.kubectl(
            user, "auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"
        ).stdout

    def overwrite(user, username):
        body = {"metadata": {"annotations": {ANNOTATION_WITHDRAWN: username}}}
        return cluster.patch(user, path("changerequests", name), body)

    assert withdraw("kiro").code == 0
    cluster.wait_for(name, "Expired")
    waiting.until(lambda: "WITHDRAWN BY YOU" in delete().message, "the agent was to be denied")
    for user, username in (("kiro", "alice@example.com"), ("rogue", username_of("rogue"))):
        overwrite(user, username).refused("To withdraw a pending request")
    assert withdraw("alice").code == 0
    waiting.until_allowed(delete, "the deletion after the sponsor's withdrawal")
    overwrite("kiro", username_of("kiro")).refused("To withdraw a pending request")
