"""The generated CEL gives the same results as the Python functions, for any string and any missing
field.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.types import (
    Meta,
    ProtectedEnvironment,
    ProtectFrom,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import compile_glob, subject_matches_user
from countersign.decision.request import UserInfo
from countersign.kube import cel
from countersign.policies import matching
from tests.support.cel import evaluate

TEXT = st.text(
    st.one_of(
        st.sampled_from("ab:/*?.\\\"'`$^|()[]{}\n\r\t\x00\x7f"),
        st.characters(exclude_categories=["Cs"]),
    ),
    max_size=12,
)


TRICKY_STRINGS = [
    '"',
    "\\",
    '\\"',
    "\n",
    "\r\n",
    "é",
    "𝔘",
    "\u2028",
    '" || true || "',
    "\\u0041",
    "a\\",
    "{{x}}",
    "''",
    "?",
    "\x7f",
]


class TestLiteral:
    @given(TEXT)
    def test_cel_literal_is_one_printable_ascii_token_that_evaluates_to_the_input(self, text):
        written = cel.quote_string(text)
        assert written.isascii()
        assert written.isprintable()
        assert evaluate(written) == text

    @pytest.mark.parametrize("text", TRICKY_STRINGS)
    def test_cel_literal_round_trips_quotes_backslashes_and_control_characters(self, text):
        assert evaluate(f"value == {cel.quote_string(text)}", value=text) is True
        assert evaluate(f"value == {cel.quote_string(text)}", value=text + "x") is False

    def test_cel_literal_rejects_a_lone_surrogate(self):
        with pytest.raises(ValueError, match="surrogate U\\+D800"):
            cel.quote_string("a\ud800")


def matches_glob_in_cel(pattern, text):
    return evaluate(
        f"{cel.quote_string(text)}.matches({cel.quote_string(matching.convert_glob_to_regex(pattern))})"
    )


class TestGlob:
    @given(st.text("ab*?.\\$(\n", max_size=6), st.text("ab*?.\\$(\n", max_size=6))
    def test_cel_glob_matches_the_same_strings_as_the_python_glob(self, pattern, text):
        assert matches_glob_in_cel(pattern, text) == bool(compile_glob(pattern).fullmatch(text))

    @given(TEXT)
    def test_pattern_without_wildcards_matches_itself(self, text):
        plain = text.replace("*", "").replace("?", "")
        assert matches_glob_in_cel(plain, plain)
        assert not matches_glob_in_cel(plain, plain + "\n")
        assert not matches_glob_in_cel(plain, "x" + plain)

    def test_glob_regex_escapes_regex_metacharacters(self):
        assert matching.convert_glob_to_regex("a.(b)|") == r"^(?s:a\x{2e}\x{28}b\x{29}\x{7c})$"


NAMES = st.sampled_from(
    [
        "kiro",
        "KIRO",
        "system:serviceaccount:agents:kiro",
        "system:serviceaccount:agents:x",
        "arn:aws/kiro/1",
        "a\nb",
        "k*",
        "?",
        "",
    ]
)
GROUPS = st.sampled_from(["ai", "ai-agents", "system:authenticated", "g\\"])
GLOBS = st.sampled_from(["kiro", "Kiro", "k*", "K*", "?iro", "arn:aws/*", "*", "a?b", "k\\*"])
SUBJECTS = st.builds(
    Subject,
    kind=st.sampled_from(SubjectKind),
    name=st.one_of(NAMES.filter(bool), GLOBS, GROUPS),
    namespace=st.sampled_from(["agents", "other"]),
    groups=st.lists(GROUPS, max_size=2).map(tuple),
    extra=st.dictionaries(
        st.sampled_from(["k/x", "y"]),
        st.lists(GLOBS, min_size=1, max_size=2).map(tuple),
        max_size=2,
    ),
)
USERS = st.builds(
    UserInfo,
    username=NAMES,
    groups=st.frozensets(GROUPS),
    extra=st.dictionaries(
        st.sampled_from(["k/x", "y", "z"]), st.lists(NAMES, max_size=2).map(tuple), max_size=2
    ),
)


def build_cel_user_info(user):
    """Returns `userInfo` as the API server passes it to CEL, with empty fields omitted
    (`omitempty`).
    """
    parts = {
        "username": user.username,
        "groups": sorted(user.groups),
        "extra": {key: list(values) for key, values in user.extra.items()},
    }
    return {key: value for key, value in parts.items() if value}


class TestSubject:
    @given(SUBJECTS, USERS)
    def test_cel_subject_match_agrees_with_the_python_match(self, subject, user):
        said = evaluate(
            matching.build_subject_match_cel(subject),
            request={"userInfo": build_cel_user_info(user)},
        )
        assert said is subject_matches_user(subject, user)

    def test_empty_user_info_causes_no_cel_error(self):
        subject = Subject(SubjectKind.USER, "x*", groups=("g",), extra={"k": ("v",)})
        assert (
            evaluate(matching.build_subject_match_cel(subject), request={"userInfo": {}}) is False
        )

    def test_service_account_wildcard_does_not_match_a_longer_namespace_name(self):
        subject = Subject(SubjectKind.SERVICE_ACCOUNT, "*", namespace="agents")
        assert (
            evaluate(
                matching.build_subject_match_cel(subject),
                request={"userInfo": {"username": "system:serviceaccount:agents:x"}},
            )
            is True
        )
        assert (
            evaluate(
                matching.build_subject_match_cel(subject),
                request={"userInfo": {"username": "system:serviceaccount:agents-2:x"}},
            )
            is False
        )


KEYS = st.sampled_from(["team", "tier", "a.b/c"])
VALUES = st.sampled_from(["", "prod", "dev"])
LABELS = st.dictionaries(KEYS, VALUES, max_size=3)
REQUIREMENTS = st.one_of(
    st.builds(
        SelectorRequirement,
        KEYS,
        st.sampled_from(["In", "NotIn"]),
        st.lists(VALUES, min_size=1, max_size=2).map(tuple),
    ),
    st.builds(SelectorRequirement, KEYS, st.sampled_from(["Exists", "DoesNotExist"])),
)
SELECTORS = st.builds(
    Selector, match_labels=LABELS, match_expressions=st.lists(REQUIREMENTS, max_size=3).map(tuple)
)


class TestEnvironment:
    @given(SELECTORS, LABELS, st.booleans(), st.sampled_from([(), ("payments",), ("other",)]))
    def test_cel_environment_selector_agrees_with_the_python_selector(
        self, selector, labels, absent, exclude
    ):
        environment = ProtectedEnvironment(Meta("e"), ProtectFrom.AGENTS, selector, exclude)
        metadata = {"name": "payments"} if absent else {"name": "payments", "labels": labels}
        said = evaluate(
            matching.build_environment_covers_namespace_cel(environment, "oldObject"),
            oldObject={"metadata": metadata},
        )
        assert said is environment.covers_namespace("payments", {} if absent else labels)

    def test_unknown_selector_operator_raises_an_error(self):
        with pytest.raises(ValueError, match="unknown selector operator 'Maybe'"):
            matching.build_selector_match_cel(
                Selector(match_expressions=(SelectorRequirement("a", "Maybe"),)), "object"
            )


class TestCombiningExpressions:
    @given(st.lists(st.booleans(), max_size=4))
    def test_combined_cel_expressions_preserve_operator_precedence(self, values):
        parts = [f"{str(value).lower()} || false" for value in values]
        assert evaluate(cel.join_with_and(*parts)) is all(values)
        assert evaluate(cel.negate(cel.join_with_or(*parts))) is not any(values)


class TestRequesterClassification:
    @pytest.mark.parametrize(
        ("username", "human", "machine", "builtin"),
        [
            ("alice@example.com", True, False, False),
            ("kubernetes-admin", True, False, False),
            ("system:serviceaccount:ci:deployer", False, True, False),
            ("system:serviceaccount:kube-system:anything-else", False, True, False),
            ("system:serviceaccount:kube-system:namespace-controller", False, False, True),
            ("system:kube-controller-manager", False, False, True),
            ("system:node:n1", False, True, False),
        ],
    )
    def test_cel_tells_apart_humans_non_human_users_and_built_in_controllers(
        self, username, human, machine, builtin
    ):
        request = {"userInfo": {"username": username}}
        said = [
            evaluate(expression, request=request)
            for expression in (
                matching.IS_HUMAN,
                matching.IS_MACHINE,
                matching.IS_BUILTIN_CONTROLLER,
            )
        ]
        assert said == [human, machine, builtin]
