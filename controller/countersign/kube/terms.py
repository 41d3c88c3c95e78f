"""Conditions on a request that are written once, and evaluated in two languages.

The API server evaluates them in CEL, and the webhook in Python.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from countersign.kube.cel import FALSE, TRUE, quote_string, quote_string_list, render_constant


@dataclass(frozen=True, slots=True)
class CelTerm:
    """A value or a condition, both as a CEL expression and as an equivalent Python function."""

    cel: str
    evaluate: Callable[[Mapping[str, Any]], Any]
    """Evaluates the term in Python, given CEL's variables `object`, `oldObject` and `request`."""

    def get_field(self, path: str, default: object = "") -> CelTerm:
        """The field at a dotted path, or `default` if it is absent."""

        def read_field(scope: Mapping[str, Any]) -> Any:
            tree = self.evaluate(scope)
            for step in path.split("."):
                if not isinstance(tree, Mapping) or step not in tree:
                    return default
                tree = tree[step]
            return tree

        return CelTerm(f"{self.cel}.?{path}.orValue({make_constant_term(default).cel})", read_field)

    def has_field(self, path: str) -> CelTerm:
        return CelTerm(
            f"{self.cel}.?{path}.hasValue()", (~self.get_field(path, None).equals(None)).evaluate
        )

    def get_map_value(self, key: CelTerm | str) -> CelTerm:
        """The string under a key of this map, or "" if the key is absent."""
        name = make_constant_term(key)
        return CelTerm(
            f'{self.cel}[?{name.cel}].orValue("")',
            lambda scope: self.evaluate(scope).get(name.evaluate(scope), ""),
        )

    def equals(self, other: object) -> CelTerm:
        right = make_constant_term(other)
        return CelTerm(
            f"{self.cel} == {right.cel}",
            lambda scope: self.evaluate(scope) == right.evaluate(scope),
        )

    def is_less_than(self, other: CelTerm) -> CelTerm:
        return CelTerm(
            f"{self.cel} < {other.cel}", lambda scope: self.evaluate(scope) < other.evaluate(scope)
        )

    def is_in(self, values: CelTerm | Iterable[str]) -> CelTerm:
        """Whether this value is an item of a list, or a key of a map."""
        right = values if isinstance(values, CelTerm) else make_constant_term(sorted(values))
        return CelTerm(
            f"{self.cel} in {right.cel}",
            lambda scope: self.evaluate(scope) in right.evaluate(scope),
        )

    def starts_with(self, *prefixes: str) -> CelTerm:
        return CelTerm(
            f"{quote_string_list(prefixes)}.exists(p, {self.cel}.startsWith(p))",
            lambda scope: self.evaluate(scope).startswith(prefixes),
        )

    def matches(self, pattern: str) -> CelTerm:
        """Whether the whole text matches. The pattern must mean the same in RE2 and in Python."""
        return CelTerm(
            f"{self.cel}.matches({quote_string(f'^({pattern})$')})",
            lambda scope: re.fullmatch(pattern, self.evaluate(scope)) is not None,
        )

    def lower_ascii(self) -> CelTerm:
        # Unlike `str.lower`, `bytes.lower` changes only ASCII letters.
        return CelTerm(
            f"{self.cel}.lowerAscii()", lambda scope: self.evaluate(scope).encode().lower().decode()
        )

    def take_text_before(self, separator: str) -> CelTerm:
        return CelTerm(
            f"{self.cel}.split({quote_string(separator)})[0]",
            lambda scope: self.evaluate(scope).partition(separator)[0],
        )

    def exists(self, name: str, test: Callable[[CelTerm], CelTerm]) -> CelTerm:
        """Whether any item of this list, or any key of this map, passes the test.

        The variable `name` must differ from the variables of enclosing expressions.
        """
        inner = test(make_variable_term(name))
        return CelTerm(
            f"{self.cel}.exists({name}, {inner.cel})",
            lambda scope: any(
                inner.evaluate({**scope, name: each}) for each in self.evaluate(scope)
            ),
        )

    def bind_to_cel_variable(
        self, name: str, build_expression: Callable[[CelTerm], CelTerm]
    ) -> CelTerm:
        """Bind this value to a variable, and return the condition that `build_expression` builds.

        That condition can use the value several times without repeating its CEL text.
        """
        # `[VALUE].exists(name, CONDITION)` evaluates the condition once, with `name` set to VALUE.
        return CelTerm(f"[{self.cel}]", lambda scope: [self.evaluate(scope)]).exists(
            name, build_expression
        )

    def if_else(self, if_true: object, if_false: object) -> CelTerm:
        one, other = make_constant_term(if_true), make_constant_term(if_false)
        return CelTerm(
            f"({self.cel} ? {one.cel} : {other.cel})",
            lambda scope: (one if self.evaluate(scope) else other).evaluate(scope),
        )

    def __add__(self, other: object) -> CelTerm:
        right = make_constant_term(other)
        return CelTerm(
            f"({self.cel} + {right.cel})",
            lambda scope: self.evaluate(scope) + right.evaluate(scope),
        )

    def __and__(self, other: CelTerm) -> CelTerm:
        return CelTerm(
            f"{self.cel} && {other.cel}",
            lambda scope: self.evaluate(scope) and other.evaluate(scope),
        )

    def __or__(self, other: CelTerm) -> CelTerm:
        return join_terms_with_or(self, other)

    def __invert__(self) -> CelTerm:
        return CelTerm(f"!({self.cel})", lambda scope: not self.evaluate(scope))


def join_terms_with_or(*terms: CelTerm) -> CelTerm:
    return CelTerm(
        f"({' || '.join(each.cel for each in terms) or FALSE})",
        lambda scope: any(each.evaluate(scope) for each in terms),
    )


def make_variable_term(variable: str) -> CelTerm:
    return CelTerm(variable, lambda scope: scope[variable])


def make_list_term(*items: CelTerm) -> CelTerm:
    return CelTerm(
        f"[{', '.join(each.cel for each in items)}]",
        lambda scope: [each.evaluate(scope) for each in items],
    )


def make_constant_term(value: object) -> CelTerm:
    if isinstance(value, CelTerm):
        return value
    cel = "null" if value is None else render_constant(value)
    return CelTerm(cel, lambda _: value)


ALWAYS: Final = CelTerm(TRUE, lambda _: True)
NEW: Final = make_variable_term("object")
OLD: Final = make_variable_term("oldObject")
IS_NEW: Final = OLD.equals(None)
"""True if there is no `oldObject`. Test this before you read `OLD`."""
NAME: Final = make_variable_term("request").get_field("name")
NAMESPACE: Final = make_variable_term("request").get_field("namespace")
RESOURCE: Final = CelTerm(
    "request.resource.resource", lambda scope: scope["request"]["resource"]["resource"]
)


def has_field_changed(path: str) -> CelTerm:
    """Whether an update changes the field."""
    return CelTerm(
        f"object.?{path} != oldObject.?{path}",
        (~NEW.get_field(path, None).equals(OLD.get_field(path, None))).evaluate,
    )
