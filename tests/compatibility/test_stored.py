"""What an earlier version stored opens, whole: objects with their signatures, a decision log, and
values of the chart.

The folders in `stored` are named for the commit that wrote them. Its own webhook, operator and
reviewers made them, on a real API server. Nobody may change them: what does not open any more is a
fault of today's code.
"""

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from countersign.__main__ import main
from countersign.api import v1alpha1
from countersign.decision.votes import prove
from countersign.signatures import statement
from tests.chart._validation import all_faults
from tests.chart.rendering import CHART, IMAGE, Chart
from tests.chart.schemas import VERSIONS
from tests.compatibility._stored import COMMITS, STORED, stored

PARSERS = {
    "AgentIdentity": v1alpha1.parse_agent_identity,
    "Reviewer": v1alpha1.parse_reviewer,
    "ProtectedEnvironment": v1alpha1.parse_environment,
    "ChangeRequest": v1alpha1.parse_change_request,
    "Approval": v1alpha1.parse_approval,
}
VALUES = sorted(STORED.glob("*/values/*.yaml"))
DEFAULTS = [file for file in VALUES if file.stem == "defaults"]


@pytest.mark.parametrize("commit", COMMITS)
def test_objects_are_what_todays_definitions_take_and_what_we_read(commit: str) -> None:
    """Whole: the schemas are closed, so a field that is gone is a fault."""
    objects = stored(commit)
    assert {each["kind"] for each in objects} == set(PARSERS)
    assert all_faults(VERSIONS[-1], objects) == []
    for each in objects:
        PARSERS[each["kind"]](each)


@pytest.mark.parametrize("commit", COMMITS)
def test_signatures_hold_for_the_statement_as_it_is_rebuilt(commit: str) -> None:
    by_kind: dict[str, dict[str, Any]] = {kind: {} for kind in PARSERS}
    for each in stored(commit):
        by_kind[each["kind"]][each["metadata"]["name"]] = PARSERS[each["kind"]](each)
    for name, request in by_kind["ChangeRequest"].items():
        assert statement.render(request) == request.statement
        assert name in statement.names_of(request), "the name binds the act"
    types = set()
    for approval in by_kind["Approval"].values():
        request, reviewer = (
            by_kind["ChangeRequest"][approval.change_request],
            by_kind["Reviewer"][approval.reviewer],
        )
        _, key = prove(
            approval, reviewer, request.statement.encode("ascii"), approval.meta.created, None
        )
        types.add((key.type, approval.verdict))
    assert len(types) >= 8, "a key of each type, and a rejection"


@pytest.mark.parametrize("commit", COMMITS)
def test_the_decision_log_verifies_and_shows(
    commit: str, capsys: pytest.CaptureFixture[str]
) -> None:
    log = str(STORED / commit / "decisions.log")
    assert main(["log", "verify", log]) == 0, capsys.readouterr().err
    assert main(["log", "verify", "--against", str(STORED / commit / "objects.json"), log]) == 0, (
        capsys.readouterr().err
    )
    capsys.readouterr()
    assert main(["log", "show", log]) == 0
    records = [json.loads(line) for line in Path(log).read_text().splitlines()]
    assert (
        len(capsys.readouterr().out.splitlines())
        >= sum("decision" in record for record in records)
        > 0
    )
    assert main(["report", "--since", "36500d", "--log", log]) == 0
    assert "kiro" in capsys.readouterr().out


def named(file: Path) -> str:
    return f"{file.parent.parent.name}-{file.stem}"


@pytest.mark.parametrize("file", VALUES, ids=named)
def test_values_of_an_earlier_chart_install_todays(chart: Chart, file: Path) -> None:
    """As `--reset-then-reuse-values` brings them along."""
    kinds = {each["kind"] for each in chart.objects(yaml.safe_load(file.read_text()))}
    assert kinds >= {"ClusterRole", "ProtectedEnvironment"}


@pytest.mark.parametrize("file", DEFAULTS, ids=named)
def test_the_defaults_of_an_earlier_chart_install_todays(
    chart: Chart, tmp_path: Path, file: Path
) -> None:
    """As `--reuse-values` brings them along: what is new since then has no value at all."""
    shutil.copytree(CHART, tmp_path / "chart")
    shutil.copy(file, tmp_path / "chart" / "values.yaml")
    command: list[str | Path] = [
        chart.helm,
        "template",
        "countersign",
        tmp_path / "chart",
        "--set",
        f"image.repository={IMAGE}",
    ]
    rendered = subprocess.run(
        command, capture_output=True, text=True, env={"HOME": str(tmp_path)}, check=False
    )
    assert rendered.returncode == 0, rendered.stderr
    assert rendered.stdout.count("kind: Deployment") == 2
