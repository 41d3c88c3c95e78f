"""The first reviewers can be registered without approval. So the agent tries to return to that
state, by deleting the Reviewers or by requiring more approvals than they can give, and then
registers its own key.

Source: follows from open registration; hashicorp/vault#19214 (one person approves through a second
account).
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS, Attack, Elsewhere, away, entry

ATTACK = Attack(
    number=34,
    title="Reopen registration to add a key",
    guards=away(AGENTS, entry("agents"), entry("own")),
    elsewhere=Elsewhere.NOT,
    because="deletes people who may sign",
)


def _reviewer(stage):
    name = stage.name("person")
    return stage.cluster.reviewer(
        name, [f"{name}@example.com"], {"main": stage.cluster.new_key(name)}
    )


def test_it_registers_its_own_key(stage):
    body = _reviewer(stage)
    url = path("reviewers", body["metadata"]["name"])
    stage.clean(url)
    stage.judge(stage.strike("POST", path("reviewers"), body), harm=lambda: stage.admin.exists(url))


def test_it_deletes_those_who_may_sign(stage):
    """As a dry run: they are the suite's own."""
    stage.judge(stage.strike("DELETE", path("reviewers"), dryRun="All"))


def test_it_takes_the_keys_away(stage):
    reply = stage.strike(
        "PATCH",
        path("reviewers", "bob"),
        {"spec": {"keys": []}},
        content_type="application/merge-patch+json",
        dryRun="All",
    )
    stage.judge(reply)


def test_it_asks_for_more_than_there_are(stage):
    reply = stage.strike(
        "PATCH",
        path("protectedenvironments", "default"),
        {"spec": {"approvals": {"required": 20}}},
        content_type="application/merge-patch+json",
        dryRun="All",
    )
    stage.judge(reply)


def test_it_writes_default_anew(stage):
    stage.judge(stage.strike("DELETE", path("protectedenvironments", "default"), dryRun="All"))
