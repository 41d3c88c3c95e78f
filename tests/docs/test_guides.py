"""The README and the guides: what their commands and manifests would create is accepted, and the
installation guide registers everybody whom it names.
"""

import re
import shlex
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import yaml

from countersign.__main__ import main
from countersign.api import v1alpha1 as wire
from countersign.decision.config_validation import (
    NO_FINDINGS,
    ValidationFindings,
    validate_agent_identity,
    validate_environment,
    validate_reviewer,
)
from tests.controlplane.paths import ROOT
from tests.docs.pages import load_example_file, load_page
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import NOW, build_snapshot, build_user_info, get_software_key

WRITING = ("kubectl countersign add ", "kubectl countersign protect ")
# For each kind: its parser, and the webhook's validation function.
SETTINGS = {
    "AgentIdentity": (
        wire.parse_agent_identity,
        partial(validate_agent_identity, our_namespace="countersign", by=build_user_info("admin")),
    ),
    "Reviewer": (wire.parse_reviewer, partial(validate_reviewer, now=NOW)),
    "ProtectedEnvironment": (
        wire.parse_environment,
        partial(validate_environment, new_reviewers_need_approval=False, now=NOW),
    ),
}


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def collect_command_manifests(
    name: str, capsys: pytest.CaptureFixture[str]
) -> list[dict[str, Any]]:
    """Returns the manifests that a page's `kubectl countersign add` and `protect` commands would
    write.

    The key files that a command names are created for it. `--replace` modifies an existing object.
    """
    written: list[dict[str, Any]] = []
    for line in (
        line
        for block in load_page(name).blocks("sh")
        for line in block.lines
        if line.startswith(WRITING) and "--replace" not in line
    ):
        arguments = shlex.split(line, comments=True)[2:]
        if "--keys" in arguments:
            file = Path(arguments[arguments.index("--keys") + 1])
            key = (
                SoftwareAuthenticator()
                if "--confirming" in arguments
                else get_software_key(file.stem)
            )
            file.write_text(key.public_key.strip() + "\n")
        assert main([*arguments, "--dry-run=client"]) == 0
        written += yaml.safe_load_all(capsys.readouterr().out)
    return written


def validate_custom_resources(documents: list[dict[str, Any]]) -> list[ValidationFindings]:
    """Runs the webhook's validation on our custom resources among the documents, assuming that all
    of them exist in the cluster.
    """
    ours = [(*SETTINGS[each["kind"]], each) for each in documents if each.get("kind") in SETTINGS]
    parsed = [
        (
            check,
            parse({**each, "metadata": {**each["metadata"], "uid": "u", "resourceVersion": "1"}}),
        )
        for parse, check, each in ours
    ]
    state = build_snapshot(*(setting for _, setting in parsed))
    return [check(setting, state) for check, setting in parsed]


def test_installation_guide_registers_every_person_it_names(
    capsys: pytest.CaptureFixture[str],
) -> None:
    documents = collect_command_manifests("docs/installation/install.md", capsys)
    assert [each["kind"] for each in documents].count("Reviewer") > 1
    assert {"ServiceAccount", "AgentIdentity"} <= {each["kind"] for each in documents}
    assert set(validate_custom_resources(documents)) == {NO_FINDINGS}, (
        "a sponsor who is no Reviewer is a warning"
    )


@pytest.mark.parametrize(
    "name", ["docs/agents/register-and-run.md", "docs/introduction/concepts.md"]
)
def test_manifests_in_the_guides_are_accepted(name: str) -> None:
    blocks = load_page(name).blocks("yaml")
    assert_accepted([document for block in blocks for document in yaml.safe_load_all(block.text)])


@pytest.mark.parametrize(
    "name", ["docs/administration/choose-protection.md", "docs/administration/manage-reviewers.md"]
)
def test_commands_in_the_guides_are_accepted(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert_accepted(collect_command_manifests(name, capsys))


@pytest.mark.parametrize("name", ["agents/kiro", "agents/claude", "agents/triage", "production"])
def test_files_of_the_example_team_are_what_their_commands_print(
    name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    text = (ROOT / f"docs/examples/team/{name}.yaml").read_text()
    [command] = re.findall(r"(?m)^# kubectl countersign (.*)$", text)
    assert main(shlex.split(command)) == 0
    expected = list(yaml.safe_load_all(text))
    if name.startswith("agents/"):
        expected = load_example_file("team/agents/namespace.yaml") + expected
    printed = list(yaml.safe_load_all(capsys.readouterr().out))
    assert printed == expected


def assert_accepted(documents: list[dict[str, Any]]) -> None:
    found = validate_custom_resources(documents)
    assert found
    assert [error for each in found for error in each.errors] == []
