"""Reads logs with one JSON object per line, such as the decision log and the audit log."""

import json
from itertools import takewhile
from pathlib import Path
from typing import Any


def read(file: Path, containing: str = "") -> list[dict[str, Any]]:
    """Returns the complete lines that contain this text.

    A line that is still being written has no newline yet, and is left for the next call.

    Raises: ValueError: a line is not JSON, which is a bug in the program that wrote it.
    """
    try:
        with file.open("rb") as lines:
            wanted = containing.encode()
            complete = takewhile(lambda line: line.endswith(b"\n"), lines)
            return [json.loads(line) for line in complete if wanted in line and line != b"\n"]
    except FileNotFoundError:
        return []
