"""Users' scripts give the results that they gave with each release (docs/upgrade.md#what-stays)."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.compatibility.results import RESULTS, ROOT, SCRIPTS, play

RELEASES = {file.stem: json.loads(file.read_text()) for file in RESULTS.glob("*.json")}
CORRECTED = {
    # A successful command is sent once for a request, and what is not sent is no success.
    "wait again after a success": {"code": 1, "output": "sent\n"},
    "wait for a change that is made": {"code": 1, "output": ""},
    # As with 588f86bd. b34ebe07 sent nothing for the second request, and gave 0.
    "wait for a name that returns": {"code": 0, "output": "sent\nsent\n"},
}
"""Wrong results of a release. Each has a row in docs/upgrade.md."""
_NOT_YET_OFFERED = frozenset({("588f86bd", "add a cloud account")})


def narrowed(today: Any, recorded: Any) -> Any:
    """Today's document without the fields that a release did not have, since fields may be added."""
    if isinstance(today, dict) and isinstance(recorded, dict):
        return {key: narrowed(today[key], recorded[key]) for key in today if key in recorded}
    if isinstance(today, list) and isinstance(recorded, list) and len(today) == len(recorded):
        return list(map(narrowed, today, recorded))
    return today


def test_each_release_has_played_each_script() -> None:
    assert RELEASES.keys() >= {"588f86bd", "b34ebe07"}
    assert all(results.keys() == SCRIPTS.keys() for results in RELEASES.values())


@pytest.mark.parametrize("name", SCRIPTS)
def test_a_script_gives_the_same_result(name: str, tmp_path: Path) -> None:
    today = play(SCRIPTS[name], ROOT / "controller", tmp_path)
    for commit, results in RELEASES.items():
        if (commit, name) in _NOT_YET_OFFERED:
            continue
        wanted = CORRECTED.get(name, results[name])
        assert today["code"] == wanted["code"], commit
        now, then = (list(yaml.safe_load_all(each["output"])) for each in (today, wanted))
        assert narrowed(now, then) == then, commit
