"""Tests that kubectl's flags work before the command, as they do in kubectl."""

import pytest

from countersign import __main__
from countersign.__main__ import main


@pytest.mark.parametrize(
    ("typed", "command", "arguments"),
    [
        ("--context prod show shop", "show", "--context prod shop"),
        ("--context=prod --as bob approve x", "approve", "--context=prod --as bob x"),
        ("--kubeconfig kubeconfig kubeconfig bot", "kubeconfig", "--kubeconfig kubeconfig bot"),
        ("-n log changes", "changes", "-n log"),
        ("--as bob add --context prod agent bot", "add agent", "--as bob --context prod bot"),
        ("--context prod run bot -- ls --as x", "run", "--context prod bot -- ls --as x"),
        ("--context show", "list", "--context show"),
        ("--as bob -w", "list", "--as bob -w"),
        ("--context", "list", "--context"),
        ("--comment approve reject x", "list", "--comment approve reject x"),
    ],
)
def test_command_is_found_behind_kubectls_flags(monkeypatch, typed, command, arguments):
    ran = []
    monkeypatch.setattr(__main__, "_run_command", lambda *given: ran.append(given))
    main(typed.split())
    assert ran == [(command, arguments.split())]


def test_misspelt_command_behind_a_flag_is_named(capsys):
    assert main(["--context", "prod", "aprove"]) == 2
    assert "Did you mean approve?" in capsys.readouterr().err


def test_flags_of_a_command_behind_a_flag_are_completed(capsys):
    main(["__complete", "--context", "prod", "doctor", "--str"])
    assert capsys.readouterr().out.startswith("--strict\t")
