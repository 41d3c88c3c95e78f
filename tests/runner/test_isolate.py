"""What a command sees when make starts it."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from tests.controlplane.paths import ROOT
from tests.runner import isolate

SHOW = "import json, os; print(json.dumps([dict(os.environ), os.listdir(os.environ['HOME'])]))"


def test_command_gets_an_empty_home_and_only_the_named_variables(tmp_path):
    (tmp_path / ".kube").mkdir()
    private = ("PYTHONUNBUFFERED", "KUBECONFIG", "SSH_AUTH_SOCK", "TZ", "AWS_PROFILE", "LC_ALL")
    outer = dict.fromkeys(private, "C") | {"HOME": str(tmp_path), "NIGHTLY": "all"}
    command = [sys.executable, "-I", isolate.__file__, sys.executable, "-c", SHOW]
    seen, files = json.loads(subprocess.check_output(command, env=outer))
    assert files == []
    assert seen.keys().isdisjoint(private)
    assert seen["NIGHTLY"] == "all"
    assert seen["COUNTERSIGN_CACHE"] == str(tmp_path / ".cache/countersign")


def test_package_managers_keep_their_settings_and_caches(tmp_path):
    (tmp_path / ".config/go").mkdir(parents=True)
    (tmp_path / ".config/go/env").write_text("GOCACHE=/big/disk\n")
    (tmp_path / ".npmrc").touch()
    outer = {"HOME": str(tmp_path), "PIP_INDEX_URL": "https://mirror.test", "GOPATH": "/a:/b"}
    seen = isolate.build_environment(outer, Path("/new"))
    assert seen["PIP_INDEX_URL"] == "https://mirror.test"
    assert seen["NPM_CONFIG_USERCONFIG"] == str(tmp_path / ".npmrc")
    assert seen["GOENV"] == str(tmp_path / ".config/go/env")
    assert seen["GOPATH"] == "/a:/b"
    assert "GOCACHE" not in seen, "it would override the one in GOENV"
    assert isolate.build_environment(seen, Path("/new")) == seen, "make may call make"


def test_homes_of_ended_processes_are_removed(tmp_path):
    running = isolate.create_home(tmp_path)
    (tmp_path / "99999999-ended").mkdir()
    new = isolate.create_home(tmp_path)
    assert set(tmp_path.iterdir()) == {running, new}


def test_make_isolates_every_command_that_runs_tests_or_the_product():
    targets = re.findall(r"^([a-z0-9-]+):.*## ", (ROOT / "Makefile").read_text(), re.MULTILINE)
    # test-release only calls make.
    command = ["make", "--dry-run", "--old-file=.venv/.installed"]
    command += ["--old-file=.venv/.docs", "--old-file=.venv/.audit"]
    command += [each for each in targets if each != "test-release"]
    printed = subprocess.check_output(
        command, cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True
    )
    starts = re.findall(r"(\S*?) *\S*venv/bin/(?:python -m|lint-imports)", printed)
    assert set(starts) == {"tests/runner/isolate.py"}
