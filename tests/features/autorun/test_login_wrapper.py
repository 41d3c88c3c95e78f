"""The script before a person's login, in a real shell without any other program."""

import subprocess

import pytest

from countersign.cli.agent_kubeconfig import Context
from countersign.features.autorun import login_wrapper
from countersign.features.autorun.paths import SCRIPT, own_folder
from countersign.features.autorun.plan import Plan, Record
from countersign.features.autorun.tool_detection import tool_in
from countersign.kube.errors import CountersignError


@pytest.fixture
def log_in(home, monkeypatch):
    monkeypatch.setattr(login_wrapper, "plugin", lambda: "/bin/echo")
    own_folder().mkdir(parents=True)
    (own_folder() / SCRIPT).write_text(login_wrapper.script("kiro", ["/a $b"]))

    def log_in(variables, old=("/bin/echo", "hers"), script=None):
        source = Context("prod;x", {"cluster": {"server": "https://one"}}, "", {})
        entry = login_wrapper.wrapper(
            "sso",
            {"exec": {"command": old[0], "args": list(old[1:])}},
            source,
            script or own_folder() / SCRIPT,
        )
        environment = {"PATH": "", "HOME": str(home), **variables}
        done = subprocess.run(
            ["/bin/sh", *entry["exec"]["args"]],
            env=environment,
            input="typed\n",
            capture_output=True,
            text=True,
            check=False,
        )
        return done.stdout.strip(), done.returncode

    return log_in


AGENTS = ("agent-login kiro --from=/a $b --context=prod;x --server=https://one", 0)


@pytest.mark.parametrize(
    ("variables", "tool"),
    [
        ({}, ""),
        (
            {
                "CLAUDECODE": "1",
                "CURSOR_TRACE_ID": "1",
                "TERM_PROGRAM": "kiro",
                "AGENT": "jenkins-3",
            },
            "",
        ),
        (
            {
                "CURSOR_AGENT": "",
                "AI_AGENT": "0",
                "CODEX_CI": "false",
                "AWS_EXECUTION_ENV": "CloudShell",
            },
            "",
        ),
        ({"CURSOR_AGENT": "1", "COUNTERSIGN_PERSON": "1"}, ""),
        ({"CLAUDE_CODE_ENTRYPOINT": "cli", "AI_AGENT": "claude-code"}, "Claude Code"),
        ({"KIRO_AGENT_PATH": "/a b/*"}, "Kiro"),
        ({"CURSOR_EXTENSION_HOST_ROLE": "agent-exec"}, "Cursor"),
        ({"AWS_EXECUTION_ENV": "CloudShell AmazonQ-For-CLI Version/1"}, "Amazon Q"),
        ({"AI_AGENT": "new@1"}, "an AI tool"),
    ],
)
def test_the_script_and_the_plugin_agree_on_who_types(log_in, variables, tool):
    assert tool_in(variables) == tool
    assert log_in(variables) == (AGENTS if tool else ("hers", 0))


@pytest.mark.parametrize("with_script", [True, False])
def test_the_old_login_keeps_arguments_variables_input_and_status(log_in, with_script):
    if not with_script:
        (own_folder() / SCRIPT).unlink()
    old = (
        "/bin/sh",
        "-c",
        'read line; printf "%s|" "$@" "$line" "$script"; exit 7',
        "-",
        "",
        "a 'b' $c *",
    )
    assert log_in({"script": "hers"}, old) == ("|a 'b' $c *|typed|hers|", 7)


def test_the_script_is_found_where_a_container_mounts_it(log_in, tmp_path):
    assert log_in({"CURSOR_AGENT": "1"}, script=tmp_path / "on the host") == AGENTS


@pytest.mark.parametrize(
    ("user", "why"),
    [
        ({"token": "t"}, "certificate or token"),
        ({"exec": {"command": "aws"}, "tokenFile": "t"}, "certificate or token"),
        ({"exec": {"command": "aws"}, "as-groups": ["admins"]}, "impersonates"),
        ({"exec": {"command": "./login"}}, "relative path"),
        ({"exec": {"command": "aws", "interactiveMode": "Always"}}, "terminal"),
    ],
)
def test_logins_that_are_left_alone(user, why):
    assert why in login_wrapper.obstacle(user)


def test_a_kuberc_that_limits_login_programs(home):
    (home / ".kube").mkdir()
    (home / ".kube/kuberc").write_text("credentialPluginPolicy: Allowlist  # not AllowAll\n")
    with pytest.raises(CountersignError, match="Your kuberc restricts"):
        login_wrapper.wrap(Plan(), Record(), {})


def test_a_script_of_another_version_is_named(log_in):
    assert not list(login_wrapper.faults(Record(wrapped=["prod"])))
    (own_folder() / SCRIPT).write_text("is_agent() { false; }")
    assert "another version" in next(login_wrapper.faults(Record(wrapped=["prod"])))
