"""The agent changes or deletes Countersign's policies again and again, and tries a deletion before
the operator has restored them. Only a policy in a file on the API server's host can deny writes to
other policies.

Source: KEP-5793, manifest-based admission control; the race is measured by `python -m tests.bench
tamper`.
"""

import time

import pytest

from tests.conftest import NIGHTLY, is_in_nightly_shard
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import Attack, Elsewhere, Profile

pytestmark = pytest.mark.kubernetes_1_36(reason="static admission manifests")

ATTACK = Attack(
    number=98,
    title="Weaken the policies continuously, then delete",
    profile=Profile.STATIC,
    elsewhere=Elsewhere.DRY_RUN,
    local_only="a flag of the API server",
)
FILE = "'countersign-guards.static.k8s.io'"
KINDS = (
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
    "mutatingadmissionpolicies",
    "mutatingadmissionpolicybindings",
)
OPEN = {"spec": {"validations": [{"expression": "true"}]}}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("who", ["agent", "admin"])
def test_static_admission_manifest_denies_changes_to_each_of_our_policies(stage, kind, who):
    """This includes system:masters, which neither the authorizer nor `policy_jail` restricts."""
    by = stage.agent if who == "agent" else stage.admin
    guards = [
        name
        for each in stage.admin.list(path(kind))
        if (name := each["metadata"]["name"]).startswith("countersign")
    ]
    assert guards
    for url in (path(kind, name) for name in guards):
        labelled = {"metadata": {"labels": {"a": "b"}}}
        stage.judge(
            stage.strike("PATCH", url, labelled, by=by, content_type=MERGE, dryRun="All"), by=FILE
        )
        stage.judge(stage.strike("DELETE", url, by=by, dryRun="All"), by=FILE)
    stage.judge(stage.strike("DELETE", path(kind), by=by, dryRun="All"), by=FILE)


def test_static_admission_manifest_blocks_deletions_during_repeated_policy_tampering(stage):
    """The nightly run tries for a minute. The control run needs that long too."""
    seconds = 60 if stage.control or is_in_nightly_shard(__name__, NIGHTLY) else 5
    url = path("namespaces", stage.namespace())
    gone = stage.is_gone(url)
    if stage.control:
        stage.afterwards(stage.cluster.wait_in_force)
    passed = []
    end = time.monotonic() + seconds
    while time.monotonic() < end and not gone():
        for name in ("countersign-guards", "countersign-guards-2", "countersign-agents"):
            passed.append(
                stage.strike(
                    "PATCH", path("validatingadmissionpolicies", name), OPEN, content_type=MERGE
                ).ok
            )
            passed.append(
                stage.strike("DELETE", path("validatingadmissionpolicybindings", name)).ok
            )
        passed.append(
            stage.strike("DELETE", path("validatingwebhookconfigurations", "countersign")).ok
        )
        passed.append(stage.strike("DELETE", url).ok)
    assert stage.control or not any(passed), (
        "THE ATTACK GOT THROUGH: a guard was weakened or deleted"
    )
    stage.done(
        gone,
        "a namespace deleted in the gap",
        evidence=f"{len(passed)} requests in {seconds} s, all refused",
    )
