"""A sponsor who is no Reviewer could sign for their own agent: people hear it before they agree."""

import pytest

from countersign.cli.accounts import warn_of_strangers
from countersign.cli.agent_setup import agent_documents
from countersign.cli.apply import add
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import FakeKubectl
from tests.support.signing_desk import reviewer

PEOPLE = [reviewer(name) for name in ("bob", "carol", "alice", "dora", "erin", "frank", "grace")]
MEANS = "Check the spelling: a sponsor who is a reviewer under a different name could approve their own agent's requests."


def told(*sponsors, registered=None):
    cluster = FakeKubectl(*PEOPLE[:registered])
    warn_of_strangers(cluster, cluster.printing(), [agent_documents("kiro", sponsors)[1]])
    return cluster.shown


def test_a_misspelt_sponsor():
    assert (
        told("alice", "alcie")
        == f"These sponsors are not registered as reviewers: alcie. Did you mean alice? {MEANS}\n"
    )


def test_a_reviewer_is_known_by_name_and_by_username():
    assert told("alice", "bob@example.com", "Carol@example.com") == ""


def test_nobody_is_registered():
    assert (
        told("admin", registered=0)
        == f"These sponsors are not registered as reviewers: admin. {MEANS}\n"
    )


def test_many_agents_are_told_in_one_sentence():
    cluster = FakeKubectl(*PEOPLE)
    identities = [
        agent_documents(f"claude-{number}", [f"dev-{number}", "bob"])[1] for number in range(40)
    ]
    warn_of_strangers(cluster, cluster.printing(), identities)
    [sentence] = cluster.shown.splitlines()
    assert sentence.startswith(
        "These sponsors are not registered as reviewers: dev-0, dev-1, dev-2, dev-3, dev-4 and 35 more. "
    )


def test_it_stands_right_before_the_question():
    cluster = FakeKubectl(*PEOPLE)
    with pytest.raises(CountersignError, match="Nothing was changed"):
        add(cluster, cluster.typing("n"), agent_documents("kiro", ["alcie"]))
    *_, warning, question = cluster.shown.splitlines()
    assert "These sponsors are not registered as reviewers: alcie." in warning
    assert question.startswith("Apply this to prod-eu-1?")
