"""The coding tools: where each keeps its settings, what has to stand there, and when that is not
enough.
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

from countersign.features.autorun.json_text import is_plain
from countersign.features.autorun.paths import EXPORTS, IN_HOME, KUBECONFIG, is_agents, short
from countersign.features.autorun.plan import content
from countersign.features.autorun.settings import Settings
from countersign.kube.document import mapping

Values = dict[tuple[str, ...], str]
_VARIABLES: Final = ("KUBECONFIG", "KUBE_CONFIG_PATH")
"""Terraform's providers read only the second."""
_ENV_FILE: Final = ("env", "CLAUDE_ENV_FILE")
_POLICY: Final = "shell_environment_policy"


@dataclass(frozen=True, slots=True)
class Tool:
    """A tool whose settings give variables to the commands that it starts."""

    name: str
    program: str
    file: Callable[[], Path]
    section: tuple[str, ...]
    """Where the variables stand in its settings."""
    gap: Callable[[Settings], str]
    """When commands get the person's login in spite of the variables; "" if we know of no such
    case.
    """
    more: Callable[[Settings, Path], Values] = lambda _settings, _folder: {}
    managed: Mapping[str, Path] = field(default_factory=dict)
    """A company's settings, by `sys.platform`."""
    hides: Callable[[Path], Path | None] = lambda _file: None
    """The person's file that the tool no longer reads once its settings file exists."""

    def is_here(self) -> bool:
        return self.file().parent.is_dir() or bool(shutil.which(self.program))

    def wanted(self, settings: Settings, folder: Path) -> Values:
        """What makes the tool use the agent's files in `folder`."""
        return _naming(self.section, folder) | self.more(settings, folder)

    def files(self) -> list[Path]:
        """Its settings, those that count most first."""
        company = self.managed.get(sys.platform)
        # A company may have put our lines into any of these.
        if company and company.parent.suffix == ".d":
            return [
                *sorted(company.parent.glob("*.json"), reverse=True),
                company.parent.with_suffix(".json"),
                self.file(),
            ]
        return [company, self.file()] if company else [self.file()]


def exports(folder: Path) -> str:
    """The file that Claude Code reads before each command."""
    return "".join(f"export {name}={quote(str(folder / KUBECONFIG))}\n" for name in _VARIABLES)


def _naming(section: tuple[str, ...], folder: Path) -> Values:
    return {(*section, name): str(folder / KUBECONFIG) for name in _VARIABLES}


def _folder(variable: str, usual: str) -> Path:
    return Path(os.environ.get(variable) or Path.home() / usual).expanduser().absolute()


def _env_file(settings: Settings) -> Path:
    return Path(str(settings.get(_ENV_FILE) or os.environ.get(_ENV_FILE[1]) or ""))


def _is_ours(env_file: Path) -> bool:
    return is_agents(str(env_file.parent / KUBECONFIG))


def _claude_more(settings: Settings, folder: Path) -> Values:
    """An `export KUBECONFIG` in the shell's profile wins over `env`, and this file wins over the
    profile. A person's own file stays.
    """
    named = _env_file(settings)
    return (
        {}
        if named.name and not _is_ours(named) and settings.file == CLAUDE.file()
        else {_ENV_FILE: str(folder / EXPORTS)}
    )


def _claude_gap(settings: Settings) -> str:
    if not is_plain(settings.text):
        return f"it ignores {short(settings.file)} while that file contains a comment or a trailing comma"
    named = _env_file(settings)
    if _is_ours(named) or (named.is_file() and f"{IN_HOME}/{EXPORTS}" in (content(named) or "")):
        return ""
    return "a KUBECONFIG in your shell's profile takes precedence, because CLAUDE_ENV_FILE is not Countersign's"


def _mcp_servers(settings: Settings) -> list[str]:
    """Those that Codex starts itself. They get neither its environment nor that of its commands."""
    return [
        name
        for name in mapping(settings.get(()), "mcp_servers")
        if settings.get(("mcp_servers", name, "command"))
    ]


def _codex_more(settings: Settings, folder: Path) -> Values:
    return {
        keys: value
        for name in _mcp_servers(settings)
        for keys, value in _naming(("mcp_servers", name, "env"), folder).items()
    }


def _codex_gap(settings: Settings) -> str:
    only = settings.get((_POLICY, "include_only"))
    if only and not all(
        any(fnmatchcase(name, str(pattern).upper()) for pattern in only) for name in _VARIABLES
    ):
        return f'include_only in {short(settings.file)} lacks "KUBE*"'
    return ""


def _gemini_hides(file: Path) -> Path | None:
    """Gemini CLI loads only the first file of variables that it finds, and ours comes first."""
    other = file.parent.parent / ".env"
    return other if other.is_file() else None


CLAUDE: Final[Tool] = Tool(
    "Claude Code",
    "claude",
    lambda: _folder("CLAUDE_CONFIG_DIR", ".claude") / "settings.json",
    ("env",),
    _claude_gap,
    _claude_more,
    {
        "linux": Path("/etc/claude-code/managed-settings.d/countersign.json"),
        "darwin": Path(
            "/Library/Application Support/ClaudeCode/managed-settings.d/countersign.json"
        ),
    },
)
CODEX: Final = Tool(
    "Codex",
    "codex",
    lambda: _folder("CODEX_HOME", ".codex") / "config.toml",
    (_POLICY, "set"),
    _codex_gap,
    _codex_more,
    dict.fromkeys(("linux", "darwin"), Path("/etc/codex/managed_config.toml")),
)
GEMINI: Final = Tool(
    "Gemini CLI",
    "gemini",
    lambda: _folder("GEMINI_CLI_HOME", "") / ".gemini/.env",
    (),
    lambda _settings: (
        "it uses your credentials where your shell sets KUBECONFIG, in folders that you have not trusted, and in or below projects with their own .env"
    ),
    hides=_gemini_hides,
)
TOOLS: Final = (CLAUDE, CODEX, GEMINI)

_WITHOUT_SETTING: Final = {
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


def others_here() -> list[str]:
    """Tools that only their signs give away, if they have a folder in the person's home."""
    return [
        name
        for name, folders in _WITHOUT_SETTING.items()
        if any(any(Path.home().glob(each)) for each in folders.split())
    ]
