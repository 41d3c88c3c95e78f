"""How `autorun` and `autorun --off` change the coding tools' settings, and what `doctor` reports
about them.
"""

import json
import sys
import tomllib
from dataclasses import replace

import pytest

from countersign.__main__ import main
from countersign.features.autorun import tool_identities as coverage
from countersign.features.autorun.paths import KUBECONFIG, RECORD, get_autorun_dir
from countersign.features.autorun.tools import CLAUDE, CODEX, GEMINI, TOOLS
from countersign.kube.errors import CountersignError
from tests.features.autorun._config_files import get_coverage_report, plan_autorun, write_file

OFF = ["autorun", "--off", "--yes"]
USER_SETTINGS = '{"env": {"KUBECONFIG": "/hers", "API_KEY": "secret"}}'


def test_symlinked_settings_keep_link_and_mode_and_are_restored_exactly(home):
    write_file(home / "dotfiles/claude", USER_SETTINGS)
    (home / "dotfiles/claude").chmod(0o640)
    (home / ".claude").mkdir()
    CLAUDE.file().symlink_to(home / "dotfiles/claude")
    plan = plan_autorun(*TOOLS)
    assert "- env.KUBECONFIG = /hers" in plan.list_changes()[CLAUDE.file()]
    assert "secret" not in str(plan.list_changes())
    plan.apply_changes()
    assert json.loads((home / "dotfiles/claude").read_text())["env"]["KUBE_CONFIG_PATH"] == str(
        get_autorun_dir() / KUBECONFIG
    )
    assert [
        file.stat().st_mode & 0o777
        for file in (CLAUDE.file(), get_autorun_dir(), get_autorun_dir() / RECORD)
    ] == [0o640, 0o700, 0o600]
    assert main(OFF) == 0
    assert CLAUDE.file().read_text() == USER_SETTINGS
    assert not any(each.exists() for each in (CODEX.file(), GEMINI.file(), get_autorun_dir()))


def test_autorun_off_keeps_later_edits_even_in_a_custom_config_folder(home, monkeypatch):
    monkeypatch.setenv("CLAUDE_CONFIG_DIR", str(home / "work"))
    file = home / "work/settings.json"
    write_file(file, USER_SETTINGS)
    plan_autorun(CLAUDE).apply_changes()
    write_file(
        file,
        json.dumps(
            {
                "model": "new",
                "env": json.loads(file.read_text())["env"] | {"KUBE_CONFIG_PATH": "/own"},
            }
        ),
    )
    monkeypatch.delenv("CLAUDE_CONFIG_DIR")
    assert main(OFF) == 0
    assert json.loads(file.read_text()) == {
        "model": "new",
        "env": json.loads(USER_SETTINGS)["env"] | {"KUBE_CONFIG_PATH": "/own"},
    }


def test_autorun_off_works_without_the_file_that_records_its_earlier_changes(capsys):
    plan_autorun(*TOOLS).apply_changes()
    write_file(get_autorun_dir() / RECORD, "[")
    assert main(OFF) == 1
    assert "Delete it" in capsys.readouterr().err
    (get_autorun_dir() / RECORD).unlink()
    assert main(OFF) == 0
    assert ["".join(tool.file().read_text().split()) for tool in TOOLS] == ["{}", "", ""]


@pytest.mark.parametrize(
    ("file", "why"), [(".codex", "cannot be written"), (".codex/config.toml", "has just changed")]
)
def test_autorun_writes_all_settings_files_or_none(home, file, why):
    write_file(CLAUDE.file(), USER_SETTINGS)
    plan = plan_autorun(CLAUDE, CODEX)
    write_file(home / file, "# new")
    with pytest.raises(CountersignError, match=why):
        plan.apply_changes()
    assert (CLAUDE.file().read_text(), list(get_autorun_dir().iterdir())) == (USER_SETTINGS, [])


