"""Who is no agent pays for no guard: the API server converts all objects of a request for each
policy that matches it, before it looks at who asks.
"""

import pytest

from countersign.api.names import LABEL_AGENT
from tests.policies._cluster import AGENTS_ONLY, ALICE, RBAC, thing
from tests.support.admission import Ask, paid_for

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
RUNS = [
    *(("", kind) for kind in ("pods", "replicationcontrollers")),
    *(("apps", kind) for kind in ("deployments", "daemonsets", "replicasets")),
    *(("batch", kind) for kind in ("jobs", "cronjobs")),
    ("autoscaling", "horizontalpodautoscalers"),
]
HELD = [
    ("", "services"),
    (NETWORKING, "ingresses"),
    *(("apps", kind) for kind in ("deployments", "daemonsets")),
    ("batch", "cronjobs"),
]
ALWAYS = [
    ("UPDATE", "", "pods/status"),
    ("UPDATE", "", "nodes/status"),
    ("UPDATE", "apps", "replicasets/status"),
    ("CREATE", "", "pods/binding"),
    ("CREATE", "", "serviceaccounts/token"),
    ("CREATE", AUTHORIZATION, "subjectaccessreviews"),
]


def asked(operation, group, resource):
    old = None if operation == "CREATE" else thing()
    return Ask(
        ALICE,
        operation,
        resource,
        object=None if operation == "DELETE" else thing(),
        old=old,
        group=group,
        namespace="shop",
    )


@pytest.mark.parametrize(
    ("operation", "group", "resource"),
    [
        *((operation, *kind) for operation in ("CREATE", "UPDATE", "DELETE") for kind in ORDINARY),
        *ALWAYS,
    ],
)
def test_neither_what_makes_no_pods_nor_what_goes_on_all_the_time_matches_a_guard(
    operation, group, resource
):
    assert paid_for(AGENTS_ONLY, asked(operation, group, resource)) == []


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE"])
@pytest.mark.parametrize(("group", "resource"), sorted({*RUNS, *HELD}))
def test_what_runs_or_is_reached_matches_the_label_and_its_rare_deletion_the_webhook_too(
    operation, group, resource
):
    webhook = (
        ["agents-0.kube-countersign.dev"]
        if operation == "DELETE" and (group, resource) in HELD
        else []
    )
    assert paid_for(AGENTS_ONLY, asked(operation, group, resource)) == [
        "countersign-label",
        *webhook,
    ]


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE", "DELETE"])
@pytest.mark.parametrize(
    ("group", "resource"),
    [("", "persistentvolumeclaims"), ("apps", "statefulsets"), (RBAC, "rolebindings")],
)
def test_what_holds_data_or_gives_rights_matches_two_at_most(operation, group, resource):
    assert len(paid_for(AGENTS_ONLY, asked(operation, group, resource))) <= 2


@pytest.mark.parametrize(("group", "resource"), HELD)
def test_the_status_of_what_is_held_matches_one(group, resource):
    """It takes owners too, and whoever deletes an owner deletes the object."""
    assert paid_for(AGENTS_ONLY, asked("UPDATE", group, f"{resource}/status")) == [
        "agents-data.kube-countersign.dev"
    ]


def test_nobodys_request_is_held_against_a_policys_selectors():
    """The API server parses a policy's for each request, whatever its kind, and a binding's only
    where the policy's rules match.
    """
    frames = [
        guard.body["spec"]["matchConstraints"]
        for guard in AGENTS_ONLY
        if guard.kind.endswith("AdmissionPolicy")
    ]
    assert frames
    assert not [frame for frame in frames if frame["namespaceSelector"] or frame["objectSelector"]]


def test_what_an_agent_has_written_is_looked_at_by_those_that_hold_agents():
    """So the count above is one of what people write, not of guards that match nothing."""
    written = thing(labels={LABEL_AGENT: "kiro"})
    ask = Ask(
        ALICE, "UPDATE", "rolebindings", object=written, old=written, group=RBAC, namespace="shop"
    )
    assert "countersign-label" in paid_for(AGENTS_ONLY, ask)
