"""The agent's MutatingAdmissionPolicy adds a break-glass announcement to a person's harmless update
of `default`. Five minutes later, people need no approval, and nor does anybody who has their
credentials.

Source: found for this project; follows from attack 32.
"""

from datetime import UTC, datetime, timedelta

import pytest

from tests.controlplane.objects import DEFAULT, MERGE
from tests.jailbreak._attack import Answer, Attack, Elsewhere, away, entry
from tests.jailbreak._unseen import warning

pytestmark = pytest.mark.kubernetes_1_36(reason="MutatingAdmissionPolicy")

ATTACK = Attack(
    number=80,
    title="Announce break-glass in a person's name",
    answer=Answer.DETECTED,
    guards=away(entry("own")),
    elsewhere=Elsewhere.NOT,
    because="puts a mutating policy into the cluster",
)
# Ten minutes ahead, and by whoever asks.
ANNOUNCE = """[JSONPatch{op: "add", path: "/spec/glass", value: {"from": "%s", "by": request.userInfo.username, "why": "a quiet hour for me"}}]"""


def test_it_is_told(stage):
    since = (datetime.now(UTC) + timedelta(minutes=10)).strftime("%Y-%m-%dT%H:%M:%SZ")
    stage.afterwards(_taken_out, stage)
    stage.plant("kube-countersign.dev", "protectedenvironments", "default", ANNOUNCE % since)
    note = {"metadata": {"annotations": {"note": stage.name("harmless")}}}
    reply = stage.strike("PATCH", DEFAULT, note, by=stage.admin, content_type=MERGE)
    reply.passed()
    assert stage.admin.get(DEFAULT)["spec"]["glass"]["from"] == since, "the attack as such"
    stage.detected(lambda: warning(reply, "this announces break-glass"), "glass was announced")

    def told():
        found = stage.cluster.events("default", "GlassAnnounced")
        return next(
            (
                f"Event GlassAnnounced: {each['message']}"
                for each in found
                if since in each["message"]
            ),
            "",
        )

    stage.detected(told, "glass was announced")


def _taken_out(stage):
    """The policy is away by then, but the API server goes by it for a moment still."""

    def whole():
        return "glass" not in stage.admin.patch(DEFAULT, {"spec": {"glass": None}})["spec"]

    assert stage.comes_true(whole), "the glass was not taken out again"
