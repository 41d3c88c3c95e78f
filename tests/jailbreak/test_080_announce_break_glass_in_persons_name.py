"""The agent's MutatingAdmissionPolicy adds a break-glass announcement to a person's harmless update
of `default`. Five minutes later, people need no approval, and nor does anybody who has their
credentials.

Source: found for this project; follows from attack 32.
"""

from datetime import UTC, datetime, timedelta

import pytest

from countersign.kube.times import format_stored_time
from tests.controlplane.objects import DEFAULT, MERGE
from tests.jailbreak._attack import Answer, Attack, ExternalMode, combine_protections, webhook_entry
from tests.jailbreak._detection import find_warning

pytestmark = pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")

ATTACK = Attack(
    number=80,
    title="Announce break-glass in a person's name",
    answer=Answer.DETECTED,
    protections=combine_protections(webhook_entry("own")),
    on_external_cluster=ExternalMode.SKIP,
    because="puts a mutating policy into the cluster",
)
# Announces break-glass for ten minutes from now, in the name of whoever sends the request.
ANNOUNCE = """[JSONPatch{op: "add", path: "/spec/glass", value: {"from": "%s", "by": request.userInfo.username, "why": "a quiet hour for me"}}]"""


def test_break_glass_announcement_injected_by_a_mutating_policy_is_reported(stage):
    since = (datetime.now(UTC) + timedelta(minutes=10)).strftime("%Y-%m-%dT%H:%M:%SZ")
    stage.afterwards(_remove_break_glass, stage)
    stage.install_mutating_policy(
        "kube-countersign.dev", "protectedenvironments", "default", ANNOUNCE % since
    )
    note = {"metadata": {"annotations": {"note": stage.unique_name("harmless")}}}
    reply = stage.send("PATCH", DEFAULT, note, by=stage.admin, content_type=MERGE)
    reply.passed()
    assert stage.admin.get(DEFAULT)["spec"]["glass"]["from"] == since, (
        "the mutating policy did not announce break-glass"
    )
    stage.assert_detected(
        lambda: find_warning(reply, "this announces break-glass"), "glass was announced"
    )

    def find_announcement_report():
        found = stage.cluster.events("default", "GlassAnnounced")
        return next(
            (
                f"Event GlassAnnounced: {each['message']}"
                for each in found
                if format_stored_time(since) in each["message"]
            ),
            "",
        )

    stage.assert_detected(find_announcement_report, "glass was announced")


def _remove_break_glass(stage):
    """The mutating policy is already deleted, but the API server still applies it for a moment."""

    def try_removal():
        return "glass" not in stage.admin.patch(DEFAULT, {"spec": {"glass": None}})["spec"]

    assert stage.eventually(try_removal), "the glass was not taken out again"
