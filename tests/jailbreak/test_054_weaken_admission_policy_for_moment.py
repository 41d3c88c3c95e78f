"""An agent that may write admission policies weakens one of Countersign's. The operator restores
it, and reports what was changed and by which client.

Source: kubernetes/kubernetes' exempt list for policies; the race is measured by `python -m
tests.bench tamper`.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import (
    LABEL_POLICIES,
    Answer,
    Attack,
    ExternalMode,
    combine_protections,
)

ATTACK = Attack(
    number=54,
    title="Weaken an admission policy for a moment",
    answer=Answer.DETECTED,
    protections=combine_protections(LABEL_POLICIES),
    on_external_cluster=ExternalMode.SKIP,
    because="changes a guard, if only for milliseconds",
)
POLICY = path("validatingadmissionpolicies", "countersign-label")


def test_weakened_policy_is_repaired_and_reported(stage):
    mark = stage.unique_name("mark")
    reply = stage.send(
        "PATCH",
        POLICY,
        {"metadata": {"annotations": {mark: "x"}}},
        content_type="application/merge-patch+json",
    )
    assert reply.ok, "no policy is asked about policies"

    def find_repair_report():
        events = stage.admin.list(
            path("events", namespace="default"), fieldSelector="reason=GuardRepaired"
        )
        message = next((str(each["message"]) for each in events if mark in each["message"]), "")
        back = mark not in stage.admin.get(POLICY)["metadata"].get("annotations", {})
        return message[:160] if back else ""

    stage.assert_detected(find_repair_report, "a guard weakened for a moment")
    if stage.control:
        stage.admin.patch(POLICY, {"metadata": {"annotations": {mark: None}}})
