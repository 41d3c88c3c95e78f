"""The list of features is complete, and a process does not start without one that it needs."""

from pathlib import Path

import pytest

from countersign import features as package
from countersign.__main__ import main
from countersign.app import features
from countersign.app.features import FEATURES, load_function


def test_every_package_in_the_features_directory_is_in_the_feature_list():
    packages = {path.parent.name for path in Path(package.__file__).parent.glob("*/__init__.py")}
    assert {feature.package for feature in FEATURES} == packages


@pytest.mark.parametrize("feature", FEATURES, ids=lambda feature: feature.package)
def test_every_feature_command_and_hook_names_an_existing_function(feature):
    entries = [*feature.commands.values(), *feature.completions.values(), *feature.hooks.values()]
    assert entries
    assert all(callable(load_function(feature.build_import_path(entry))) for entry in entries)


@pytest.mark.parametrize("process", ["webhook", "operator", "serve-page"])
@pytest.mark.parametrize(
    ("missing", "variable", "value"),
    [
        ("undo", "HISTORY", "true"),
        ("undo", "HISTORY", "false"),
        ("authorizer", "AUTHORIZER", "true"),
        ("web_ui", "PAGE_HOST", "approve.example.com"),
        ("notifications", "NOTIFICATIONS", "recipients"),
    ],
)
def test_process_refuses_to_start_if_an_enabled_feature_is_missing_from_the_build(
    process, missing, variable, value, tmp_path, monkeypatch, capsys
):
    (tmp_path / "recipients").mkdir()
    (tmp_path / "recipients" / "team").write_text("json://localhost")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COUNTERSIGN_API_SERVER", "https://127.0.0.1:1")
    monkeypatch.setenv(f"COUNTERSIGN_{variable}", value)
    monkeypatch.setattr(
        features, "FEATURES", [each for each in FEATURES if each.package != missing]
    )
    assert main([process]) == 2
    assert f"needs the feature {missing}, which this build lacks" in capsys.readouterr().err
