"""Tests that users' scripts give the same results as with the latest release
(docs/reference/compatibility.md).
"""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.compatibility.results import RESULTS, ROOT, SCRIPTS, run_script


def drop_new_fields(today: Any, recorded: Any) -> Any:
    """Returns the current document without the fields that the release did not have, since adding
    fields is allowed.
    """
    if isinstance(today, dict) and isinstance(recorded, dict):
        return {key: drop_new_fields(today[key], recorded[key]) for key in today if key in recorded}
    if isinstance(today, list) and isinstance(recorded, list) and len(today) == len(recorded):
        return list(map(drop_new_fields, today, recorded, strict=True))
    return today


@pytest.mark.parametrize("name", SCRIPTS)
def test_script_gives_the_same_result_as_with_the_latest_release(name: str, tmp_path: Path) -> None:
    recorded = json.loads(RESULTS.read_text())[name]
    today = run_script(SCRIPTS[name], ROOT / "controller", tmp_path)
    assert today["code"] == recorded["code"]
    now, then = (list(yaml.safe_load_all(each["output"])) for each in (today, recorded))
    assert drop_new_fields(now, then) == then
