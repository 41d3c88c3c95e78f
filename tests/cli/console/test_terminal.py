"""Terminal output, and how untrusted text is kept from controlling the terminal."""

import io

import pytest

from countersign.cli.console.layout import print_labelled_values, print_table
from countersign.cli.console.terminal import NoTerminalError, Terminal
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.text import Strong, make_titled_fact


@pytest.mark.parametrize(
    "hostile",
    ["\x1b[2Kgone", "\x9b31m", "a\rb", "\u202eevil", "a\u200bb", "\x07", "\x1b]8;;http://evil\x07"],
)
def test_control_characters_in_untrusted_text_are_made_printable(hostile):
    shown = sanitize_for_display(hostile)
    assert shown != hostile
    assert shown.isprintable()


def test_non_ascii_letters_and_emoji_are_printed_unchanged():
    assert sanitize_for_display("Grüße, 世界 🙂\nZeile") == "Grüße, 世界 🙂\nZeile"


def test_line_feed_starts_a_line_only_where_several_lines_are_meant():
    out = io.StringIO()
    Terminal(out).print_line("a\nb ", Strong("c\nd"))
    Terminal(out).print_lines("e\nf\x07")
    assert out.getvalue().splitlines() == ["a b c d", "e", "f\ufffd"]


@pytest.mark.parametrize("line_break", ["\n", "\r\n", "\n\n", "\n\t", "\n\r  "])
def test_quoted_error_with_several_lines_reads_as_one(line_break):
    out = io.StringIO()
    Terminal(out).print_line(f"Warning: it is forbidden:{line_break}Ask an administrator.")
    assert out.getvalue() == "Warning: it is forbidden: Ask an administrator.\n"


def test_table_columns_fit_their_widest_cell():
    out = io.StringIO()
    print_table(Terminal(out), ("NAME", "X"), [("a-long-name", "1"), ("b", Strong("2"))])
    assert out.getvalue() == "NAME          X\na-long-name   1\nb             2\n"
    print_table(Terminal(out), ("ASKED BY",), [("mallory\nbob",)])
    assert out.getvalue().endswith("ASKED BY\nmallory bob\n")


def test_wrapped_values_stay_aligned_beside_their_labels(monkeypatch):
    monkeypatch.setenv("COLUMNS", "30")
    out = io.StringIO()
    out.isatty = lambda: True
    monkeypatch.setenv("NO_COLOR", "1")
    facts = [("One", "some words that are too long"), ("None",), ("Three", "a\nb", "c")]
    print_labelled_values(Terminal(out), [make_titled_fact(*fact) for fact in facts])
    assert (
        out.getvalue() == "One     some words that are\n        too long\nThree   a b\n        c\n"
    )


def test_prompt_without_a_terminal_raises_an_error():
    with pytest.raises(NoTerminalError, match="Run it in one"):
        Terminal(io.StringIO()).prompt("Sure? ")


@pytest.mark.parametrize("page", ["ascii", "cp437", "cp932", "cp1251", "cp1252"])
def test_character_missing_from_the_output_encoding_is_replaced(page):
    """This happens on Windows when our output goes through a pipe."""
    written = io.BytesIO()
    out = io.TextIOWrapper(written, page, newline="")
    print_table(Terminal(out), ("REASON", "X"), [("backup ✓🚀", "1")])
    out.flush()
    assert written.getvalue().decode(page) == "REASON       X\nbackup ??   1\n"


def test_invalid_utf_8_input_is_replaced_instead_of_raising(monkeypatch):
    """Backspace in a terminal may erase only one byte of a two-byte character."""
    typed = io.TextIOWrapper(io.BytesIO(b"it is l\xc3ive\n"), "utf-8")
    out = io.StringIO()
    for stream in (typed, out):
        monkeypatch.setattr(stream, "isatty", lambda: True, raising=False)
    assert Terminal(out, typed).prompt("Why? ") == "it is l\N{REPLACEMENT CHARACTER}ive"
