"""The skill that agents' owners install: coding agents read its front matter, and it says what the
program does.
"""

import re

import yaml

from countersign.api.names import ANNOTATION_REASON
from countersign.cli.commands.wait import EXPIRED, REJECTED
from tests.controlplane.paths import ROOT

_FILE = ROOT / "deploy/skills/countersign/SKILL.md"
_, _FRONT, _TEXT = _FILE.read_text().split("---\n", 2)


def test_its_front_matter_is_what_agents_take() -> None:
    """https://agentskills.io/specification: the name is the folder's, and the description has 1024
    characters at most.
    """
    front = yaml.safe_load(_FRONT)
    assert front["name"] == _FILE.parent.name
    assert "WAITING FOR HUMAN SIGNATURES" in front["description"]
    assert len(front["description"]) <= 1024


def test_it_names_the_exit_statuses_and_the_annotation() -> None:
    assert re.findall(r"^\| (\d+) \|", _TEXT, re.MULTILINE) == [str(EXPIRED), str(REJECTED)]
    assert f"{ANNOTATION_REASON}=" in _TEXT
