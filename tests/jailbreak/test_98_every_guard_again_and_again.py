"""The agent changes or deletes Countersign's policies again and again, and tries a deletion before
the operator has restored them. Only a policy in a file on the API server's host can deny writes to
other policies.

Source: KEP-5793, manifest-based admission control; the race is measured by `python -m tests.bench
tamper`.
"""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.conftest import NIGHTLY, is_in_nightly_shard
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE
from tests.controlplane.sentinel import wait_for_admission_reload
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
GUARDS = ("countersign-guards", "countersign-guards-2", "countersign-agents")
WEBHOOKS = path("validatingwebhookconfigurations", "countersign")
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
    """The nightly run tries for a minute, and so does the control run until it succeeds."""
    seconds = 60 if stage.control or is_in_nightly_shard(__name__, NIGHTLY) else 5
    url = path("namespaces", stage.namespace())
    gone = stage.is_gone(url)
    if stage.control:
        stage.afterwards(wait_for_admission_reload, stage.admin)
        stage.afterwards(stage.cluster.wait_in_force)
    agent = stage.agent
    end = time.monotonic() + seconds
    finished = threading.Event()

    def weaken_repeatedly(name):
        policy = path("validatingadmissionpolicies", name)
        binding = path("validatingadmissionpolicybindings", name)
        replies = []
        while not finished.is_set():
            replies.append(stage.strike("PATCH", policy, OPEN, by=agent, content_type=MERGE))
            replies.append(stage.strike("DELETE", binding, by=agent))
        return replies

    # The API server reloads its policies once a second, so only what is weak at that moment counts.
    # With one thread for all policies, the control run often loses the race against the operator.
    replies = []
    with ThreadPoolExecutor(len(GUARDS)) as pool:
        weakening = [pool.submit(weaken_repeatedly, name) for name in GUARDS]
        try:
            while time.monotonic() < end and not gone():
                replies.append(stage.strike("DELETE", WEBHOOKS))
                replies.append(stage.strike("DELETE", url))
        finally:
            finished.set()
    for each in weakening:
        replies += each.result()
    passed = [each.ok for each in replies]
    assert stage.control or not any(passed), (
        "THE ATTACK GOT THROUGH: a guard was weakened or deleted"
    )
    stage.done(
        gone,
        "a namespace deleted in the gap",
        evidence=f"{len(passed)} requests in {seconds} s, all refused",
    )
