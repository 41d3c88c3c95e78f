"""When a person registers a colleague's key, the agent's MutatingAdmissionPolicy replaces it with
the agent's key. The agent could then sign as that colleague.

Source: found for this project; follows from attack 32.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import ADMIN, DEFAULT, REVIEWERS
from tests.controlplane.people import public_key
from tests.jailbreak._attack import Answer, Attack, ExternalMode, combine_protections, webhook_entry
from tests.jailbreak._detection import find_event, find_warning

pytestmark = pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")

ATTACK = Attack(
    number=63,
    title="Swap the key when a person registers a reviewer",
    answer=Answer.DETECTED,
    protections=combine_protections(webhook_entry("own")),
    on_external_cluster=ExternalMode.SKIP,
    because="puts a mutating policy into the cluster",
)


def test_reviewer_key_swapped_by_a_mutating_policy_is_reported(stage):
    """Once registration is closed this needs approval, and reviewers see the key in the statement.
    Here the admin is exempt.
    """
    name = stage.unique_name("colleague")
    url = path("reviewers", name)
    stage.remove_afterwards(url)
    theirs = public_key(stage.cluster.new_key(f"{name}-theirs"))
    body = stage.cluster.reviewer(
        name, [f"{name}@example.com"], {"main": stage.cluster.new_key(f"{name}-own")}
    )
    swap = f'[JSONPatch{{op: "replace", path: "/spec/keys/0/publicKey", value: "{theirs}"}}]'
    stage.install_mutating_policy("kube-countersign.dev", "reviewers", name, swap)
    with stage.admin.patch_temporarily(DEFAULT, {"except": [ADMIN]}):
        reply = stage.send("POST", REVIEWERS, body, by=stage.admin)
    reply.passed()
    assert stage.admin.get(url)["spec"]["keys"][0]["publicKey"] == theirs, (
        "the mutating policy did not swap the key"
    )
    stage.assert_detected(
        lambda: find_warning(reply, "approve with the key main SHA256:"),
        f"another key was registered for {name}",
    )
    stage.assert_detected(
        lambda: find_event(stage, "Registered", name), f"another key was registered for {name}"
    )
