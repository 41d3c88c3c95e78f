"""Describes the supported coding tools.

For each tool, it says where the settings are stored, which values `autorun` must set, and when
those are not enough.
"""

import os
import shutil
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path
from shlex import quote
from typing import Final

from countersign.features.autorun.json_text import is_strict_json
from countersign.features.autorun.paths import (
    AUTORUN_HOME_DIR,
    EXPORTS,
    KUBECONFIG,
    abbreviate_home_path,
    is_agent_kubeconfig,
)
from countersign.features.autorun.plan import read_file_if_exists
from countersign.features.autorun.settings import ToolSettings
from countersign.kube.document import get_mapping

type Values = dict[tuple[str, ...], str]
_KUBECONFIG_VARIABLES: Final = ("KUBECONFIG", "KUBE_CONFIG_PATH")
"""Terraform's providers read only KUBE_CONFIG_PATH."""
_ENV_FILE: Final = ("env", "CLAUDE_ENV_FILE")
_POLICY: Final = "shell_environment_policy"


@dataclass(frozen=True, slots=True)
class CodingTool:
    """A coding tool whose settings can set environment variables for the commands it starts."""

    name: str
    program: str
    file: Callable[[], Path]
    section: tuple[str, ...]
    """The key path of the environment variables in the tool's settings."""
    gap: Callable[[ToolSettings], str]
    """Describes when commands still use the user's credentials despite the variables.

    It returns "" if no such case is known.
    """
    extra_values: Callable[[ToolSettings, Path], Values] = lambda _settings, _folder: {}
    managed: Mapping[str, Path] = field(default_factory=dict)
    """The path of the company-managed settings, by `sys.platform`."""
    hides: Callable[[Path], Path | None] = lambda _file: None
    """Returns the user's file that the tool stops reading once its settings file exists."""

    def is_installed(self) -> bool:
        return self.file().parent.is_dir() or bool(shutil.which(self.program))

    def build_required_settings_values(self, settings: ToolSettings, folder: Path) -> Values:
        """Return the settings that make the tool use the agent's files in `folder`."""
        return _build_kubeconfig_settings(self.section, folder) | self.extra_values(
            settings, folder
        )

    def list_settings_files(self) -> list[Path]:
        """Return the tool's settings files, highest precedence first."""
        company = self.managed.get(sys.platform)
        # A company may have put Countersign's settings into any of these files.
        if company and company.parent.suffix == ".d":
            return [
                *sorted(company.parent.glob("*.json"), reverse=True),
                company.parent.with_suffix(".json"),
                self.file(),
            ]
        return [company, self.file()] if company else [self.file()]


def render_exports_script(folder: Path) -> str:
    """Return the shell script that Claude Code sources before each command."""
    return "".join(
        f"export {name}={quote(str(folder / KUBECONFIG))}\n" for name in _KUBECONFIG_VARIABLES
    )


def _build_kubeconfig_settings(settings_section: tuple[str, ...], folder: Path) -> Values:
    return {(*settings_section, name): str(folder / KUBECONFIG) for name in _KUBECONFIG_VARIABLES}


def _resolve_config_dir(variable: str, default_dir: str) -> Path:
    return Path(os.environ.get(variable) or Path.home() / default_dir).expanduser().absolute()


def _get_claude_env_file(settings: ToolSettings) -> Path:
    return Path(str(settings.get(_ENV_FILE) or os.environ.get(_ENV_FILE[1]) or ""))


def _is_autorun_env_file(env_file: Path) -> bool:
    return is_agent_kubeconfig(str(env_file.parent / KUBECONFIG))


def _build_extra_claude_settings(settings: ToolSettings, folder: Path) -> Values:
    """Returns the setting for CLAUDE_ENV_FILE, unless the user has set their own file.

    An `export KUBECONFIG` in the shell profile overrides `env`, and that file overrides the
    profile.
    """
    named = _get_claude_env_file(settings)
    return (
        {}
        if named.name and not _is_autorun_env_file(named) and settings.file == CLAUDE.file()
        else {_ENV_FILE: str(folder / EXPORTS)}
    )


