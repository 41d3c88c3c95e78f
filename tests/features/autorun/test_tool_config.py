"""The tools' settings through `autorun` and `--off`, and what `doctor` says of them."""

import json
import sys
import tomllib
from dataclasses import replace

import pytest

from countersign.__main__ import main
from countersign.features.autorun import tool_identities as coverage
from countersign.features.autorun.paths import KUBECONFIG, RECORD, own_folder
from countersign.features.autorun.tools import CLAUDE, CODEX, GEMINI, TOOLS
from countersign.kube.errors import CountersignError
from tests.features.autorun._config_files import planned, said, write

OFF = ["autorun", "--off", "--yes"]
HERS = '{"env": {"KUBECONFIG": "/hers", "API_KEY": "secret"}}'


def test_a_linked_file_keeps_link_and_mode_and_comes_back_byte_for_byte(home):
    write(home / "dotfiles/claude", HERS)
    (home / "dotfiles/claude").chmod(0o640)
    (home / ".claude").mkdir()
    CLAUDE.file().symlink_to(home / "dotfiles/claude")
    plan = planned(*TOOLS)
    assert "- env.KUBECONFIG = /hers" in plan.changes()[CLAUDE.file()]
    assert "secret" not in str(plan.changes())
    plan.apply()
    assert json.loads((home / "dotfiles/claude").read_text())["env"]["KUBE_CONFIG_PATH"] == str(
        own_folder() / KUBECONFIG
    )
    assert [
        file.stat().st_mode & 0o777 for file in (CLAUDE.file(), own_folder(), own_folder() / RECORD)
    ] == [0o640, 0o700, 0o600]
    assert main(OFF) == 0
    assert CLAUDE.file().read_text() == HERS
    assert not any(each.exists() for each in (CODEX.file(), GEMINI.file(), own_folder()))


def test_off_keeps_what_was_changed_since_also_in_another_folder(home, monkeypatch):
    monkeypatch.setenv("CLAUDE_CONFIG_DIR", str(home / "work"))
    file = home / "work/settings.json"
    write(file, HERS)
    planned(CLAUDE).apply()
    write(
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
        "env": json.loads(HERS)["env"] | {"KUBE_CONFIG_PATH": "/own"},
    }


def test_off_needs_no_record(capsys):
    planned(*TOOLS).apply()
    write(own_folder() / RECORD, "[")
    assert main(OFF) == 1
    assert "Delete it" in capsys.readouterr().err
    (own_folder() / RECORD).unlink()
    assert main(OFF) == 0
    assert ["".join(tool.file().read_text().split()) for tool in TOOLS] == ["{}", "", ""]


@pytest.mark.parametrize(
    ("file", "why"), [(".codex", "cannot be written"), (".codex/config.toml", "has just changed")]
)
def test_all_files_are_written_or_none(home, file, why):
    write(CLAUDE.file(), HERS)
    plan = planned(CLAUDE, CODEX)
    write(home / file, "# new")
    with pytest.raises(CountersignError, match=why):
        plan.apply()
    assert (CLAUDE.file().read_text(), list(own_folder().iterdir())) == (HERS, [])


def test_codex_needs_it_for_each_mcp_server_that_it_starts():
    write(CODEX.file(), '[mcp_servers.kube]\ncommand = "k"\n[mcp_servers.web]\nurl = "u"\n')
    planned(CODEX).apply()
    servers = tomllib.loads(CODEX.file().read_text())["mcp_servers"]
    assert (servers["kube"]["env"]["KUBECONFIG"], servers["web"]) == (
        str(own_folder() / KUBECONFIG),
        {"url": "u"},
    )
    assert "Codex: covered" in said()
    write(CODEX.file(), CODEX.file().read_text() + '[mcp_servers.later]\ncommand = "k"\n')
    assert "its MCP server later uses your credentials" in said()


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
def test_only_what_holds_is_called_covered(tool, text, told):
    assert said() == ""
    write(tool.file(), text)
    assert f"{tool.name}: not covered" in said()
    assert not coverage.overrules_run(tool.program)
    planned(tool).apply()
    assert told in said()
    assert coverage.overrules_run(f"/bin/{tool.program}") is (tool is not GEMINI)
    (own_folder() / KUBECONFIG).unlink()
    assert "cannot authenticate" in said()


@pytest.mark.parametrize("file", ["managed.d/ours.json", "managed.json"])
def test_a_companys_settings_count_first(tmp_path, monkeypatch, file):
    company = tmp_path / "company"
    monkeypatch.setattr(
        coverage,
        "TOOLS",
        [replace(CLAUDE, managed={sys.platform: tmp_path / "managed.d/countersign.json"})],
    )
    write(CLAUDE.file(), HERS)
    write(company / KUBECONFIG, "{}")
    write(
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
    assert "Claude Code: covered" in said()


@pytest.mark.parametrize("variable", ["CURSOR_AGENT", "KUBECONFIG"])
def test_a_tool_does_not_switch_it_off_and_reads_no_way_out(monkeypatch, capsys, variable):
    planned(CLAUDE).apply()
    monkeypatch.setenv(variable, str(own_folder() / KUBECONFIG))
    assert main(OFF) == 1
    told = capsys.readouterr().err
    assert "Only a person may change autorun" in told
    assert not any(word in told for word in (variable, "COUNTERSIGN_PERSON"))
    assert CLAUDE.file().exists()


def test_a_persons_own_file_of_variables_stays_and_may_read_ours(home, monkeypatch):
    write(home / "variables", ". ~/.kube/countersign/exports.sh\n")
    monkeypatch.setenv("CLAUDE_ENV_FILE", str(home / "variables"))
    planned(CLAUDE).apply()
    assert "CLAUDE_ENV_FILE" not in CLAUDE.file().read_text()
    assert "Claude Code: covered" in said()


def test_without_a_tool_there_is_nothing_to_set(capsys):
    assert main(["autorun", "kiro"]) == 1
    assert "No supported coding tool was found" in capsys.readouterr().err


@pytest.mark.parametrize(
    "words", ["", "--managed", "kiro --off --new", "kiro --managed --wrap-login", "kiro --as bob"]
)
def test_unusable_lines(words):
    with pytest.raises(SystemExit, match="2"):
        main(["autorun", *words.split()])
