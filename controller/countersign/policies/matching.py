"""Translates identities, selectors and names into CEL, the expression language of Kubernetes
admission.

Two rules apply everywhere. A missing field must never cause an error: under `failurePolicy: Fail` a
matchCondition that errors refuses everybody (apiserver webhook/matchconditions/matcher.go), so
every optional field is behind `has()` or `?.`. And text from people only appears in string
literals: `literal` writes ASCII only, and evaluates to the same text.
"""

import string
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from countersign.api.names import PERSON
from countersign.api.types import (
    ProtectedEnvironment,
    Requirement,
    Selector,
    Subject,
    SubjectKind,
)
from countersign.decision.identify import BUILTIN_CONTROLLERS, MACHINES, SERVICE_ACCOUNT, is_glob
from countersign.kube.cel import FALSE, every, literal, literals, negated, some

USERNAME: Final = 'request.userInfo.?username.orValue("")'
_A_MACHINE: Final = f"{USERNAME}.matches({literal(MACHINES)})"
_LOWER: Final = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)


@dataclass(frozen=True, slots=True)
class Asker:
    """CEL for the username, the groups and the extra fields of the requester.

    The username is never absent.
    """

    username: str
    groups: str
    extra: str

    @property
    def lower(self) -> str:
        """The username as names are compared: upper and lower case are the same."""
        return f"{self.username}.lowerAscii()"


ADMISSION: Final = Asker(USERNAME, "request.userInfo.groups", "request.userInfo.extra")

ACCESS: Final = Asker("request.user", "request.groups", "request.extra")
"""The requester in the spec of a SubjectAccessReview, which always has all texts (apiserver
pkg/authorization/cel/compile.go).
"""

_REGEX_WORDS: Final = frozenset(
    " !\"#%&',-/0123456789:;<=>@ABCDEFGHIJKLMNOPQRSTUVWXYZ_`abcdefghijklmnopqrstuvwxyz~"
)


def username_in(names: Iterable[str], asker: Asker = ADMISSION) -> str:
    """One `in` over all exact names: the API server makes a set of the constant list."""
    listed = tuple(names)
    return f"{asker.username} in {literals(listed)}" if listed else FALSE


def lower(username: str) -> str:
    """Lower case as CEL's `lowerAscii` makes it.

    CEL leaves other letters alone, but `decision.identify.matches` also ignores their case.
    """
    return username.translate(_LOWER)


def glob_regex(pattern: str) -> str:
    """An RE2 pattern that matches a whole text as `decision.identify.glob` does: `*` matches any
    characters, `?` one character.
    """
    parts = {"*": ".*", "?": "."}
    return "^(?s:" + "".join(parts.get(char) or _regex_escaped(char) for char in pattern) + ")$"


def _regex_escaped(char: str) -> str:
    return char if char in _REGEX_WORDS else f"\\x{{{ord(char):x}}}"


def glob_matches(text: str, patterns: Iterable[str]) -> str:
    """Whether the CEL string expression `text` is one of the names or matches one of the globs."""
    listed = tuple(patterns)
    exact = [name for name in listed if not is_glob(name)]
    conditions = [f"{text} in {literals(exact)}"] if exact else []
    conditions += [
        f"{text}.matches({literal(glob_regex(pattern))})" for pattern in listed if is_glob(pattern)
    ]
    return some(*conditions)


def subject_matches(subject: Subject, asker: Asker = ADMISSION) -> str:
    """The same result as `decision.identify.matches`, for the requester."""
    conditions = [
        _name_matches(subject, asker),
        *(_in_group(group, asker) for group in subject.groups),
    ]
    conditions += [
        _extra_matches(key, patterns, asker) for key, patterns in sorted(subject.extra.items())
    ]
    return every(*conditions) if len(conditions) > 1 else conditions[0]


def _name_matches(subject: Subject, asker: Asker) -> str:
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT:
            prefix = f"{SERVICE_ACCOUNT}{subject.namespace}:"
            if subject.name == "*":
                return f"{asker.username}.startsWith({literal(prefix)})"
            return f"{asker.username} == {literal(prefix + subject.name)}"
        case SubjectKind.USER:
            return glob_matches(asker.lower, (lower(subject.name),))
        case SubjectKind.GROUP:
            return _in_group(subject.name, asker)


def _in_group(group: str, asker: Asker) -> str:
    return f"has({asker.groups}) && {literal(group)} in {asker.groups}"


def _extra_matches(key: str, patterns: Iterable[str], asker: Asker) -> str:
    return every(
        f"has({asker.extra})",
        f"{literal(key)} in {asker.extra}",
        f"{asker.extra}[{literal(key)}].exists(value, {glob_matches('value', patterns)})",
    )


def is_builtin() -> str:
    """The cluster's own controllers (invariant 9)."""
    home = f"{SERVICE_ACCOUNT}kube-system:"
    accounts = literals(
        sorted(name.removeprefix(home) for name in BUILTIN_CONTROLLERS if name.startswith(home))
    )
    others = username_in(sorted(name for name in BUILTIN_CONTROLLERS if not name.startswith(home)))
    return f"({others} || {USERNAME}.startsWith({literal(home)}) && {USERNAME}.substring({len(home)}) in {accounts})"


def is_human() -> str:
    return negated(_A_MACHINE)


def is_machine() -> str:
    """A machine that is no built-in controller."""
    return every(_A_MACHINE, negated(is_builtin()))


def creator() -> str:
    """CEL: the requester's name in the annotation `created-by`.

    The policy needs `agent_variables`.
    """
    return f'(variables.agent ? "" : {literal(PERSON)}) + {USERNAME}'


def selector_matches(selector: Selector, tree: str) -> str:
    """Whether the labels of the CEL object `tree` match; `tree` must not be null."""
    conditions = [
        _label_in(tree, key, (value,)) for key, value in sorted(selector.match_labels.items())
    ]
    return every(
        *conditions,
        *(_requirement_holds(requirement, tree) for requirement in selector.match_expressions),
    )


def _requirement_holds(requirement: Requirement, tree: str) -> str:
    match requirement.operator:
        case "In":
            return _label_in(tree, requirement.key, requirement.values)
        case "NotIn":
            return negated(_label_in(tree, requirement.key, requirement.values))
        case "Exists":
            return _has_label(tree, requirement.key)
        case "DoesNotExist":
            return negated(_has_label(tree, requirement.key))
        case operator:
            raise ValueError(f"unknown selector operator {operator!r}")


def _has_label(tree: str, key: str) -> str:
    return f"has({tree}.metadata.labels) && {literal(key)} in {tree}.metadata.labels"


def _label_in(tree: str, key: str, values: Iterable[str]) -> str:
    return (
        f"{_has_label(tree, key)} && {tree}.metadata.labels[{literal(key)}] in {literals(values)}"
    )


def covers(environment: ProtectedEnvironment, tree: str) -> str:
    """The same result as `ProtectedEnvironment.covers`, for the Namespace object `tree`."""
    selected = selector_matches(environment.selector, tree)
    if not environment.exclude:
        return selected
    return every(negated(f"{tree}.metadata.name in {literals(environment.exclude)}"), selected)


def optional_name() -> str:
    """CEL: the name of the object in the request; "" if the API server has not generated the name
    yet.
    """
    return '(object != null ? object : oldObject).metadata.?name.orValue("")'
