"""Records reruns, so that the last line of a run can count them.

Only the start of a control plane is ever run again (up.py). A test never is, because the second run
would hide a wrong answer in the first.
"""

import os
from pathlib import Path

VARIABLE = "RERUNS_FILE"


def record(cause: str) -> None:
    if file := os.environ.get(VARIABLE):
        with Path(file).open("a") as output:
            print(" ".join(cause.split()), file=output)


def read(file: Path) -> list[str]:
    """Returns the cause of each rerun."""
    if not file.exists():
        return []
    return file.read_text().splitlines()
