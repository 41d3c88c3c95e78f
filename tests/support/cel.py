"""CEL as Google's own library evaluates it, with what Kubernetes adds: its authorizer and JSON
patches.

It differs from the API server: types are checked while an expression runs, nothing limits its cost,
and a text among the variables ends at its first NUL.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

from cel_expr_python import cel
from cel_expr_python.ext.ext_optional import ExtOptional
from cel_expr_python.ext.ext_strings import ExtStrings

_STRING: Final = cel.Type.STRING
_MAP: Final = cel.Type.Map(_STRING, cel.Type.DYN)


class CelError(Exception):
    """An evaluation error: under failurePolicy Fail it refuses everybody."""


def evaluate(expression: str, *, check: Callable[..., Any] = dict, **variables: Any) -> Any:
    """`check` answers the authorizer: it takes the question and the verb.

    Raises CelError, and another error for what does not compile.
    """
    functions = [cel.Function("check", [_MAP, _STRING], is_member=True, impl=check)]
    result = _compiled(expression, tuple(sorted(variables))).eval(
        data=variables, functions=functions
    )
    if result.type() == cel.Type.ERROR:
        raise CelError(result.plain_value())
    return result.plain_value()


def evaluate_all(
    definitions: Iterable[Mapping[str, str]], expression: str, **variables: Any
) -> Any:
    """With a policy's `variables`. One that errs is missing, so that what uses it errs too."""
    values: dict[str, Any] = {}
    for definition in definitions:
        try:
            values[definition["name"]] = evaluate(
                definition["expression"], variables=values, **variables
            )
        except CelError:
            continue
    return evaluate(expression, variables=values, **variables)


@lru_cache(maxsize=4096)
def _compiled(expression: str, variables: tuple[str, ...]) -> cel.Expression:
    if "JSONPatch{" in expression:  # a message of Kubernetes: a map holds the same
        expression = (
            expression.replace("JSONPatch{op:", "{'op':")
            .replace(", path:", ", 'path':")
            .replace(", value:", ", 'value':")
        )
    return _environment(variables).compile(expression)


@lru_cache
def _environment(variables: tuple[str, ...]) -> cel.Env:
    return cel.NewEnv(
        variables=dict.fromkeys(variables, cel.Type.DYN),
        functions=_FUNCTIONS,
        extensions=[ExtOptional(), ExtStrings()],
    )


def _asking(word: str, values: int = 1) -> cel.FunctionDecl:
    """A method that adds a part to the question for the authorizer."""

    def impl(question: Mapping[str, str], *given: str) -> Mapping[str, str]:
        return {**question, word: "/".join(given)}

    return cel.FunctionDecl(
        word, [cel.Overload(word, _MAP, [_MAP, *[_STRING] * values], is_member=True, impl=impl)]
    )


def _answered(word: str) -> cel.FunctionDecl:
    return cel.FunctionDecl(
        word,
        [
            cel.Overload(
                word, cel.Type.BOOL, [_MAP], is_member=True, impl=lambda answer: answer[word]
            )
        ],
    )


def _escaped(key: str) -> str:
    return key.replace("~", "~0").replace("/", "~1")


def _found(text: str, pattern: str) -> str:
    return found[0] if (found := re.search(pattern, text)) else ""


_FUNCTIONS: Final = (
    cel.FunctionDecl(
        "find", [cel.Overload("find", _STRING, [_STRING, _STRING], is_member=True, impl=_found)]
    ),
    *map(_asking, ("group", "resource", "subresource", "name", "namespace")),
    _asking("serviceAccount", 2),
    *map(_answered, ("allowed", "errored")),
    cel.FunctionDecl("check", [cel.Overload("check", _MAP, [_MAP, _STRING], is_member=True)]),
    cel.FunctionDecl(
        "jsonpatch.escapeKey", [cel.Overload("escapeKey", _STRING, [_STRING], impl=_escaped)]
    ),
)
