"""Prints facts and tables so that they fit the terminal's width.

Output into a pipe is not wrapped.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from countersign.cli.console.terminal import (
    Part,
    Terminal,
    style_bold,
    style_dim,
    style_green,
    style_red,
)
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.text import Alert, Fact, Line, Muted, Strong, Success

_GAP: Final = 3
_COLUMN_GAP: Final = 2
_MIN_TEXT_WIDTH: Final = 20
_MIN_FLEXIBLE_WIDTH: Final = 16
_ELLIPSIS: Final = "..."


def print_text(terminal: Terminal, *parts: str, indent: int = 0) -> None:
    for line in _wrap_to_terminal_width(terminal, parts, indent):
        terminal.print_line(" " * indent, *map(_apply_text_style, line))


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
            terminal.print_line(
                " " * indent, style_dim(title.ljust(column)), *map(_apply_text_style, line)
            )


def print_table(
    terminal: Terminal,
    column_titles: Sequence[str],
    rows: Sequence[Sequence[Line]],
    truncatable_column: int,
) -> bool:
    """Print a table like kubectl's, truncating only the column `truncatable_column`.

    Prints nothing and returns False if the terminal is too narrow for the other columns.
    """
    table: list[list[Line]] = [
        [(title,) for title in column_titles],
        *([_strip_control_characters(cell) for cell in row] for row in rows),
    ]
    widths = [
        max(_measure_display_width("".join(row[place])) for row in table)
        for place in range(len(column_titles))
    ]
    if terminal.is_tty:
        available_width = (
            terminal.width
            - sum(widths)
            + widths[truncatable_column]
            - _COLUMN_GAP * (len(column_titles) - 1)
        )
        if available_width < min(widths[truncatable_column], _MIN_FLEXIBLE_WIDTH):
            return False
        widths[truncatable_column] = min(widths[truncatable_column], available_width)
    for row in table:
        parts: list[Part] = []
        for cell, width in zip(row, widths, strict=True):
            fitting = (
                cell
                if _measure_display_width("".join(cell)) <= width
                else (_truncate_to_display_width("".join(cell), width),)
            )
            padding = width - _measure_display_width("".join(fitting)) + _COLUMN_GAP
            parts += [*map(_apply_text_style, fitting), " " * padding]
        terminal.print_line(*parts[:-1])
    return True


def _apply_text_style(text_part: str) -> Part:
    style = {Alert: style_red, Success: style_green, Strong: style_bold, Muted: style_dim}.get(
        type(text_part)
    )
    return style(str(text_part)) if style else str(text_part)


def _strip_control_characters(line: Line) -> Line:
    """Without line breaks and control characters."""
    return tuple(
        type(part)(sanitize_for_display(re.sub(r"\s+", " ", part))) for part in line if part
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
            pieces.append(type(part)(piece))
        start, end = start - len(part), end - len(part)
    return tuple(pieces)
