"""Docstrings and comments of the source refer only to files, headings and names that exist.

A word in backticks may also be a command, a value or a field of Kubernetes. So only two forms count
as names of ours: snake_case, and a word that begins a sentence in the docstring of a function with
parameters, or of its class.
"""

import ast
import io
import re
import tokenize
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.controlplane.paths import ROOT

PACKAGE = ROOT / "controller/countersign"

_FILE = re.compile(r"(?<![\w./-])\w[\w./-]*\.(?:py|md)\b")
_SECTION = re.compile(r"(docs/[\w./-]+\.md), ([A-Z][^).]*)")
_SNAKE_CASE = re.compile(r"`(?:\w+\.)*(_?[a-z0-9]+(?:_[a-z0-9]+)+)(?:\(\))?`")
_SUBJECT = re.compile(r"(?:^|\. |\bWith |\bWithout )`([a-z_]+)`")
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


class Module:
    """A source file, with its prose taken out of its code."""

    def __init__(self, path: Path, source: str) -> None:
        self.path = path
        self.tree = ast.parse(source)
        self.docstrings: list[tuple[ast.AST, str]] = []
        """Each with the module, class or function in which it stands."""
        for owner in ast.walk(self.tree):
            if isinstance(owner, (ast.Module, ast.ClassDef, *_FUNCTIONS)):
                for text in filter(_is_docstring, owner.body):
                    self.docstrings.append((owner, " ".join(text.value.value.split())))
                    text.value.value = ""
        tokens = tokenize.generate_tokens(io.StringIO(source).readline)
        comments = [token.string.lstrip("# ") for token in tokens if token.type == tokenize.COMMENT]
        self.prose = " ".join([*(text for _, text in self.docstrings), *comments])

    def list_definitions(self) -> Iterator[str]:
        """The names by which other modules can refer to this one, its functions and its fields."""
        yield self.path.stem
        for node in ast.walk(self.tree):
            if isinstance(node, _FUNCTIONS):
                yield node.name
            elif isinstance(node, ast.AnnAssign):
                yield ast.unparse(node.target)


def _is_docstring(node: ast.stmt) -> bool:
    match node:
        case ast.Expr(ast.Constant(str())):
            return True
    return False


def _list_words(code: ast.AST) -> set[str]:
    return set(re.findall(r"\w+", ast.unparse(code)))


def _list_headings(page: Path) -> tuple[str, ...]:
    return tuple(re.findall(r"^#+ (.+)", page.read_text(), re.MULTILINE))


def _has_parameters(code: ast.AST) -> bool:
    return any(isinstance(node, ast.arg) and node.arg != "self" for node in ast.walk(code))


def find_wrong_references(module: Module, definitions: set[str]) -> Iterator[str]:
    folders = [folder for folder in module.path.parents if folder.is_relative_to(ROOT)]
    for name in _FILE.findall(module.prose):
        if not any((folder / name).exists() for folder in folders):
            yield f"there is no file {name}"
    for name, text in _SECTION.findall(module.prose):
        if (ROOT / name).exists() and not text.startswith(_list_headings(ROOT / name)):
            yield f"{name} has no heading {text}"
    for name in sorted(set(_SNAKE_CASE.findall(module.prose)) - definitions):
        if name not in _list_words(module.tree):
            yield f"nothing is called {name}"
    for owner, text in module.docstrings:
        if isinstance(owner, ast.Module):
            continue
        for name in _SUBJECT.findall(text):
            if _has_parameters(owner) and name not in _list_words(owner):
                yield f"{owner.name} has no parameter {name}"


def test_source_refers_only_to_what_exists():
    modules = [Module(path, path.read_text()) for path in sorted(PACKAGE.rglob("*.py"))]
    definitions = {name for module in modules for name in module.list_definitions()}
    wrong = [
        f"{module.path.relative_to(PACKAGE)}: {message}"
        for module in modules
        for message in find_wrong_references(module, definitions)
    ]
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("# see review.py, decision/decide.py and docs/reference/decision-rules.md", []),
        ("# see decision/review.py", ["there is no file decision/review.py"]),
        ("# (docs/reference/decision-rules.md, Live\n# reads)", []),
        (
            "# (docs/reference/decision-rules.md, No\n# such)",
            ["docs/reference/decision-rules.md has no heading No such"],
        ),
        ('"""Unlike `known_name` and `doctor`."""', []),
        ('"""Unlike `store.old_name`."""', ["nothing is called old_name"]),
        ('def f(who):\n """Decides. `who` asks."""', []),
        ('def f(who):\n """Decides. `actor` asks."""', ["f has no parameter actor"]),
        ('def f(who):\n """`known_name` asks."""', ["f has no parameter known_name"]),
        (
            'class C:\n """With `all`."""\n def __init__(self, some): ...',
            ["C has no parameter all"],
        ),
    ],
)
def test_wrong_reference_is_found(source, expected):
    module = Module(PACKAGE / "webhook/example.py", source)
    assert list(find_wrong_references(module, {"known_name"})) == expected
