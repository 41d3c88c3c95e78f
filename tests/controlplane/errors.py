"""The errors of the test harness. Each message says what to do next."""

from pathlib import Path


class HarnessError(Exception):
    pass


class DownloadFailed(HarnessError):
    """A release binary cannot be downloaded. It can be compiled instead."""


class WaitFailed(HarnessError):
    """What a test waited for did not happen. This is a wrong answer like any other."""


class StartFailed(HarnessError):
    """A process or a cluster did not start."""


def format_last_lines(text: str, count: int = 20) -> str:
    """Returns the last `count` non-empty lines, indented, for the end of an error message."""
    lines = [line for line in text.splitlines() if line.strip()]
    return "\n".join(f"    {line}" for line in lines[-count:])


def format_file_tail(file: Path) -> str:
    return (
        format_last_lines(file.read_text(errors="replace"))
        if file.exists()
        else f"    ({file} was never written)"
    )
