"""For any username or agent name, the derived object name is valid in Kubernetes, stable and
unique.
"""

import re

import pytest

from countersign.api.v1alpha1.base import DNS_SUBDOMAIN
from countersign.cli.registering.resource_names import (
    derive_agent_name,
    derive_reviewer_name,
    validate_namespace_name,
)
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
def test_reviewer_object_name_for_a_username_never_changes(username, name):
    """Manifests in users' Git repositories contain these names."""
    assert derive_reviewer_name(username) == name


def test_agent_name_that_is_a_valid_object_name_is_kept():
    assert [derive_agent_name(name) for name in ("kiro", "Kiro", "a.b-c", "x" * 253)] == [
        "kiro",
        "kiro",
        "a.b-c",
        "x" * 253,
    ]
    assert derive_agent_name("Claude Code").startswith("claude-code-")


def test_different_usernames_get_different_valid_object_names():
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
        [derive_agent_name(person) for person in persons],
        [derive_reviewer_name(f"{person}@example.com") for person in persons],
    ):
        assert len(set(names)) == len(persons)
        for name in names:
            assert re.fullmatch(DNS_SUBDOMAIN, name)
            assert len(name) <= 253


def test_empty_agent_or_reviewer_name_raises_an_error():
    for name in (derive_agent_name, derive_reviewer_name):
        with pytest.raises(CountersignError, match="empty"):
            name(" ")


@pytest.mark.parametrize("name", ["Payments", "pay.ments", "支付", "", "a\n"])
def test_invalid_namespace_name_raises_an_error(name):
    assert validate_namespace_name("payments") == "payments"
    with pytest.raises(CountersignError, match="is not a valid namespace name"):
        validate_namespace_name(name)
