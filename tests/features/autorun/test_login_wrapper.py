"""Runs the wrapper script around a person's credential plugin in a real shell, with no other
programs available.
"""

import subprocess

import pytest

from countersign.cli.running.agent_kubeconfig import AgentContext
from countersign.features.autorun import login_wrapper
from countersign.features.autorun.paths import SCRIPT, get_autorun_dir
from countersign.features.autorun.plan import AutorunRecord, FileChangePlan
from countersign.features.autorun.tool_detection import detect_coding_tool
from countersign.kube.errors import CountersignError


@pytest.fixture
def log_in(home, monkeypatch):
    monkeypatch.setattr(login_wrapper, "get_plugin_path", lambda: "/bin/echo")
    get_autorun_dir().mkdir(parents=True)
    (get_autorun_dir() / SCRIPT).write_text(login_wrapper.render_wrapper_script("kiro", ["/a $b"]))

    def log_in(variables, old=("/bin/echo", "hers"), script=None):
        source = AgentContext("prod;x", {"cluster": {"server": "https://one"}}, "", {})
        entry = login_wrapper.build_wrapper_kubeconfig_user(
            "sso",
            {"exec": {"command": old[0], "args": list(old[1:])}},
            source,
            script or get_autorun_dir() / SCRIPT,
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
def test_wrapper_script_and_plugin_agree_on_whether_an_agent_is_calling(log_in, variables, tool):
    assert detect_coding_tool(variables) == tool
    assert log_in(variables) == (AGENTS if tool else ("hers", 0))


@pytest.mark.parametrize("with_script", [True, False])
def test_wrapped_credential_plugin_keeps_its_arguments_env_stdin_and_exit_code(log_in, with_script):
    if not with_script:
        (get_autorun_dir() / SCRIPT).unlink()
    old = (
        "/bin/sh",
        "-c",
        'read line; printf "%s|" "$@" "$line" "$script"; exit 7',
        "-",
        "",
        "a 'b' $c *",
    )
    assert log_in({"script": "hers"}, old) == ("|a 'b' $c *|typed|hers|", 7)


def test_wrapper_script_is_found_at_its_mount_path_in_a_container(log_in, tmp_path):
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
def test_unsupported_kubeconfig_users_are_not_wrapped(user, why):
    assert why in login_wrapper.explain_why_user_cannot_be_wrapped(user)


def test_wrapping_fails_if_kuberc_restricts_credential_plugins(home):
    (home / ".kube").mkdir()
    (home / ".kube/kuberc").write_text("credentialPluginPolicy: Allowlist  # not AllowAll\n")
    with pytest.raises(CountersignError, match="Your kuberc restricts"):
        login_wrapper.wrap_exec_plugins(FileChangePlan(), AutorunRecord(), {})


def test_wrapper_script_of_another_version_is_reported(log_in):
    assert not list(
        login_wrapper.find_exec_plugin_wrapper_problems(AutorunRecord(wrapped=["prod"]))
    )
    (get_autorun_dir() / SCRIPT).write_text("is_agent() { false; }")
    assert "another version" in next(
        login_wrapper.find_exec_plugin_wrapper_problems(AutorunRecord(wrapped=["prod"]))
    )
