"""Tests for identifying the requester, which uses only the request's `userInfo`."""

import json
import re
from fnmatch import translate

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.types import Subject, SubjectKind
from countersign.decision.identify import (
    BUILTIN_CONTROLLERS,
    ActorDirectory,
    Agent,
    Human,
    Machine,
    compile_glob,
    get_exact_username,
    subject_matches_user,
)
from tests.decision._subject_cases import MATCHES, build_group_subject, build_user_subject
from tests.support.objects import (
    KIRO,
    build_account_subject,
    build_identity,
    build_person,
    build_user_info,
)


def identify(who, identities, reviewers):
    return ActorDirectory(identities, reviewers).identify_user(who)


@pytest.mark.parametrize(
    ("subject", "who", "expected"), [pytest.param(*row[1:], id=row[0]) for row in MATCHES]
)
def test_direct_and_indexed_subject_matching_both_give_the_expected_result(subject, who, expected):
    assert subject_matches_user(subject, who) is expected
    found = ActorDirectory([build_identity("x", subject)], []).identify_user(who)
    assert isinstance(found, Agent) is expected, "the index must say what the subject says"


def test_non_ascii_username_matches_in_any_case_and_unicode_form():
    """The API server's match conditions can fold the case of A to Z only."""
    assert subject_matches_user(build_user_subject("bj\u00f6rn"), build_user_info("BJO\u0308RN"))


@given(st.text("ab**?.[]^$\\\n", max_size=8), st.text("aab.[]\n", max_size=8))
def test_globs_match_like_shell_globs_without_character_classes(pattern, text):
    expected = re.compile(translate(pattern.replace("[", "[[]"))).match(text)
    assert bool(compile_glob(pattern).fullmatch(text)) == bool(expected)


def test_glob_with_many_stars_does_not_backtrack_exponentially():
    """With backtracking, this match would never end, and the test would fail at its timeout."""
    assert not compile_glob("*a" * 30 + "b").fullmatch("a" * 3000)


@pytest.mark.parametrize(
    ("username", "expected"),
    [
        (KIRO, Agent),
        ("system:serviceaccount:agents:other", Machine),
        ("system:node:n1", Machine),
        ("system:anonymous", Machine),
        ("system:kube-controller-manager", Machine),
        ("alice@example.com", Human),
        ("System:admin", Human),
        ("", Human),
    ],
)
def test_requester_is_identified_as_agent_machine_or_human(username, expected):
    assert isinstance(identify(build_user_info(username), [build_identity()], []), expected)


def test_built_in_controllers_are_matched_by_exact_name_only():
    for name, builtin in (
        ("kube-controller-manager", True),
        ("serviceaccount:kube-system:namespace-controller", True),
        ("serviceaccount:kube-system:generic-garbage-collector", True),
        ("serviceaccount:kube-system:my-namespace-controller", False),
        ("serviceaccount:default:namespace-controller", False),
        ("kube-scheduler", False),
    ):
        assert identify(build_user_info(f"system:{name}"), [], []) == Machine(
            f"system:{name}", builtin=builtin
        )
    assert not any("*" in name for name in BUILTIN_CONTROLLERS)


def test_agent_with_a_reviewers_username_is_still_an_agent():
    found = identify(
        build_user_info("bob@example.com", "ai-agents"),
        [build_identity("a", build_group_subject("ai-agents"))],
        [build_person("bob")],
    )
    assert isinstance(found, Agent)


def test_human_is_linked_to_the_reviewer_with_that_username():
    people = [build_person("bob", usernames=("bob@example.com", "oidc:bob"))]
    assert identify(build_user_info("oidc:bob"), [], people) == Human("oidc:bob", "bob")
    assert identify(build_user_info("bob"), [], people) == Human("bob", "")


def test_agent_gets_the_sponsors_of_all_matching_identities():
    identities = [
        build_identity("kiro", sponsors=("zoe", "alice")),
        build_identity("a", build_group_subject("ai-agents")),
        build_identity("other", sponsors=("eve",)),
    ]
    assert identify(build_user_info(KIRO, "ai-agents"), identities, []) == Agent(
        KIRO, ("a", "kiro"), ("alice", "zoe"), KIRO
    )


