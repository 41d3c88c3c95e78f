"""What is shown, and what strangers' text cannot do to a terminal."""

import io

import pytest

from countersign.cli.terminal import NoTerminalError, Terminal, bold
from countersign.presentation.printable import printable


@pytest.mark.parametrize(
    "hostile",
    ["\x1b[2Kgone", "\x9b31m", "a\rb", "\u202eevil", "a\u200bb", "\x07", "\x1b]8;;http://evil\x07"],
)
def test_a_stranger_s_text_is_shown_and_not_obeyed(hostile):
    shown = printable(hostile)
    assert shown != hostile
    assert shown.isprintable()


def test_letters_of_every_language_stay():
    assert printable("Grüße, 世界 🙂\nZeile") == "Grüße, 世界 🙂\nZeile"


def test_columns_are_as_wide_as_they_need_to_be():
    out = io.StringIO()
    Terminal(out).table(("NAME", "X"), [("a-long-name", "1"), ("b", bold("2"))])
    assert out.getvalue() == "NAME          X\na-long-name   1\nb             2\n"
    Terminal(out).table(("ASKED BY",), [("mallory\nbob",)])
    assert out.getvalue().endswith("ASKED BY\nmallory bob\n")


def test_facts_stay_beside_their_titles(monkeypatch):
    monkeypatch.setenv("COLUMNS", "30")
    out = io.StringIO()
    out.isatty = lambda: True
    monkeypatch.setenv("NO_COLOR", "1")
    Terminal(out).facts(
        [("One", ["some words that are too long"]), ("None", []), ("Three", ["a\nb", "c"])]
    )
    assert (
        out.getvalue() == "One     some words that are\n        too long\nThree   a b\n        c\n"
    )


def test_a_question_needs_a_terminal():
    with pytest.raises(NoTerminalError, match="Run it in one"):
        Terminal(io.StringIO()).ask("Sure? ")


@pytest.mark.parametrize("page", ["ascii", "cp437", "cp932", "cp1251", "cp1252"])
def test_a_character_that_the_code_page_lacks(page):
    """As on Windows, where what we print goes through a pipe."""
    written = io.BytesIO()
    out = io.TextIOWrapper(written, page, newline="")
    Terminal(out).table(("REASON", "X"), [("backup ✓🚀", "1")])
    out.flush()
    assert written.getvalue().decode(page) == "REASON      X\nbackup ??   1\n"


def test_half_a_character_is_no_end(monkeypatch):
    """A terminal may erase one byte of the two that somebody typed."""
    typed = io.TextIOWrapper(io.BytesIO(b"it is l\xc3ive\n"), "utf-8")
    out = io.StringIO()
    for stream in (typed, out):
        monkeypatch.setattr(stream, "isatty", lambda: True, raising=False)
    assert Terminal(out, typed).ask("Why? ") == "it is l\N{REPLACEMENT CHARACTER}ive"
