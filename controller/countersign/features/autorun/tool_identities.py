"""Reports which coding tools on this machine authenticate as the agent, and which as the user.

It reads their settings and tests the agent's credentials, but starts no tool.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

from countersign.cli.cluster.kubectl import Kubectl, KubectlError, fetch_username
from countersign.cli.console.program_name import get_program_name
from countersign.features.autorun.credential import uses_agent_login_plugin
from countersign.features.autorun.login_wrapper import (
    PlannedKubeconfigs,
    find_exec_plugin_wrapper_problems,
)
from countersign.features.autorun.overrides import find_settings_overriding_agent_credentials
from countersign.features.autorun.paths import (
    AUTORUN_DOCS,
    KUBECONFIG,
    MANAGED_DIR,
    abbreviate_home_path,
    get_autorun_dir,
    is_agent_kubeconfig,
)
from countersign.features.autorun.plan import (
    AutorunRecord,
    FileChangePlan,
    load_saved_autorun_state,
    read_file_if_exists,
)
from countersign.features.autorun.settings import ToolSettings
from countersign.features.autorun.tools import (
    CODEX,
    GEMINI,
    TOOLS,
    CodingTool,
    list_other_installed_tools,
)
from countersign.kube.document import get_string
from countersign.kube.errors import CountersignError


class ToolCoverage(NamedTuple):
    """A finding about one coding tool. An empty `remedy` means that there is no problem."""

    message: str
    remedy: str = ""


def check_coding_tools_use_agent_identity() -> Iterator[ToolCoverage]:
    """Yield findings for the coding tools that have a settings directory for this user."""
    try:
        record = load_saved_autorun_state()
        wrapper_problems = list(find_exec_plugin_wrapper_problems(record))
        kubeconfig_problems = list(_check_agent_kubeconfig(record))
    except CountersignError as error:
        yield ToolCoverage(str(error), AUTORUN_DOCS)
        return
    for problem in (*wrapper_problems, *kubeconfig_problems):
        yield ToolCoverage(problem, _format_rerun_command(record))
    is_wrapped = bool(record.wrapped) and not wrapper_problems
    other_tools = list_other_installed_tools()
    probe_username = cache(probe_kubeconfig_username)
    for tool in TOOLS:
        if not tool.file().parent.is_dir():
            continue
        if tool is GEMINI and is_wrapped:
            # With the credential plugin wrapped, Gemini is recognised as an agent by the
            # environment variable that it sets, even where autorun's setting has no effect.
            other_tools.append(tool.name)
            yield from _check_gemini_mcp_servers(record)
        elif not kubeconfig_problems:
            try:
                yield _check_tool_authenticates_as_agent(tool, record, probe_username)
            except CountersignError as error:
                yield ToolCoverage(
                    f"{tool.name}: not covered. {error}", _format_rerun_command(record)
                )
    yield from _report_other_tools(other_tools, record, is_wrapped=is_wrapped)


def _report_other_tools(
    names: Sequence[str], autorun_state: AutorunRecord, *, is_wrapped: bool
) -> Iterator[ToolCoverage]:
    """Yields findings for the tools that rely on `--wrap-login` instead of a setting.

    `is_wrapped` means that a credential plugin is wrapped, and that the wrapper has no problems.
    """
    if is_wrapped:
        yield ToolCoverage(
            f"{', '.join(names) or 'Other tools'}: your credential plugin is wrapped in context {', '.join(autorun_state.wrapped)}. "
            "Their commands and MCP servers were not tested. To check, have each run `kubectl auth whoami`: it must show the agent."
        )
        if autorun_state.unwrapped:
            yield ToolCoverage(
                f"Those tools still use your credentials in context {', '.join(autorun_state.unwrapped)}.",
                f"{AUTORUN_DOCS}#cover-other-tools",
            )
    elif names:
        remedy = _format_rerun_command(autorun_state)
        if not autorun_state.wrapped:
            remedy += f" --wrap-login (read first: {AUTORUN_DOCS}#cover-other-tools)"
        yield ToolCoverage(
            f"{', '.join(names)}: not covered. Commands started from there use your credentials, not the agent's.",
            remedy,
        )


def list_autorun_warnings() -> list[str]:
    """Returns warnings to print at the start of any command.

    They are needed because cloud CLIs' login commands overwrite contexts silently.
    """
    try:
        record = load_saved_autorun_state()
        return [
            f"{fault} To repair it, run: {_format_rerun_command(record)}"
            for fault in (
                *find_exec_plugin_wrapper_problems(record),
                *_check_agent_kubeconfig(record),
            )
        ]
    except CountersignError:
        return []  # `doctor` reports this error


def tool_overrides_agent_kubeconfig(command: str) -> bool:
    """Whether this program's settings replace the KUBECONFIG that `run` gives it."""
    tools = [tool for tool in TOOLS if tool.program == Path(command).name and tool is not GEMINI]
    try:
        return any(is_agent_kubeconfig(_find_effective_kubeconfig(tool)[1]) for tool in tools)
    except CountersignError:
        return False


