"""The README and the guides: what their commands and manifests would create is accepted, and the
README registers everybody whom it names.
"""

from __future__ import annotations

import shlex
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import yaml

from countersign.__main__ import main
from countersign.api import v1alpha1 as wire
from countersign.decision.config_validation import (
    NOTHING_FOUND,
    Findings,
    check_environment,
    check_identity,
    check_reviewer,
)
from tests.docs.pages import page
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import NOW, key_of, snapshot, user

WRITING = ("kubectl countersign add ", "kubectl countersign protect ")
# kind: how it is parsed, and what the webhook would say of it
SETTINGS = {
    "AgentIdentity": (
        wire.parse_agent_identity,
        partial(check_identity, our_namespace="countersign", by=user("admin")),
    ),
    "Reviewer": (wire.parse_reviewer, partial(check_reviewer, now=NOW)),
    "ProtectedEnvironment": (
        wire.parse_environment,
        partial(check_environment, closed=False, now=NOW),
    ),
}


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def written_by_commands(name: str, capsys: pytest.CaptureFixture[str]) -> list[dict[str, Any]]:
    """Of a page, by its `kubectl countersign add` and `protect`.

    Each has the files of keys that it names. `--replace` changes what is there.
    """
    written: list[dict[str, Any]] = []
    for line in (
        line
        for block in page(name).blocks("sh")
        for line in block.lines
        if line.startswith(WRITING) and "--replace" not in line
    ):
        arguments = shlex.split(line, comments=True)[2:]
        if "--keys" in arguments:
            file = Path(arguments[arguments.index("--keys") + 1])
            key = SoftwareAuthenticator() if "--confirming" in arguments else key_of(file.stem)
            file.write_text(key.public_key.strip() + "\n")
        assert main([*arguments, "--dry-run=client"]) == 0
        written += yaml.safe_load_all(capsys.readouterr().out)
    return written


def findings(documents: list[dict[str, Any]]) -> list[Findings]:
    """What the webhook would say of those that are settings, all of them being there."""
    ours = [(*SETTINGS[each["kind"]], each) for each in documents if each.get("kind") in SETTINGS]
    parsed = [
        (
            check,
            parse({**each, "metadata": {**each["metadata"], "uid": "u", "resourceVersion": "1"}}),
        )
        for parse, check, each in ours
    ]
    state = snapshot(*(setting for _, setting in parsed))
    return [check(setting, state) for check, setting in parsed]


def test_the_readme_registers_everybody_whom_it_names(capsys: pytest.CaptureFixture[str]) -> None:
    documents = written_by_commands("README.md", capsys)
    assert [each["kind"] for each in documents].count("Reviewer") > 1
    assert {"ServiceAccount", "AgentIdentity"} <= {each["kind"] for each in documents}
    assert set(findings(documents)) == {NOTHING_FOUND}, "a sponsor who is no Reviewer is a warning"


@pytest.mark.parametrize("name", ["docs/agents.md", "docs/concepts.md"])
def test_manifests_in_the_guides_are_accepted(name: str) -> None:
    blocks = page(name).blocks("yaml")
    assert_accepted([document for block in blocks for document in yaml.safe_load_all(block.text)])


@pytest.mark.parametrize("name", ["docs/protection.md", "docs/reviewers.md"])
def test_commands_in_the_guides_are_accepted(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert_accepted(written_by_commands(name, capsys))


def assert_accepted(documents: list[dict[str, Any]]) -> None:
    found = findings(documents)
    assert found
    assert [error for each in found for error in each.errors] == []
