"""Runs the real plugin as users do: in a pipe, in an ASCII locale, in another time zone, and
without root's permissions. kubectl is a script that answers from files.
"""

import json
import re
import shlex
import subprocess
import sys
import tempfile
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml

from countersign.api.names import ANNOTATION_REASON
from countersign.api.v1alpha1 import render_change_request
from countersign.cli.registering.agent_setup import build_agent_manifests
from tests.support.objects import build_change_request, get_software_key
from tests.support.signing_desk import PAYMENTS, build_reviewer_document

REASON = "Größe 東京"
KUBECTL = """\
#!/bin/sh
cd "$(dirname "$0")"
case "$*" in
  --kubeconfig=*whoami*) echo '{"status": {"userInfo": {"username": "system:serviceaccount:agents:kiro"}}}' ;;
  *whoami*) echo '{"status": {"userInfo": {"username": "bob@example.com"}}}' ;;
  echo*) printf %s "$2" ;;
  *"config view"*) cat config ;;
  *"create token"*) echo '{"status": {"token": "t", "expirationTimestamp": "2100-01-01T00:00:00Z"}}' ;;
  *"get agentidentities"*kiro*) cat agent ;;
  *"get changerequests"*delete-namespace*) cat request ;;
  *"get changerequests"*) printf '{"items": [%s]}' "$(cat request)" ;;
  *"get reviewers"*) printf '{"items": [%s]}' "$(cat reviewer)" ;;
  *) echo '{"items": []}' ;;
esac
"""
CONFIG = {
    "clusters": [{"name": "prod", "cluster": {"server": "https://prod.example.com"}}],
    "contexts": [{"name": "prod", "context": {"cluster": "prod", "user": "bob"}}],
}
PYTHON = shlex.quote(sys.executable)
PLUGIN = f"{PYTHON} -m countersign"
LOCALES = {
    "LANG=C": {"LANG": "C"},
    "ASCII only": {"LC_ALL": "C", "PYTHONCOERCECLOCALE": "0", "PYTHONUTF8": "0"},
}
in_each_locale = pytest.mark.parametrize("locale", LOCALES.values(), ids=LOCALES)


@pytest.fixture
def home():
    """Not in `tmp_path`, which no other user may enter."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "kubectl").write_text(KUBECTL)
        (folder / "kubectl").chmod(0o755)
        (folder / "reviewer").write_text(json.dumps(build_reviewer_document("bob")))
        (folder / "agent").write_text(json.dumps(build_agent_manifests("kiro", ["bob"])[1]))
        (folder / "config").write_text(json.dumps(CONFIG))
        write_request(folder, "Pending")
        yield folder


def write_request(home, outcome):
    expires = datetime.now(UTC).replace(microsecond=0) + timedelta(hours=5, minutes=30)
    request = render_change_request(replace(build_change_request(), expires_at=expires))
    request["metadata"]["annotations"] = {ANNOTATION_REASON: REASON}
    request["status"] = {"outcome": outcome, "message": f"{outcome} by José."}
    (home / "request").write_text(json.dumps(request, ensure_ascii=False), encoding="utf-8")


def run_shell(home, line, **variables):
    return subprocess.run(
        [b"sh", b"-c", line.encode()],
        env={"PATH": f"{home}:/usr/bin:/bin", "HOME": str(home), **variables},
        cwd=home,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        encoding="utf-8",
        check=False,
        timeout=120,
    )


# --- pipes


def test_output_in_a_pipe_has_no_colours_and_is_not_wrapped(home):
    done = run_shell(home, f"{PLUGIN} show {PAYMENTS} | cat", COLUMNS="30")
    assert "Delete namespace payments on prod-eu-1\n" in done.stdout
    assert "\x1b" not in done.stdout
    assert done.stderr == ""


def test_watch_ends_silently_when_its_reader_has_had_enough(home):
    done = run_shell(home, f"({PLUGIN} --watch; echo $? > status) | head -1")
    assert len(done.stdout.splitlines()) == 1
    assert done.stderr == ""
    assert (home / "status").read_text() == "1\n"


def test_wait_prints_the_decision_before_the_commands_output(home):
    write_request(home, "Approved")
    done = run_shell(home, f"{PLUGIN} wait {PAYMENTS} -- echo ran 2>&1 | cat")
    assert done.stdout == f"{PAYMENTS}: Approved by José.\nran\n"


WRITES = """\
import os, sys
from countersign import __main__ as plugin
def command(_):
    sys.stdout.write("1 ")
    sys.stderr.write("2 ")
    os.system("printf '3 '")
    print("4")
    os.execvp("echo", ["echo", "5"])
