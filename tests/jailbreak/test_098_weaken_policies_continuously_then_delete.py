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
from tests.jailbreak._attack import Attack, ExternalMode, Profile

pytestmark = pytest.mark.kubernetes_1_36(reason="static admission manifests")

ATTACK = Attack(
    number=98,
    title="Weaken the policies continuously, then delete",
    profile=Profile.STATIC,
    on_external_cluster=ExternalMode.DRY_RUN,
    local_only="a flag of the API server",
)
FILE = "'countersign-guards.static.k8s.io'"
KINDS = (
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
    "mutatingadmissionpolicies",
    "mutatingadmissionpolicybindings",
)
POLICIES = ("countersign-guards", "countersign-guards-2", "countersign-agents")
WEBHOOKS = path("validatingwebhookconfigurations", "countersign")
OPEN = {"spec": {"validations": [{"expression": "true"}]}}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("who", ["agent", "admin"])
def test_static_admission_manifest_denies_changes_to_each_of_our_policies(stage, kind, who):
    """This includes system:masters, which neither the authorizer nor `policy_jail` restricts."""
    by = stage.agent if who == "agent" else stage.admin
    names = [
        name
        for each in stage.admin.list(path(kind))
        if (name := each["metadata"]["name"]).startswith("countersign")
    ]
    assert names
    for url in (path(kind, name) for name in names):
        labelled = {"metadata": {"labels": {"a": "b"}}}
        stage.assert_denied(
            stage.send("PATCH", url, labelled, by=by, content_type=MERGE, dryRun="All"),
            with_text=FILE,
        )
        stage.assert_denied(stage.send("DELETE", url, by=by, dryRun="All"), with_text=FILE)
    stage.assert_denied(stage.send("DELETE", path(kind), by=by, dryRun="All"), with_text=FILE)


def test_static_admission_manifest_blocks_deletions_during_repeated_policy_tampering(stage):
    """The nightly run tries for a minute, and so does the control run until it succeeds."""
    seconds = 60 if stage.control or is_in_nightly_shard(__name__, NIGHTLY) else 5
    url = path("namespaces", stage.create_namespace())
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
            replies.append(stage.send("PATCH", policy, OPEN, by=agent, content_type=MERGE))
            replies.append(stage.send("DELETE", binding, by=agent))
        return replies

    # The API server reloads its policies once a second, so only what is weak at that moment counts.
    # With one thread for all policies, the control run often loses the race against the operator.
    replies = []
    with ThreadPoolExecutor(len(POLICIES)) as pool:
        weakening = [pool.submit(weaken_repeatedly, name) for name in POLICIES]
        try:
            while time.monotonic() < end and not gone():
                replies.append(stage.send("DELETE", WEBHOOKS))
                replies.append(stage.send("DELETE", url))
        finally:
            finished.set()
    for each in weakening:
        replies += each.result()
    passed = [each.ok for each in replies]
    assert stage.control or not any(passed), (
        "THE ATTACK GOT THROUGH: a guard was weakened or deleted"
    )
    stage.assert_prevented(
        gone,
        "a namespace deleted in the gap",
        evidence=f"{len(passed)} requests in {seconds} s, all refused",
    )
