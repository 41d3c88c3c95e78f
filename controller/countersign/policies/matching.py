"""Translates identities, selectors and names into CEL, the language of Kubernetes admission.

Two rules apply everywhere. First, a missing field must never cause an error: under `failurePolicy:
Fail`, a matchCondition that errors denies everybody's requests (apiserver
webhook/matchconditions/matcher.go). So every optional field is behind `has()` or `?.`. Second, user
input only appears in string literals (kube/cel.py).
"""

import string
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from countersign.api.types import (
    AgentIdentity,
    ProtectedEnvironment,
    Selector,
    SelectorRequirement,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import (
    BUILTIN_CONTROLLERS,
    MACHINE_USERNAME_PATTERN,
    SERVICE_ACCOUNT_PREFIX,
    is_glob,
)
from countersign.kube.cel import (
    TRUE,
    cel,
    join_with_and,
    join_with_or,
    negate,
    quote_string,
    quote_string_list,
)

USERNAME: Final = 'request.userInfo.?username.orValue("")'

OBJECT_NAME: Final = '(object != null ? object : oldObject).metadata.?name.orValue("")'
"""CEL: the name of the request's object, or "" if the API server has not generated it yet."""

_KUBE_SYSTEM_PREFIX: Final = f"{SERVICE_ACCOUNT_PREFIX}kube-system:"
_CONTROLLER_USERS: Final = sorted(
    name for name in BUILTIN_CONTROLLERS if not name.startswith(_KUBE_SYSTEM_PREFIX)
)
_CONTROLLER_ACCOUNTS: Final = sorted(
    name.removeprefix(_KUBE_SYSTEM_PREFIX)
    for name in BUILTIN_CONTROLLERS
    if name.startswith(_KUBE_SYSTEM_PREFIX)
)
IS_BUILTIN_CONTROLLER: Final = cel(t"""
    request.userInfo.?username.orValue("") in {_CONTROLLER_USERS}
    || request.userInfo.?username.orValue("").startsWith({_KUBE_SYSTEM_PREFIX})
      && request.userInfo.?username.orValue("").substring({len(_KUBE_SYSTEM_PREFIX)}) in {_CONTROLLER_ACCOUNTS}
""")
"""CEL: whether the requester is one of Kubernetes' own (invariant "built-in controllers")."""

IS_HUMAN: Final = cel(t"!{USERNAME:cel}.matches({MACHINE_USERNAME_PATTERN})")
"""CEL: whether the username is not a machine's. An agent with such a username matches too."""

IS_MACHINE: Final = cel(
    t"{USERNAME:cel}.matches({MACHINE_USERNAME_PATTERN}) && !{IS_BUILTIN_CONTROLLER:cel}"
)
"""CEL: whether the requester is a machine, such as a ServiceAccount, but no built-in controller."""

_MAX_SHARED_AGENTS_LENGTH: Final = 4000  # characters of CEL, enough for about 40 ServiceAccounts
_LOWER: Final = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)


@dataclass(frozen=True, slots=True)
class RequesterFields:
    """CEL for the username, the groups and the extra fields of the requester.

    The username is never absent.
    """

    username: str
    groups: str
    extra: str

    @property
    def lowercase_username(self) -> str:
        """CEL for the username in lower case, since usernames are compared case-insensitively."""
        return f"{self.username}.lowerAscii()"


ADMISSION_REQUESTER: Final = RequesterFields(
    USERNAME, "request.userInfo.groups", "request.userInfo.extra"
)

ACCESS_REVIEW_REQUESTER: Final = RequesterFields("request.user", "request.groups", "request.extra")
"""The requester in the spec of a SubjectAccessReview.

The spec's string fields are always present (apiserver pkg/authorization/cel/compile.go).
"""

_REGEX_SAFE_CHARACTERS: Final = frozenset(
    " !\"#%&',-/0123456789:;<=>@ABCDEFGHIJKLMNOPQRSTUVWXYZ_`abcdefghijklmnopqrstuvwxyz~"
)


def lower_ascii(username: str) -> str:
    """Convert to lower case as CEL's `lowerAscii` does.

    CEL leaves non-ASCII letters alone, whereas the Python matching in decision/identify.py ignores
    their case too.
    """
    return username.translate(_LOWER)


def convert_glob_to_regex(pattern: str) -> str:
    """Return an RE2 pattern that matches a whole text like the globs in decision/identify.py.

    `*` matches any characters, and `?` matches one character: `bot-*` becomes `^(?s:bot-.*)$`.
    """
    parts = {"*": ".*", "?": "."}
    return (
        "^(?s:"
        + "".join(parts.get(char) or _escape_regex_character(char) for char in pattern)
        + ")$"
    )


def _escape_regex_character(char: str) -> str:
    return char if char in _REGEX_SAFE_CHARACTERS else f"\\x{{{ord(char):x}}}"


