"""Finds settings that make a coding tool reach the cluster with credentials other than the agent's.

An MCP server's own entry and a project's settings take precedence over the settings that `autorun`
writes.
"""

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from countersign.features.autorun.paths import abbreviate_home_path, is_agent_kubeconfig
from countersign.features.autorun.plan import read_file_if_exists
from countersign.features.autorun.settings import ToolSettings
from countersign.features.autorun.tools import CLAUDE, CODEX, GEMINI, CodingTool
from countersign.kube.document import get_list, get_mapping, get_string

_CREDENTIAL_VARIABLE: Final = re.compile(
    r"KUBE_?CONFIG|^(K8S|KUBE|KUBERNETES)_(TOKEN|CLIENT_)", re.IGNORECASE
)
# Argo CD's CLI and its MCP servers read these. Requests with them reach Kubernetes as Argo CD's.
_ARGO_CD_VARIABLE: Final = re.compile(r"ARGO[-_]?CD[-_].*(TOKEN|PASSWORD|API_?KEY)", re.IGNORECASE)
_ARGO_CD: Final = re.compile(r"(?<![a-z])argo[-_]?cd", re.IGNORECASE)
# Captures PATH in `--kubeconfig PATH`, `--kube-config=PATH` or `KUBECONFIG="PATH"`.
_KUBECONFIG_ARGUMENT: Final = re.compile(
    r"""kube-?config["']?[=\s]\s*("[^"]+"|'[^']+'|\S+)""", re.IGNORECASE
)
# Matches a path such as `~/.kube/config`, but not the agent's `~/.kube/countersign/kubeconfig`.
_DOT_KUBE_PATH: Final = re.compile(r"\.kube\b(?!/countersign/kubeconfig)")
_INHERITED: Final = frozenset({"$KUBECONFIG", "${KUBECONFIG}"})
_KUBERNETES: Final = re.compile("kube|k8s|helm|flux|argo|openshift", re.IGNORECASE)
_MANAGED_MCP: Final = ("/etc/claude-code", "/Library/Application Support/ClaudeCode")


def find_settings_overriding_agent_credentials(tool: CodingTool) -> list[str]:
    """Returns a short description of each setting that overrides the agent's credentials.

    Raises CountersignError if a file cannot be read or parsed.
    """
    places = {
        CLAUDE.name: _find_claude_credential_overrides,
        CODEX.name: _find_codex_credential_overrides,
        GEMINI.name: _find_gemini_credential_overrides,
    }
    return list(dict.fromkeys([*places[tool.name](), *_find_inherited_argo_cd_tokens(tool)]))


def _find_inherited_argo_cd_tokens(tool: CodingTool) -> Iterator[str]:
    """Describes each Argo CD token in the tool's own settings or in the user's shell.

    In these places `autorun` replaces KUBECONFIG, but leaves such a token as it is.
    """
    own = _read_settings_file(tool.file())
    for name in _list_argo_cd_variables(get_mapping(own, *tool.section)):
        yield f"{abbreviate_home_path(tool.file())} sets {name}"
    for name in _list_argo_cd_variables(os.environ):
        yield f"it inherits {name} from your shell"


def _find_claude_credential_overrides() -> Iterator[str]:
    own = CLAUDE.file().parent
    state_file = (own if os.environ.get("CLAUDE_CONFIG_DIR") else Path.home()) / ".claude.json"
    state = _read_settings_file(state_file)
    for section in (state, *get_mapping(state, "projects").values()):
        yield from _describe_overriding_mcp_servers(get_mapping(section, "mcpServers"), state_file)
    projects = _list_project_dirs(get_mapping(state, "projects"))
    for file in (
        *(each / ".mcp.json" for each in projects),
        *(Path(each, "managed-mcp.json") for each in _MANAGED_MCP),
        # Search only `plugins/cache`, which has Claude Code's installed plugins. The directories
        # next to it hold whole plugin marketplaces, which do not run.
        *sorted(own.glob("plugins/cache/*/*/*/.mcp.json")),
        *sorted(own.glob("plugins/cache/*/*/*/.claude-plugin/plugin.json")),
    ):
        found = _read_settings_file(file)
        yield from _describe_overriding_mcp_servers(
            get_mapping(found, "mcpServers") or get_mapping(found), file
        )
    for project in projects:
        for file in (project / ".claude/settings.json", project / ".claude/settings.local.json"):
            if file != CLAUDE.file():
                yield from _describe_overriding_variables(
                    get_mapping(_read_settings_file(file), "env"), file
                )


