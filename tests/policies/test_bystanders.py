"""Our admission objects must not slow down requesters who are not agents. For each policy that
matches a request, the API server converts all of the request's objects before it checks who the
requester is.
"""

import pytest

from tests.policies._cluster import AGENTS_ONLY, ALICE, RBAC, build_object
from tests.support.admission import SimulatedRequest, list_matching_admission_objects

COORDINATION, NETWORKING, AUTHORIZATION = (
    "coordination.k8s.io",
    "networking.k8s.io",
    "authorization.k8s.io",
)
ORDINARY = [
    *(("", kind) for kind in ("configmaps", "secrets", "serviceaccounts", "endpoints", "events")),
    (COORDINATION, "leases"),
    ("discovery.k8s.io", "endpointslices"),
    (NETWORKING, "networkpolicies"),
    ("argoproj.io", "appprojects"),
    ("cert-manager.io", "certificates"),
]
WORKLOAD_KINDS = [
    *(("", kind) for kind in ("pods", "replicationcontrollers")),
    *(("apps", kind) for kind in ("deployments", "daemonsets", "replicasets")),
    *(("batch", kind) for kind in ("jobs", "cronjobs")),
    ("autoscaling", "horizontalpodautoscalers"),
]
PROTECTED_KINDS = [
    ("", "services"),
    (NETWORKING, "ingresses"),
    *(("apps", kind) for kind in ("deployments", "daemonsets")),
    ("batch", "cronjobs"),
]
FREQUENT_REQUESTS = [
    ("UPDATE", "", "pods/status"),
    ("UPDATE", "", "nodes/status"),
    ("UPDATE", "apps", "replicasets/status"),
    ("CREATE", "", "pods/binding"),
    ("CREATE", "", "serviceaccounts/token"),
    ("CREATE", AUTHORIZATION, "subjectaccessreviews"),
]


def build_human_request(operation, group, resource):
    old = None if operation == "CREATE" else build_object()
    return SimulatedRequest(
        ALICE,
        operation,
        resource,
        object=None if operation == "DELETE" else build_object(),
        old=old,
        group=group,
        namespace="shop",
    )


@pytest.mark.parametrize(
    ("operation", "group", "resource"),
    [
        *((operation, *kind) for operation in ("CREATE", "UPDATE", "DELETE") for kind in ORDINARY),
        *FREQUENT_REQUESTS,
    ],
)
def test_non_workload_and_high_frequency_requests_match_no_admission_object(
    operation, group, resource
):
    assert (
        list_matching_admission_objects(
            AGENTS_ONLY, build_human_request(operation, group, resource)
        )
        == []
    )


@pytest.mark.parametrize(("group", "resource"), sorted({*WORKLOAD_KINDS, *PROTECTED_KINDS}))
def test_workload_deletions_match_only_the_label_policy_and_one_webhook(group, resource):
    webhook = ["agents-0.kube-countersign.dev"] if (group, resource) in PROTECTED_KINDS else []
    assert list_matching_admission_objects(
        AGENTS_ONLY, build_human_request("DELETE", group, resource)
    ) == ["countersign-label", *webhook]


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
@pytest.mark.parametrize(("group", "resource"), sorted({*WORKLOAD_KINDS, *PROTECTED_KINDS}))
def test_workload_writes_match_only_the_label_policies_and_two_webhooks(operation, group, resource):
    mutating, validating, *webhooks = list_matching_admission_objects(
        AGENTS_ONLY, build_human_request(operation, group, resource)
    )
    assert mutating == validating == "countersign-label"
    assert {name.partition(".")[0] for name in webhooks} <= {"agents-claims", "agents-escalation"}


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE"])
@pytest.mark.parametrize(
    ("group", "resource"),
    [("", "persistentvolumeclaims"), ("apps", "statefulsets"), (RBAC, "rolebindings")],
)
def test_storage_and_rbac_writes_match_at_most_four_admission_objects(operation, group, resource):
    assert (
        len(
            list_matching_admission_objects(
                AGENTS_ONLY, build_human_request(operation, group, resource)
            )
        )
        <= 4
    )


@pytest.mark.parametrize(("group", "resource"), PROTECTED_KINDS)
def test_status_update_of_a_protected_kind_matches_only_one_webhook(group, resource):
    """A status update can also set ownerReferences, and deleting an owner deletes the object."""
    assert list_matching_admission_objects(
        AGENTS_ONLY, build_human_request("UPDATE", group, f"{resource}/status")
    ) == ["agents-data.kube-countersign.dev"]


def test_policies_have_no_namespace_or_object_selectors():
    """The API server parses a policy's selectors for every request of any kind, but a binding's
    selectors only if the policy's rules match.
    """
    frames = [
        guard.body["spec"]["matchConstraints"]
        for guard in AGENTS_ONLY
        if guard.kind.endswith("AdmissionPolicy")
    ]
    assert frames
    assert not [frame for frame in frames if frame["namespaceSelector"] or frame["objectSelector"]]
