"""Tests that the current code can fully read what released versions stored: objects with their
signatures, a decision log, and chart values.

Each folder in tests/compatibility/stored is named after the commit that wrote it, with that commit's
webhook, operator and reviewers on a real API server. Never edit these files. If one can no longer
be read, the bug is in the current code.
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
from countersign.api.suspension import is_suspended, is_suspension_enforced
from countersign.api.types import AgentWrites
from countersign.cli.commands.suspended_agents import parse_suspension
from countersign.decision.votes import verify_approval_signature
from countersign.presentation.request_view import parse_change_request_view
from countersign.signatures import statement
from tests.chart._validation import validate_documents
from tests.chart.rendering import CHART, IMAGE, Chart
from tests.chart.schemas import VERSIONS
from tests.compatibility._stored import COMMITS, SAMPLED, STORED, load_stored_objects
from tests.compatibility.released import LATEST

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
def test_objects_of_earlier_versions_match_current_crds_and_parse(commit: str) -> None:
    """The schemas forbid unknown fields, so removing a field from a CRD fails this test."""
    objects = load_stored_objects(commit)
    assert {each["kind"] for each in objects} == set(PARSERS)
    assert validate_documents(VERSIONS[-1], objects) == []
    for each in objects:
        PARSERS[each["kind"]](each)


@pytest.mark.parametrize("commit", COMMITS)
def test_approval_signatures_made_with_earlier_versions_still_verify(commit: str) -> None:
    by_kind: dict[str, dict[str, Any]] = {kind: {} for kind in PARSERS}
    for each in load_stored_objects(commit):
        by_kind[each["kind"]][each["metadata"]["name"]] = PARSERS[each["kind"]](each)
    for name, request in by_kind["ChangeRequest"].items():
        assert statement.render_text_to_sign(request) == request.statement
        assert name in statement.list_request_names(request), "the name binds the act"
    types = set()
    for approval in by_kind["Approval"].values():
        request, reviewer = (
            by_kind["ChangeRequest"][approval.change_request],
            by_kind["Reviewer"][approval.reviewer],
        )
        _, key = verify_approval_signature(
            approval, reviewer, request.statement.encode("ascii"), approval.meta.created, None
        )
        types.add((key.type, approval.verdict))
    assert len({verdict for _, verdict in types}) >= 2, "an approval and a rejection"
    if commit == "0fcfe43":
        assert len(types) >= 8, "a key of each type"


def test_latest_release_has_stored_samples() -> None:
    assert LATEST in COMMITS, "run: python -m tests.compatibility.samples"


@pytest.mark.parametrize("commit", SAMPLED)
def test_suspension_by_an_earlier_version_is_read_whole_and_counts_as_enforced(commit: str) -> None:
    [identity] = filter(is_suspended, load_stored_objects(commit))
    suspension = parse_suspension(identity)
    assert (suspension.by, suspension.reason) == ("alice@example.com", "deletes everything")
    assert is_suspension_enforced(identity["status"], suspension)
    assert v1alpha1.parse_agent_identity(identity).suspension == suspension


def test_shared_agent_and_the_dependents_of_its_request_are_read() -> None:
    objects = {each["metadata"]["name"]: each for each in load_stored_objects("772cfd4c")}
    assert v1alpha1.parse_agent_identity(objects["team"]).shared
    request = v1alpha1.parse_change_request(objects["delete-deployments-shop-shared-api-c93489a0"])
    assert request.losses.dependents is not None


def test_write_access_is_read_with_its_environment_and_approval() -> None:
    objects = {each["metadata"]["name"]: each for each in load_stored_objects("47a7c422")}
    environment = v1alpha1.parse_environment(objects["shop-access"])
    assert environment.agent_writes is AgentWrites.ON_APPROVAL
    name = "create-namespaces-write-shop-access-shop-access-77ebc9e5"
    target = v1alpha1.parse_change_request(objects[name]).target
    assert (target.is_write_access, target.namespace) == (True, "shop-access")
    assert v1alpha1.parse_approval(objects[f"{name}-bob"]).change_request == name


def test_logged_write_with_access_is_shown_with_its_reviewer(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["log", "show", str(STORED / "47a7c422/decisions.log")]) == 0
    lines = capsys.readouterr().out.splitlines()
    [write] = [line for line in lines if "with write access from bob" in line]
    assert "CREATE configmaps shop-access/note-af16bb" in write


@pytest.mark.parametrize("commit", ["8a57ad8b", "cbb46ae5", "b6d63ec8"])
def test_logged_removal_is_named_as_a_change_that_may_have_ended_protection(
    commit: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["log", "deletions", str(STORED / commit / "decisions.log")]) == 0
    output = capsys.readouterr()
    [removal] = [line for line in (output.out + output.err).splitlines() if "shop-retired" in line]
    assert "alice@example.com removed" in removal


@pytest.mark.parametrize("commit", ["dea96f50", "8a57ad8b", "cbb46ae5", "b6d63ec8", "proofs"])
def test_deletions_with_proofs_stay_signed(commit: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["log", "deletions", "-o", "json", str(STORED / commit / "decisions.log")]) == 0
    rows = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert any(row["signedBy"] for row in rows)
    assert [row for row in rows if row["unproven"]] == []


def test_pvc_that_the_target_only_uses_is_read_as_one_that_may_survive() -> None:
    objects = {each["metadata"]["name"]: each for each in load_stored_objects("47a7c422")}
    request = parse_change_request_view(objects["delete-scyllaclusters-shop-database-db-c9f89ec8"])
    [loss] = request.losses.items
    assert (loss.name, loss.may_survive) == ("shop-database/data", True)


@pytest.mark.parametrize("commit", SAMPLED)
def test_operator_records_of_earlier_versions_can_be_verified_and_shown(
    commit: str, capsys: pytest.CaptureFixture[str]
) -> None:
    log = str(STORED / commit / "operator.log")
    assert main(["log", "verify", log]) == 0, capsys.readouterr().err
    assert main(["log", "show", log]) == 0
    assert "shop-wild" in capsys.readouterr().out


@pytest.mark.parametrize("commit", COMMITS)
def test_decision_logs_of_earlier_versions_can_be_verified_and_shown(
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


def format_test_id(file: Path) -> str:
    return f"{file.parent.parent.name}-{file.stem}"


@pytest.mark.parametrize("file", VALUES, ids=format_test_id)
def test_current_chart_accepts_the_values_of_earlier_charts(chart: Chart, file: Path) -> None:
    """`helm upgrade --reset-then-reuse-values` carries such values over."""
    values = yaml.safe_load(file.read_text())
    if values.get("image", {}).get("repository") == "":  # That chart required users to set it.
        values["image"]["repository"] = IMAGE
    kinds = {each["kind"] for each in chart.objects(values)}
    assert kinds >= {"ClusterRole", "ProtectedEnvironment"}


@pytest.mark.parametrize("file", DEFAULTS, ids=format_test_id)
def test_current_chart_renders_with_the_defaults_of_the_latest_release(
    chart: Chart, tmp_path: Path, file: Path
) -> None:
    """`helm upgrade --reuse-values` carries the old defaults over, so values that were added since
    then are not set at all.
    """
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
