"""Exit codes, by which scripts go (docs/upgrade.md).

Each command's own tests have its yes and no.
"""

import sys
from typing import NoReturn

import pytest

from countersign import __main__ as program
from countersign.kube.errors import CountersignError


@pytest.mark.parametrize(
    ("raised", "code"),
    [(CountersignError("no"), 1), (KeyboardInterrupt(), 130), (BrokenPipeError(), 1)],
)
def test_how_a_command_ends(
    monkeypatch: pytest.MonkeyPatch, raised: BaseException, code: int
) -> None:
    def fail(_: object) -> NoReturn:
        raise raised

    monkeypatch.setattr("countersign.cli.commands.log.log_command", fail)
    for stream in ("stdout", "stderr"):  # a closed pipe is the end of both
        monkeypatch.setattr(sys, stream, getattr(sys, stream))
    assert program.main(["log", "show"]) == code


@pytest.mark.parametrize(
    ("arguments", "code"),
    [(["--version"], 0), (["--help"], 0), (["nonsense"], 2), (["log", "verify", "/dev/null"], 2)],
)
def test_what_is_not_usable_is_told_from_a_no(arguments: list[str], code: int) -> None:
    assert program.main(arguments) == code