def test_codex_gets_the_kubeconfig_for_each_mcp_server_that_it_starts():
    write_file(CODEX.file(), '[mcp_servers.kube]\ncommand = "k"\n[mcp_servers.web]\nurl = "u"\n')
    plan_autorun(CODEX).apply_changes()
    servers = tomllib.loads(CODEX.file().read_text())["mcp_servers"]
    assert (servers["kube"]["env"]["KUBECONFIG"], servers["web"]) == (
        str(get_autorun_dir() / KUBECONFIG),
        {"url": "u"},
    )
    assert "Codex: covered" in get_coverage_report()
    write_file(CODEX.file(), CODEX.file().read_text() + '[mcp_servers.later]\ncommand = "k"\n')
    assert "its MCP server later uses your credentials" in get_coverage_report()


@pytest.mark.parametrize(
    ("tool", "text", "told"),
    [
        (CLAUDE, "", "Claude Code: covered"),
        (CLAUDE, "{} // mine", "it ignores ~/.claude/settings.json"),
        (CLAUDE, '{"env": {"CLAUDE_ENV_FILE": "/hers"}}', "your shell's profile takes precedence"),
        (CODEX, 'shell_environment_policy.include_only = ["PATH"]', 'lacks "KUBE*"'),
        (CODEX, 'shell_environment_policy.include_only = ["kube*"]', "Codex: covered"),
        (GEMINI, "", "projects with their own .env"),
    ],
)
def test_coding_tool_is_reported_as_protected_only_if_its_settings_take_effect(tool, text, told):
    assert get_coverage_report() == ""
    write_file(tool.file(), text)
    assert f"{tool.name}: not covered" in get_coverage_report()
    assert not coverage.tool_overrides_agent_kubeconfig(tool.program)
    plan_autorun(tool).apply_changes()
    assert told in get_coverage_report()
    assert coverage.tool_overrides_agent_kubeconfig(f"/bin/{tool.program}") is (tool is not GEMINI)
    (get_autorun_dir() / KUBECONFIG).unlink()
    assert "cannot authenticate" in get_coverage_report()


@pytest.mark.parametrize("file", ["managed.d/ours.json", "managed.json"])
def test_company_managed_settings_take_precedence(tmp_path, monkeypatch, file):
    company = tmp_path / "company"
    monkeypatch.setattr(
        coverage,
        "TOOLS",
        [replace(CLAUDE, managed={sys.platform: tmp_path / "managed.d/countersign.json"})],
    )
    write_file(CLAUDE.file(), USER_SETTINGS)
    write_file(company / KUBECONFIG, "{}")
    write_file(
        tmp_path / file,
        json.dumps(
            {
                "env": {
                    "KUBECONFIG": f"{company}/kubeconfig",
                    "CLAUDE_ENV_FILE": f"{company}/exports.sh",
                }
            }
        ),
    )
    assert "Claude Code: covered" in get_coverage_report()


@pytest.mark.parametrize("variable", ["CURSOR_AGENT", "KUBECONFIG"])
def test_coding_tool_cannot_run_autorun_off_and_is_shown_no_workaround(
    monkeypatch, capsys, variable
):
    plan_autorun(CLAUDE).apply_changes()
    monkeypatch.setenv(variable, str(get_autorun_dir() / KUBECONFIG))
    assert main(OFF) == 1
    told = capsys.readouterr().err
    assert "Only a person may change autorun" in told
    assert not any(word in told for word in (variable, "COUNTERSIGN_PERSON"))
    assert CLAUDE.file().exists()


def test_users_own_claude_env_file_is_kept_and_may_source_autoruns_env_file(home, monkeypatch):
    write_file(home / "variables", ". ~/.kube/countersign/exports.sh\n")
    monkeypatch.setenv("CLAUDE_ENV_FILE", str(home / "variables"))
    plan_autorun(CLAUDE).apply_changes()
    assert "CLAUDE_ENV_FILE" not in CLAUDE.file().read_text()
    assert "Claude Code: covered" in get_coverage_report()


def test_autorun_fails_when_no_coding_tool_is_installed(capsys):
    assert main(["autorun", "kiro"]) == 1
    assert "No supported coding tool was found" in capsys.readouterr().err


@pytest.mark.parametrize(
    "words", ["", "--managed", "kiro --off --new", "kiro --managed --wrap-login", "kiro --as bob"]
)
def test_invalid_autorun_arguments_exit_with_a_usage_error(words):
    with pytest.raises(SystemExit, match="2"):
        main(["autorun", *words.split()])
