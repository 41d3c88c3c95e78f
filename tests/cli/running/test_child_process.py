import os
import subprocess
import sys

import pytest

from countersign.cli.running import child_process
from countersign.kube.errors import CountersignError
from tests.support.conversation import CTRL_C, run_in_terminal

CREDENTIALS = """
KUBECONFIG SSH_AUTH_SOCK GPG_AGENT_INFO AWS_ACCESS_KEY_ID AWS_PROFILE AZURE_CONFIG_DIR ARM_CLIENT_ID GOOGLE_APPLICATION_CREDENTIALS
CLOUDSDK_CONFIG GITHUB_TOKEN VAULT_TOKEN PGPASSWORD TF_VAR_db_password DATADOG_API_KEY DOCKER_AUTH_CONFIG DOCKER_CONFIG NPM_CONFIG__AUTH
SSH_PRIVATE_KEY KUBE_CONFIG_PATH KUBE_CONFIG_PATHS KUBE_CLIENT_KEY_DATA SOPS_AGE_KEY OP_SESSION_my BW_SESSION MYSQL_PWD PGPASSFILE SSHPASS
"""
OTHERS = """
PATH HOME LANG TERM EDITOR SHELL VIRTUAL_ENV KEYBOARD XAUTHORITY GOPRIVATE XDG_SESSION_ID PWD TOKENIZERS_PARALLELISM
OPENAI_API_KEY CLAUDE_CODE_OAUTH_TOKEN
"""
HANGING_UP = """\
import os, signal, sys
from countersign.cli.running import child_process
child_process.install_exit_handlers()
os.kill(os.getpid(), signal.SIGHUP)
sys.exit(child_process.run_child_process(["/bin/sh", "-c", "kill -HUP $PPID; kill -INT $PPID; sleep 0.2; exit 3"], {}, lambda: 60, 60))
"""

COUNTING = """\
import signal, time
heard = []
signal.signal(signal.SIGINT, lambda *_: heard.append("x"))
print("ready")
while not heard: time.sleep(0.01)
time.sleep(0.5)  # for a second signal, which must not come
print("\\nheard", *heard)
"""
STARTING = """\
import os, subprocess, sys, time
from countersign.cli.running import child_process
send = subprocess.Popen.send_signal
subprocess.Popen.send_signal = lambda *to: (time.sleep(0.1), send(*to))  # or the system could make one signal of two
sys.exit(child_process.run_child_process([sys.executable, "-uc", sys.argv[1]], os.environ, lambda: 60, 60))
"""


def test_credential_variables_are_detected_by_name_and_other_variables_are_not():
    names = [*CREDENTIALS.split(), *OTHERS.split()]
    assert sorted(child_process.find_credential_variables(dict.fromkeys(names, "x"))) == sorted(
        CREDENTIALS.split()
    )


@pytest.mark.parametrize(
    ("url", "is_login"),
    [
        ("redis://:secret@db/0", True),
        ("postgres://me:secret@db/x", True),
        ("ssh://git@example.com/x", False),
        ("http://db:80/a@b", False),
    ],
)
def test_url_with_embedded_credentials_is_detected_as_a_credential(url, is_login):
    expected = ["DATABASE"] if is_login else []
    assert child_process.find_credential_variables({"DATABASE": url}) == expected


def test_users_credential_files_within_the_agents_reach_are_listed(tmp_path, monkeypatch):
    monkeypatch.setattr(child_process, "_POD_TOKEN_FILE", tmp_path / "token")
    home = tmp_path / "home"
    (home / ".ssh").mkdir(parents=True)
    assert child_process.find_credential_files(home) == ["~/.ssh"]
    assert child_process.find_cluster_credential_files(home, "") == []
    (tmp_path / "token").touch()
    assert child_process.find_cluster_credential_files(home, "") == [str(tmp_path / "token")]


def test_token_is_renewed_only_while_the_child_process_runs(tmp_path):
    """The child process exits once it has seen three renewals."""
    renewed = tmp_path / "renewed"
    renewed.touch()
    wait = f"import pathlib, time\nwhile pathlib.Path({str(renewed)!r}).stat().st_size < 3: time.sleep(0.01)"

    def renew():
        with renewed.open("a") as file:
            file.write("x")
        return 0.05

    assert child_process.run_child_process([sys.executable, "-c", wait], {}, renew, 0.05) == 0
    size = renewed.stat().st_size
    assert child_process.run_child_process(["/bin/sh", "-c", "sleep 0.2"], {}, lambda: 60, 60) == 0
    assert renewed.stat().st_size == size >= 3


def test_signals_ignored_by_nohup_end_neither_the_plugin_nor_the_child():
    done = subprocess.run(
        ["/bin/sh", "-c", 'trap \'\' HUP INT; exec "$0" -c "$1"', sys.executable, HANGING_UP],
        check=False,
    )
    assert done.returncode == 3


@pytest.mark.parametrize("typed", ["/dev/tty", "/dev/null"])
def test_one_ctrl_c_reaches_the_child_once_even_with_redirected_stdin(tmp_path, typed):
    """Coding agents exit on a second Ctrl-C."""
    command = ["sh", "-c", f'exec "$@" < {typed}', "sh", sys.executable, "-c", STARTING, COUNTING]
    ran = run_in_terminal(command, [("ready", CTRL_C)], folder=tmp_path, env=os.environ)
    assert ran.text.splitlines()[-1] == "heard x"


@pytest.mark.parametrize("first_line", ["echo", "#!/no/such/shell"])
def test_script_without_a_valid_shebang_fails_with_advice(tmp_path, first_line):
    script = tmp_path / "agent"
    script.write_text(f"{first_line}\n")
    script.chmod(0o755)
    with pytest.raises(CountersignError, match=r"agent cannot be started: .* #!/bin/sh"):
        child_process.run_child_process([str(script)], {}, lambda: 60, 60)


@pytest.mark.parametrize(("name", "told"), [("no-such-alias", "alias"), ("./none.sh", "chmod")])
def test_missing_program_error_suggests_the_next_step(name, told):
    with pytest.raises(CountersignError, match=told):
        child_process.resolve_program_path(name)
