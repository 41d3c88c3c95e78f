"""A tool is called covered only if nothing in its settings leads to other credentials."""

import json

import pytest

from countersign.cli.kubectl import KubectlError
from countersign.features.autorun import tool_identities
from countersign.features.autorun.dependencies import check_lasting
from countersign.features.autorun.paths import KUBECONFIG, own_folder
from countersign.features.autorun.tools import CLAUDE, CODEX, GEMINI
from countersign.kube.errors import CountersignError
from tests.features.autorun._config_files import planned, said, write

HERS = {"command": "k", "env": {"KUBECONFIG": "/hers"}}


def servers(server):
    return json.dumps({"mcpServers": {"kube": server}})


@pytest.mark.parametrize(
    ("server", "is_covered"),
    [
        (HERS, False),
        ({"command": "k", "env": {"K8S_TOKEN": "t"}}, False),
        ({"command": "k", "args": ["--kubeconfig", "/hers"]}, False),
        ({"command": "sh", "args": ["-c", "KUBECONFIG=/hers k"]}, False),
        ({"command": "nerdctl", "args": ["run", "-v", "~/.kube:/home/k"]}, False),
        ({"url": "http://localhost:8080/mcp"}, False),
        ({"command": "k"}, True),
        ({"command": "k", "env": {"KUBECONFIG": "${KUBECONFIG}"}}, True),
        ({"command": "k", "args": ["--kubeconfig=~/.kube/countersign/kubeconfig"]}, True),
        ({"command": "k", "args": ["--kubeconfig", "OURS"]}, True),
    ],
)
def test_an_mcp_server_with_its_own_credentials(home, server, is_covered):
    write(home / ".claude.json", servers(server).replace("OURS", str(own_folder() / KUBECONFIG)))
    planned(CLAUDE).apply()
    assert ("Claude Code: covered" in said()) is is_covered
    assert ("its MCP server kube" in said()) is not is_covered


@pytest.mark.parametrize(
    ("tool", "file", "written"),
    [
        (CLAUDE, "shop/.mcp.json", servers(HERS)),
        (CLAUDE, "shop/.mcp.json", "{broken"),
        (CLAUDE, "shop/.claude/settings.local.json", json.dumps(HERS)),
        (CLAUDE, ".claude.json", json.dumps({"projects": {"/x": {"mcpServers": {"k": HERS}}}})),
        (CLAUDE, ".claude/plugins/cache/m/p/1/.mcp.json", json.dumps({"kube": HERS})),
        (CODEX, "shop/.codex/config.toml", '[mcp_servers.k]\ncommand = "k"'),
        (CODEX, "shop/.codex/config.toml", 'shell_environment_policy.set.KUBECONFIG = "/hers"'),
        (GEMINI, ".gemini/settings.json", servers(HERS)),
    ],
)
def test_each_place_is_read(home, tool, file, written):
    write(home / ".claude.json", json.dumps({"projects": {str(home / "shop"): {}}}))
    write(CODEX.file(), f'[projects."{home}/shop"]\n')
    planned(tool).apply()
    write(home / file, written)
    assert f"{tool.name}: covered" not in said()
    assert f"~/{file}" in said()


def test_credentials_that_do_not_work_are_not_called_covered(monkeypatch):
    def denied(_):
        raise KubectlError(
            "exec failed", "No login for kiro. Ask the person to log in.\nexec failed"
        )

    planned(CLAUDE).apply()
    monkeypatch.setattr(tool_identities, "try_login", denied)
    assert said().endswith("does not work: No login for kiro. Ask the person to log in.")


def test_gemini_keeps_reading_the_persons_own_variables(home):
    write(home / ".env", "GEMINI_API_KEY=k\n")
    GEMINI.file().parent.mkdir()
    planned(GEMINI).apply()
    assert not GEMINI.file().exists()
    assert "would hide ~/.env" in said()
    write(GEMINI.file(), "GEMINI_API_KEY=k\n")
    planned(GEMINI).apply()
    assert "KUBECONFIG" in GEMINI.file().read_text()
    assert "hide" not in said()


def test_a_file_of_variables_that_came_later_is_reported(home):
    planned(GEMINI).apply()
    write(home / ".env", "GEMINI_API_KEY=k\n")
    assert "hides ~/.env" in said()


def test_what_a_login_needs_must_still_be_there_tomorrow(home, tmp_path):
    plugin, config = f"{home}/.local/bin/kubectl-countersign", f"{home}/.kube/config"
    assert check_lasting(plugin, [config]) == []
    assert "temporary folder" in check_lasting(plugin, [f"{tmp_path}/config"])[0]
    with pytest.raises(CountersignError, match="Install the plugin"):
        check_lasting(f"{home}/.cache/uv/archive-v0/x/bin/kubectl-countersign", [config])
    with pytest.raises(CountersignError, match="--kubeconfig"):
        check_lasting(plugin, [f"{tmp_path}/kubie-configAb12.yaml"])
