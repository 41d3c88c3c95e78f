"""Tests for the exit codes that scripts rely on (docs/reference/compatibility.md).

Each command's own tests cover its success and failure codes.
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
def test_each_exception_type_maps_to_its_exit_code(
    monkeypatch: pytest.MonkeyPatch, raised: BaseException, code: int
) -> None:
    def fail(_: object) -> NoReturn:
        raise raised

    monkeypatch.setattr("countersign.cli.commands.log.log_command", fail)
    for stream in ("stdout", "stderr"):  # After a broken pipe, the program closes both streams.
        monkeypatch.setattr(sys, stream, getattr(sys, stream))
    assert program.main(["log", "show"]) == code


@pytest.mark.parametrize(
    ("arguments", "code"),
    [(["--version"], 0), (["--help"], 0), (["nonsense"], 2), (["log", "verify", "/dev/null"], 2)],
)
def test_unusable_input_has_a_different_exit_code_than_a_negative_result(
    arguments: list[str], code: int
) -> None:
    assert program.main(arguments) == code
