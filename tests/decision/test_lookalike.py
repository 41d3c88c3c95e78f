"""Tests for lookalike names. Invisible characters are denied, and visible but confusable ones cause
a warning.
"""

import unicodedata
from collections import Counter

import pytest

from countersign.api.types import Subject, SubjectKind
from countersign.decision.config_validation import (
    validate_agent_identity,
    validate_environment,
    validate_reviewer,
)
from countersign.decision.lookalike import describe_confusable_name, describe_invisible_characters
from tests.support.objects import (
    NOW,
    build_environment,
    build_identity,
    build_person,
    build_snapshot,
    build_user_info,
)

WORLD = build_snapshot(
    build_environment(),
    build_person("alice", usernames=("alice",)),
    build_person("bob"),
    build_identity(),
)
CYRILLIC_ALICE = "\u0430lice"
BY = build_user_info("erin@example.com")

UNSEEN = {
    "a newline": "ali\nce",
    "a NUL": "alice\0",
    "a tab": "ali\tce",
    "an escape": "alice\x1b[2K",
    "a delete": "alice\x7f",
    "a C1 control": "ali\x85ce",
    "zero width": "ali\u200bce",
    "a joiner": "ali\u200dce",
    "a byte order mark": "\ufeffalice",
    "a soft hyphen": "ali\u00adce",
    "from right to left": "\u202eecila",
    "an isolate": "ali\u2066ce",
    "a tag": "alice\U000e0061",
    "a lone surrogate": "ali\ud800ce",
    "a line separator": "ali\u2028ce",
    "a private character": "ali\ue000ce",
    "a noncharacter": "ali\uffffce",
    "a space that does not break": "ali\u00a0ce",
    "an ideographic space": "ali\u3000ce",
    "a space before": " alice",
    "a space after": "alice ",
}
SEEN = [
    "alice",
    "alice@example.com",
    "oidc:Jane Doe",
    "Jos\u00e9",
    "\u0410\u043b\u0438\u0441\u0430",
    "\u5c71\u7530\u305f\u308d\u3046",
    "a" * 1024,
]
MISTAKABLE = {
    "one Cyrillic letter": (CYRILLIC_ALICE, "'\\u0430lice' differs from 'alice' only by"),
    "all Cyrillic": ("\u0430\u04cf\u0456\u0441\u0435", "differs from 'alice' only by"),
    "wide letters": ("\uff41\uff4c\uff49\uff43\uff45", "differs from 'alice' only by"),
    "decomposed": ("Jose\u0301", "is not in Unicode's composed form"),
    "two scripts": ("p\u0430yments", "mixes letters of CYRILLIC and LATIN"),
    "Greek and Latin": ("\u03bfps", "mixes letters of GREEK and LATIN"),
}


@pytest.mark.parametrize("name", UNSEEN.values(), ids=UNSEEN)
def test_invisible_characters_are_denied_in_every_name_field(name):
    assert describe_invisible_characters(name)
    extra = Subject(SubjectKind.GROUP, "ai", extra={"key": (name,)})
    new = [
        validate_reviewer(build_person("dan", usernames=("dan@example.com", name)), WORLD, NOW),
        validate_agent_identity(
            build_identity("new", Subject(SubjectKind.USER, name)),
            WORLD,
            our_namespace="countersign",
            by=BY,
        ),
        validate_agent_identity(
            build_identity("new", Subject(SubjectKind.GROUP, name)),
            WORLD,
            our_namespace="countersign",
            by=BY,
        ),
        validate_agent_identity(
            build_identity("new", Subject(SubjectKind.USER, "x", groups=(name,))),
            WORLD,
            our_namespace="countersign",
            by=BY,
        ),
        validate_agent_identity(
            build_identity("new", extra), WORLD, our_namespace="countersign", by=BY
        ),
        validate_agent_identity(
            build_identity("new", Subject(SubjectKind.USER, "x"), sponsors=(name,)),
            WORLD,
            our_namespace="countersign",
            by=BY,
        ),
        validate_environment(
            build_environment("new", exceptions=(Subject(SubjectKind.USER, name),)),
            WORLD,
            new_reviewers_need_approval=False,
            now=NOW,
        ),
    ]
    for findings in new:
        [sentence] = [error for error in findings.errors if "invisible character" in error]
        assert sentence.isascii()
        assert sentence.isprintable()


@pytest.mark.parametrize("name", SEEN)
def test_ordinary_names_in_any_script_are_accepted(name):
    assert describe_invisible_characters(name) == ""
    assert describe_confusable_name(name, ["bob", "Jose", "\u5c71\u7530"]) == ""


@pytest.mark.parametrize(("name", "sentence"), MISTAKABLE.values(), ids=MISTAKABLE)
def test_confusable_name_causes_a_warning(name, sentence):
    findings = validate_reviewer(build_person("dan", usernames=(name,)), WORLD, NOW)
    assert findings.errors == ()
    [warning] = findings.warnings
    assert sentence in warning
    assert warning.isascii()
    agent = validate_agent_identity(
        build_identity("new", Subject(SubjectKind.USER, name)),
        WORLD,
        our_namespace="countersign",
        by=BY,
    )
    assert agent.errors == ()
    assert any(sentence in warning for warning in agent.warnings)


def test_registering_a_name_warns_about_an_existing_lookalike():
    world = build_snapshot(
        build_environment(),
        build_person("mallory", usernames=(CYRILLIC_ALICE,)),
        build_person("bob"),
        build_identity(),
    )
    [warning] = validate_reviewer(build_person("alice", usernames=("alice",)), world, NOW).warnings
    assert "'alice' differs from '\\u0430lice'" in warning


def test_similar_usernames_of_one_reviewer_cause_no_warning():
    assert (
        validate_reviewer(build_person("dan", usernames=("Jos\u00e9", "jose")), WORLD, NOW).warnings
        == ()
    )


def test_lookalike_check_does_not_normalize_each_pair_of_names(monkeypatch):
    crowd = [
        build_person(
            f"r-{number}", usernames=tuple(f"\u0430{number}-{n}" for n in range(64)), keys=()
        )
        for number in range(100)
    ]
    world = build_snapshot(build_environment(), *crowd)
    calls = Counter[str]()
    normalize = unicodedata.normalize

    def count(form, name):
        calls[name] += 1
        return normalize(form, name)

    monkeypatch.setattr(unicodedata, "normalize", count)
    validate_reviewer(
        build_person("dan", usernames=tuple(f"\u0435{n}" * 300 for n in range(64))), world, NOW
    )
    assert 0 < max(calls.values()) < 64, "not once for each of the 64 new usernames"
