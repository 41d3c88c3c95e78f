"""A coding tool is reported as covered only if nothing in its settings points to other credentials."""

import json

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.autorun import tool_identities
from countersign.features.autorun.dependencies import check_files_are_not_temporary
from countersign.features.autorun.paths import KUBECONFIG, get_autorun_dir
from countersign.features.autorun.tools import CLAUDE, CODEX, GEMINI
from countersign.kube.errors import CountersignError
from tests.features.autorun._config_files import get_coverage_report, plan_autorun, write_file

SERVER_WITH_USER_KUBECONFIG = {"command": "k", "env": {"KUBECONFIG": "/hers"}}


def build_mcp_settings(server):
    return json.dumps({"mcpServers": {"kube": server}})


@pytest.mark.parametrize(
    ("server", "is_covered"),
    [
        (SERVER_WITH_USER_KUBECONFIG, False),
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
def test_coding_tool_is_reported_as_unprotected_if_an_mcp_server_has_its_own_credentials(
    home, server, is_covered
):
    write_file(
        home / ".claude.json",
        build_mcp_settings(server).replace("OURS", str(get_autorun_dir() / KUBECONFIG)),
    )
    plan_autorun(CLAUDE).apply_changes()
    assert ("Claude Code: covered" in get_coverage_report()) is is_covered
    assert ("its MCP server kube" in get_coverage_report()) is not is_covered


@pytest.mark.parametrize(
    ("tool", "file", "written"),
    [
        (CLAUDE, "shop/.mcp.json", build_mcp_settings(SERVER_WITH_USER_KUBECONFIG)),
        (CLAUDE, "shop/.mcp.json", "{broken"),
        (CLAUDE, "shop/.claude/settings.local.json", json.dumps(SERVER_WITH_USER_KUBECONFIG)),
        (
            CLAUDE,
            ".claude.json",
            json.dumps({"projects": {"/x": {"mcpServers": {"k": SERVER_WITH_USER_KUBECONFIG}}}}),
        ),
        (
            CLAUDE,
            ".claude/plugins/cache/m/p/1/.mcp.json",
            json.dumps({"kube": SERVER_WITH_USER_KUBECONFIG}),
        ),
        (CODEX, "shop/.codex/config.toml", '[mcp_servers.k]\ncommand = "k"'),
        (CODEX, "shop/.codex/config.toml", 'shell_environment_policy.set.KUBECONFIG = "/hers"'),
        (GEMINI, ".gemini/settings.json", build_mcp_settings(SERVER_WITH_USER_KUBECONFIG)),
    ],
)
def test_credential_override_is_found_in_every_settings_file(home, tool, file, written):
    write_file(home / ".claude.json", json.dumps({"projects": {str(home / "shop"): {}}}))
    write_file(CODEX.file(), f'[projects."{home}/shop"]\n')
    plan_autorun(tool).apply_changes()
    write_file(home / file, written)
    assert f"{tool.name}: covered" not in get_coverage_report()
    assert f"~/{file}" in get_coverage_report()


def test_coding_tool_is_not_reported_as_protected_if_its_agent_credentials_fail(monkeypatch):
    def raise_credential_error(_):
        raise KubectlError(
            "exec failed", "No login for kiro. Ask the person to log in.\nexec failed"
        )

    plan_autorun(CLAUDE).apply_changes()
    monkeypatch.setattr(tool_identities, "probe_kubeconfig_username", raise_credential_error)
    assert get_coverage_report().endswith(
        "does not work: No login for kiro. Ask the person to log in."
    )


def test_autorun_does_not_shadow_the_users_env_file_for_gemini(home):
    write_file(home / ".env", "GEMINI_API_KEY=k\n")
    GEMINI.file().parent.mkdir()
    plan_autorun(GEMINI).apply_changes()
    assert not GEMINI.file().exists()
    assert "would hide ~/.env" in get_coverage_report()
    write_file(GEMINI.file(), "GEMINI_API_KEY=k\n")
    plan_autorun(GEMINI).apply_changes()
    assert "KUBECONFIG" in GEMINI.file().read_text()
    assert "hide" not in get_coverage_report()


def test_users_env_file_created_later_is_reported_if_autoruns_env_file_shadows_it(home):
    plan_autorun(GEMINI).apply_changes()
    write_file(home / ".env", "GEMINI_API_KEY=k\n")
    assert "hides ~/.env" in get_coverage_report()


def test_autorun_detects_a_plugin_or_kubeconfig_in_a_temporary_location(home, tmp_path):
    plugin, config = f"{home}/.local/bin/kubectl-countersign", f"{home}/.kube/config"
    assert check_files_are_not_temporary(plugin, [config]) == []
    assert "temporary folder" in check_files_are_not_temporary(plugin, [f"{tmp_path}/config"])[0]
    with pytest.raises(CountersignError, match="Install the plugin"):
        check_files_are_not_temporary(
            f"{home}/.cache/uv/archive-v0/x/bin/kubectl-countersign", [config]
        )
    with pytest.raises(CountersignError, match="--kubeconfig"):
        check_files_are_not_temporary(plugin, [f"{tmp_path}/kubie-configAb12.yaml"])


@pytest.mark.parametrize(
    ("server", "is_covered"),
    [
        ({"command": "npx", "args": ["deploy"], "env": {"ARGOCD_API_TOKEN": "t"}}, False),
        ({"command": "npx", "args": ["argocd-mcp@latest", "stdio"]}, False),
        ({"command": "node", "args": ["/opt/mcp-for-argocd/index.js"]}, False),
        ({"command": "sh", "args": ["-c", "ARGOCD_AUTH_TOKEN=t serve"]}, False),
        ({"url": "https://example.com/mcp", "headers": {"x-argocd-api-token": "t"}}, False),
        ({"command": "files", "args": ["/src/argocd-apps"]}, True),
    ],
)
def test_coding_tool_is_not_covered_beside_an_mcp_server_for_argo_cd(home, server, is_covered):
    write_file(home / ".claude.json", json.dumps({"mcpServers": {"deploy": server}}))
    plan_autorun(CLAUDE).apply_changes()
    assert ("Claude Code: covered" in get_coverage_report()) is is_covered


@pytest.mark.parametrize("tool", [CLAUDE, CODEX, GEMINI])
def test_coding_tool_is_not_covered_if_it_inherits_an_argo_cd_token(monkeypatch, tool):
    plan_autorun(tool).apply_changes()
    monkeypatch.setenv("ARGOCD_AUTH_TOKEN", "t")
    assert "it inherits ARGOCD_AUTH_TOKEN from your shell" in get_coverage_report()


def test_coding_tool_is_not_covered_if_its_own_settings_have_an_argo_cd_token():
    write_file(CLAUDE.file(), json.dumps({"env": {"ARGOCD_AUTH_TOKEN": "t"}}))
    plan_autorun(CLAUDE).apply_changes()
    assert "settings.json sets ARGOCD_AUTH_TOKEN" in get_coverage_report()
