"""Conditions on a request that are written once: the API server evaluates them in CEL, and the
webhook in Python.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from countersign.kube.cel import FALSE, TRUE, constant, literal, literals


@dataclass(frozen=True, slots=True)
class Term:
    """A value or a condition."""

    cel: str
    of: Callable[[Mapping[str, Any]], Any]
    """Computes it from CEL's variables: `object`, `oldObject` and `request`."""

    def at(self, path: str, default: object = "") -> "Term":
        """The field at a path with dots, or `default` if it is absent."""

        def read(scope: Mapping[str, Any]) -> Any:
            tree = self.of(scope)
            for step in path.split("."):
                if not isinstance(tree, Mapping) or step not in tree:
                    return default
                tree = tree[step]
            return tree

        return Term(f"{self.cel}.?{path}.orValue({fixed(default).cel})", read)

    def has(self, path: str) -> "Term":
        return Term(f"{self.cel}.?{path}.hasValue()", (~self.at(path, None).equals(None)).of)

    def item(self, key: "Term | str") -> "Term":
        """A text in a map; "" if it is absent."""
        name = fixed(key)
        return Term(
            f'{self.cel}[?{name.cel}].orValue("")',
            lambda scope: self.of(scope).get(name.of(scope), ""),
        )

    def equals(self, other: object) -> "Term":
        right = fixed(other)
        return Term(f"{self.cel} == {right.cel}", lambda scope: self.of(scope) == right.of(scope))

    def below(self, other: "Term") -> "Term":
        return Term(f"{self.cel} < {other.cel}", lambda scope: self.of(scope) < other.of(scope))

    def among(self, values: "Term | Iterable[str]") -> "Term":
        """Whether it is in a list, or a key of a map."""
        right = values if isinstance(values, Term) else fixed(sorted(values))
        return Term(f"{self.cel} in {right.cel}", lambda scope: self.of(scope) in right.of(scope))

    def starts(self, *prefixes: str) -> "Term":
        return Term(
            f"{literals(prefixes)}.exists(p, {self.cel}.startsWith(p))",
            lambda scope: self.of(scope).startswith(prefixes),
        )

    def before(self, separator: str) -> "Term":
        return Term(
            f"{self.cel}.split({literal(separator)})[0]",
            lambda scope: self.of(scope).partition(separator)[0],
        )

    def exists(self, name: str, test: Callable[["Term"], "Term"]) -> "Term":
        """Whether an item of a list, or a key of a map, passes the test.

        `name` must differ from the names around it.
        """
        inner = test(named(name))
        return Term(
            f"{self.cel}.exists({name}, {inner.cel})",
            lambda scope: any(inner.of({**scope, name: each}) for each in self.of(scope)),
        )

    def called(self, name: str, test: Callable[["Term"], "Term"]) -> "Term":
        """A test that uses this value several times, without repeating its text."""
        return Term(f"[{self.cel}]", lambda scope: [self.of(scope)]).exists(name, test)

    def then(self, yes: object, no: object) -> "Term":
        one, other = fixed(yes), fixed(no)
        return Term(
            f"({self.cel} ? {one.cel} : {other.cel})",
            lambda scope: (one if self.of(scope) else other).of(scope),
        )

    def __add__(self, other: object) -> "Term":
        right = fixed(other)
        return Term(f"({self.cel} + {right.cel})", lambda scope: self.of(scope) + right.of(scope))

    def __and__(self, other: "Term") -> "Term":
        return Term(f"{self.cel} && {other.cel}", lambda scope: self.of(scope) and other.of(scope))

    def __or__(self, other: "Term") -> "Term":
        return either(self, other)

    def __invert__(self) -> "Term":
        return Term(f"!({self.cel})", lambda scope: not self.of(scope))


def either(*terms: Term) -> Term:
    return Term(
        f"({' || '.join(each.cel for each in terms) or FALSE})",
        lambda scope: any(each.of(scope) for each in terms),
    )


def named(variable: str) -> Term:
    return Term(variable, lambda scope: scope[variable])


def fixed(value: object) -> Term:
    return (
        value
        if isinstance(value, Term)
        else Term("null" if value is None else constant(value), lambda _: value)
    )


ALWAYS: Final = Term(TRUE, lambda _: True)
NEW: Final = named("object")
OLD: Final = named("oldObject")
IS_NEW: Final = OLD.equals(None)
"""Test this before you read `OLD`."""
NAME: Final = named("request").at("name")
NAMESPACE: Final = named("request").at("namespace")
RESOURCE: Final = Term(
    "request.resource.resource", lambda scope: scope["request"]["resource"]["resource"]
)


def changed(path: str) -> Term:
    """Whether an update changes the field."""
    return Term(
        f"object.?{path} != oldObject.?{path}", (~NEW.at(path, None).equals(OLD.at(path, None))).of
    )