def _explain_when_claude_skips_agent_kubeconfig(settings: ToolSettings) -> str:
    if not is_strict_json(settings.text):
        return f"it ignores {abbreviate_home_path(settings.file)} while that file contains a comment or a trailing comma"
    named = _get_claude_env_file(settings)
    if _is_autorun_env_file(named) or (
        named.is_file() and f"{AUTORUN_HOME_DIR}/{EXPORTS}" in (read_file_if_exists(named) or "")
    ):
        return ""
    return "a KUBECONFIG in your shell's profile takes precedence, because CLAUDE_ENV_FILE is not Countersign's"


def _list_codex_mcp_servers(settings: ToolSettings) -> list[str]:
    """Returns the MCP servers that Codex starts itself.

    They inherit neither its environment nor that of its commands.
    """
    return [
        name
        for name in get_mapping(settings.get(()), "mcp_servers")
        if settings.get(("mcp_servers", name, "command"))
    ]


def _build_extra_codex_settings(settings: ToolSettings, folder: Path) -> Values:
    return {
        keys: value
        for name in _list_codex_mcp_servers(settings)
        for keys, value in _build_kubeconfig_settings(("mcp_servers", name, "env"), folder).items()
    }


def _explain_when_codex_skips_agent_kubeconfig(settings: ToolSettings) -> str:
    only = settings.get((_POLICY, "include_only"))
    if only and not all(
        any(fnmatchcase(name, str(pattern).upper()) for pattern in only)
        for name in _KUBECONFIG_VARIABLES
    ):
        return f'include_only in {abbreviate_home_path(settings.file)} lacks "KUBE*"'
    return ""


def _find_shadowed_gemini_env(file: Path) -> Path | None:
    """Returns the .env file that `autorun`'s file would shadow, or None.

    Gemini CLI loads only the first one that it finds.
    """
    other = file.parent.parent / ".env"
    return other if other.is_file() else None


CLAUDE: Final[CodingTool] = CodingTool(
    "Claude Code",
    "claude",
    lambda: _resolve_config_dir("CLAUDE_CONFIG_DIR", ".claude") / "settings.json",
    ("env",),
    _explain_when_claude_skips_agent_kubeconfig,
    _build_extra_claude_settings,
    {
        "linux": Path("/etc/claude-code/managed-settings.d/countersign.json"),
        "darwin": Path(
            "/Library/Application Support/ClaudeCode/managed-settings.d/countersign.json"
        ),
    },
)
CODEX: Final = CodingTool(
    "Codex",
    "codex",
    lambda: _resolve_config_dir("CODEX_HOME", ".codex") / "config.toml",
    (_POLICY, "set"),
    _explain_when_codex_skips_agent_kubeconfig,
    _build_extra_codex_settings,
    dict.fromkeys(("linux", "darwin"), Path("/etc/codex/managed_config.toml")),
)
GEMINI: Final = CodingTool(
    "Gemini CLI",
    "gemini",
    lambda: _resolve_config_dir("GEMINI_CLI_HOME", "") / ".gemini/.env",
    (),
    lambda _settings: (
        "it uses your credentials where your shell sets KUBECONFIG, in folders that you have not trusted, and in or below projects with their own .env"
    ),
    hides=_find_shadowed_gemini_env,
)
TOOLS: Final = (CLAUDE, CODEX, GEMINI)

_OTHER_TOOL_DIRS: Final = {
    "Kiro": ".kiro",
    "Cursor": ".cursor",
    "GitHub Copilot": ".copilot .vscode/extensions/github.copilot*",
    "Amazon Q": ".aws/amazonq",
    "Amp": ".config/amp",
    "Augment": ".augment",
    "Cline": ".cline",
    "Crush": ".config/crush",
    "Goose": ".config/goose",
    "OpenCode": ".config/opencode",
    "Qwen Code": ".qwen",
}


def list_other_installed_tools() -> list[str]:
    """Returns the installed coding tools that have no suitable setting.

    Only their environment variables show that one of them has started a command.
    """
    return [
        name
        for name, folders in _OTHER_TOOL_DIRS.items()
        if any(any(Path.home().glob(each)) for each in folders.split())
    ]
