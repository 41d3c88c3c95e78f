"""Tests that users' scripts give the same results as with each release
(docs/reference/compatibility.md).
"""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.compatibility.released import LATEST
from tests.compatibility.results import RESULTS, ROOT, SCRIPTS, run_script

RELEASES = {file.stem: json.loads(file.read_text()) for file in RESULTS.glob("*.json")}
CORRECTED = {
    # A successful command runs only once for each request, and `wait` fails if it does not run the
    # command.
    "wait again after a success": {"code": 1, "output": "sent\n"},
    "wait for a change that is made": {"code": 1, "output": ""},
    # The same result as in 588f86bd. b34ebe07 ran nothing for the second request, and exited with
    # 0.
    "wait for a name that returns": {"code": 0, "output": "sent\nsent\n"},
}
"""Corrections of a release's wrong results."""
_NOT_YET_OFFERED = frozenset(
    ("588f86bd", name)
    for name in (
        "add a cloud account",
        # These need the history.
        "list changes",
        "undo an agent's changes",
        "undo an agent's creations",
        "undo twice",
        "undo a deletion",
        "undo nothing",
        "discard a Secret's old values",
    )
)


def drop_new_fields(today: Any, recorded: Any) -> Any:
    """Returns the current document without the fields that the release did not have, since adding
    fields is allowed.
    """
    if isinstance(today, dict) and isinstance(recorded, dict):
        return {key: drop_new_fields(today[key], recorded[key]) for key in today if key in recorded}
    if isinstance(today, list) and isinstance(recorded, list) and len(today) == len(recorded):
        return list(map(drop_new_fields, today, recorded, strict=False))
    return today


def test_every_release_has_a_recorded_result_for_every_compatibility_script() -> None:
    assert RELEASES.keys() >= {"588f86bd", "b34ebe07", "b1e2c373", LATEST}
    assert all(results.keys() == SCRIPTS.keys() for results in RELEASES.values())


@pytest.mark.parametrize("name", SCRIPTS)
def test_compatibility_script_gives_the_same_output_as_with_each_earlier_release(
    name: str, tmp_path: Path
) -> None:
    today = run_script(SCRIPTS[name], ROOT / "controller", tmp_path)
    for commit, results in RELEASES.items():
        if (commit, name) in _NOT_YET_OFFERED:
            continue
        wanted = CORRECTED.get(name, results[name])
        assert today["code"] == wanted["code"], commit
        now, then = (list(yaml.safe_load_all(each["output"])) for each in (today, wanted))
        if name.startswith("add an agent") and "name: sponsor-" not in wanted["output"]:
            # Sponsors now get one more binding, to withdraw their agent's requests.
            now = [each for each in now if not each["metadata"]["name"].startswith("sponsor-")]
        if name == "add an agent":
            # It now ends with a ClusterRole and its binding, to watch the agent's namespaces.
            now = now[: len(then)]
        assert drop_new_fields(now, then) == then, commit
