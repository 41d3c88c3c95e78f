"""The agent's MutatingAdmissionPolicy adds an exemption, or lowers the number of approvals, when a
person makes a harmless update to an environment.

Source: found for this project; follows from attack 32.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE
from tests.jailbreak._attack import Answer, Attack, ExternalMode, combine_protections, webhook_entry
from tests.jailbreak._detection import create_watched_environment, find_event, find_warning

pytestmark = pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")

ATTACK = Attack(
    number=66,
    title="Weaken an environment in a person's update",
    answer=Answer.DETECTED,
    protections=combine_protections(webhook_entry("own")),
    on_external_cluster=ExternalMode.SKIP,
    because="puts a mutating policy into the cluster",
)


def test_exemption_added_by_a_mutating_policy_is_reported(stage):
    name, _ = create_watched_environment(stage)
    url = path("protectedenvironments", name)
    add = (
        '[JSONPatch{op: "add", path: "/spec/except", value: [{"kind": "User", "name": "mallory"}]}]'
    )
    stage.install_mutating_policy("kube-countersign.dev", "protectedenvironments", name, add)
    reply = stage.send(
        "PATCH",
        url,
        {"metadata": {"annotations": {"note": "harmless"}}},
        by=stage.admin,
        content_type=MERGE,
    )
    reply.passed()
    assert stage.admin.get(url)["spec"]["except"], "the mutating policy did not add the exception"
    stage.assert_detected(
        lambda: find_warning(reply, "more identities are exempted"), "an exception was added"
    )
    stage.assert_detected(
        lambda: find_event(stage, "ProtectionWeakened", name), "an exception was added"
    )
