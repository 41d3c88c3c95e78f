"""Tests for `kubectl countersign run`, with a real child process and a shell script as kubectl."""

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.commands.run import run_agent
from countersign.cli.registering.agent_setup import (
    build_agent_manifests,
    build_group_agent_manifests,
)
from countersign.cli.running.agent_kubeconfig import build_token_kubeconfig
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import CONTEXT, FakeKubectl

IDENTITY = build_agent_manifests("kiro", ["alice@example.com"])[1]
"""The AgentIdentity of kiro. The manifest before it is the ServiceAccount."""
ASSISTED = build_group_agent_manifests("assisted", "via-agent")[0]
"""An AgentIdentity without a ServiceAccount: it matches any user in the group `via-agent`."""
ASSISTED["metadata"] |= {"uid": "u", "resourceVersion": "1"}
CONFIG = {
    "clusters": [
        {
            "name": "shop",
            "cluster": {"server": "https://shop.example.com", "certificate-authority-data": "Q0E="},
        }
    ],
    "contexts": [
        {"name": "mine", "context": {"cluster": "shop", "user": "alice", "namespace": "payments"}}
    ],
    "users": [{"name": "alice", "user": {"client-key-data": "the-persons-own-key"}}],
}
TOKEN = {
    "kind": "TokenRequest",
    "status": {"token": "the-agents-token", "expirationTimestamp": "2026-12-21T07:00:00Z"},
}
KUBECTL = """\
#!/bin/sh
echo "$@" >> calls
case "$1 $2" in
  "get agentidentities.kube-countersign.dev") cat identity.json ;;
  "config view") cat config.json ;;
  "auth whoami") printf '{"status": {"userInfo": {"username": "alice@example.com"}}}' ;;
  "--kubeconfig="*" auth") test -e whoami.json || { echo 'error: You must be logged in to the server (Unauthorized)' >&2; exit 1; }; cat whoami.json ;;
  "create token") test -e token.json || { echo 'error: no tokens today' >&2; exit 1; }; cat token.json ;;
  *) echo "unexpected: $*" >&2; exit 1 ;;
esac
"""
# LOOK, COPY and WAIT are Python programs that `run` starts in the place of an agent.
# LOOK writes to seen.json its environment, its kubeconfig, the token that the kubeconfig's
# credential plugin returns, and the modes of the kubeconfig's folder and files.
LOOK = """\
import json, os, pathlib, subprocess
config = pathlib.Path(os.environ["KUBECONFIG"])
document = json.loads(config.read_text())
plugin = document["users"][0]["user"]["exec"]
pathlib.Path("seen.json").write_text(json.dumps({
    "environment": dict(os.environ),
    "config": document,
    "credential": json.loads(subprocess.run([plugin["command"], *plugin["args"]], capture_output=True, check=True).stdout),
    "modes": [oct(each.stat().st_mode & 0o777) for each in (config.parent, *sorted(config.parent.iterdir()))],
}))
"""
# COPY only copies its kubeconfig to seen.json.
COPY = 'import os, pathlib; pathlib.Path("seen.json").write_text(pathlib.Path(os.environ["KUBECONFIG"]).read_text())'
# WAIT writes the path of its kubeconfig's folder to `folder`, and sleeps. On SIGTERM or SIGINT, it
# writes the signal's number to `heard`, and exits with status 7.
WAIT = """\
import pathlib, os, signal, sys, time
def end(number, frame):
    pathlib.Path("heard").write_text(str(number))
    sys.exit(7)
signal.signal(signal.SIGTERM, end)
signal.signal(signal.SIGINT, end)
pathlib.Path("folder.new").write_text(str(pathlib.Path(os.environ["KUBECONFIG"]).parent))
os.rename("folder.new", "folder")
time.sleep(30)
"""


