"""Reads logs with one JSON object per line, such as the decision log and the audit log."""

import json
from pathlib import Path
from typing import Any


def read(file: Path) -> list[dict[str, Any]]:
    """Returns all complete lines. A line that is still being written has no newline yet, and is
    left for the next call.

    Raises: ValueError: a line is not JSON, which is a bug in the program that wrote it.
    """
    try:
        text = file.read_text()
    except FileNotFoundError:
        return []
    whole, _, _ = text.rpartition("\n")
    return [json.loads(line) for line in whole.splitlines() if line]
