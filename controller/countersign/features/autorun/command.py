"""`kubectl countersign autorun` configures coding tools to always authenticate as an agent.

It does not matter how the tools are started.
"""

import argparse
import os
import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Final

from countersign.api.names import GROUP
from countersign.api.views import read_agent
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl_per_context,
    collect_kubectl_flags,
    reject_empty_value,
)
from countersign.cli.cluster.current_context import load_current_context
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, list_objects
from countersign.cli.commands.run import add_agent_credentials_for_cluster, create_agent
from countersign.cli.console.confirmation import require_confirmation
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal, write_utf8_output
from countersign.cli.registering.agent_setup import derive_personal_agent_name
from countersign.cli.registering.resource_names import derive_agent_name
from countersign.cli.running.agent_kubeconfig import (
    AgentContext,
    AgentCredentialFiles,
    create_private_temp_dir,
    verify_credentials_match_agent,
    verify_service_account_identity,
)
from countersign.cli.running.agent_token import (
    build_not_sponsor_error,
    fetch_agent_identity,
    find_agent_service_account,
)
from countersign.cli.running.child_process import use_exit_handlers
from countersign.features.autorun import login_wrapper, token_cache, tool_config
from countersign.features.autorun.dependencies import check_files_are_not_temporary
from countersign.features.autorun.kubeconfig import (
    build_exec_plugin_entry,
    render_agent_kubeconfig,
    render_company_wide_config_files,
)
from countersign.features.autorun.paths import (
    AUTORUN_DOCS,
    EXPORTS,
    KUBECONFIG,
    PLUGIN,
    RECORD,
    SCRIPT,
    abbreviate_home_path,
    get_autorun_dir,
    get_plugin_path,
    is_agent_kubeconfig,
)
from countersign.features.autorun.plan import (
    AutorunRecord,
    FileChangePlan,
    load_saved_autorun_state,
)
from countersign.features.autorun.tool_detection import ANY_TOOL, detect_coding_tool
from countersign.features.autorun.tool_identities import check_coding_tools_use_agent_identity
from countersign.features.autorun.tools import TOOLS, render_exports_script
from countersign.kube.document import get_list, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Alert, Caution, Muted, Strong, Success

_EXAMPLES: Final = """\
  {program} autorun kiro                           Claude Code, Codex and Gemini CLI act as the agent kiro
  {program} autorun --new kiro -n payments         create the agent first, with permissions in one namespace
  {program} autorun --context a --context b kiro   use two clusters; context a is the default
  {program} autorun --wrap-login kiro              also cover Kiro, Cursor, Copilot and other tools
  {program} autorun --off                          remove all of autorun's changes
  {program} autorun --managed claude               print managed settings to deploy to all of a company's machines
"""


def autorun_command(arguments: Sequence[str]) -> int:
    options = _parse_options(arguments)
    if options.managed:
        contexts = [
            _build_company_wide_kube_context(cluster, options.agent, options.namespace)
            for cluster in build_kubectl_per_context(options)
        ]
        write_utf8_output(
            "\n".join(
                f"==> {place} <==\n{file}"
                for place, file in render_company_wide_config_files(options.agent, contexts)
            )
        )
        return 0
    if os.name == "nt":
        raise CountersignError(
            f"autorun needs Linux, macOS or WSL. On Windows, start each agent with: {get_program_name()} run AGENT -- COMMAND"
        )
    kubectl = build_kubectl_per_context(options)[0]  # All contexts come from the same files.
    files = [str(Path(file).absolute()) for file in kubectl.list_kubeconfig_files()]
    if (tool := detect_coding_tool(os.environ)) or any(map(is_agent_kubeconfig, files)):
        raise CountersignError(
            f"Only a person may change autorun, and this shell was started by {tool or ANY_TOOL}. Nothing was changed. If you are a person, run the command in your own terminal. If you are an AI agent, ask the person you work for. See {AUTORUN_DOCS}"
        )
    # Start from the files as they would be without autorun, so that each call replaces the previous
    # configuration.
    plan, last = FileChangePlan(), load_saved_autorun_state()
    with use_exit_handlers():
        tool_config.remove_kubeconfig_from_tools(plan, last, include_former_directories=options.off)
        login_wrapper.unwrap_exec_plugins(plan, last, files)
        for name in (KUBECONFIG, EXPORTS, SCRIPT, RECORD):
            plan.stage_write(get_autorun_dir() / name, None, ["- the whole file"])
        token_cache.clear_credential_cache()  # The credential check must not use a cached token
        if options.off:
            _disable_autorun(plan, Terminal(), yes=options.yes)
            return 0
        try:
            _enable_autorun(
                plan,
                AutorunRecord(options.agent, kubeconfigs=files, edits=last.edits),
                options,
                Terminal(),
            )
        finally:
            token_cache.clear_credential_cache()
    return 0


