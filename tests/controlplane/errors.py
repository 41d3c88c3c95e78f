"""What can go wrong in the harness. Each text says what to do next."""

from pathlib import Path


class HarnessError(Exception):
    pass


class DownloadFailed(HarnessError):
    """A release binary cannot be had; it can be compiled instead."""


class StartFailed(HarnessError):
    """It was waited for in vain. tests/conftest.py has such a test tried once more."""


def last_lines(text: str, count: int = 20) -> str:
    """The last `count` non-empty lines, indented, for the end of an error."""
    lines = [line for line in text.splitlines() if line.strip()]
    return "\n".join(f"    {line}" for line in lines[-count:])


def last_lines_of(file: Path) -> str:
    return (
        last_lines(file.read_text(errors="replace"))
        if file.exists()
        else f"    ({file} was never written)"
    )
