"""Tests for Helm's NOTES: what is enforced, the next few commands, and how to name a cluster that
has no name.
"""

import shlex
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from countersign.__main__ import main
from tests.chart.rendering import CHART, IMAGE, NAMED, VERSION, Chart


def test_notes_show_valid_commands_that_register_two_reviewers(
    chart: Chart, capsys: pytest.CaptureFixture[str]
) -> None:
    notes = chart.notes()
    first, *rest = notes.splitlines()
    assert first.startswith(
        f"Countersign {VERSION} is installed on prod-eu-1. Once `doctor` passes, a registered agent's deletion"
    )
    assert "requires a reviewer's approval" in first
    commands = [
        shlex.split(line, comments=True)
        for line in rest
        if line.startswith("  kubectl countersign ")
    ]
    assert [words[2:4] for words in commands] == [
        ["add", "reviewer"],
        ["add", "reviewer"],
        ["add", "agent"],
        ["doctor"],
    ]
    for words in commands:  # Each command must use only flags that exist.
        with pytest.raises(SystemExit) as stopped:
            main([*words[2:], "--help"])
        assert stopped.value.code == 0
        said = capsys.readouterr().out
        assert [flag for flag in words if flag.startswith("--") and flag not in said] == []


@pytest.mark.parametrize(
    ("image", "told"),
    [("", True), ("image.tag=v2", False), (f"image.digest=sha256:{'0' * 64}", False)],
)
def test_upgrade_notes_warn_that_a_rebuilt_image_needs_a_new_tag(
    chart: Chart, tmp_path: Path, image: str, told: bool
) -> None:
    """Every chart built from a checkout has the same version. Without a new tag, the old code keeps
    running under the new chart.
    """
    shutil.copytree(CHART, tmp_path / "chart")
    shutil.move(tmp_path / "chart/templates/NOTES.txt", tmp_path / "chart/notes")
    (tmp_path / "chart/templates/shown.yaml").write_text(
        'notes: {{ tpl (.Files.Get "notes") . | quote }}'
    )
    command: list[str | Path] = [
        chart.helm,
        "template",
        "x",
        tmp_path / "chart",
        "--is-upgrade",
        "--show-only",
        "templates/shown.yaml",
    ]
    values = ["--set", f"image.repository={IMAGE},{image}".rstrip(",")]
    shown = subprocess.run(
        [*command, *values], capture_output=True, text=True, check=True, env={"HOME": str(tmp_path)}
    )
    notes = yaml.safe_load(shown.stdout)["notes"]
    assert "Check that protection works after this upgrade" in notes
    assert ("If you rebuilt that image, give it a new tag" in notes) is told
    assert (f"Its pods run {IMAGE}:{VERSION}." in notes) is told


def test_notes_say_whether_the_decision_log_outlasts_its_pods(chart: Chart) -> None:
    assert "stores up to 30 days of the decision log" in chart.notes()
    assert "lost with its pods" in chart.notes({"decisionLog": {"stored": False}})


@pytest.mark.parametrize(("values", "told"), [({}, True), (NAMED, False)])
def test_notes_explain_how_to_set_a_missing_cluster_name(
    chart: Chart, values: dict[str, str], told: bool
) -> None:
    assert ("--set clusterName=prod-eu-1" in chart.notes(values)) == told


def test_notes_warn_that_agents_cannot_write_in_a_shared_install_namespace(chart: Chart) -> None:
    assert "Agents can no longer change anything in the namespace default" in chart.notes(
        namespace="default"
    )
    assert "Agents can no longer change" not in chart.notes()


