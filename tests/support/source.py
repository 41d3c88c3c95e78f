"""Finds the strings that an expression in the source can have.

It follows an expression backwards: from a variable to its assignments, from a parameter or a field
to the arguments of all calls, and from a call to what the function returns. Methods and fields
are matched by name. `find_strings` returns fixed words, for tests/compatibility. `find_texts`
returns whole messages, for the manual, with `…` for what is only known at run time.
"""

import ast
import itertools
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from pathlib import Path

from tests.controlplane.paths import ROOT

UNKNOWN = "…"
type _Known = Mapping[ast.AST, list[str]]
_Function = ast.FunctionDef | ast.AsyncFunctionDef


def get_name(node: ast.AST) -> str:
    """Returns the last part of a dotted name, or "" for other expressions."""
    if isinstance(node, ast.Attribute):
        return node.attr
    return node.id if isinstance(node, ast.Name) else ""


class Source:
    """The syntax trees of one package. `enums` has the members' values of each StrEnum."""

    def __init__(self, folder: Path) -> None:
        self.nodes: list[ast.AST] = []
        self.enums: dict[str, dict[str, str]] = {}
        self._parents: dict[ast.AST, ast.AST] = {}
        self._calls: dict[str, list[ast.Call]] = defaultdict(list)
        self._definitions: dict[str, list[ast.AST]] = defaultdict(list)
        self._modules: dict[str | None, ast.AST] = {}
        for file in sorted(folder.rglob("*.py")):
            module = ast.parse(file.read_bytes())
            self._modules[".".join(file.relative_to(folder.parent).with_suffix("").parts)] = module
            nodes: list[ast.AST] = [module]
            for node in nodes:
                self._index(node)
                for child in ast.iter_child_nodes(node):
                    self._parents[child] = node
                    nodes.append(child)

    def _index(self, node: ast.AST) -> None:
        self.nodes.append(node)
        if isinstance(node, ast.Call):
            self._calls[get_name(node.func)].append(node)
        elif isinstance(node, _Function | ast.ClassDef):
            self._definitions[node.name].append(node)
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            self._definitions[node.id].append(node)
        if isinstance(node, ast.ClassDef) and "StrEnum" in map(get_name, node.bases):
            self.enums[node.name] = {
                get_name(line.targets[0]): ast.literal_eval(line.value)
                for line in node.body
                if isinstance(line, ast.Assign)
            }

    def get_calls(self, name: str) -> list[ast.Call]:
        return self._calls[name]

    def list_functions(self) -> list[_Function]:
        definitions = itertools.chain(*self._definitions.values())
        return [each for each in definitions if isinstance(each, _Function)]

    def get_parent(self, node: ast.AST) -> ast.AST:
        return self._parents[node]

    def get_module(self, node: ast.AST) -> ast.AST:
        return list(self._list_ancestors(node))[-1]

    def _list_ancestors(self, node: ast.AST) -> Iterator[ast.AST]:
        while node in self._parents:
            node = self._parents[node]
            yield node

    def _get_scope(self, node: ast.AST) -> ast.AST:
        """Returns the innermost function, class or module around a node."""
        scopes = _Function | ast.ClassDef | ast.Module
        return next(each for each in self._list_ancestors(node) if isinstance(each, scopes))

    def find_argument(self, call: ast.Call, parameter: str) -> ast.expr | None:
        """Returns what a call of one of our functions or dataclasses passes for a parameter."""
        for keyword in call.keywords:
            if keyword.arg == parameter:
                return keyword.value
        for callee in self.find_definitions(call.func):
            names = [name for name in _get_parameters(callee) if name not in ("self", "cls")]
            if parameter in names[: len(call.args)]:
                return call.args[names.index(parameter)]
        return None

    def find_strings(self, node: ast.AST | None) -> set[str]:
        """Returns the strings that an expression, or each of its items, can have."""
        strings = set()
        seen = set()
        waiting = [node]
        while waiting:
            node = waiting.pop()
            if node is None or node in seen:
                continue
            seen.add(node)
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                strings.add(node.value)
            waiting.extend(self._list_origins(node))
        return strings - {""}

    def find_texts(self, node: ast.AST | None, known: _Known) -> list[str]:
        """Returns the messages that an expression can have, or that a function can return.

        `known` has the texts of parameters. Unlike `find_strings`, this does not look at callers.
        """
        if node in known:
            return known[node]
        # A variable may be built from its earlier value, and a function may call itself.
        known = {**known, node: [UNKNOWN]}
        origins: Iterable[ast.AST | None] = ()
        match node:
            case ast.Constant(value=str() as text):
                return [text]
            case ast.JoinedStr(values=parts):
                choices = (self.find_texts(part, known) for part in parts)
                return ["".join(each) for each in itertools.product(*choices)]
            case ast.Call():
                return self._find_sentences(node, known)
            case ast.BinOp(left=left, op=ast.Add(), right=right):
                origins = [ast.JoinedStr([left, right])]
            case ast.FormattedValue(value=inner, conversion=-1):
                origins = [inner]
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                origins = _list_results(node)
            case ast.Name(ctx=ast.Load()):
                return self._find_variable_texts(node, known)
            case ast.Attribute(attr=constant) if constant.isupper():
                origins = self._list_origins(node)
            case ast.IfExp() | ast.BoolOp() | ast.Name():
                origins = self._list_origins(node)
        texts = [text for each in origins for text in self.find_texts(each, known)]
        # `a or b` and `if why := explain():` use a text only if it is not empty.
        if isinstance(node, ast.BoolOp) or isinstance(self._parents.get(node), ast.NamedExpr):
            texts = [text for text in texts if text]
        return texts or [UNKNOWN]

    def _find_variable_texts(self, name: ast.Name, known: _Known) -> list[str]:
        texts: list[str] = []
        for each in self.find_definitions(name):
            if isinstance(statement := self._parents[each], ast.AugAssign):
                endings = self.find_texts(statement.value, known)
                texts += [text + ending for text in texts for ending in endings]
            else:
                texts += self.find_texts(each, known)
        return texts or [UNKNOWN]

    def _find_sentences(self, call: ast.Call, known: _Known) -> list[str]:
        """Follows only functions that return sentences. The others format a name or a number."""
        for callee in self.find_definitions(call.func):
            if not isinstance(self._parents[callee], ast.Module):
                continue
            arguments = {
                parameter: self.find_texts(argument, known)
                for parameter, argument in zip(
                    _get_parameters(callee).values(), call.args, strict=False
                )
                if isinstance(argument, ast.Constant)
            }
            texts = self.find_texts(callee, {**known, **arguments})
            if any(text[:1].isupper() and " " in text for text in texts):
                return [text for text in texts if text != UNKNOWN]
        return [UNKNOWN]

    def _list_origins(self, node: ast.AST) -> Iterator[ast.AST | None]:
        match node:
            case ast.IfExp(body=first, orelse=second):
                yield from (first, second)
            case ast.BoolOp(values=items) | ast.Tuple(elts=items) | ast.Dict(values=items):
                yield from items
            case ast.Subscript(value=inner) | ast.Attribute(value=inner, attr="value"):
                yield inner
            case ast.Attribute(value=ast.Name(id=enum), attr=member) if enum in self.enums:
                yield ast.Constant(self.enums[enum].get(member))
            case ast.Attribute(attr=constant) if constant.isupper():
                yield from self._definitions[constant]
            case ast.Attribute(value=owner, attr=field):
                for each in self._list_classes(owner):
                    yield from self._list_arguments(each, field, reader=node)
            case ast.Name(ctx=ast.Store()):
                yield from self._list_assigned(node)
            case ast.Name(id=name):
                for each in self.find_definitions(node):
                    if isinstance(each, ast.arg):
                        yield from self._list_arguments(self._get_scope(each), name)
                    else:
                        yield each
            case ast.Call(func=function):
                for each in self.find_definitions(function):
                    yield from _list_results(each)

    def find_definitions(self, node: ast.AST) -> list[ast.AST]:
        """Returns what defines a name in the nearest scope, or in the module it is imported from."""
        name = get_name(node)
        found = self._definitions[name]
        if isinstance(node, ast.Attribute):
            if get_name(node.value) == "self":
                found = [each for each in found if self.get_module(each) is self.get_module(node)]
            return [each for each in found if isinstance(each, _Function | ast.ClassDef)]
        for scope in self._list_ancestors(node):
            if isinstance(scope, ast.For) and scope.target in found:
                return [scope.target]
            near = [each for each in found if self._get_scope(each) is scope]
            if isinstance(scope, _Function) and name in _get_parameters(scope):
                near.append(_get_parameters(scope)[name])
            if near and not isinstance(scope, ast.ClassDef):
                return near
        imported = [
            self._modules.get(line.module)
            for line in ast.iter_child_nodes(self.get_module(node))
            if isinstance(line, ast.ImportFrom) and name in (each.name for each in line.names)
        ]
        return [each for each in found if self._get_scope(each) in imported]

    def _list_classes(self, node: ast.AST) -> Iterator[ast.AST]:
        """Yields the classes that an expression can have, according to type annotations."""
        if isinstance(node, ast.Attribute):
            declared = self._definitions[node.attr]
            for call in self._list_calls_assigned_to(node):
                yield from self._list_classes(call)
        else:
            declared = self.find_definitions(getattr(node, "func", node))
        for each in declared:
            if isinstance(node, ast.Name) and isinstance(each, ast.Name):
                for value in self._list_assigned(each):
                    if isinstance(value, ast.Attribute | ast.Call):
                        yield from self._list_classes(value)
            declaration = self._parents[each] if isinstance(each, ast.Name) else each
            for part in _walk_annotation(declaration):
                yield from (at for at in self.find_definitions(part) if type(at) is ast.ClassDef)

    def _list_calls_assigned_to(self, attribute: ast.Attribute) -> Iterator[ast.AST]:
        for node in ast.walk(self.get_module(attribute)):
            match node:
                case ast.Assign(targets=[ast.Attribute(attr=attribute.attr)], value=ast.Call()):
                    yield node.value

    def _list_arguments(
        self, callee: ast.AST, parameter: str, reader: ast.AST | None = None
    ) -> Iterator[ast.AST | None]:
        """Yields all values of a parameter's enum, or else its default and what callers pass.

        If the module of a field's `reader` builds such objects, assume that it reads only its own.
        """
        assert isinstance(callee, _Function | ast.ClassDef)
        types = map(get_name, _walk_annotation(_get_parameters(callee).get(parameter)))
        if enums := [self.enums[name] for name in types if name in self.enums]:
            yield from (ast.Constant(value) for enum in enums for value in enum.values())
            return
        yield _get_default(callee, parameter)
        if callee.name == "__init__":
            return  # By its name, every class's `super().__init__(…)` would count as a call.
        calls = [at for at in self._calls[callee.name] if callee in self.find_definitions(at.func)]
        own = [at for at in calls if reader and self.get_module(at) is self.get_module(reader)]
        yield from (self.find_argument(call, parameter) for call in own or calls)

    def _list_assigned(self, target: ast.Name) -> Iterator[ast.AST | None]:
        match self._parents[target]:
            case ast.Assign(value=value) | ast.AnnAssign(value=value) | ast.NamedExpr(value=value):
                yield value
            case ast.For(iter=items) | ast.comprehension(iter=items):
                yield items
            case ast.Tuple(elts=targets) as unpacking:
                assigned = getattr(self._parents[unpacking], "value", None)
                for value in self._list_unpacked_values(assigned):
                    yield from _select_item(value, targets.index(target))

    def _list_unpacked_values(self, assigned: ast.AST | None) -> Iterator[ast.AST | None]:
        """Yields the expression itself, or for a call, what the function returns."""
        if isinstance(assigned, ast.Name):
            for each in self.find_definitions(assigned):
                for value in self._list_assigned(each):
                    yield from self._list_unpacked_values(value)
        if not isinstance(assigned, ast.Call):
            yield assigned
            return
        for function in self.find_definitions(assigned.func):
            yield from _list_results(function)