def _parse_options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = build_command_parser(
        "autorun",
        "Configure the coding tools on this machine to authenticate as an agent, however they are started. Your own commands still use your credentials.\n"
        "This prevents accidents, but is not a security boundary: an agent that clears its environment variables uses your credentials again.",
        _EXAMPLES,
    )
    parser.add_argument(
        "agent",
        metavar="AGENT",
        nargs="?",
        type=derive_agent_name,
        help=f"name of an AgentIdentity (kubectl get agentidentities.{GROUP})",
    )
    what = parser.add_mutually_exclusive_group()
    what.add_argument(
        "--new",
        action="store_true",
        help="first create the agent's ServiceAccount, AgentIdentity and RBAC bindings, if they are missing",
    )
    what.add_argument(
        "--off",
        action="store_true",
        help="remove autorun's changes, and delete the agent's cached tokens",
    )
    what.add_argument(
        "--managed",
        action="store_true",
        help="print managed settings to deploy to all of a company's machines, and change nothing",
    )
    parser.add_argument(
        "--wrap-login",
        action="store_true",
        help="also cover tools that have no setting for this, by wrapping the credential plugin in your kubeconfig",
    )
    parser.add_argument(
        "-n",
        "--namespace",
        metavar="NAME",
        help="the agent's default namespace; with --new, the only one in which it gets permissions",
    )
    parser.add_argument(
        "-y", "--yes", action="store_true", help="apply the changes without asking for confirmation"
    )
    options = parser.parse_args(arguments)
    if options.new:
        reject_empty_value(parser, "--namespace", options.namespace)
    options.namespace = options.namespace or ""
    if not (options.agent or options.off):
        parser.error(
            f"specify the agent, for example: {parser.prog} {'--managed claude' if options.managed else 'kiro'}"
        )
    if options.wrap_login and (options.off or options.managed):
        parser.error("--wrap-login cannot be combined with --off or --managed: remove it")
    if not options.managed and any(
        flag.startswith("--as") for flag in collect_kubectl_flags(options)
    ):
        parser.error(
            "the agent's tokens are requested with your own credentials: remove --as and --as-group"
        )
    return options


def _enable_autorun(
    file_changes: FileChangePlan,
    autorun_state: AutorunRecord,
    options: argparse.Namespace,
    terminal: Terminal,
) -> None:
    """Plans the files that make the coding tools use the agent, and writes them once confirmed.

    It fills in `autorun_state`, which is saved as one of those files. Raises CountersignError.
    """
    tools = [tool for tool in TOOLS if tool.is_installed()]
    if not tools and not options.wrap_login:
        raise CountersignError(
            f"No supported coding tool was found ({', '.join(tool.name for tool in TOOLS)}). Install one first. "
            f"For other tools, add --wrap-login: {AUTORUN_DOCS}#cover-other-tools"
        )
    for warning in check_files_are_not_temporary(get_plugin_path(), autorun_state.kubeconfigs):
        terminal.print_line(Caution(warning))
    for tool in tools:
        tool_config.add_kubeconfig_to_tool(file_changes, autorun_state, tool)

    contexts_by_cluster = [
        _build_agent_contexts(cluster, autorun_state, options, terminal)
        for cluster in build_kubectl_per_context(options)
    ]
    selected = {contexts[0].name: contexts[0] for contexts in contexts_by_cluster}
    _stage_agent_kubeconfig(file_changes, autorun_state.agent, selected, contexts_by_cluster)
    if options.wrap_login:
        # Each context gets the agent's credentials from its cluster's selected context.
        sources: dict[str, AgentContext] = {}
        for contexts in reversed(contexts_by_cluster):  # So the first one wins for a repeated name.
            for context in contexts:
                sources[context.name] = contexts[0]
        login_wrapper.wrap_exec_plugins(file_changes, autorun_state, sources)

    autorun_state.servers = [
        get_string(context.cluster_entry, "cluster", "server") for context in selected.values()
    ]
    autorun_state.line = _format_rerun_arguments(autorun_state.agent, selected, options)
    file_changes.stage_write(
        get_autorun_dir() / RECORD,
        autorun_state.to_json(),
        ["+ a backup of your original files, used by --off"],
    )
    if _confirm_and_apply(file_changes, terminal, yes=options.yes):
        terminal.print_line(
            Strong("Restart any coding tool that is running."),
            f" The tools start in context {next(iter(selected))}, regardless of your current context.",
        )
    _print_tool_coverage(terminal)


def _stage_agent_kubeconfig(
    file_changes: FileChangePlan,
    agent: str,
    selected: Mapping[str, AgentContext],
    contexts_by_cluster: Sequence[Sequence[AgentContext]],
) -> None:
    """Plans the agent's kubeconfig, and the script that exports its path.

    The contexts that the user has `selected` come first, and no other context replaces them.
    """
    contexts = dict(selected)
    for context in chain.from_iterable(contexts_by_cluster):
        if context.name not in selected:
            contexts[context.name] = context
    file_changes.stage_write(
        get_autorun_dir() / KUBECONFIG,
        render_agent_kubeconfig(agent, list(contexts.values())),
        [f"+ authenticates as {agent}, with the context {', '.join(contexts)}"],
    )
    file_changes.stage_write(
        get_autorun_dir() / EXPORTS,
        render_exports_script(get_autorun_dir()),
        ["+ exports that kubeconfig to the tools' shells"],
    )