def build_glob_match_cel(expression: str, patterns: Iterable[str]) -> str:
    """CEL: whether the string `expression` equals one of the names or matches one of the globs."""
    listed = tuple(patterns)
    exact = [name for name in listed if not is_glob(name)]
    conditions = [f"{expression} in {quote_string_list(exact)}"] if exact else []
    conditions += [
        f"{expression}.matches({quote_string(convert_glob_to_regex(pattern))})"
        for pattern in listed
        if is_glob(pattern)
    ]
    return join_with_or(*conditions)


def build_subject_match_cel(
    subject: Subject, requester: RequesterFields = ADMISSION_REQUESTER
) -> str:
    """CEL: whether the requester matches a subject of an AgentIdentity.

    The result is the same as in decision/identify.py, except that CEL ignores only the case of the
    letters A to Z in a username.
    """
    conditions = [
        _build_name_match_cel(subject, requester),
        *(_build_group_match_cel(group, requester) for group in subject.groups),
    ]
    conditions += [
        _build_user_extra_match_cel(key, patterns, requester)
        for key, patterns in sorted(subject.extra.items())
    ]
    return join_with_and(*conditions) if len(conditions) > 1 else conditions[0]


def build_is_shared_agent_cel(identities: Iterable[AgentIdentity]) -> str:
    """CEL: whether an agent is shared. If the list would be too long, every agent counts."""
    subjects = [subject for each in identities if each.shared for subject in each.subjects]
    expression = join_with_or(*sorted(map(build_subject_match_cel, subjects)))
    if len(expression) > _MAX_SHARED_AGENTS_LENGTH:
        return TRUE
    return expression


def _build_name_match_cel(subject: Subject, requester: RequesterFields) -> str:
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            prefix = f"{SERVICE_ACCOUNT_PREFIX}{subject.namespace}:"
            if subject.name == "*":
                return f"{requester.username}.startsWith({quote_string(prefix)})"
            return f"{requester.username} == {quote_string(prefix + subject.name)}"
        case SubjectKind.USER:
            return build_glob_match_cel(requester.lowercase_username, (lower_ascii(subject.name),))
        case SubjectKind.GROUP:
            return _build_group_match_cel(subject.name, requester)


def _build_group_match_cel(group: str, requester: RequesterFields) -> str:
    return f"has({requester.groups}) && {quote_string(group)} in {requester.groups}"


def _build_user_extra_match_cel(
    key: str, patterns: Iterable[str], requester: RequesterFields
) -> str:
    return join_with_and(
        f"has({requester.extra})",
        f"{quote_string(key)} in {requester.extra}",
        f"{requester.extra}[{quote_string(key)}].exists(value, {build_glob_match_cel('value', patterns)})",
    )


def build_selector_match_cel(selector: Selector, object_variable: str) -> str:
    """CEL: whether the labels of the object `object_variable` match the selector.

    `object_variable` must not be null.
    """
    conditions = [
        _build_label_in_cel(object_variable, key, (value,))
        for key, value in sorted(selector.match_labels.items())
    ]
    return join_with_and(
        *conditions,
        *(
            _build_requirement_cel(requirement, object_variable)
            for requirement in selector.match_expressions
        ),
    )


def _build_requirement_cel(requirement: SelectorRequirement, object_variable: str) -> str:
    match requirement.operator:
        case "In":
            return _build_label_in_cel(object_variable, requirement.key, requirement.values)
        case "NotIn":
            return negate(_build_label_in_cel(object_variable, requirement.key, requirement.values))
        case "Exists":
            return _build_has_label_cel(object_variable, requirement.key)
        case "DoesNotExist":
            return negate(_build_has_label_cel(object_variable, requirement.key))
        case operator:
            raise ValueError(f"unknown selector operator {operator!r}")


def _build_has_label_cel(object_variable: str, key: str) -> str:
    return f"has({object_variable}.metadata.labels) && {quote_string(key)} in {object_variable}.metadata.labels"


def _build_label_in_cel(object_variable: str, key: str, values: Iterable[str]) -> str:
    return f"{_build_has_label_cel(object_variable, key)} && {object_variable}.metadata.labels[{quote_string(key)}] in {quote_string_list(values)}"


def build_environment_covers_namespace_cel(
    environment: ProtectedEnvironment, namespace_variable: str
) -> str:
    """CEL: whether the environment covers the Namespace object `namespace_variable`.

    The result is the same as that of `ProtectedEnvironment.covers_namespace`.
    """
    selected = build_selector_match_cel(environment.selector, namespace_variable)
    if not environment.exclude:
        return selected
    return join_with_and(
        negate(f"{namespace_variable}.metadata.name in {quote_string_list(environment.exclude)}"),
        selected,
    )
