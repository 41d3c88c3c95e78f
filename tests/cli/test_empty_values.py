"""An unset shell variable never makes a command write more."""

import shlex

import pytest

from countersign.__main__ import main
from countersign.cli.cluster.kubectl import Kubectl
from countersign.cli.running import child_process


class ClusterReachedError(Exception):
    """The command has accepted its arguments."""


@pytest.fixture(autouse=True)
def _stop_at_the_cluster(monkeypatch, tmp_path):
    def stop(*_, **__):
        raise ClusterReachedError

    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(Kubectl, "__init__", stop)


@pytest.mark.parametrize(
    ("line", "flag"),
    [
        ("undo --by '' --since 1h --yes", "--by"),
        ("undo --by= -n shop", "--by"),
        ("undo --by kiro --by ''", "--by"),
        ("undo --by kiro -n '' --dry-run", "--namespace"),
        ("-n '' undo --by kiro", "--namespace"),
        ("undo cm/settings --namespace=", "--namespace"),
        ("discard '' --all --yes", "NAME"),
        ("discard shop --secret '' --yes", "--secret"),
        ("run --new -n '' kiro -- true", "--namespace"),
        ("autorun --new -n '' kiro --yes", "--namespace"),
    ],
)
def test_empty_value_that_would_widen_a_write_is_a_usage_error(capsys, line, flag):
    with pytest.raises(SystemExit) as stopped:
        main(shlex.split(line))
    assert stopped.value.code == 2
    assert f"{flag} is empty; in a script, check" in capsys.readouterr().err


@pytest.mark.parametrize(
    "line", ["changes --by '' -n ''", "run -n '' kiro -- true", "kubeconfig -n '' kiro"]
)
def test_empty_value_that_widens_no_write_is_accepted(monkeypatch, line):
    monkeypatch.setattr(child_process, "install_exit_handlers", lambda: None)
    with pytest.raises(ClusterReachedError):
        main(shlex.split(line))
