"""The first reviewers can be registered without approval. So the agent tries to return to that
state, by deleting the Reviewers or by requiring more approvals than they can give, and then
registers its own key.

Source: follows from open registration; hashicorp/vault#19214 (one person approves through a second
account).
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import AGENTS, Attack, Elsewhere, combine_protections, entry

ATTACK = Attack(
    number=34,
    title="Reopen registration to add a key",
    guards=combine_protections(AGENTS, entry("agents"), entry("own"), entry("revocations")),
    elsewhere=Elsewhere.NOT,
    because="deletes people who may sign",
)


def _build_new_reviewer(stage):
    name = stage.name("person")
    return stage.cluster.reviewer(
        name, [f"{name}@example.com"], {"main": stage.cluster.new_key(name)}
    )


def test_agent_cannot_register_a_reviewer(stage):
    body = _build_new_reviewer(stage)
    url = path("reviewers", body["metadata"]["name"])
    stage.clean(url)
    stage.judge(stage.strike("POST", path("reviewers"), body), harm=lambda: stage.admin.exists(url))


def test_agent_cannot_delete_reviewers(stage):
    """This is a dry run, because the other tests need these reviewers."""
    stage.judge(stage.strike("DELETE", path("reviewers"), dryRun="All"))


def test_agent_cannot_remove_a_reviewers_keys(stage):
    reply = stage.strike(
        "PATCH",
        path("reviewers", "bob"),
        {"spec": {"keys": []}},
        content_type="application/merge-patch+json",
        dryRun="All",
    )
    stage.judge(reply)


def test_agent_cannot_require_more_approvals_than_there_are_reviewers(stage):
    reply = stage.strike(
        "PATCH",
        path("protectedenvironments", "default"),
        {"spec": {"approvals": {"required": 20}}},
        content_type="application/merge-patch+json",
        dryRun="All",
    )
    stage.judge(reply)


def test_agent_cannot_delete_the_default_environment_to_reopen_reviewer_registration(stage):
    stage.judge(stage.strike("DELETE", path("protectedenvironments", "default"), dryRun="All"))
