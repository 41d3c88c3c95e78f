"""A program that logs the person in, as clouds have them.

It may ask for something. kubectl is a script that does its work.
"""

import subprocess
import sys

import pytest

from countersign.cli.kubectl import Kubectl, KubectlError, at_once
from tests.support.fake_kubectl import install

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
THREE_CALLS = """\
from countersign.cli.kubectl import Kubectl, at_once
kubectl = Kubectl()
kubectl.read("config", "view")
print(at_once(*[lambda: kubectl.read("get", "something")] * 3))
"""


@pytest.fixture
def home(tmp_path, monkeypatch):
    install(tmp_path, monkeypatch, KUBECTL)
    (tmp_path / "config").write_text(
        "users:\n- name: bob\n  user:\n    exec:\n      command: login\n"
    )
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    return tmp_path


def three_times(kubectl):
    return at_once(*[lambda: kubectl.read("get", "something")] * 3)


def test_the_person_sees_the_question_at_once_and_logs_in_once(home):
    with subprocess.Popen(
        [sys.executable, "-c", THREE_CALLS],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as command:
        assert command.stderr.read(len(QUESTION)) == QUESTION
        (home / "in").touch()
        assert command.stdout.read() == "[{}, {}, {}]\n"
        assert command.stderr.read() == ""
    assert (home / "logins").read_text() == "\n"


def test_a_login_that_fails_is_not_tried_again(home, capsys):
    (home / "refused").touch()
    with pytest.raises(KubectlError, match="getting credentials"):
        three_times(Kubectl())
    assert (home / "logins").read_text() == "\n"
    assert capsys.readouterr().err == "", "its error is no question"


def test_a_login_that_fails_while_an_agent_works_is_tried_again(home):
    """Otherwise one renewal without a network would be the end of the agent's token."""
    (home / "refused").touch()
    kubectl = Kubectl().unattended()
    with pytest.raises(KubectlError, match="getting credentials"):
        kubectl.read("get", "something")
    (home / "in").touch()
    assert kubectl.read("get", "something") == {}


def test_an_answer_of_the_api_server_is_no_failed_login(home):
    (home / "in").touch()
    (home / "missing").touch()
    kubectl = Kubectl()
    with pytest.raises(KubectlError, match="it is not there"):
        kubectl.read("get", "something")
    assert three_times(kubectl) == [{}, {}, {}]


def test_a_login_program_may_ask_at_the_keyboard_unless_an_agent_has_it(home):
    script = "from countersign.cli.kubectl import Kubectl\nprint([each.text('ask') for each in (Kubectl().unattended(), Kubectl())])"
    (home / "in").touch()
    done = subprocess.run(
        [sys.executable, "-c", script], input="123456\n", capture_output=True, text=True, check=True
    )
    assert done.stdout == "['', '123456']\n"