def test_user_becomes_the_sponsor_if_the_agent_takes_its_sponsor_from_the_username():
    found = identify(
        build_user_info("alice@example.com"),
        [
            build_identity(
                "a",
                build_user_subject("*@example.com"),
                sponsors=("bob",),
                sponsor_from_username=True,
            )
        ],
        [],
    )
    assert found.sponsors == ("alice@example.com", "bob")


@pytest.mark.parametrize(
    ("subjects", "username", "expected"),
    [
        ((build_account_subject("agents", "kiro"),), KIRO, KIRO),
        ((build_account_subject("agents", "*"),), KIRO, KIRO),
        ((build_user_subject("kiro"),), "kiro", "kiro"),
        ((build_user_subject("k*"),), "kiro", '["x/User:k*"]'),
        ((build_group_subject("g"),), "kiro", '["x/Group:g"]'),
        (
            (build_user_subject("k*"), build_group_subject("g"), build_user_subject("*o")),
            "kiro",
            '["x/Group:g", "x/User:*o", "x/User:k*"]',
        ),
        ((build_user_subject("k*"), build_user_subject("kiro")), "kiro", "kiro"),
        ((build_user_subject('["x/Group:g"]'),), '["x/Group:g"]', json.dumps('["x/Group:g"]')),
        # A human may have the same username, and the agent's approvals must not apply to that
        # human.
        ((build_user_subject("kiro", groups=("g",)),), "kiro", '["x/User:kiro"]'),
        (
            (Subject(SubjectKind.SERVICE_ACCOUNT, "*", "agents", groups=("g",)),),
            KIRO,
            f'["x/ServiceAccount:{KIRO}"]',
        ),
        ((build_user_subject("kiro", groups=("g",)), build_user_subject("kiro")), "kiro", "kiro"),
    ],
)
def test_agents_requester_id_depends_on_which_of_its_subjects_match(subjects, username, expected):
    assert (
        identify(build_user_info(username, "g"), [build_identity("x", *subjects)], []).key
        == expected
    )


def test_agents_and_a_human_with_the_same_username_get_different_requester_ids():
    identities = [
        build_identity("a", build_user_subject("alice", extra={"agent": ("1",)})),
        build_identity("b", build_user_subject("alice", extra={"agent": ("2",)})),
    ]
    users = (
        build_user_info("alice"),
        build_user_info("alice", agent=("1",)),
        build_user_info("alice", agent=("2",)),
        build_user_info("alice", agent=("1", "2")),
    )
    assert len({identify(each, identities, []).key for each in users}) == len(users)


@given(st.text(max_size=12), st.text(max_size=12))
def test_different_usernames_never_share_a_requester_id(one, other):
    keys = {identify(build_user_info(name), [], []).key for name in (one, other)}
    assert len(keys) == len({one, other})
    assert not any(key.startswith("[") for key in keys), "only a list of subjects begins so"


def test_only_user_and_account_subjects_without_globs_have_an_exact_username():
    assert get_exact_username(build_account_subject("agents", "kiro")) == KIRO
    assert get_exact_username(build_account_subject("agents", "*")) == ""
    assert get_exact_username(build_user_subject("kiro")) == "kiro"
    assert get_exact_username(build_user_subject("k*")) == ""
    assert get_exact_username(build_user_subject("k?")) == ""
    assert get_exact_username(build_group_subject("kiro")) == ""


def test_username_cache_is_case_sensitive_and_bounded(monkeypatch):
    """The cache needs a limit, because an agent may have a new username in each session."""
    monkeypatch.setattr("countersign.decision.identify._MAX_CACHED_USERNAMES", 3)
    directory = ActorDirectory(
        [build_identity("a", build_user_subject("bob@*"))], [build_person("bob")]
    )
    assert (
        directory.identify_username("bob@example.com")
        == directory.identify_username("bob@example.com")
        == directory.identify_user(build_user_info("bob@example.com"))
    )
    assert isinstance(directory.identify_username("Bob@example.com"), Agent)
    assert isinstance(directory.identify_username("x"), Human)
    assert set(directory._identified) == {"bob@example.com", "Bob@example.com", "x"}
    directory.identify_username("y")
    assert set(directory._identified) == {"y"}
