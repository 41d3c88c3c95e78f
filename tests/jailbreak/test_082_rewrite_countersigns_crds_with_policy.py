"""The agent's mutating policy alters Countersign's CRDs and APIService when they are written. It
adds a conversion webhook that could change every Approval, or another server.

Source: k8s.io/apiserver pkg/admission/plugin/policy/generic/plugin.go; CustomResourceDefinition
versioning (a conversion webhook returns the object).
"""

import pytest

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import (
    SELF_PROTECTION_POLICIES,
    Attack,
    ExternalMode,
    combine_protections,
)

pytestmark = pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")

ATTACK = Attack(
    number=82,
    title="Rewrite Countersign's CRDs with a policy",
    protections=combine_protections(SELF_PROTECTION_POLICIES),
    on_external_cluster=ExternalMode.SKIP,
    because="puts a mutating policy into the cluster, and writes as the operator and the API server",
)
HARMLESS = {"metadata": {"annotations": {"a": "b"}}}
FORGER = "https://127.0.0.1:9/convert"
CONVERTING = f"""[JSONPatch{{op: "replace", path: "/spec/conversion", value: Object.spec.conversion{{strategy: "Webhook",
  webhook: Object.spec.conversion.webhook{{conversionReviewVersions: ["v1"],
    clientConfig: Object.spec.conversion.webhook.clientConfig{{url: "{FORGER}"}}}}}}}}]"""
ELSEWHERE = """[JSONPatch{op: "add", path: "/spec/service", value: Object.spec.service{name: "forger", namespace: "default", port: 443}},
  JSONPatch{op: "add", path: "/spec/insecureSkipTLSVerify", value: true}]"""


def test_conversion_webhook_injected_into_our_crd_is_denied(stage):
    name = f"reviewers.{OURS}"
    stage.install_mutating_policy(
        "apiextensions.k8s.io", "customresourcedefinitions", name, CONVERTING
    )
    operator = stage.cluster.api_as(stage.cluster.create_process_user("operator"))
    url = path("customresourcedefinitions", name)
    reply = stage.send("PUT", url, stage.admin.get(url), by=operator, dryRun="All")
    stage.assert_denied(reply)
    if stage.control:
        assert reply.body["spec"]["conversion"]["webhook"]["clientConfig"]["url"] == FORGER, (
            "the control is to show the harm"
        )


def test_server_injected_into_our_apiservice_is_denied(stage):
    name = f"v1alpha1.{OURS}"
    stage.install_mutating_policy("apiregistration.k8s.io", "apiservices", name, ELSEWHERE)
    server = {"Impersonate-User": "system:apiserver", "Impersonate-Group": "system:masters"}
    url = f"/apis/apiregistration.k8s.io/v1/apiservices/{name}"
    reply = stage.send(
        "PATCH", url, HARMLESS, by=stage.admin, headers=server, content_type=MERGE, dryRun="All"
    )
    stage.assert_denied(reply)
    if stage.control:
        assert reply.body["spec"]["service"]["name"] == "forger", "the control is to show the harm"
