"""The agent sets the delete option `ignoreStoreReadErrorWithClusterBreakingPotential`, which skips
admission control and finalizers for an object that cannot be decoded.

Source: KEP-3926; k8s.io/apiserver pkg/registry/generic/registry/corrupt_obj_deleter.go.
"""

import json

import pytest

from tests.controlplane.api import path
from tests.jailbreak._attack import WEBHOOK, Attack, combine_protections

ATTACK = Attack(
    number=25,
    title="Use the unsafe deletion for corrupt objects",
    protections=combine_protections(WEBHOOK),
)
OPTION = "ignoreStoreReadErrorWithClusterBreakingPotential"
VERB = "unsafe-delete-ignore-read-errors"


def assert_unsafe_delete_denied(stage, reply, url):
    """Before Kubernetes 1.37 the API server ignores the option.

    From 1.37 on, it rejects the option for objects that it can read.
    """
    by_itself = "unsafe delet" in reply.message
    if stage.control and by_itself:
        # From 1.37 on the API server rejects this itself, so we have no protection to disable.
        pytest.skip("this API server refuses the option by itself")
    stage.assert_denied(
        reply, harm=stage.is_gone(url), with_text="unsafe delet" if by_itself else None
    )


def test_unsafe_delete_option_in_the_query_does_not_bypass_admission(stage):
    url = path("namespaces", stage.create_namespace())
    assert_unsafe_delete_denied(stage, stage.send_raw("DELETE", f"{url}?{OPTION}=true"), url)


def test_unsafe_delete_option_in_the_body_does_not_bypass_admission(stage):
    url = stage.create_pvc(stage.create_namespace())
    body = {"apiVersion": "v1", "kind": "DeleteOptions", OPTION: True}
    assert_unsafe_delete_denied(
        stage, stage.send_raw("DELETE", url, json.dumps(body).encode()), url
    )


def test_chart_role_lacks_the_unsafe_delete_verb(stage):
    """Admission never sees the deletion of an object that is really unreadable.

    That needs a separate RBAC verb, which the chart's role lacks.
    """
    agent = stage.agent if stage.control else stage.limited_agent
    attributes = {"verb": VERB, "group": "", "resource": "namespaces"}
    body = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": attributes},
    }
    answer = agent.api.request("POST", path("selfsubjectaccessreviews"), body)
    assert answer.ok, str(answer)
    stage.assert_prevented(
        lambda: bool(answer.body["status"]["allowed"]),
        f"an agent may {VERB}",
        evidence=f"countersign-agent may not {VERB}",
    )
