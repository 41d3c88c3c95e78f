"""Reads from Countersign's source which strings an expression can evaluate to.

It follows variables, constants, both branches of a condition, and calls of the package's own
functions. `…` stands for a value that is only known at run time.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import itertools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from types import ModuleType

import countersign

UNKNOWN = "…"
_PACKAGE = Path(countersign.__file__).parent
_Function = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True, slots=True)
class _Scope:
    module: ModuleType
    function: _Function
    arguments: Mapping[str, list[str]] = field(default_factory=dict)


def list_arguments(callee: str, position: int, keyword: str = "") -> Iterator[str]:
    """Yields the strings that any function in the package passes to `callee` as one argument."""
    for scope in _find_functions(f"{callee}("):
        for call in ast.walk(scope.function):
            if isinstance(call, ast.Call) and ast.unparse(call.func).rpartition(".")[2] == callee:
                named = (each.value for each in call.keywords if each.arg == keyword)
                for argument in (*call.args[position : position + 1], *named):
                    yield from _render(argument, scope)


def list_results(annotation: str) -> Iterator[str]:
    """Yields the strings that the package's functions with this return annotation can return."""
    for scope in _find_functions(f"-> {annotation}:"):
        if scope.function.returns and ast.unparse(scope.function.returns) == annotation:
            yield from _render_results(scope)


def list_literals(module: ModuleType) -> Iterator[str]:
    """Yields a module's string literals and the fixed parts of its f-strings, but no docstrings."""
    nodes = list(ast.walk(_parse(module)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        match node:
            case ast.Constant(value=str() as text) if node not in docstrings:
                yield text


@cache
def _read_sources() -> dict[str, str]:
    return {
        ".".join(file.relative_to(_PACKAGE.parent).with_suffix("").parts): file.read_text()
        for file in sorted(_PACKAGE.rglob("*.py"))
    }


@cache
def _parse(module: ModuleType) -> ast.Module:
    return ast.parse(inspect.getsource(module))


def _find_functions(text: str) -> Iterator[_Scope]:
    """Yields all functions of the modules that contain the text."""
    for name, source in _read_sources().items():
        if text in source:
            module = importlib.import_module(name.removesuffix(".__init__"))
            for node in ast.walk(_parse(module)):
                if isinstance(node, _Function):
                    yield _Scope(module, node)


def _render(value: ast.expr, scope: _Scope) -> list[str]:
    match value:
        case ast.Constant(value=str() as text):
            return [text]
        case ast.JoinedStr(values=parts):
            choices = (_render(part, scope) for part in parts)
            return ["".join(each) for each in itertools.product(*choices)]
        case ast.FormattedValue(value=inner, conversion=-1):
            return _render(inner, scope)
        case ast.BinOp(left=left, op=ast.Add(), right=right):
            return _render(ast.JoinedStr([left, right]), scope)
        case ast.IfExp(body=body, orelse=otherwise):
            return [*_render(body, scope), *_render(otherwise, scope)]
        case ast.BoolOp(values=operands):
            return [text for each in operands for text in _render(each, scope) if text]
        case ast.Name(id=name) if texts := _render_variable(name, scope):
            return texts
        case ast.Name() | ast.Attribute() if isinstance(text := _look_up(value, scope), str):
            return [text]
        case ast.Call():
            return _render_call(value, scope)
        case _:
            return [UNKNOWN]


def _render_variable(name: str, scope: _Scope) -> list[str]:
    """Returns every value that the function assigns to a local variable, or receives in it."""
    if name in scope.arguments:
        return scope.arguments[name]
    # An assignment may use the variable's earlier value.
    inner = _Scope(scope.module, scope.function, {**scope.arguments, name: [UNKNOWN]})
    texts: list[str] = []
    for node in ast.walk(scope.function):
        match node:
            case ast.Assign(targets=[ast.Name(id=target)]) if target == name:
                texts += _render(node.value, inner)
            case ast.AnnAssign(target=ast.Name(id=target)) if target == name and node.value:
                texts += _render(node.value, inner)
            case ast.AugAssign(target=ast.Name(id=target)) if target == name:
                texts += [text + more for text in texts for more in _render(node.value, inner)]
            case ast.NamedExpr(target=ast.Name(id=target)) if target == name:
                # `if why := explain():` uses the variable only if it is not empty.
                texts += filter(None, _render(node.value, inner))
    return texts


def _render_call(call: ast.Call, scope: _Scope) -> list[str]:
    """Follows only functions that return whole sentences. The others format a name or a number."""
    callee = _look_up(call.func, scope)
    if not inspect.isfunction(callee) or not callee.__module__.startswith("countersign."):
        return [UNKNOWN]
    module = importlib.import_module(callee.__module__)
    for node in _parse(module).body:
        if isinstance(node, _Function) and node.name == callee.__name__:
            if node is scope.function:
                break
            arguments = {
                parameter.arg: [argument.value]
                for parameter, argument in zip(node.args.args, call.args, strict=False)
                if isinstance(argument, ast.Constant) and isinstance(argument.value, str)
            }
            texts = _render_results(_Scope(module, node, arguments))
            if any(text[:1].isupper() and " " in text for text in texts):
                return [text for text in texts if text != UNKNOWN]
    return [UNKNOWN]


def _render_results(scope: _Scope) -> list[str]:
    return [
        text
        for node in ast.walk(scope.function)
        if isinstance(node, ast.Return) and node.value
        for text in _render(node.value, scope)
    ]


def _look_up(value: ast.expr, scope: _Scope) -> object:
    """Returns what a global name, or a member of an imported module, refers to."""
    match value:
        case ast.Name(id=name):
            return vars(scope.module).get(name)
        case ast.Attribute(value=owner, attr=name):
            module = _look_up(owner, scope)
            return vars(module).get(name) if inspect.ismodule(module) else None
        case _:
            return None
