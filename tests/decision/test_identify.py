"""Who asks: from `userInfo` alone."""

import json
import re
import time
from fnmatch import translate

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.types import Subject, SubjectKind
from countersign.decision.identify import (
    BUILTIN_CONTROLLERS,
    Agent,
    Directory,
    Human,
    Machine,
    exact_username,
    glob,
    matches,
)
from tests.decision._subject_cases import MATCHES, group, named
from tests.support.objects import KIRO, account, identity, person, user


def identify(who, identities, reviewers):
    return Directory(identities, reviewers).identify(who)


@pytest.mark.parametrize(
    ("subject", "who", "expected"), [pytest.param(*row[1:], id=row[0]) for row in MATCHES]
)
def test_a_subject_matches(subject, who, expected):
    assert matches(subject, who) is expected
    found = Directory([identity("x", subject)], []).identify(who)
    assert isinstance(found, Agent) is expected, "the index must say what the subject says"


def test_letters_beyond_ascii_match_in_every_case_and_form():
    """The API server's conditions know A to Z only."""
    assert matches(named("bj\u00f6rn"), user("BJO\u0308RN"))


@given(st.text("ab**?.[]^$\\\n", max_size=8), st.text("aab.[]\n", max_size=8))
def test_globs_are_those_of_the_shell_without_classes(pattern, text):
    expected = re.compile(translate(pattern.replace("[", "[[]"))).match(text)
    assert bool(glob(pattern).fullmatch(text)) == bool(expected)


def test_many_stars_cost_no_more_than_one():
    begun = time.process_time()
    assert not glob("*a" * 30 + "b").fullmatch("a" * 3000)
    assert time.process_time() - begun < 1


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
def test_agent_machine_or_human(username, expected):
    assert isinstance(identify(user(username), [identity()], []), expected)


def test_built_in_controllers_are_a_literal_list():
    for name, builtin in (
        ("kube-controller-manager", True),
        ("serviceaccount:kube-system:namespace-controller", True),
        ("serviceaccount:kube-system:generic-garbage-collector", True),
        ("serviceaccount:kube-system:my-namespace-controller", False),
        ("serviceaccount:default:namespace-controller", False),
        ("kube-scheduler", False),
    ):
        assert identify(user(f"system:{name}"), [], []) == Machine(
            f"system:{name}", builtin=builtin
        )
    assert not any("*" in name for name in BUILTIN_CONTROLLERS)


def test_an_agent_is_an_agent_though_a_reviewer_bears_the_name():
    found = identify(
        user("bob@example.com", "ai-agents"), [identity("a", group("ai-agents"))], [person("bob")]
    )
    assert isinstance(found, Agent)


def test_a_human_is_the_person_of_that_username():
    people = [person("bob", usernames=("bob@example.com", "oidc:bob"))]
    assert identify(user("oidc:bob"), [], people) == Human("oidc:bob", "bob")
    assert identify(user("bob"), [], people) == Human("bob", "")


def test_all_identities_that_match_give_their_sponsors():
    identities = [
        identity("kiro", sponsors=("zoe", "alice")),
        identity("a", group("ai-agents")),
        identity("other", sponsors=("eve",)),
    ]
    assert identify(user(KIRO, "ai-agents"), identities, []) == Agent(
        KIRO, ("a", "kiro"), ("alice", "zoe"), KIRO
    )


def test_under_sponsor_from_username_the_human_is_the_sponsor():
    found = identify(
        user("alice@example.com"),
        [identity("a", named("*@example.com"), sponsors=("bob",), sponsor_from_username=True)],
        [],
    )
    assert found.sponsors == ("alice@example.com", "bob")


@pytest.mark.parametrize(
    ("subjects", "username", "expected"),
    [
        ((account("agents", "kiro"),), KIRO, KIRO),
        ((account("agents", "*"),), KIRO, KIRO),
        ((named("kiro"),), "kiro", "kiro"),
        ((named("k*"),), "kiro", '["x/User:k*"]'),
        ((group("g"),), "kiro", '["x/Group:g"]'),
        ((named("k*"), group("g"), named("*o")), "kiro", '["x/Group:g", "x/User:*o", "x/User:k*"]'),
        ((named("k*"), named("kiro")), "kiro", "kiro"),
        ((named('["x/Group:g"]'),), '["x/Group:g"]', json.dumps('["x/Group:g"]')),
        # A human may bear the same name: what the agent may do is no act of the human's.
        ((named("kiro", groups=("g",)),), "kiro", '["x/User:kiro"]'),
        (
            (Subject(SubjectKind.SERVICE_ACCOUNT, "*", "agents", groups=("g",)),),
            KIRO,
            f'["x/ServiceAccount:{KIRO}"]',
        ),
        ((named("kiro", groups=("g",)), named("kiro")), "kiro", "kiro"),
    ],
)
def test_the_key_of_an_agent(subjects, username, expected):
    assert identify(user(username, "g"), [identity("x", *subjects)], []).key == expected


def test_an_agent_and_a_human_of_one_name_share_no_act():
    identities = [
        identity("a", named("alice", extra={"agent": ("1",)})),
        identity("b", named("alice", extra={"agent": ("2",)})),
    ]
    users = (
        user("alice"),
        user("alice", agent=("1",)),
        user("alice", agent=("2",)),
        user("alice", agent=("1", "2")),
    )
    assert len({identify(each, identities, []).key for each in users}) == len(users)


@given(st.text(max_size=12), st.text(max_size=12))
def test_no_two_names_have_the_same_key(one, other):
    keys = {identify(user(name), [], []).key for name in (one, other)}
    assert len(keys) == len({one, other})
    assert not any(key.startswith("[") for key in keys), "only a list of subjects begins so"


def test_exact_names_and_others():
    assert exact_username(account("agents", "kiro")) == KIRO
    assert exact_username(account("agents", "*")) == ""
    assert exact_username(named("kiro")) == "kiro"
    assert exact_username(named("k*")) == ""
    assert exact_username(named("k?")) == ""
    assert exact_username(group("kiro")) == ""


def test_names_are_remembered_as_they_are_and_not_without_end(monkeypatch):
    """Agents may have another username in each session."""
    monkeypatch.setattr("countersign.decision.identify._MOST_NAMED", 3)
    directory = Directory([identity("a", named("bob@*"))], [person("bob")])
    assert (
        directory.named("bob@example.com")
        == directory.named("bob@example.com")
        == directory.identify(user("bob@example.com"))
    )
    assert isinstance(directory.named("Bob@example.com"), Agent)
    assert isinstance(directory.named("x"), Human)
    assert set(directory._named) == {"bob@example.com", "Bob@example.com", "x"}
    directory.named("y")
    assert set(directory._named) == {"y"}
