"""The completion scripts work in the real shells. A shell that is not installed is skipped."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from countersign.__main__ import main

ARN = "arn:aws:eks:eu-west-1:1:cluster/prod"
ASKING = {
    "bash": [
        "-c",
        'source "$SCRIPT"; COMP_LINE=$LINE COMP_POINT=${#LINE}; '
        '_countersign_complete countersign "${LINE##*[ =:]}"; printf "%s\\n" "${COMPREPLY[@]}"',
    ],
    "fish": ["--no-config", "-c", 'source "$SCRIPT"; complete --do-complete "$LINE"'],
    "pwsh": [
        "-NoProfile",
        "-Command",
        "Get-Content -Raw $env:SCRIPT | Invoke-Expression; "
        "(TabExpansion2 $env:LINE $env:LINE.Length).CompletionMatches.CompletionText",
    ],
}


@pytest.fixture
def environment(tmp_path):
    """With a kubectl that knows two contexts. One name would run a command if it were evaluated."""
    for name, script in (
        ("countersign", f'exec "{sys.executable}" -m countersign "$@"'),
        ("kubectl-countersign", f'exec "{sys.executable}" -m countersign "$@"'),
        ("kubectl", f"echo '{ARN}'; echo 'x$(touch ran)'"),
    ):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    return {"PATH": f"{tmp_path}:{os.defpath}", "HOME": str(tmp_path), "LANG": "C.UTF-8"}


def save_script(name, environment, capsys):
    assert main(["completion", name]) == 0
    script = Path(environment["HOME"], "script")
    script.write_text(capsys.readouterr().out)
    return str(script)


@pytest.mark.parametrize("shell", ASKING)
@pytest.mark.parametrize(
    ("line", "ending"),
    [
        ("countersign doc", "doctor"),
        ("countersign doctor --str", "--strict"),
        ("countersign doctor --output=y", "yaml"),
        ("countersign protect shop --dry-run ", "client"),
        ("countersign doctor --context arn:aws:e", "eks:eu-west-1:1:cluster/prod"),
        ("countersign doctor --context x", ("ran)", "ran\\)", "ran)'")),
    ],
)
def test_a_shell_suggests_exactly_the_matching_word(shell, line, ending, environment, capsys):
    program = shutil.which(shell) or pytest.skip(f"{shell} is not installed")
    script = save_script("powershell" if shell == "pwsh" else shell, environment, capsys)
    printed = subprocess.check_output(
        [program, *ASKING[shell]],
        env={**environment, "SCRIPT": script, "LINE": line},
        cwd=environment["HOME"],
        text=True,
    )
    [suggestion] = [each.partition("\t")[0] for each in printed.splitlines()]
    assert suggestion.endswith(ending)
    assert not Path(environment["HOME"], "ran").exists()


def test_kubectl_completion_script_answers_in_cobras_completion_protocol(environment, capsys):
    script = save_script("kubectl", environment, capsys)
    printed = subprocess.check_output(["sh", script, "log", "v"], env=environment, text=True)
    assert printed == "verify\n:4\n"
