"""A real API server accepts the examples on the resources' pages, and has the admission objects
that docs/security/permissions.md lists.
"""

import json
import re

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import unique_name
from tests.docs.pages import load_page
from tests.docs.resources import load_example


def list_paths(tree, prefix=""):
    for key, value in tree.items():
        yield prefix + key
        if isinstance(value, dict):
            yield from list_paths(value, f"{prefix}{key}.")


def create_in_dry_run(cluster, collection, example):
    """Under a new name, since another test may use the example's."""
    renamed = {**example, "metadata": {"name": unique_name(example["metadata"]["name"])}}
    return cluster.api.create(path(collection), renamed, dryRun="All", fieldValidation="Strict")


@pytest.mark.parametrize(
    ("kind", "collection"),
    [
        ("AgentIdentity", "agentidentities"),
        ("Reviewer", "reviewers"),
        ("ProtectedEnvironment", "protectedenvironments"),
    ],
)
def test_configuration_example_is_accepted_unchanged(cluster, kind, collection):
    example = load_example(kind)
    assert create_in_dry_run(cluster, collection, example)["spec"] == example["spec"]


def test_change_request_example_is_accepted_only_from_the_webhook(cluster):
    example = json.dumps(load_example("ChangeRequest"))
    create = ("create", "--dry-run=server", "--validate=strict", "-f", "-")
    webhook = "--as=system:serviceaccount:countersign:countersign-webhook"
    accepted = cluster.kubectl("admin", *create, webhook, stdin=example)
    assert accepted.returncode == 0, accepted.stderr
    assert "countersign-records" in cluster.kubectl("admin", *create, stdin=example).stderr


def test_change_request_example_has_the_fields_of_a_real_one(cluster):
    example = load_example("ChangeRequest")
    name = cluster.delete_namespace("kiro", cluster.namespace()).held()
    status = cluster.wait_for(name, example["status"]["outcome"])
    assert set(list_paths(example["spec"])) == set(list_paths(cluster.request(name)))
    assert example["status"].keys() <= status.keys()


def test_approval_example_with_a_real_signature_allows_the_deletion(cluster):
    example, namespace = load_example("Approval"), cluster.namespace()
    name = cluster.delete_namespace("kiro", namespace).held()
    reviewer = example["spec"]["reviewer"]
    example["metadata"]["name"] = f"{name}-{reviewer}"
    example["spec"] |= {
        "changeRequest": name,
        "signature": cluster.signature(reviewer, cluster.request(name)["statement"]),
    }
    cluster.api_as(reviewer).create(path("approvals"), example, fieldValidation="Strict")
    cluster.wait_for(name, "Approved")
    cluster.delete_namespace("kiro", namespace).passed()


def test_security_docs_state_the_failure_policy_of_every_installed_policy_and_webhook(cluster):
    text, root = (
        load_page("docs/security/permissions.md").text,
        "/apis/admissionregistration.k8s.io/v1",
    )
    ours = {"labelSelector": "app.kubernetes.io/part-of=kube-countersign.dev"}
    live = [
        ("Admission policies", each["metadata"]["name"], each["spec"]["failurePolicy"])
        for each in cluster.api.list(f"{root}/validatingadmissionpolicies", **ours)
    ]
    live += [
        (
            f"{kind}WebhookConfiguration `{each['metadata']['name']}`",
            re.sub(r"-\d$", "-N", webhook["name"].partition(".")[0]),
            webhook["failurePolicy"],
        )
        for kind in ("Validating", "Mutating")
        for each in cluster.api.list(f"{root}/{kind.lower()}webhookconfigurations", **ours)
        for webhook in each.get("webhooks", ())
    ]
    assert len({heading for heading, _, _ in live}) >= 3
    for heading, name, failure_policy in live:
        table = text.partition(f"### {heading}\n")[2].partition("\n#")[0]
        assert re.search(rf"(?m)^\| [^|]*`{name}`.*\| `{failure_policy}` \|", table), name
