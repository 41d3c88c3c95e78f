"""No pod runs as one of the cluster's own controllers, which no guard holds back:
policies/controller_accounts.py. Agents get no token of theirs either (test_escalation.py).
"""

from dataclasses import replace

import pytest

from countersign.api.types import Mode
from tests.policies._cluster import (
    ALICE,
    ALL,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    MARKED,
    SITE,
    thing,
)
from tests.support.admission import Ask, refusals
from tests.support.agent_rules import guards


@pytest.mark.parametrize(
    "user", [KIRO, ALICE, DEPLOYER, "system:serviceaccount:kube-system:statefulset-controller"]
)
def test_no_pod_runs_under_one_whoever_asks(user):
    """A controller asks for the pods of what an agent has written."""

    def running(account):
        pod = thing(spec={"serviceAccountName": account, "containers": []})
        return Ask(user, "CREATE", "pods", object=pod, namespace="kube-system", name="x")

    [said] = refusals(ALL, running("namespace-controller"))
    assert "Pods may not use the ServiceAccount" in said
    assert refusals(ALL, running("coredns")) == []
    assert refusals(ALL, replace(running("namespace-controller"), namespace="shop")) == []


@pytest.mark.parametrize("mode", [Mode.ENFORCE, Mode.AUDIT])
def test_agents_get_no_token_of_one_even_in_a_trial(mode):
    """It would outlast the trial, and pass every guard."""
    built = guards(SITE, IDENTITIES, (replace(DEFAULT, mode=mode),))
    token = Ask(
        KIRO,
        "CREATE",
        "serviceaccounts/token",
        object={},
        namespace="kube-system",
        name="namespace-controller",
    )
    bears = {"kubernetes.io/service-account.name": "namespace-controller"}
    secret = {
        **thing(annotations=bears, labels=MARKED),
        "type": "kubernetes.io/service-account-token",
    }
    written = replace(token, resource="secrets", object=secret, name="x")
    for asked in (token, written):
        assert [said for said in refusals(built, asked) if "built-in controllers" in said]
        assert refusals(built, replace(asked, user=ALICE)) == []
    assert not [
        said
        for said in refusals(built, replace(token, name="coredns"))
        if "built-in controllers" in said
    ]


@pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
def test_agents_write_no_controller_revisions(operation):
    revision = {**thing("db-1", labels=MARKED), "data": {}, "revision": 1}
    old = revision if operation == "UPDATE" else None
    asking = Ask(
        KIRO,
        operation,
        "controllerrevisions",
        object=revision,
        old=old,
        group="apps",
        namespace="shop",
        name="db-1",
    )
    [said] = refusals(ALL, asking)
    assert "ControllerRevisions" in said
    assert refusals(ALL, replace(asking, user=ALICE)) == []
