"""Prints facts and tables so that they fit the terminal's width.

Output into a pipe is not wrapped.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from countersign.cli.console.terminal import Terminal, keep_emphasis
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.text import Fact, Line, Muted

_GAP: Final = 3
_MIN_TEXT_WIDTH: Final = 20
_MIN_FLEXIBLE_WIDTH: Final = 16
_ELLIPSIS: Final = "..."


def print_text(terminal: Terminal, *parts: str, indent: int = 0) -> None:
    for line in _wrap_to_terminal_width(terminal, parts, indent):
        terminal.print_line(" " * indent, *line)


def print_truncated(terminal: Terminal, text: str, indent: int = 0) -> None:
    """Print one line, so that the requester's text never begins a line of its own."""
    line, width = (
        "".join(_strip_control_characters((text,))),
        max(terminal.width - indent, _MIN_TEXT_WIDTH),
    )
    terminal.print_line(
        " " * indent,
        line if _measure_display_width(line) <= width else _truncate_to_display_width(line, width),
    )


def print_labelled_values(
    terminal: Terminal, labelled_values: Iterable[Fact], indent: int = 0
) -> None:
    """Lines wrap inside their column, so that the requester's text cannot pass for another fact."""
    visible_facts = [fact for fact in labelled_values if fact.lines]
    column = max((len(fact.title) for fact in visible_facts), default=0) + _GAP
    for fact in visible_facts:
        lines = [
            each
            for line in fact.lines
            for each in _wrap_to_terminal_width(terminal, line, indent + column)
        ]
        for place, line in enumerate(lines):
            title = fact.title if place == 0 else ""
            terminal.print_line(" " * indent, Muted(title.ljust(column)), *line)


def print_table(
    terminal: Terminal,
    column_titles: Sequence[str],
    rows: Iterable[Sequence[Line | str]],
    *,
    truncatable_column: int | None = None,
    gap: int = _GAP,
) -> bool:
    """Print a table like kubectl's. Untrusted text in a cell cannot start a new line.

    With `truncatable_column`, that column is truncated so that the table fits the terminal. If the
    terminal is too narrow for the other columns, this prints nothing and returns False.
    """
    table = [list(map(_prepare_cell, row)) for row in (column_titles, *rows)]
    widths = [
        max(_measure_display_width("".join(cell)) for cell in column)
        for column in zip(*table, strict=True)
    ]
    if truncatable_column is not None and terminal.is_tty:
        wanted = widths[truncatable_column]
        available = terminal.width - (sum(widths) - wanted) - gap * (len(widths) - 1)
        if available < min(wanted, _MIN_FLEXIBLE_WIDTH):
            return False
        widths[truncatable_column] = min(wanted, available)
    for row in table:
        parts: list[str] = []
        for cell, width in zip(row, widths, strict=True):
            fitting = cell
            if _measure_display_width("".join(cell)) > width:
                fitting = (_truncate_to_display_width("".join(cell), width),)
            parts += [*fitting, " " * (width - _measure_display_width("".join(fitting)) + gap)]
        while parts and parts[-1].isspace():
            parts.pop()
        terminal.print_line(*parts)
    return True


def _prepare_cell(cell: Line | str) -> Line:
    return _strip_control_characters((cell,) if isinstance(cell, str) else cell)


def _strip_control_characters(line: Line) -> Line:
    """Without line breaks and control characters."""
    return tuple(
        keep_emphasis(part, sanitize_for_display(re.sub(r"\s+", " ", part)))
        for part in line
        if part
    )


def _measure_display_width(text: str) -> int:
    """The number of columns. East Asian characters take two."""
    if text.isascii():
        return len(text)
    return sum(2 if unicodedata.east_asian_width(character) in "WF" else 1 for character in text)


def _take_prefix(text: str, width: int) -> str:
    taken = text[:width]
    while _measure_display_width(taken) > width:
        taken = taken[:-1]
    return taken


def _truncate_to_display_width(text: str, width: int) -> str:
    return _take_prefix(text, width - len(_ELLIPSIS)) + _ELLIPSIS


def _wrap_to_terminal_width(terminal: Terminal, text_parts: Line, indent: int) -> Iterator[Line]:
    """Break at spaces, and inside a word only if it is longer than a line."""
    cleaned = _strip_control_characters(text_parts)
    text = "".join(cleaned)
    width = (
        max(terminal.width - indent, _MIN_TEXT_WIDTH)
        if terminal.is_tty
        else _measure_display_width(text)
    )
    start = 0
    while start < len(text):
        end = start + len(_take_prefix(text[start:], width))
        if end < len(text) and (space := text.rfind(" ", start + 1, end + 1)) > 0:
            end = space
        yield _slice_styled_text(cleaned, start, end)
        start = end + text.startswith(" ", end)


def _slice_styled_text(text_parts: Line, start: int, end: int) -> Line:
    pieces = []
    for part in text_parts:
        if piece := part[max(start, 0) : max(end, 0)]:
            pieces.append(keep_emphasis(part, piece))
        start, end = start - len(part), end - len(part)
    return tuple(pieces)
