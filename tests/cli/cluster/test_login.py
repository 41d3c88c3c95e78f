"""Tests with a credential plugin such as cloud providers use to log the user in.

The plugin may prompt the user. Here kubectl is a script that plays its part.
"""

import select
import subprocess
import sys

import pytest

from countersign.cli.cluster.kubectl import Kubectl, KubectlError, run_concurrently
from tests.support.fake_kubectl import install_kubectl_script

QUESTION = "Open https://login.example.com and enter ABCD-1234: "
KUBECTL = f"""\
cd "$(dirname "$0")"
[ "$1" != config ] || {{ echo '{{}}'; exit; }}
[ "$1" != ask ] || {{ read -r typed; printf "$typed"; exit; }}
if [ ! -e in ]; then
  echo >> logins
  printf '{QUESTION}' >&2
  [ ! -e refused ] || {{ echo 'error: getting credentials: exec: executable login failed with exit code 1' >&2; exit 1; }}
  until [ -e in ]; do sleep 0.05; done
fi
[ ! -e missing ] || {{ rm missing; echo 'Error from server (NotFound): it is not there' >&2; exit 1; }}
echo '{{}}'
"""


@pytest.fixture
def home(tmp_path, monkeypatch):
    install_kubectl_script(tmp_path, monkeypatch, KUBECTL)
    (tmp_path / "config").write_text(
        "users:\n- name: bob\n  user:\n    exec:\n      command: login\n"
    )
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    return tmp_path


def call_kubectl_three_times(kubectl):
    return run_concurrently(*[lambda: kubectl.run_json("get", "something")] * 3)


def test_concurrent_calls_show_the_login_prompt_immediately_and_log_in_once(home, monkeypatch):
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    with subprocess.Popen(
        [sys.executable, "-m", "countersign", "list"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as command:
        try:
            has_asked = select.select([command.stderr], [], [], 30)[0]
        finally:
            (home / "in").touch()
        printed = command.communicate()
    assert has_asked, "the prompt was to appear while kubectl waits"
    assert printed == ("No change requests are waiting for approval.\n", QUESTION)
    assert (home / "logins").read_text() == "\n"


def test_failed_interactive_login_is_not_retried(home, capsys):
    (home / "refused").touch()
    with pytest.raises(KubectlError, match="getting credentials"):
        call_kubectl_three_times(Kubectl())
    assert (home / "logins").read_text() == "\n"
    assert capsys.readouterr().err == "", "its error is no question"


def test_failed_login_during_unattended_renewal_is_retried(home):
    """Otherwise a single renewal without a network connection would let the agent's token expire
    for good.
    """
    (home / "refused").touch()
    kubectl = Kubectl().without_stdin()
    with pytest.raises(KubectlError, match="getting credentials"):
        kubectl.run_json("get", "something")
    (home / "in").touch()
    assert kubectl.run_json("get", "something") == {}


def test_api_server_error_does_not_count_as_a_failed_login(home):
    (home / "in").touch()
    (home / "missing").touch()
    kubectl = Kubectl()
    with pytest.raises(KubectlError, match="it is not there"):
        kubectl.run_json("get", "something")
    assert call_kubectl_three_times(kubectl) == [{}, {}, {}]


def test_credential_plugin_may_read_stdin_unless_running_unattended(home):
    script = "from countersign.cli.cluster.kubectl import Kubectl\nprint([each.run_text('ask') for each in (Kubectl().without_stdin(), Kubectl())])"
    (home / "in").touch()
    done = subprocess.run(
        [sys.executable, "-c", script], input="123456\n", capture_output=True, text=True, check=True
    )
    assert done.stdout == "['', '123456']\n"