@cache
def load_source() -> Source:
    return Source(ROOT / "controller" / "countersign")


def _list_results(function: ast.AST) -> list[ast.AST | None]:
    return [node.value for node in ast.walk(function) if isinstance(node, ast.Return)]


def _select_item(node: ast.AST | None, index: int) -> Iterator[ast.AST]:
    if isinstance(node, ast.IfExp):
        yield from _select_item(node.body, index)
        yield from _select_item(node.orelse, index)
    elif isinstance(node, ast.Tuple):
        yield node.elts[index]


def _get_parameters(node: ast.AST) -> dict[str, ast.AST]:
    """Returns the parameters of a function, or the fields of a class, in their order."""
    if isinstance(node, _Function):
        parameters = (*node.args.posonlyargs, *node.args.args, *node.args.kwonlyargs)
        return {each.arg: each for each in parameters}
    if isinstance(node, ast.ClassDef):
        return {get_name(at.target): at for at in node.body if isinstance(at, ast.AnnAssign)}
    return {}


def _get_default(callee: _Function | ast.ClassDef, parameter: str) -> ast.AST | None:
    declared = _get_parameters(callee).get(parameter)
    if isinstance(callee, ast.ClassDef):
        return getattr(declared, "value", None)
    signature = callee.args
    positional = zip(reversed(signature.args), reversed(signature.defaults), strict=False)
    by_keyword = zip(signature.kwonlyargs, signature.kw_defaults, strict=True)
    return next((value for each, value in (*positional, *by_keyword) if each is declared), None)


def _walk_annotation(declaration: ast.AST | None) -> list[ast.AST]:
    """Returns the parts of a variable's type, or of a function's return type."""
    annotation = getattr(declaration, "annotation", None) or getattr(declaration, "returns", None)
    return list(ast.walk(annotation)) if annotation else []
