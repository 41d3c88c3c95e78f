"""Checks the skill that sponsors install for their agents: coding agents can read its front matter,
and its text matches the program.
"""

import re

import yaml

from countersign.api.names import ANNOTATION_REASON
from countersign.cli.commands.wait import EXIT_EXPIRED, EXIT_REJECTED
from tests.controlplane.paths import ROOT

_FILE = ROOT / "deploy/skills/countersign/SKILL.md"
_, _FRONT, _TEXT = _FILE.read_text().split("---\n", 2)


def test_skill_front_matter_follows_the_specification() -> None:
    """https://agentskills.io/specification: the name must equal the folder's name, and the
    description has at most 1024 characters.
    """
    front = yaml.safe_load(_FRONT)
    assert front["name"] == _FILE.parent.name
    assert "WAITING FOR HUMAN SIGNATURES" in front["description"]
    assert len(front["description"]) <= 1024


def test_skill_names_the_exit_codes_and_the_reason_annotation() -> None:
    assert re.findall(r"^\| (\d+) \|", _TEXT, re.MULTILINE) == [
        str(EXIT_EXPIRED),
        str(EXIT_REJECTED),
    ]
    assert f"{ANNOTATION_REASON}=" in _TEXT
