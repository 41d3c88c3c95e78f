"""What a slow command shows at a terminal, and in a pipe."""

import io
import time

from countersign.cli.console.progress import ProgressLine

ERASE = "\r\x1b[K"


def play(line, *updates):
    """Each update is the seconds since the start, and the text at that time."""
    start = time.monotonic()
    for seconds, text in updates:
        line.text = text
        line.update(start + seconds)


def test_terminal_gets_one_line_after_two_seconds_which_other_output_erases():
    out = io.StringIO()
    line = ProgressLine(out, can_redraw=True)
    play(line, (-10, "quick"), (3, "1 of 2"), (4, "1 of 2"), (5, "2 of 2"))
    with line.hide():
        out.write("Done.\n")
    assert out.getvalue() == f"{ERASE}1 of 2{ERASE}2 of 2{ERASE}Done.\n"


def test_line_is_cut_so_that_it_does_not_wrap(monkeypatch):
    monkeypatch.setenv("COLUMNS", "5")
    out = io.StringIO()
    play(ProgressLine(out, can_redraw=True), (3, "1 of 2"))
    assert out.getvalue() == f"{ERASE}1 of"


def test_pipe_gets_a_plain_line_now_and_then():
    out = io.StringIO()
    line = ProgressLine(out, can_redraw=False)
    play(line, (-10, "quick"), (3, "1 of 9"), (4, "2 of 9"), (14, "8 of 9"), (30, ""))
    with line.hide():
        assert out.getvalue() == "1 of 9\n8 of 9\n"