def _find_codex_credential_overrides() -> Iterator[str]:
    own = _read_settings_file(CODEX.file())
    projects = _list_project_dirs(get_mapping(own, "projects"))
    for file in (CODEX.file(), *(each / ".codex/config.toml" for each in projects)):
        found = _read_settings_file(file)
        for section in (found, *get_mapping(found, "profiles").values()):
            servers = get_mapping(section, "mcp_servers")
            yield from _describe_overriding_variables(get_mapping(section, *CODEX.section), file)
            yield from _describe_overriding_mcp_servers(servers, file)
            # Codex passes neither its own environment variables nor those set for its shell
            # commands to MCP servers.
            yield from (
                f"its MCP server {name} uses your credentials ({abbreviate_home_path(file)})"
                for name, server in servers.items()
                if get_string(server, "command")
                and not get_string(server, "env", "KUBECONFIG")
                and not get_string(own, "mcp_servers", name, "env", "KUBECONFIG")
            )


def _find_gemini_credential_overrides() -> Iterator[str]:
    own = GEMINI.file().parent
    for file in (
        own / "settings.json",
        *(each / ".gemini/settings.json" for each in _list_project_dirs({})),
        *sorted(own.glob("extensions/*/gemini-extension.json")),
    ):
        yield from _describe_overriding_mcp_servers(
            get_mapping(_read_settings_file(file), "mcpServers"), file
        )


def _list_project_dirs(known_projects: Mapping[str, Any]) -> list[Path]:
    """Returns the projects that the tool has opened, and the current directory with its parents."""
    try:
        here = Path.cwd()
    except FileNotFoundError:  # the current directory has been deleted
        here = Path.home()
    return list(dict.fromkeys([*map(Path, known_projects), here, *here.parents]))


def _read_settings_file(file: Path) -> Any:
    written = read_file_if_exists(file) or ""
    return ToolSettings(file, written).get(()) if written.strip() else {}


def _describe_overriding_variables(variables: Mapping[str, Any], file: Path) -> Iterator[str]:
    return (
        f"{abbreviate_home_path(file)} sets {name}"
        for name in _list_overriding_variables(variables)
    )


def _list_overriding_variables(variables: Mapping[str, Any]) -> list[str]:
    of_kubernetes = [
        name
        for name, value in variables.items()
        if _CREDENTIAL_VARIABLE.search(name) and not _refers_to_agent_kubeconfig(str(value))
    ]
    return [*of_kubernetes, *_list_argo_cd_variables(variables)]


def _list_argo_cd_variables(variables: Mapping[str, Any]) -> list[str]:
    return [name for name, value in variables.items() if value and _ARGO_CD_VARIABLE.search(name)]


def _refers_to_agent_kubeconfig(value: str) -> bool:
    path = value.strip("\"'")
    return path in _INHERITED or is_agent_kubeconfig(os.path.expandvars(os.path.expanduser(path)))  # noqa: PTH111  # pathlib raises an error for ~USER if that user does not exist


def _describe_overriding_mcp_servers(servers: Mapping[str, Any], file: Path) -> Iterator[str]:
    for name, server in servers.items():
        if why := _explain_mcp_server_override(name, server):
            yield f"its MCP server {name} {why} ({abbreviate_home_path(file)})"


def _explain_mcp_server_override(name: str, server: Any) -> str:
    """Returns why this MCP server does not use the agent's kubeconfig.

    Returns "" if nothing in its entry suggests that.
    """
    if not isinstance(server, dict) or server.get("enabled") is False:
        return ""
    if names := _list_overriding_variables(get_mapping(server, "env")):
        return f"has its own {', '.join(names)}"
    words = [get_string(server, "command"), *map(str, get_list(server, "args"))]
    line = " ".join(f'"{word}"' if " " in word and word[0] in "/~" else word for word in words)
    if _DOT_KUBE_PATH.search(line) or not all(
        map(_refers_to_agent_kubeconfig, _KUBECONFIG_ARGUMENT.findall(line))
    ):
        return "is given another kubeconfig in its arguments"
    address = get_string(server, "url") or get_string(server, "httpUrl")
    is_elsewhere = address or Path(words[0]).name in ("docker", "podman", "ssh", "sudo")
    if is_elsewhere and _KUBERNETES.search(f"{name} {address} {line}"):
        return "runs outside the tool, with credentials of its own"
    if _is_argo_cd_server(name, server):
        return "acts through Argo CD, with credentials of its own"
    return ""


def _is_argo_cd_server(name: str, server: Mapping[str, Any]) -> bool:
    """Returns whether this MCP server's entry mentions Argo CD.

    Its token need not be in its entry: it may come from a file, or from `argocd login`.
    """
    words = [name, Path(get_string(server, "command")).name, *get_list(server, "env_vars")]
    for member in ("env", "headers", "http_headers"):
        words += get_mapping(server, member)
    for argument in map(str, get_list(server, "args")):
        # Other servers are given folders, which may be named after Argo CD.
        if "mcp" in argument or not argument.startswith(("/", "~", ".", "$")):
            words.append(argument)
    return any(_ARGO_CD.search(str(word)) for word in words)