def _format_rerun_arguments(
    agent: str, context_names: Iterable[str], options: argparse.Namespace
) -> str:
    """Returns the arguments with which `autorun` writes the same configuration again."""
    arguments = [agent]
    arguments += [
        flag for flag in collect_kubectl_flags(options) if flag.startswith("--kubeconfig")
    ]
    arguments += [f"--context={name}" for name in context_names]
    if options.namespace:
        arguments.append(f"--namespace={options.namespace}")
    if options.wrap_login:
        arguments.append("--wrap-login")
    return shlex.join(arguments)


def _print_tool_coverage(terminal: Terminal) -> None:
    for finding in check_coding_tools_use_agent_identity():
        if finding.remedy:
            terminal.print_line(Caution(finding.message), f" Remedy: {finding.remedy}")
        else:
            terminal.print_line(Success(finding.message))
    terminal.print_line(
        Muted(
            f"autorun prevents accidents, but is not a security boundary: an agent that clears its environment variables acts as you. See {AUTORUN_DOCS}"
        )
    )


def _build_agent_contexts(
    cluster: KubectlClient,
    autorun_state: AutorunRecord,
    options: argparse.Namespace,
    terminal: Terminal,
) -> list[AgentContext]:
    """Returns the kubeconfig contexts that `run` would give the agent in this cluster.

    The selected context comes first. With `--new`, this first creates the agent. It verifies that
    the credentials work. Raises CountersignError.
    """
    if options.new:
        try:
            create_agent(cluster, autorun_state.agent, options.namespace, terminal, yes=options.yes)
        except KubectlError as error:
            raise (
                build_not_sponsor_error(cluster, autorun_state.agent, error)
                if error.is_rbac_denial
                else error
            ) from None
    identity = fetch_agent_identity(
        cluster,
        autorun_state.agent,
        create_command=f"autorun --new {autorun_state.agent} -n NAMESPACE",
    )
    with create_private_temp_dir() as folder:
        login = AgentCredentialFiles(autorun_state.agent, Path(folder))
        sentences = list(
            add_agent_credentials_for_cluster(
                login, cluster, autorun_state.agent, options.namespace
            )
        )
        chosen = login.contexts[0]
        user = build_exec_plugin_entry(
            get_plugin_path(),
            autorun_state.agent,
            chosen.name,
            chosen.cluster_entry,
            [f"--from={file}" for file in autorun_state.kubeconfigs],
        )
        contexts = [replace(each, user=user) for each in login.contexts]
        login.kubeconfig.write_text(
            render_agent_kubeconfig(autorun_state.agent, contexts), encoding="utf-8"
        )
        agents = cluster.with_kubeconfig(str(login.kubeconfig))
        if account := find_agent_service_account(identity):
            verify_service_account_identity(agents, account)
        else:
            verify_credentials_match_agent(agents, identity)
    for sentence in sentences:
        terminal.print_line(sentence)
    return contexts


def _build_company_wide_kube_context(
    cluster: KubectlClient, agent: str, namespace: str
) -> AgentContext:
    """Returns a kubeconfig context for a company-wide rollout.

    It contains nothing that is specific to this machine. Raises CountersignError.
    """
    identities = {
        get_name(each): each for each in list_objects(cluster, f"agentidentities.{GROUP}")
    }
    each_has_one = any(
        name == derive_personal_agent_name(agent, person)
        for name, each in identities.items()
        for person in read_agent(each).sponsors
    )
    if not each_has_one and agent not in identities:
        raise CountersignError(
            f"There is no agent {agent!a}. First create one for each person: {get_program_name()} add agent {agent} --each FILE -n NAMESPACE"
        )
    own = load_current_context(cluster)
    name, place = get_string(get_list(own, "contexts")[0], "name"), get_list(own, "clusters")[0]
    return AgentContext(
        name,
        place,
        namespace,
        build_exec_plugin_entry(PLUGIN, agent, name, place, ["--each"] if each_has_one else []),
    )


def _disable_autorun(file_changes: FileChangePlan, terminal: Terminal, *, yes: bool) -> None:
    if _confirm_and_apply(file_changes, terminal, yes=yes):
        terminal.print_line("autorun is off. Restart any coding tool that is running.")
    with suppress(OSError):  # rmdir fails if the user has put their own files into the directory
        get_autorun_dir().rmdir()


def _confirm_and_apply(file_changes: FileChangePlan, terminal: Terminal, *, yes: bool) -> bool:
    """Shows the file changes, asks for confirmation, and writes them.

    Returns False if there are none. Raises CountersignError.
    """
    if not file_changes.list_changes():
        terminal.print_line("Nothing to change.")
        return False
    for file, lines in file_changes.list_changes().items():
        terminal.print_line(Strong(abbreviate_home_path(file)))
        for line in lines:
            terminal.print_line("  ", {"+": Success, "-": Alert}.get(line[0], Muted)(line))
    if not yes:
        # --new may have registered the agent by now.
        require_confirmation(
            terminal, "Change these files?", "--yes", outcome="No file was changed."
        )
    file_changes.apply_changes()
    return True
