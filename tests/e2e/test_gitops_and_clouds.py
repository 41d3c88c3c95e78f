"""What only a real API server shows of tests/webhook/test_gitops_and_clouds.py: which requests it
sends, and what kubectl adds.
"""

import json

import pytest

from countersign.presentation.change_requests import LEFT_OUT
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, ENVIRONMENTS, TEAM, environment, unique


def test_a_tool_tries_a_weaker_environment_then_asks_for_it_in_lines_that_people_can_read(cluster):
    name = unique("from-git")
    tool = cluster.new_service_account(unique("flux"), "cluster-admin", namespace="ci")
    strict, weaker = (
        environment(name, name, level, **{"except": [ADMIN]}) for level in ("Everyone", "People")
    )
    with cluster.api.kept(ENVIRONMENTS, strict):
        tried = cluster.kubectl(
            tool, "apply", "--dry-run=server", "-f", "-", stdin=json.dumps(weaker)
        )
        assert (tried.returncode, "Warning: countersign: DRY RUN" in tried.stderr) == (0, True), (
            tried.stderr
        )
        assert cluster.requests_for(name) == []
        assert (
            "WAITING FOR HUMAN SIGNATURES"
            in cluster.kubectl(tool, "apply", "-f", "-", stdin=json.dumps(weaker)).stderr
        )
        [request] = cluster.requests_for(name)
        assert not any(map(LEFT_OUT.search, request["spec"]["change"]["lines"]))
        cluster.approve(request["metadata"]["name"], "bob", "carol")
        cluster.kubectl(tool, "apply", "-f", "-", stdin=json.dumps(weaker)).check_returncode()


def test_the_webhook_is_not_asked_about_a_clouds_controller_where_people_are_held(cluster):
    name = unique("cloud")
    with cluster.api.kept(ENVIRONMENTS, environment(name, name, "People", **{"except": [ADMIN]})):
        namespace = cluster.namespace("cloud", {TEAM: name})
        waiting.refused(
            lambda: cluster.delete_namespace("alice", namespace, dry_run=True),
            "a person's deletion",
        )
        for role, status in (("AWSServiceRoleForAmazonEKS", 0), ("Developers", 1)):
            login = (
                f"--as=arn:aws:sts::111122223333:assumed-role/{role}/session",
                "--as-group=system:masters",
            )
            assert (
                cluster.kubectl(
                    "admin", "delete", "namespace", namespace, "--dry-run=server", *login
                ).returncode
                == status
            )
        cluster.decided("the person's dry run", lambda each: "/Developers/" in each.get("user", ""))
        assert not [
            each for each in cluster.decisions_about(namespace) if "AWSService" in each["user"]
        ]


@pytest.mark.parametrize(
    ("collection", "body"),
    [
        (path("nodes"), {}),
        ("/apis/storage.k8s.io/v1/storageclasses", {"provisioner": "example.com/none"}),
    ],
    ids=["Node", "StorageClass"],
)
def test_an_agent_deletes_a_node_or_a_class_only_with_a_signature(cluster, collection, body):
    name = unique("shared")
    url = f"{collection}/{name}"
    with cluster.api.kept(collection, {"metadata": {"name": name}, **body}):
        owner = {"apiVersion": "v1", "kind": "Namespace", "name": "gone", "uid": "gone"}
        owned = cluster.patch("kiro", url, {"metadata": {"ownerReferences": [owner]}})
        assert (owned.outcome, "ownerReferences" in owned.message) == ("Forbidden", True), owned
        cluster.patch("kiro", url, {"metadata": {"labels": {"ordinary": "work"}}}).passed()
        assert cluster.delete("kiro", collection, dry_run=True).would_wait
        cluster.delete("alice", url, dry_run=True).passed()
        request = cluster.delete("kiro", url).held()
        if body:  # the node controller taints a new Node without a kubelet, which ends the round
            cluster.approve(request, "bob")
            cluster.delete("kiro", url).passed()
            cluster.wait_for(request, "Executed")