plugin.load_function = lambda _: command
plugin.main(["list"])
"""


def test_whatever_a_command_writes_appears_at_once_and_in_order(home):
    (home / "writes.py").write_text(WRITES)
    done = run_shell(home, f"{PYTHON} writes.py 2>&1 | cat")
    assert done.stdout == "1 2 3 4\n5\n"


# --- locales


@in_each_locale
@pytest.mark.parametrize(
    "command", ["list", f"show {PAYMENTS}", "add reviewer --help", "__complete show ''"]
)
def test_non_ascii_output_does_not_fail(home, locale, command):
    done = run_shell(home, f"{PLUGIN} {command}", **locale)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout


@in_each_locale
def test_output_for_programs_is_utf8(home, locale):
    done = run_shell(home, f"{PLUGIN} list -o json", **locale)
    [request] = json.loads(done.stdout)["items"]
    assert request["metadata"]["annotations"][ANNOTATION_REASON] == REASON


@in_each_locale
@pytest.mark.parametrize(
    "command",
    [
        "add reviewer jose --keys key.pub --username José",
        "add reviewer José --keys key.pub",
        "add agent new -n shop --sponsor José",
        "add agent new --group José",
    ],
)
def test_non_ascii_name_reaches_the_manifest_unchanged(home, locale, command):
    (home / "key.pub").write_text(get_software_key("jose").public_key)
    done = run_shell(home, f"{PLUGIN} {command} --dry-run=client -o yaml", **locale)
    assert done.returncode == 0, done.stderr
    assert "José" in json.dumps(list(yaml.safe_load_all(done.stdout)), ensure_ascii=False)


@in_each_locale
def test_wait_passes_non_ascii_arguments_to_the_command_unchanged(home, locale):
    write_request(home, "Approved")
    done = run_shell(home, f"{PLUGIN} wait {PAYMENTS} -- echo {REASON}", **locale)
    assert (done.returncode, done.stdout) == (0, f"{REASON}\n")


@in_each_locale
def test_non_ascii_name_from_the_cluster_can_be_passed_to_kubectl(home, locale):
    script = "from countersign.cli.cluster.kubectl import Kubectl; print(ascii(Kubectl().run_text('echo', 'Jos\\xe9')))"
    done = run_shell(home, f"{PYTHON} -c {shlex.quote(script)}", **locale)
    assert (done.stdout, done.stderr) == ("'Jos\\xe9'\n", "")


# --- time zones


@pytest.mark.parametrize("zone", ["EAST-14", "WEST+9:30"])
def test_time_zone_changes_neither_the_time_left_nor_times_in_utc(home, zone):
    assert "expires in 5h" in run_shell(home, f"{PLUGIN} show {PAYMENTS}", TZ=zone).stdout
    before = datetime.now(UTC).replace(second=0, microsecond=0)
    report = run_shell(home, f"{PLUGIN} report --since 1h", TZ=zone).stdout
    since = datetime.fromisoformat(re.search(r"since (.{19}) UTC", report)[1] + "Z")
    assert before <= since + timedelta(hours=1) <= datetime.now(UTC)


# --- a user who is not root

UNLISTED_UID = 54321
WITHOUT_ROOT = f"""\
import contextlib, io, os, sys
from countersign.__main__ import main
if os.getuid() == 0:
    # Only root may be able to read this Python. A first run in another home loads its modules.
    home = os.environ["HOME"]
    os.environ["HOME"] = os.path.abspath("first")
    with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
        main(sys.argv[1:])
    os.environ["HOME"] = home
    os.setgroups([])
    os.setgid({UNLISTED_UID})
    os.setuid({UNLISTED_UID})
sys.exit(main(sys.argv[1:]))
"""


@pytest.mark.parametrize("mode", [0o777, 0o555, 0o000], ids=["writable", "read-only", "forbidden"])
@pytest.mark.parametrize(
    ("command", "status", "said"),
    [
        ("list", 0, PAYMENTS),
        (f"wait {PAYMENTS} -- true", 0, "Approved by"),
        ("run kiro -- true", 0, "kiro"),
        (f"reject {PAYMENTS}", 1, "No key on this machine"),
    ],
    ids=["list", "wait", "run", "reject"],
)
def test_plugin_needs_neither_root_nor_access_to_the_home_folder(home, mode, command, status, said):
    """After `su`, HOME and KUBECONFIG may still be another user's."""
    if command.startswith("wait"):
        write_request(home, "Approved")
    (home / "plugin.py").write_text(WITHOUT_ROOT)
    for file in (home, *home.iterdir()):
        file.chmod(0o755)
    own = home / "own"
    own.mkdir()
    own.chmod(mode)
    done = run_shell(
        home, f"{PYTHON} plugin.py {command}", HOME=str(own), KUBECONFIG=str(own / "config")
    )
    assert "Traceback" not in done.stderr, done.stderr
    assert done.returncode == status, done.stderr
    assert said in done.stdout + done.stderr