def test_notes_warn_when_prometheus_cannot_reach_the_webhook(chart: Chart) -> None:
    monitored = {**NAMED, "podMonitor": {"enabled": True}}
    narrowed, prometheus = {"from": ["10.0.0.1/32"]}, {"metricsFrom": [{"namespaceSelector": {}}]}
    assert "networkPolicy.metricsFrom" in chart.notes({**monitored, "networkPolicy": narrowed})
    assert "podMonitor.enabled finds no pods" in chart.notes(
        {**monitored, "outOfCluster": {"url": "https://127.0.0.1:8443/validate"}}
    )
    for values in (
        monitored,
        {**monitored, "networkPolicy": {**narrowed, **prometheus}},
        {**NAMED, "networkPolicy": narrowed},
    ):
        assert "etrics" not in chart.notes(values)


def test_notes_warn_that_network_policy_does_not_apply_on_host_network(chart: Chart) -> None:
    said = "networkPolicy.from does not protect the webhook's port"
    narrowed = {
        **NAMED,
        "podMonitor": {"enabled": True},
        "networkPolicy": {"from": ["10.0.0.1/32"]},
    }
    on_nodes = chart.notes({**narrowed, "webhook": {"hostNetwork": True}})
    assert said in on_nodes
    assert "metricsFrom" not in on_nodes
    assert said not in chart.notes(narrowed)


def test_notes_name_own_work_and_the_value_that_turns_it_off(chart: Chart) -> None:
    second_line = chart.notes({**NAMED, "default": {"ownWork": "72h"}}).splitlines()[1]
    assert "own work, which the agent itself created in the last 72h" in second_line
    flags = shlex.split(second_line.partition("To turn that off: ")[2])
    assert "ownWork:" in chart.render(NAMED)
    assert "ownWork:" not in chart.render(NAMED, *flags)
    assert "own work" not in chart.notes({**NAMED, "default": {"ownWork": ""}})


def test_notes_in_audit_mode_do_not_promise_denials(chart: Chart) -> None:
    notes = chart.notes({**NAMED, "default": {"mode": "Audit"}})
    assert "requires a reviewer's approval" not in notes
    assert "recorded, not denied" in notes
    assert "default.mode=Enforce" in notes


@pytest.mark.parametrize(
    ("history", "is_told"), [({}, True), ({"secrets": False}, False), ({"enabled": False}, False)]
)
def test_the_notes_say_that_secrets_are_copied_only_if_they_are(
    chart: Chart, history: dict[str, bool], is_told: bool
) -> None:
    notes = chart.notes({**NAMED, "history": history}, namespace="guard")
    assert ("into the namespace guard-history" in notes) is is_told
    assert ("--set history.secrets=false" in notes) is is_told


def test_notes_say_whether_everybodys_deleted_secrets_are_copied(chart: Chart) -> None:
    assert "anybody else" in chart.notes()
    on_approval = {**NAMED, "default": {"recordDeletions": "OnApproval"}}
    assert "anybody else" not in chart.notes(on_approval)


@pytest.mark.parametrize(
    ("default", "is_warned"),
    [
        ({}, False),
        ({"retainVolumes": "OnApproval"}, True),
        ({"recordDeletions": "OnApproval", "retainVolumes": "OnApproval"}, False),
    ],
)
def test_notes_warn_if_deletions_are_recorded_but_disks_are_not_retained(
    chart: Chart, default: dict[str, str], is_warned: bool
) -> None:
    assert ("disks are not retained" in chart.notes({**NAMED, "default": default})) is is_warned


def test_restricted_example_values_turn_off_copying_secrets_to_the_undo_history(
    chart: Chart,
) -> None:
    values = {**NAMED, **yaml.safe_load((CHART / "examples/restricted.yaml").read_text())}
    assert "copies the Secrets" not in chart.notes(values)
    for name in ("countersign-webhook", "countersign-operator"):
        [container] = chart.find("Deployment", name, values)["spec"]["template"]["spec"][
            "containers"
        ]
        settings = {each["name"]: each.get("value") for each in container["env"]}
        assert settings["COUNTERSIGN_HISTORY_SECRETS"] == "false"
        assert settings["COUNTERSIGN_PROFILE"] == "hardened"
