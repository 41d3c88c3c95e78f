"""README and docs, taken apart: fenced blocks, the commands in them, links, inline code. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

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
_HTML_ANCHOR = re.compile(r'<a id="([\w-]+)"></a>')


@dataclass(frozen=True, slots=True)
class Block:
    """A fenced block; `line` is that of its first line of content, counted from 1."""

    language: str
    line: int
    lines: tuple[str, ...]

    @property
    def text(self) -> str:
        return "\n".join(self.lines) + "\n"


@dataclass(frozen=True, slots=True)
class Command:
    """What somebody types in a console block, and the lines that the page shows after it."""

    user: str
    line: int
    text: str
    shown: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Page:
    path: Path
    text: str

    @property
    def name(self) -> str:
        return str(self.path.relative_to(ROOT))

    def blocks(self, *languages: str) -> list[Block]:
        return [
            block for block in _blocks(self.text) if not languages or block.language in languages
        ]

    def section(self, title: str) -> Page:
        """What stands under one heading of the second level. Lines count from there."""
        [text] = re.findall(rf"(?ms)^## {re.escape(title)}\n(.*?)(?=^## |\Z)", self.text)
        return Page(self.path, text)

    def prose(self) -> str:
        """The page without its fenced blocks."""
        return _FENCED.sub("", self.text)

    def links(self) -> list[str]:
        return _LINK.findall(self.prose())

    def inline_code(self) -> list[str]:
        return _INLINE.findall(self.prose())

    def anchors(self) -> set[str]:
        """Those of the headings, and the invisible ones that keep old links working."""
        titles = [
            match.group(1) for line in self.prose().splitlines() if (match := _HEADING.match(line))
        ]
        return {anchor(title) for title in titles} | set(_HTML_ANCHOR.findall(self.prose()))

    def commands(self) -> list[Command]:
        return [command for block in self.blocks("console") for command in commands_in(block)]


def anchor(heading: str) -> str:
    """As GitHub makes it."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def pages() -> list[Page]:
    files = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]
    return [Page(file, file.read_text()) for file in sorted(files)]


def page(name: str) -> Page:
    return Page(ROOT / name, (ROOT / name).read_text())


def rewritten(text: str, begin: str, made: str, end: str) -> str:
    """With something else between two lines.

    Raises:
        ValueError: one of them is not there
    """
    before, rest = text.split(begin)
    _, after = rest.split(end)
    return before + begin + made + end + after


def commands_in(block: Block) -> list[Command]:
    """
    Raises:
        ValueError: a line stands before the first prompt, or a here-document has no end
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


def _blocks(text: str) -> Iterator[Block]:
    for block in _FENCED.finditer(text):
        yield Block(
            block["language"],
            text.count("\n", 0, block.start("content")) + 1,
            tuple(block["content"].splitlines()),
        )
