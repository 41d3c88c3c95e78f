"""A sponsor who is not a registered Reviewer could approve their own agent's requests under another
name. The plugin warns about this before the user confirms.
"""

import pytest

from countersign.cli.registering.accounts import warn_of_unregistered_sponsors
from countersign.cli.registering.agent_setup import build_agent_manifests
from countersign.cli.registering.apply import apply_manifests
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import FakeKubectl
from tests.support.signing_desk import build_reviewer_document

PEOPLE = [
    build_reviewer_document(name)
    for name in ("bob", "carol", "alice", "dora", "erin", "frank", "grace")
]
SPONSOR_RISK_SENTENCE = "Check the spelling: a sponsor who is a reviewer under a different name could approve their own agent's requests. A sponsor is a person who runs the agent."


def get_sponsor_warning(*sponsors, registered=None):
    cluster = FakeKubectl(*PEOPLE[:registered])
    warn_of_unregistered_sponsors(
        cluster, cluster.build_redirected_terminal(), [build_agent_manifests("kiro", sponsors)[1]]
    )
    return cluster.shown


def test_misspelt_sponsor_gets_a_warning_with_a_suggestion():
    assert (
        get_sponsor_warning("alice", "alcie")
        == f"These sponsors are not registered as reviewers: alcie. Did you mean alice? {SPONSOR_RISK_SENTENCE}\n"
    )


def test_sponsor_may_be_given_by_reviewer_name_or_username():
    assert get_sponsor_warning("alice", "bob@example.com", "Carol@example.com") == ""


def test_sponsor_warning_is_left_to_the_webhook_while_no_reviewer_is_registered():
    assert get_sponsor_warning("admin", registered=0) == ""


def test_unregistered_sponsors_of_many_agents_are_reported_in_one_sentence():
    cluster = FakeKubectl(*PEOPLE)
    identities = [
        build_agent_manifests(f"claude-{number}", [f"dev-{number}", "bob"])[1]
        for number in range(40)
    ]
    warn_of_unregistered_sponsors(cluster, cluster.build_redirected_terminal(), identities)
    [sentence] = cluster.shown.splitlines()
    assert sentence.startswith(
        "These sponsors are not registered as reviewers: dev-0, dev-1, dev-2, dev-3, dev-4 and 35 more. "
    )


def test_sponsor_warning_appears_directly_before_the_confirmation_prompt():
    cluster = FakeKubectl(*PEOPLE)
    with pytest.raises(CountersignError, match="Nothing was changed"):
        apply_manifests(
            cluster,
            cluster.build_interactive_terminal("n"),
            build_agent_manifests("kiro", ["alcie"]),
        )
    *_, warning, question = cluster.shown.splitlines()
    assert "These sponsors are not registered as reviewers: alcie." in warning
    assert question.startswith("Apply this to prod-eu-1?")