def _check_agent_kubeconfig(autorun_state: AutorunRecord) -> Iterator[str]:
    """Yields problems in the agent's kubeconfig.

    An agent that runs a cloud CLI's login command writes the user's credentials into it. Raises
    CountersignError.
    """
    if not autorun_state.servers:
        return
    own = PlannedKubeconfigs(FileChangePlan(), [str(get_autorun_dir() / KUBECONFIG)])
    places = {
        name
        for name, (_, place) in own.index_entries_by_name("cluster").items()
        if get_string(place, "server") in autorun_state.servers
    }
    programs = {
        name: get_string(user, "exec", "command")
        for name, (_, user) in own.index_entries_by_name("user").items()
        if uses_agent_login_plugin(user)
    }
    for name, (_, context) in own.index_entries_by_name("context").items():
        if get_string(context, "cluster") in places and get_string(context, "user") not in programs:
            yield f"The agent's kubeconfig has different credentials in context {name}, so coding tools may act as you there."
    yield from (
        f"Coding tools cannot authenticate, because {each} is missing."
        for each in set(programs.values())
        if not Path(each).exists()
    )


def _format_rerun_command(autorun_state: AutorunRecord) -> str:
    return f"{get_program_name()} autorun {autorun_state.line or 'AGENT'}"


def _find_effective_kubeconfig(tool: CodingTool) -> tuple[ToolSettings, str]:
    """Returns the settings file that determines the tool's KUBECONFIG, and the value it sets."""
    for file in (
        tool.list_settings_files() if (MANAGED_DIR / KUBECONFIG).exists() else [tool.file()]
    ):
        settings = ToolSettings(file, read_file_if_exists(file) or "")
        if named := settings.get((*tool.section, "KUBECONFIG")):
            return settings, str(named)
    return ToolSettings(tool.file(), ""), ""


def probe_kubeconfig_username(kubeconfig: str) -> str:
    """Return the username that the API server sees with this kubeconfig. Raises KubectlError."""
    try:
        return fetch_username(Kubectl().with_kubeconfig(kubeconfig))
    except KubectlError as error:
        if error.is_rbac_denial and (named := re.search('User "([^"]+)"', error.answer)):
            return named[1]  # authentication worked, and only the `whoami` call was forbidden
        raise


def _check_gemini_mcp_servers(autorun_state: AutorunRecord) -> Iterator[ToolCoverage]:
    try:
        if found := find_settings_overriding_agent_credentials(GEMINI):
            yield _report_tool_overriding_credentials(GEMINI, found, autorun_state)
    except CountersignError as error:
        yield ToolCoverage(
            f"{GEMINI.name}: not covered. {error}", _format_rerun_command(autorun_state)
        )


def _report_tool_overriding_credentials(
    tool: CodingTool, override_descriptions: list[str], autorun_state: AutorunRecord
) -> ToolCoverage:
    return ToolCoverage(
        f"{tool.name}: not always covered: {'; '.join(override_descriptions)}.",
        f"remove these settings, or point those that name a kubeconfig to {abbreviate_home_path(get_autorun_dir() / KUBECONFIG)}. "
        f"Then run `{_format_rerun_command(autorun_state)}`: {AUTORUN_DOCS}#check-which-tools-are-covered",
    )


def _check_tool_authenticates_as_agent(
    tool: CodingTool, autorun_state: AutorunRecord, probe_username: Callable[[str], str]
) -> ToolCoverage:
    """Check whether this tool authenticates as the agent. Raises CountersignError."""
    settings, named = _find_effective_kubeconfig(tool)
    edit = autorun_state.edits.get(str(tool.file()))
    is_created = not tool.file().exists() or (edit is not None and edit.before is None)
    if is_created and (hidden := tool.hides(tool.file())):
        does = "hides" if tool.file().exists() else "would hide"
        return ToolCoverage(
            f"{tool.name}: not covered, because {abbreviate_home_path(tool.file())} {does} {abbreviate_home_path(hidden)} from it.",
            f"run `{get_program_name()} autorun --off`, copy what it needs into {abbreviate_home_path(tool.file())}, then run: {_format_rerun_command(autorun_state)}",
        )
    if not is_agent_kubeconfig(named):
        as_you = f"act as you, unless you start it with `{get_program_name()} run`"
        return ToolCoverage(
            f"{tool.name}: not covered. Its commands {f'use {named}' if named else as_you}.",
            _format_rerun_command(autorun_state),
        )
    config = read_file_if_exists(Path(named))
    if not config:
        return ToolCoverage(
            f"{tool.name}: cannot authenticate, because {abbreviate_home_path(Path(named))} is missing.",
            _format_rerun_command(autorun_state),
        )
    # for Codex, read the user's own settings: company-managed ones do not list the user's MCP
    # servers
    if tool is CODEX:
        settings = ToolSettings(tool.file(), read_file_if_exists(tool.file()) or "")
    gap = tool.gap(settings)
    if found := find_settings_overriding_agent_credentials(tool):
        return _report_tool_overriding_credentials(
            tool, [*found, *filter(None, [gap])], autorun_state
        )
    if gap:
        return ToolCoverage(
            f"{tool.name}: not always covered: {gap}.",
            f"{AUTORUN_DOCS}#check-which-tools-are-covered",
        )
    try:
        username = probe_username(named)
    except KubectlError as error:
        why = next(iter(re.findall("No login for .*", error.answer)), str(error))
        return ToolCoverage(
            f"{tool.name}: cannot authenticate, because {abbreviate_home_path(Path(named))} does not work: {why}",
            _format_rerun_command(autorun_state),
        )
    return ToolCoverage(
        f"{tool.name}: covered. Its settings use only {abbreviate_home_path(Path(named))}, which authenticates as {username}."
    )