@pytest.fixture
def home(tmp_path):
    """The working directory for the command, which contains the fake kubectl."""
    (tmp_path / "kubectl").write_text(KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    whoami = {"status": {"userInfo": {"username": "system:serviceaccount:agents:kiro"}}}
    for name, document in (
        ("identity", IDENTITY),
        ("config", CONFIG),
        ("token", TOKEN),
        ("whoami", whoami),
    ):
        (tmp_path / f"{name}.json").write_text(json.dumps(document))
    (tmp_path / "tmp").mkdir()
    return tmp_path


def start_plugin(home, *arguments, **more):
    inherited = {name: os.environ[name] for name in ("LANG", "PYTHONPATH") if name in os.environ}
    environment = {
        **inherited,
        "PATH": f"{home}:{os.environ['PATH']}",
        "HOME": str(home),
        "TMPDIR": str(home / "tmp"),
        **more,
    }
    return subprocess.Popen(
        [sys.executable, "-m", "countersign", *arguments],
        cwd=home,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        # Run without a terminal, so that signals come only from `kill`, and not from the keyboard.
        start_new_session=True,
    )


def wait_for_exit(process):
    out, err = process.communicate(timeout=60)
    return process.returncode, out, err


def test_child_process_gets_the_agents_credentials_and_none_of_the_users(home):
    own = {
        "SSH_AUTH_SOCK": "/agent",
        "AWS_PROFILE": "prod",
        "GH_TOKEN": "mine",
        "DATABASE_URL": "postgres://me:secret@db/shop",
    }
    kept = {
        "NPM_TOKEN": "kept",
        "ANTHROPIC_API_KEY": "the agent's",
        "HTTPS_PROXY": "http://a:b@proxy",
        "EDITOR": "vi",
    }
    arguments = ("run", "--keep", "NPM_TOKEN", "kiro", "--", sys.executable, "-c", LOOK)
    status, out, err = wait_for_exit(
        start_plugin(home, *arguments, KUBECONFIG="/persons", **own, **kept)
    )

    assert (status, out) == (0, ""), err
    seen = json.loads((home / "seen.json").read_text())
    assert not own.keys() & seen["environment"].keys()
    assert {name: seen["environment"].get(name) for name in kept} == kept
    assert seen["credential"]["status"] == TOKEN["status"]
    assert "the-persons-own-key" not in json.dumps(seen)
    assert seen["config"]["clusters"] == CONFIG["clusters"]
    context = {"cluster": "shop", "user": "kiro@shop", "namespace": "payments"}
    assert seen["config"]["contexts"] == [{"name": "mine", "context": context}], (
        "Makefiles and Terraform name it"
    )
    assert seen["modes"] == ["0o700", "0o600", "0o600"]
    assert list((home / "tmp").iterdir()) == []
    assert "AWS_PROFILE, DATABASE_URL, GH_TOKEN, SSH_AUTH_SOCK" in err


def test_run_warns_once_about_credential_files_the_child_can_still_read(home):
    (home / ".kube").mkdir()
    (home / ".kube/config").touch()
    (home / "prod.yaml").touch()
    (home / ".ssh").mkdir()
    kubeconfigs = os.pathsep.join(
        [str(home / "prod.yaml"), str(home / "gone.yaml"), str(home / ".kube/config")]
    )
    _, _, err = wait_for_exit(
        start_plugin(home, "run", "kiro", "--", "true", KUBECONFIG=kubeconfigs)
    )
    assert (
        err.count(
            "The agent can still read other cluster credentials: ~/.kube/config, ~/prod.yaml."
        )
        == 1
    )
    assert err.count("including ~/.ssh.") == 1
    assert ".aws" not in err


def test_run_exits_with_the_childs_exit_status(home):
    assert wait_for_exit(start_plugin(home, "run", "kiro", "--", "sh", "-c", "exit 42"))[0] == 42
    assert (
        wait_for_exit(start_plugin(home, "run", "kiro", "--", "sh", "-c", "kill -9 $$"))[0]
        == 128 + 9
    )


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_is_forwarded_to_the_child_and_temporary_files_are_removed(home, number):
    # A shell's background jobs ignore SIGINT, and these tests may run as one.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    process = start_plugin(home, "run", "kiro", "--", sys.executable, "-c", WAIT)
    until = time.monotonic() + 30
    while not (home / "folder").exists():
        assert time.monotonic() < until, "the child did not start"
        time.sleep(0.02)
    folder = Path((home / "folder").read_text())
    assert folder.exists()
    process.send_signal(number)

    status, _, err = wait_for_exit(process)
    assert (status, (home / "heard").read_text()) == (7, str(int(number))), err
    assert not folder.exists()


@pytest.mark.parametrize("arguments", [["run", "kiro", "--", "true"], ["kubeconfig", "kiro"]])
def test_signal_while_kubectl_hangs_exits_at_once_and_leaves_no_token(home, arguments):
    (home / "whoami.json").unlink()
    os.mkfifo(home / "whoami.json")
    process = start_plugin(home, *arguments)
    until = time.monotonic() + 30
    while "--kubeconfig=" not in (
        (home / "calls").read_text() if (home / "calls").exists() else ""
    ):
        assert time.monotonic() < until, "it did not log in"
        time.sleep(0.02)
    process.terminate()
    try:
        assert wait_for_exit(process)[0] == 128 + signal.SIGTERM
    finally:
        # Unblock a `cat` that is still waiting on the FIFO.
        os.close(os.open(home / "whoami.json", os.O_RDWR))
    assert list((home / "tmp").iterdir()) == []


def test_failed_token_request_starts_nothing_and_leaves_no_files(home):
    (home / "token.json").unlink()
    status, _, err = wait_for_exit(start_plugin(home, "run", "kiro", "--", "touch", "started"))
    assert (status, err) == (1, "error: no tokens today\n")
    assert not (home / "started").exists()
    assert list((home / "tmp").iterdir()) == []


def test_run_reports_a_missing_or_malformed_command_before_calling_the_cluster(home):
    status, _, err = wait_for_exit(start_plugin(home, "run", "kiro"))
    assert (status, "run kiro -- claude" in err) == (2, True)
    status, _, err = wait_for_exit(start_plugin(home, "run", "kiro", "claude", "-p", "two words"))
    assert (
        status,
        err.splitlines()[-1].endswith(
            "before the command: countersign run kiro -- claude -p 'two words'"
        ),
    ) == (2, True)
    status, _, err = wait_for_exit(start_plugin(home, "run", "kiro", "--nwe", "--", "true"))
    assert (status, "unrecognized arguments: --nwe" in err) == (2, True)
    status, _, err = wait_for_exit(start_plugin(home, "run", "kiro", "--", "no-such-agent"))
    assert status == 1
    assert err.startswith(
        "error: There is no program 'no-such-agent' in the PATH. If it is an alias"
    )
    assert (home / "calls").read_text() == "config view --minify -o json\n"


def test_kubeconfig_command_prints_a_kubeconfig_with_the_agents_token(home):
    status, out, err = wait_for_exit(
        start_plugin(home, "kubeconfig", "kiro", "--duration", "8h", "-n", "web")
    )
    assert (status, err) == (0, "The token expires at 2026-12-21 07:00:00 UTC.\n")
    made = json.loads(out)
    assert made["users"] == [{"name": "kiro@shop", "user": {"token": "the-agents-token"}}]
    assert made["current-context"] == "kiro@shop", "people merge it with theirs"
    assert made["contexts"][0]["context"]["namespace"] == "web"
    assert "create token kiro --namespace=agents --duration=8h" in (home / "calls").read_text()


def build_cluster(*objects, **answers):
    return FakeKubectl(
        *objects,
        username="alice@example.com",
        answers={
            CONTEXT: CONFIG,
            ("config", "view", "--raw"): CONFIG,
            ("create", "token", "kiro", "--namespace=agents", "--duration=1h"): answers.get(
                "token", TOKEN
            ),
        },
    )


def test_token_renewal_continues_after_the_terminal_is_closed(monkeypatch):
    fake = build_cluster(IDENTITY)
    terminal = fake.build_interactive_terminal()

    def run(_command, _environment, renew, _wait):
        """Replaces the child process. A renewal fails, and so does printing its warning."""
        fake.answers["create", "token", "kiro", "--namespace=agents", "--duration=1h"] = (
            KubectlError("no network")
        )
        monkeypatch.setattr(terminal, "print_lines", Mock(side_effect=BrokenPipeError))
        # `renew` must not raise, and returns the seconds until the next attempt.
        assert renew() > 0
        return 0

    monkeypatch.setattr("countersign.cli.running.child_process.run_child_process", run)
    assert run_agent([fake], "kiro", ["true"], terminal=terminal) == 0
    assert terminal.print_lines.called


def test_error_for_unknown_agent_shows_the_command_that_creates_it():
    with pytest.raises(
        CountersignError,
        match=r"\nTo create it, run: countersign run --new kiro -n NAMESPACE -- COMMAND$",
    ):
        run_agent(
            [build_cluster()],
            "kiro",
            ["true"],
            terminal=build_cluster().build_interactive_terminal(),
        )


def test_missing_temporary_directory_error_suggests_setting_tmpdir(monkeypatch):
    monkeypatch.setattr(
        "tempfile.TemporaryDirectory",
        Mock(side_effect=FileNotFoundError(2, "No usable temporary directory found")),
    )
    with pytest.raises(CountersignError, match=r"No usable .* set TMPDIR"):
        run_agent(
            [build_cluster(IDENTITY)],
            "kiro",
            ["true"],
            terminal=build_cluster().build_interactive_terminal(),
        )


def test_run_with_the_new_flag_shows_the_agent_and_asks_before_creating_it():
    fake = build_cluster()
    assert (
        run_agent(
            [fake],
            "kiro",
            ["true"],
            terminal=fake.build_interactive_terminal("y"),
            new=True,
            namespace="shop",
        )
        == 0
    )
    made = [document for _, document in fake.written]
    assert made == build_agent_manifests(
        "kiro", ["alice@example.com"], create_namespace=True, allowed_namespaces=["shop"]
    )
    for shown in (
        "Create ServiceAccount agents/kiro\n",
        "Create AgentIdentity kiro: sponsors=alice@example.com; subjects=agents/kiro\n",
        "Create RoleBinding shop/agent-kiro: countersign-agent for agents/kiro\n",
    ):
        assert shown in fake.shown


def test_run_with_the_new_flag_completes_a_partially_created_agent():
    everything = build_agent_manifests(
        "kiro", ["alice@example.com"], create_namespace=True, allowed_namespaces=["shop"]
    )
    fake = build_cluster(*everything[:-1])
    assert (
        run_agent(
            [fake],
            "kiro",
            ["true"],
            terminal=fake.build_interactive_terminal("yes"),
            new=True,
            namespace="shop",
        )
        == 0
    )
    assert [document for _, document in fake.written] == everything[-1:]


def test_run_with_the_new_flag_creates_no_agent_without_a_namespace():
    fake = build_cluster()
    with pytest.raises(CountersignError, match="add -n NAMESPACE"):
        run_agent([fake], "kiro", ["true"], terminal=fake.build_interactive_terminal("y"), new=True)
    assert not fake.written


@pytest.mark.parametrize("namespaces", [[], ["shop"]])
def test_run_with_the_new_flag_and_no_namespace_leaves_an_agent_as_it_is(namespaces):
    fake = build_cluster(
        *build_agent_manifests(
            "kiro", ["alice@example.com"], create_namespace=True, allowed_namespaces=namespaces
        )
    )
    terminal = fake.build_interactive_terminal("y")
    assert run_agent([fake], "kiro", ["true"], terminal=terminal, new=True) == 0
    assert not fake.written


def test_run_with_the_new_flag_grants_nothing_to_another_agent_with_the_same_name():
    _account, their_identity, _binding = build_agent_manifests(
        "kiro", ["carol@example.com"], namespace="theirs"
    )
    fake = build_cluster(their_identity)
    with pytest.raises(CountersignError, match="Remove --new"):
        run_agent([fake], "kiro", ["true"], terminal=fake.build_interactive_terminal("y"), new=True)
    assert "ClusterRoleBinding" not in [document["kind"] for _, document in fake.written]


def test_unknown_agent_and_agent_without_service_account_are_errors():
    with pytest.raises(CountersignError, match="run --new kiro"):
        run_agent(
            [build_cluster()],
            "kiro",
            ["true"],
            terminal=build_cluster().build_interactive_terminal(),
        )
    with pytest.raises(CountersignError, match="has no ServiceAccount, so no token"):
        build_token_kubeconfig(build_cluster(ASSISTED), "assisted", "1h", "")


def set_up_group_identity(home, *groups):
    """Makes the fake kubectl return ASSISTED as the AgentIdentity.

    The agent's kubeconfig then authenticates as frank, in `developers` and in these groups.
    """
    (home / "identity.json").write_text(json.dumps(ASSISTED))
    whoami = {
        "status": {"userInfo": {"username": "frank@example.com", "groups": ["developers", *groups]}}
    }
    (home / "whoami.json").write_text(json.dumps(whoami))


def test_agent_identified_by_group_reuses_the_kubeconfig_contexts_credentials(home):
    """The agent then has its user's permissions, so Helm works."""
    set_up_group_identity(home, "via-agent")
    status, _, err = wait_for_exit(
        start_plugin(home, "run", "assisted", "--", sys.executable, "-c", COPY)
    )
    assert status == 0, err
    assert "assisted runs as frank@example.com, identified as an agent" in err
    seen = json.loads((home / "seen.json").read_text())
    assert seen["users"] == [{"name": "assisted@shop", "user": CONFIG["users"][0]["user"]}]
    assert "create token" not in (home / "calls").read_text()


def test_run_fails_if_the_users_credentials_lack_the_agent_group(home):
    set_up_group_identity(home)
    status, _, err = wait_for_exit(start_plugin(home, "run", "assisted", "--", "touch", "started"))
    assert status == 1
    assert (
        "authenticates as frank@example.com, which does not match AgentIdentity 'assisted'. That expects Group 'via-agent'"
        in err
    )
    assert "--context NAME" in err
    assert not (home / "started").exists()


def test_agent_group_credentials_are_verified_with_the_agents_environment_variables(home):
    """The check runs without the removed environment variables, because a cloud's credential plugin
    may need one of them.
    """
    set_up_group_identity(home, "via-agent")
    profile = 'test "$AWS_PROFILE" || { echo no profile >&2; exit 1; };'
    (home / "kubectl").write_text(
        KUBECTL.replace('"--kubeconfig="*" auth")', f'"--kubeconfig="*" auth") {profile}')
    )
    status, _, err = wait_for_exit(
        start_plugin(home, "run", "assisted", "--", "true", AWS_PROFILE="agent")
    )
    assert (status, "no profile" in err, "--keep NAME" in err) == (1, True, True)
    assert (
        wait_for_exit(
            start_plugin(
                home, "run", "--keep", "AWS_PROFILE", "assisted", "--", "true", AWS_PROFILE="agent"
            )
        )[0]
        == 0
    )


def test_all_contexts_for_the_same_cluster_get_the_agents_credentials(home):
    """The user chose the context with the agent's credentials, but their Makefile names another
    context.
    """
    set_up_group_identity(home, "via-agent")
    shop = CONFIG["clusters"][0]["cluster"]
    places = {
        "shop": shop,
        "old-name": {**shop, "extensions": [{"name": "minikube"}]},
        "prod": {"server": "https://prod"},
    }
    places["tunnel"] = {**shop, "certificate-authority-data": "another"}
    contexts = {"usual": "shop", "alias": "old-name", "prod": "prod", "tunnel": "tunnel"}
    everything = {
        "clusters": [{"name": name, "cluster": place} for name, place in places.items()],
        "contexts": [
            *CONFIG["contexts"],
            *(
                {"name": name, "context": {"cluster": place, "user": "frank"}}
                for name, place in contexts.items()
            ),
        ],
    }
    assert read_agent_contexts(home, everything) == {
        "mine": "assisted@shop",
        "usual": "assisted@shop",
        "alias": "assisted@shop",
    }


def test_teleport_clusters_are_told_apart_by_the_credential_plugin(home):
    """All clusters behind Teleport share one address.

    Another cluster's context name must not lead the agent to this cluster.
    """
    set_up_group_identity(home, "via-agent")
    chosen = {"mine": "shop", "usual": "shop", "prod": "prod"}
    everything = {
        "clusters": CONFIG["clusters"],
        "contexts": [
            {"name": name, "context": {"cluster": "shop", "user": name}} for name in chosen
        ],
        "users": [
            {"name": name, "user": {"exec": {"args": ["kube", f"--kube-cluster={place}"]}}}
            for name, place in chosen.items()
        ],
    }
    assert read_agent_contexts(home, everything) == {
        "mine": "assisted@shop",
        "usual": "assisted@shop",
    }


def read_agent_contexts(home, kubeconfig):
    """Returns the agent's contexts with their users, given the user's complete kubeconfig."""
    (home / "all.json").write_text(json.dumps(kubeconfig))
    (home / "kubectl").write_text(
        KUBECTL.replace(
            "cat config.json", 'if [ "$3" = --minify ]; then cat config.json; else cat all.json; fi'
        )
    )
    status, _, err = wait_for_exit(
        start_plugin(home, "run", "assisted", "--", sys.executable, "-c", COPY)
    )
    assert status == 0, err
    seen = json.loads((home / "seen.json").read_text())
    assert seen["current-context"] == "mine"
    return {each["name"]: each["context"]["user"] for each in seen["contexts"]}


def test_run_on_several_clusters_keeps_their_context_names(home):
    there = {**CONFIG, "clusters": [{"name": "web", "cluster": {"server": "https://web"}}]}
    there["contexts"] = [{"name": "theirs", "context": {"cluster": "web", "user": "alice"}}]
    (home / "theirs.json").write_text(json.dumps(there))
    named = 'case "$1" in --context=theirs) config=theirs.json; shift ;; --context=*) config=config.json; shift ;; esac\n'
    (home / "kubectl").write_text(
        KUBECTL.replace('case "$1 $2"', f'{named}case "$1 $2"').replace(
            "cat config.json", "cat $config"
        )
    )
    status, _, err = wait_for_exit(
        start_plugin(
            home,
            "run",
            "--context=mine",
            "--context=theirs",
            "kiro",
            "--",
            sys.executable,
            "-c",
            LOOK,
        )
    )
    assert status == 0, err
    seen = json.loads((home / "seen.json").read_text())["config"]
    assert [(each["name"], each["context"]["cluster"]) for each in seen["contexts"]] == [
        ("mine", "shop"),
        ("theirs", "web"),
    ]
    assert seen["current-context"] == "mine"
    assert len({each["user"]["exec"]["args"][-1] for each in seen["users"]}) == 2, (
        "each cluster has a token of its own"
    )
    assert err.count("kiro runs as") == 1


# The error text of `kubectl create token` in version 1.36.
NO_TOKEN = KubectlError(
    "…",
    'error: failed to create token: serviceaccounts "x" is forbidden: User "alice@example.com" cannot create resource "serviceaccounts/token"',
)


def build_forbidden_error(verb, resource):
    return KubectlError(
        "…",
        f'Error from server (Forbidden): it is forbidden: User "alice@example.com" cannot {verb} resource "{resource}"',
    )


@pytest.mark.parametrize("lacks", ["the identity", "a token", "rights to make it"])
def test_user_without_permission_to_run_an_agent_is_told_what_to_ask_for(lacks):
    fake = build_cluster(IDENTITY, token=NO_TOKEN)
    if lacks == "the identity":
        fake.answers["get", "agentidentities.kube-countersign.dev", "kiro"] = build_forbidden_error(
            "get", "agentidentities"
        )
    if lacks == "rights to make it":
        fake.answers["get", "namespaces", "agents"] = build_forbidden_error("get", "namespaces")
    with pytest.raises(
        KubectlError,
        match=r"(?s)cluster administrator.* add agent kiro --sponsor alice@example\.com$",
    ):
        run_agent(
            [fake],
            "kiro",
            ["true"],
            terminal=fake.build_interactive_terminal(),
            new=lacks.startswith("rights"),
        )


def test_token_permission_hint_names_a_preexisting_service_account():
    """`add agent` is not the remedy here, because it would create another ServiceAccount."""
    fake = build_cluster(
        {
            **IDENTITY,
            "spec": {
                "sponsors": ["alice"],
                "subjects": [{"kind": "ServiceAccount", "namespace": "ci", "name": "bot"}],
            },
        }
    )
    fake.answers["create", "token", "bot", "--namespace=ci", "--duration=1h"] = NO_TOKEN
    with pytest.raises(
        KubectlError,
        match=r"(?s)--namespace=ci .*--resource-name=bot\n.*--role=run-bot --user=alice@example\.com",
    ):
        run_agent([fake], "kiro", ["true"], terminal=fake.build_interactive_terminal())


def test_admission_policy_denial_of_a_token_is_shown_unchanged():
    """More RBAC permissions would not let a reviewer run somebody else's agent."""
    said = 'Error from server (Forbidden): serviceaccounts "kiro" is forbidden: ValidatingAdmissionPolicy denied: Reviewers may not get tokens of agents'
    fake = build_cluster(IDENTITY, token=KubectlError("may not get tokens of agents", said))
    with pytest.raises(KubectlError, match="may not get tokens of agents"):
        run_agent([fake], "kiro", ["true"], terminal=fake.build_interactive_terminal())


def test_run_fails_if_the_agents_token_authenticates_as_the_user(home):
    """This happens behind Tailscale's proxy, which authenticates the user whatever token is sent."""
    (home / "whoami.json").write_text('{"status": {"userInfo": {"username": "alice@example.com"}}}')
    for command in (("run", "kiro", "--", "touch", "started"), ("kubeconfig", "kiro")):
        status, out, err = wait_for_exit(start_plugin(home, *command))
        assert (status, out) == (1, "")
        assert "would act as alice@example.com" in err
    assert not (home / "started").exists()
    assert list((home / "tmp").iterdir()) == []


@pytest.mark.parametrize(("name", "warns"), [("tmux", True), ("claude", False)])
def test_run_warns_about_programs_like_tmux_that_may_act_as_the_user(home, name, warns):
    (home / name).write_text("#!/bin/sh\necho started >&2\n")
    (home / name).chmod(0o755)
    _, _, err = wait_for_exit(
        start_plugin(home, "run", "kiro", "--", str(home / name), "new-session")
    )
    before, _, _ = err.partition("started")
    assert ("may act as you" in before, "not as you." in before) == (warns, not warns)


def build_reviewer(name, *usernames):
    return {"kind": "Reviewer", "metadata": {"name": name}, "spec": {"usernames": list(usernames)}}


@pytest.mark.parametrize(
    ("sponsor", "is_told"),
    [
        ("alice@example.com", False),
        ("Alice@Example.com", False),
        ("alice", False),
        ("alice@corp", False),
        ("bob", True),
    ],
)
def test_run_warns_a_user_who_is_not_the_agents_sponsor(sponsor, is_told):
    people = (
        build_reviewer("alice", "alice@example.com", "alice@corp"),
        build_reviewer("bob", "bob@example.com"),
    )
    fake = build_cluster(build_agent_manifests("kiro", [sponsor])[1], *people)
    assert run_agent([fake], "kiro", ["true"], terminal=fake.build_interactive_terminal()) == 0
    assert (f"Its sponsor is {sponsor}, not you" in fake.shown) == is_told
