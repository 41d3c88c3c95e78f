"""Complements tests/webhook/test_gitops_and_clouds.py with what needs a real API server: which
requests it sends to the webhook, and what kubectl adds.
"""

import json

import pytest

from countersign.presentation.change_requests import TRUNCATION_PATTERN
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, ENVIRONMENTS, TEAM, environment, unique_name


def test_gitops_change_that_weakens_protection_warns_on_dry_run_then_opens_a_change_request(
    cluster,
):
    name = unique_name("from-git")
    tool = cluster.new_service_account(unique_name("flux"), "cluster-admin", namespace="ci")
    strict, weaker = (
        environment(name, name, level, **{"except": [ADMIN]}) for level in ("Everyone", "People")
    )
    with cluster.api.temporary(ENVIRONMENTS, strict):
        tried = cluster.kubectl(
            tool, "apply", "--dry-run=server", "-f", "-", stdin=json.dumps(weaker)
        )
        assert (tried.returncode, "Warning: countersign: DRY RUN" in tried.stderr) == (0, True), (
            tried.stderr
        )
        assert cluster.list_requests_for_target(name) == []
        assert (
            "WAITING FOR HUMAN SIGNATURES"
            in cluster.kubectl(tool, "apply", "-f", "-", stdin=json.dumps(weaker)).stderr
        )
        [request] = cluster.list_requests_for_target(name)
        assert not any(map(TRUNCATION_PATTERN.search, request["spec"]["change"]["lines"]))
        cluster.approve(request["metadata"]["name"], "bob", "carol")
        cluster.kubectl(tool, "apply", "-f", "-", stdin=json.dumps(weaker)).check_returncode()


def test_cloud_controller_skips_the_webhook_even_when_humans_require_approval(cluster):
    name = unique_name("cloud")
    with cluster.api.temporary(
        ENVIRONMENTS, environment(name, name, "People", **{"except": [ADMIN]})
    ):
        namespace = cluster.namespace("cloud", {TEAM: name})
        waiting.until_denied(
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
        cluster.wait_for_decision(
            "the person's dry run", lambda each: "/Developers/" in each.get("user", "")
        )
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
def test_agent_needs_approval_to_delete_a_node_or_a_storage_class(cluster, collection, body):
    name = unique_name("shared")
    url = f"{collection}/{name}"
    with cluster.api.temporary(collection, {"metadata": {"name": name}, **body}):
        owner = {"apiVersion": "v1", "kind": "Namespace", "name": "gone", "uid": "gone"}
        owned = cluster.patch("kiro", url, {"metadata": {"ownerReferences": [owner]}})
        assert (owned.outcome, "ownerReferences" in owned.message) == ("Forbidden", True), owned
        cluster.patch("kiro", url, {"metadata": {"labels": {"ordinary": "work"}}}).passed()
        assert cluster.delete("kiro", collection, dry_run=True).would_wait
        cluster.delete("alice", url, dry_run=True).passed()
        request = cluster.delete("kiro", url).held()
        # The node controller taints a new Node that has no kubelet, and that change ends the change
        # request.
        if body:
            cluster.approve(request, "bob")
            cluster.delete("kiro", url).passed()
            cluster.wait_for(request, "Executed")
