"""Reads the commands that `undo` lists and advises, as a person would."""

import re

UNDO = "kubectl countersign undo"
LIST_ALL = f"{UNDO} --list-all"
"""On a shared cluster, the plain list could join a row with the previous test's deletions."""
# The test itself repeats a failed command, once it has removed the obstacles.
_NO_REMEDY = re.compile(
    r"To (reverse|see|list|run one again|check that|wait again)|Also retained| instead, run"
    r"|Then run:|\bOnce "
)
_COMMAND = re.compile(r"(?:run(?! in a terminal)[^:]*: +|^ +)(kubectl .*)")
_INSTRUCTION = re.compile(r"^Next\b|\b([Rr]un|[Aa]dd|Ask|Check|Fix)\b")
_FLAG = re.compile(
    r"(?:[Aa]dd|same command with|a script needs) (--(?:replace|privileged|into-existing|created))"
)


def list_rows(text, names):
    """Returns the commands of the rows that have one of these names."""
    commands = []
    for line in text.splitlines():
        cells = re.split(r" {2,}", line.strip())
        if len(cells) == 1 or not any(name in line for name in names):
            continue
        if cells[-1].startswith(UNDO):
            commands.append(cells[-1])
        else:  # Up to 78ced0c6, the first column has the arguments.
            commands.append(f"{UNDO} {cells[0]}")
    return commands


def list_advice(text, command):
    """Returns the commands that the output of `command` offers as remedies."""
    advice = []
    for line in _join_commands(text):
        if not _NO_REMEDY.search(line):
            advice += [f"{command} {flag}" for flag in _FLAG.findall(line)]
            for commands in _COMMAND.findall(line):
                advice += commands.split("; ")
    return list(dict.fromkeys(advice))


def ends_with_an_instruction(text):
    return bool(_INSTRUCTION.search(_join_commands(text)[-1]))


def _join_commands(text):
    """Puts a command of `undo` on the line that introduces it."""
    return text.replace(f":\n  {UNDO}", f": {UNDO}").splitlines()
