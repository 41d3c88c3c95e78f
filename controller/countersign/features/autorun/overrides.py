"""Finds the places where a coding tool takes other Kubernetes credentials than the agent's.

An MCP server's own entry, and a project's settings, win over the settings that `autorun` writes.
"""

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from countersign.features.autorun.paths import is_agents, short
from countersign.features.autorun.plan import content
from countersign.features.autorun.settings import Settings
from countersign.features.autorun.tools import CLAUDE, CODEX, GEMINI, Tool
from countersign.kube.document import items, mapping, text

_CREDENTIAL: Final = re.compile(
    r"KUBE_?CONFIG|^(K8S|KUBE|KUBERNETES)_(TOKEN|CLIENT_)", re.IGNORECASE
)
_NAMED: Final = re.compile(r"""kube-?config["']?[=\s]\s*("[^"]+"|'[^']+'|\S+)""", re.IGNORECASE)
_IN_HOME: Final = re.compile(r"\.kube\b(?!/countersign/kubeconfig)")
_INHERITED: Final = frozenset({"$KUBECONFIG", "${KUBECONFIG}"})
_KUBERNETES: Final = re.compile("kube|k8s|helm|flux|argo|openshift", re.IGNORECASE)
_MANAGED_MCP: Final = ("/etc/claude-code", "/Library/Application Support/ClaudeCode")


def overrides(tool: Tool) -> list[str]:
    """A clause for each place. Raises CountersignError if a file cannot be read."""
    places = {CLAUDE.name: _of_claude, CODEX.name: _of_codex, GEMINI.name: _of_gemini}
    return list(dict.fromkeys(places[tool.name]()))


def _of_claude() -> Iterator[str]:
    own = CLAUDE.file().parent
    state_file = (own if os.environ.get("CLAUDE_CONFIG_DIR") else Path.home()) / ".claude.json"
    state = _read(state_file)
    for section in (state, *mapping(state, "projects").values()):
        yield from _servers(mapping(section, "mcpServers"), state_file)
    projects = _projects(mapping(state, "projects"))
    for file in (
        *(each / ".mcp.json" for each in projects),
        *(Path(each, "managed-mcp.json") for each in _MANAGED_MCP),
        # Beside the installed plugins in `cache` lie whole marketplaces, which do not run.
        *sorted(own.glob("plugins/cache/*/*/*/.mcp.json")),
        *sorted(own.glob("plugins/cache/*/*/*/.claude-plugin/plugin.json")),
    ):
        found = _read(file)
        yield from _servers(mapping(found, "mcpServers") or mapping(found), file)
    for project in projects:
        for file in (project / ".claude/settings.json", project / ".claude/settings.local.json"):
            if file != CLAUDE.file():
                yield from _variables(mapping(_read(file), "env"), file)


def _of_codex() -> Iterator[str]:
    own = _read(CODEX.file())
    projects = _projects(mapping(own, "projects"))
    for file in (CODEX.file(), *(each / ".codex/config.toml" for each in projects)):
        found = _read(file)
        for section in (found, *mapping(found, "profiles").values()):
            servers = mapping(section, "mcp_servers")
            yield from _variables(mapping(section, *CODEX.section), file)
            yield from _servers(servers, file)
            # Codex gives its servers neither its own variables nor those of its commands.
            yield from (
                f"its MCP server {name} uses your credentials ({short(file)})"
                for name, server in servers.items()
                if text(server, "command")
                and not text(server, "env", "KUBECONFIG")
                and not text(own, "mcp_servers", name, "env", "KUBECONFIG")
            )


def _of_gemini() -> Iterator[str]:
    own = GEMINI.file().parent
    for file in (
        own / "settings.json",
        *(each / ".gemini/settings.json" for each in _projects({})),
        *sorted(own.glob("extensions/*/gemini-extension.json")),
    ):
        yield from _servers(mapping(_read(file), "mcpServers"), file)


def _projects(known: Mapping[str, Any]) -> list[Path]:
    """Those that the tool has opened before, and the current folder with its parents."""
    try:
        here = Path.cwd()
    except FileNotFoundError:  # it has been deleted
        here = Path.home()
    return list(dict.fromkeys([*map(Path, known), here, *here.parents]))


def _read(file: Path) -> Any:
    written = content(file) or ""
    return Settings(file, written).get(()) if written.strip() else {}


def _variables(variables: Mapping[str, Any], file: Path) -> Iterator[str]:
    return (f"{short(file)} sets {name}" for name in _foreign(variables))


def _foreign(variables: Mapping[str, Any]) -> list[str]:
    return [
        name
        for name, value in variables.items()
        if _CREDENTIAL.search(name) and not _is_agents(str(value))
    ]


def _is_agents(value: str) -> bool:
    path = value.strip("\"'")
    return path in _INHERITED or is_agents(os.path.expandvars(os.path.expanduser(path)))  # noqa: PTH111  # pathlib fails for ~NOBODY


def _servers(servers: Mapping[str, Any], file: Path) -> Iterator[str]:
    for name, server in servers.items():
        if why := _own_credentials(name, server):
            yield f"its MCP server {name} {why} ({short(file)})"


def _own_credentials(name: str, server: Any) -> str:
    """Why this server does not use the agent's kubeconfig; "" if its entry gives no reason."""
    if not isinstance(server, dict) or server.get("enabled") is False:
        return ""
    if names := _foreign(mapping(server, "env")):
        return f"has its own {', '.join(names)}"
    words = [text(server, "command"), *map(str, items(server, "args"))]
    line = " ".join(f'"{word}"' if " " in word and word[0] in "/~" else word for word in words)
    if _IN_HOME.search(line) or not all(map(_is_agents, _NAMED.findall(line))):
        return "is given another kubeconfig in its arguments"
    address = text(server, "url") or text(server, "httpUrl")
    is_elsewhere = address or Path(words[0]).name in ("docker", "podman", "ssh", "sudo")
    if is_elsewhere and _KUBERNETES.search(f"{name} {address} {line}"):
        return "runs outside the tool, with credentials of its own"
    return ""
