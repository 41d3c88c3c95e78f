"""The objects that released versions stored."""

import json
from pathlib import Path
from typing import Any

STORED = Path(__file__).with_name("stored")
COMMITS = [file.parent.name for file in sorted(STORED.glob("*/objects.json"))]
SAMPLED = [file.parent.name for file in sorted(STORED.glob("*/operator.log"))]
"""The releases whose samples samples.py wrote."""


def load_stored_objects(commit: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads((STORED / commit / "objects.json").read_text())
    return found
