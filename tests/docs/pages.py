"""Parses the README and the docs into fenced blocks, their commands, links and inline code."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.controlplane.paths import ROOT

_FENCED = re.compile(
    r"^(?P<fence>`{3,})(?P<language>\w*) *\n(?P<content>.*?)^(?P=fence) *$\n?",
    re.DOTALL | re.MULTILINE,
)
_PROMPT = re.compile(r"^([a-z]+)\$ (.*)$")
_HEREDOC = re.compile(r"<<-?\s*'?(\w+)'?")
_LINK = re.compile(r"(?<!!)\[[^\]]*\]\(([^)\s]+)\)")
_INLINE = re.compile(r"(?<!`)`([^`\n]+)`(?!`)")
_HEADING = re.compile(r"^#+ (.*)$")


@dataclass(frozen=True, slots=True)
class CodeBlock:
    """A fenced code block. `line` is the number of its first content line, counted from 1."""

    language: str
    line: int
    lines: tuple[str, ...]

    @property
    def text(self) -> str:
        return "\n".join(self.lines) + "\n"


@dataclass(frozen=True, slots=True)
class Command:
    """A command in a console block, and the output lines that the page shows after it."""

    user: str
    line: int
    text: str
    shown: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class DocsPage:
    path: Path
    text: str

    @property
    def name(self) -> str:
        return str(self.path.relative_to(ROOT))

    def blocks(self, *languages: str) -> list[CodeBlock]:
        return [
            block
            for block in _parse_code_blocks(self.text)
            if not languages or block.language in languages
        ]

    def section(self, title: str) -> DocsPage:
        """Returns the text under one second-level heading. Line numbers count from that heading."""
        [text] = re.findall(rf"(?ms)^## {re.escape(title)}\n(.*?)(?=^## |\Z)", self.text)
        return DocsPage(self.path, text)

    def prose(self) -> str:
        """The page without its fenced blocks."""
        return _FENCED.sub("", self.text)

    def links(self) -> list[str]:
        return _LINK.findall(self.prose())

    def inline_code(self) -> list[str]:
        return _INLINE.findall(self.prose())

    def anchors(self) -> set[str]:
        titles = [
            match.group(1) for line in self.prose().splitlines() if (match := _HEADING.match(line))
        ]
        return {make_anchor(title) for title in titles}

    def commands(self) -> list[Command]:
        return [command for block in self.blocks("console") for command in parse_commands(block)]


def make_anchor(heading: str) -> str:
    """Returns a heading's anchor, as GitHub generates it."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def load_all_pages() -> list[DocsPage]:
    files = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("tests/compatibility/*.md")]
    return [DocsPage(file, file.read_text()) for file in sorted(files)]


def load_page(name: str) -> DocsPage:
    return DocsPage(ROOT / name, (ROOT / name).read_text())


def load_example_file(name: str) -> list[dict[str, Any]]:
    """Returns the manifests of a file in docs/examples."""
    return list(yaml.safe_load_all((ROOT / "docs/examples" / name).read_text()))


def replace_between(text: str, begin: str, made: str, end: str) -> str:
    """Replaces the text between two marker lines.

    Raises: ValueError: one of the markers is missing.
    """
    before, rest = text.split(begin)
    _, after = rest.split(end)
    return before + begin + made + end + after


def parse_commands(block: CodeBlock) -> list[Command]:
    """Raises: ValueError: a line comes before the first prompt, or a here-document is not
    terminated.
    """
    found: list[Command] = []
    lines = list(enumerate(block.lines, block.line))
    while lines:
        number, line = lines.pop(0)
        prompt = _PROMPT.match(line)
        if prompt is None:
            raise ValueError(
                f"line {number}: a console block begins each command with `name$ `: {line!r}"
            )
        user, text = prompt.groups()
        typed = [text]
        if ending := _HEREDOC.search(text):
            while typed[-1] != ending.group(1):
                if not lines:
                    raise ValueError(f"line {number}: the here-document has no {ending.group(1)}")
                typed.append(lines.pop(0)[1])
        while typed[-1].endswith("\\") and lines:
            typed.append(lines.pop(0)[1])
        shown: list[str] = []
        while lines and not _PROMPT.match(lines[0][1]):
            shown.append(lines.pop(0)[1])
        found.append(Command(user, number, "\n".join(typed), tuple(shown)))
    return found


def _parse_code_blocks(text: str) -> Iterator[CodeBlock]:
    for block in _FENCED.finditer(text):
        yield CodeBlock(
            block["language"],
            text.count("\n", 0, block.start("content")) + 1,
            tuple(block["content"].splitlines()),
        )
