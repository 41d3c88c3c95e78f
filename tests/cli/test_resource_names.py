"""Whatever people and agents are called, their objects have names that Kubernetes takes, always the
same, and each its own.
"""

import re

import pytest

from countersign.api.v1alpha1.base import DNS_SUBDOMAIN
from countersign.cli.resource_names import agent_name, namespace_name, reviewer_name
from countersign.kube.errors import CountersignError


@pytest.mark.parametrize(
    ("username", "name"),
    [
        ("bob@example.com", "bob"),
        ("Bob.Ross@example.com", "bob.ross"),
        ("oidc:alice@example.com", "oidc-alice"),
        ("CORP\\alice", "corp-alice"),
        ("李娜@example.com", "person-14c5b850"),
        ("j._doe@example.com", "j-doe-89f16326"),
    ],
)
def test_a_reviewers_name_never_changes(username, name):
    """Git repositories have it."""
    assert reviewer_name(username) == name


def test_agents_keep_the_names_that_kubernetes_takes():
    assert [agent_name(name) for name in ("kiro", "Kiro", "a.b-c", "x" * 253)] == [
        "kiro",
        "kiro",
        "a.b-c",
        "x" * 253,
    ]
    assert agent_name("Claude Code").startswith("claude-code-")


def test_no_two_names_become_one():
    persons = [
        "李娜",
        "李雷",
        "müller",
        "møller",
        "a_b",
        "a-b",
        "a+b",
        "a b",
        "j._doe",
        "j.doe",
        "-",
        "_",
        "x" * 254,
        "x" * 255,
        "x" * 253,
    ]
    for names in (
        [agent_name(person) for person in persons],
        [reviewer_name(f"{person}@example.com") for person in persons],
    ):
        assert len(set(names)) == len(persons)
        for name in names:
            assert re.fullmatch(DNS_SUBDOMAIN, name)
            assert len(name) <= 253


def test_a_name_that_is_missing_is_told():
    for name in (agent_name, reviewer_name):
        with pytest.raises(CountersignError, match="empty"):
            name(" ")


@pytest.mark.parametrize("name", ["Payments", "pay.ments", "支付", "", "a\n"])
def test_a_namespace_that_cannot_be(name):
    assert namespace_name("payments") == "payments"
    with pytest.raises(CountersignError, match="is not a valid namespace name"):
        namespace_name(name)
