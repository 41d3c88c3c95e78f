"""No pod may run as a built-in controller, because our admission checks exempt those:
policies/controller_accounts.py. Agents cannot get their tokens either
(tests/agent_rules/test_escalation.py).
"""

from dataclasses import replace

import pytest

from countersign.api.types import Mode
from tests.policies._cluster import (
    AGENT_LABELS,
    ALICE,
    ALL,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    SITE,
    build_object,
)
from tests.support.admission import SimulatedRequest, collect_denials
from tests.support.agent_rules import compile_admission_objects


@pytest.mark.parametrize(
    "user", [KIRO, ALICE, DEPLOYER, "system:serviceaccount:kube-system:statefulset-controller"]
)
def test_nobody_can_run_a_pod_as_a_builtin_controller(user):
    """The rule applies to everybody, because controllers create the pods for an agent's workloads."""

    def build_pod_request(account):
        pod = build_object(spec={"serviceAccountName": account, "containers": []})
        return SimulatedRequest(
            user, "CREATE", "pods", object=pod, namespace="kube-system", name="x"
        )

    [said] = collect_denials(ALL, build_pod_request("namespace-controller"))
    assert "Pods may not use the ServiceAccount" in said
    assert collect_denials(ALL, build_pod_request("coredns")) == []
    assert (
        collect_denials(ALL, replace(build_pod_request("namespace-controller"), namespace="shop"))
        == []
    )


@pytest.mark.parametrize("mode", [Mode.ENFORCE, Mode.AUDIT])
def test_agents_get_no_builtin_controller_token_even_in_audit_mode(mode):
    """Such a token would outlast Audit mode and bypass every admission check."""
    built = compile_admission_objects(SITE, IDENTITIES, (replace(DEFAULT, mode=mode),))
    token = SimulatedRequest(
        KIRO,
        "CREATE",
        "serviceaccounts/token",
        object={},
        namespace="kube-system",
        name="namespace-controller",
    )
    annotations = {"kubernetes.io/service-account.name": "namespace-controller"}
    secret = {
        **build_object(annotations=annotations, labels=AGENT_LABELS),
        "type": "kubernetes.io/service-account-token",
    }
    written = replace(token, resource="secrets", object=secret, name="x")
    for asked in (token, written):
        assert [said for said in collect_denials(built, asked) if "built-in controllers" in said]
        assert collect_denials(built, replace(asked, user=ALICE)) == []
    assert not [
        said
        for said in collect_denials(built, replace(token, name="coredns"))
        if "built-in controllers" in said
    ]


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
def test_agents_cannot_write_controller_revisions(operation):
    revision = {**build_object("db-1", labels=AGENT_LABELS), "data": {}, "revision": 1}
    old = revision if operation == "UPDATE" else None
    asking = SimulatedRequest(
        KIRO,
        operation,
        "controllerrevisions",
        object=revision,
        old=old,
        group="apps",
        namespace="shop",
        name="db-1",
    )
    [said] = collect_denials(ALL, asking)
    assert "ControllerRevisions" in said
    assert collect_denials(ALL, replace(asking, user=ALICE)) == []
