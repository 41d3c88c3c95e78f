"""`kubectl countersign autorun`: coding tools log in as an agent from now on, however they are
started.
"""

import argparse
import os
import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from countersign.api.names import GROUP
from countersign.api.views import read_agent
from countersign.cli.agent_kubeconfig import (
    Context,
    Login,
    check_login,
    check_mark,
    private_folder,
)
from countersign.cli.agent_setup import personal_agent
from countersign.cli.agent_token import account_in, identity_of, not_yours
from countersign.cli.arguments import command_parser, contexts_of, flags_of, kubectl_of
from countersign.cli.child_process import ending_in_order
from countersign.cli.commands.run import log_in, make_agent
from countersign.cli.current_context import current_context
from countersign.cli.kubectl import Cluster, KubectlError, list_all
from countersign.cli.program_name import program
from countersign.cli.resource_names import agent_name
from countersign.cli.terminal import (
    NoTerminalError,
    Terminal,
    bold,
    dim,
    green,
    red,
    write_document,
    yellow,
)
from countersign.features.autorun import login_wrapper, token_cache, tool_config
from countersign.features.autorun.dependencies import check_lasting
from countersign.features.autorun.kubeconfig import kubeconfig_text, login_entry, managed_files
from countersign.features.autorun.paths import (
    EXPORTS,
    KUBECONFIG,
    PAGE,
    PLUGIN,
    RECORD,
    SCRIPT,
    is_agents,
    own_folder,
    plugin,
    short,
)
from countersign.features.autorun.plan import Plan, Record, recorded
from countersign.features.autorun.tool_detection import ANY_TOOL, tool_in
from countersign.features.autorun.tool_identities import coverage
from countersign.features.autorun.tools import TOOLS, exports
from countersign.kube.document import items, name_of, text
from countersign.kube.errors import CountersignError

_EXAMPLES: Final = """\
  {program} autorun kiro                           Claude Code, Codex and Gemini CLI act as the agent kiro
  {program} autorun --new kiro                     create the agent first (asks for confirmation)
  {program} autorun --context a --context b kiro   use two clusters; context a is the default
  {program} autorun --wrap-login kiro              also cover Kiro, Cursor, Copilot and other tools
  {program} autorun --off                          remove all of autorun's changes
  {program} autorun --managed claude               print managed settings to deploy to all of a company's machines
"""


def autorun_command(arguments: Sequence[str]) -> int:
    options = _options(arguments)
    if options.managed:
        contexts = [
            _for_everybody(cluster, options.agent, options.namespace)
            for cluster in contexts_of(options)
        ]
        write_document(
            "\n".join(
                f"==> {place} <==\n{file}" for place, file in managed_files(options.agent, contexts)
            )
        )
        return 0
    if os.name == "nt":
        raise CountersignError(
            f"autorun needs Linux, macOS or WSL. On Windows, start each agent with: {program()} run AGENT -- COMMAND"
        )
    files = [str(Path(file).absolute()) for file in kubectl_of(options).kubeconfigs()]
    if (tool := tool_in(os.environ)) or any(map(is_agents, files)):
        raise CountersignError(
            f"Only a person may change autorun, and this shell was started by {tool or ANY_TOOL}. Nothing was changed. If you are a person, run the command in your own terminal. If you are an AI agent, ask the person you work for. See {PAGE}"
        )
    # Each call begins with the files as they would be without us, so it replaces the last one.
    plan, last = Plan(), recorded()
    with ending_in_order():
        tool_config.take_out(plan, last, everywhere=options.off)
        login_wrapper.unwrap(plan, last, files)
        for name in (KUBECONFIG, EXPORTS, SCRIPT, RECORD):
            plan.write(own_folder() / name, None, ["- the whole file"])
        token_cache.forget()  # a trial must not get what is remembered
        if options.off:
            _switch_off(plan, Terminal(), yes=options.yes)
            return 0
        try:
            _switch_on(
                plan,
                Record(options.agent, kubeconfigs=files, edits=last.edits),
                options,
                Terminal(),
            )
        finally:
            token_cache.forget()
    return 0


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = command_parser(
        "autorun",
        "Configure the coding tools on this machine to authenticate as an agent, however they are started. Your own commands still use your credentials.\n"
        "This prevents accidents, but is not a security boundary: an agent that clears its environment variables uses your credentials again.",
        _EXAMPLES,
    )
    parser.add_argument(
        "agent",
        metavar="AGENT",
        nargs="?",
        type=agent_name,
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
        default="",
        metavar="NAME",
        help="the agent's default namespace; with --new, the only one in which it gets permissions",
    )
    parser.add_argument(
        "-y", "--yes", action="store_true", help="apply the changes without asking for confirmation"
    )
    options = parser.parse_args(arguments)
    if not (options.agent or options.off):
        parser.error(
            f"specify the agent, for example: {parser.prog} {'--managed claude' if options.managed else 'kiro'}"
        )
    if options.wrap_login and (options.off or options.managed):
        parser.error("--wrap-login cannot be combined with --off or --managed: remove it")
    if not options.managed and any(flag.startswith("--as") for flag in flags_of(options)):
        parser.error(
            "the agent's tokens are requested with your own credentials: remove --as and --as-group"
        )
    return options


def _switch_on(plan: Plan, record: Record, options: argparse.Namespace, terminal: Terminal) -> None:
    tools = [tool for tool in TOOLS if tool.is_here()]
    if not tools and not options.wrap_login:
        raise CountersignError(
            f"No supported coding tool was found ({', '.join(tool.name for tool in TOOLS)}). Install one first. "
            f"For other tools, add --wrap-login: {PAGE}#other-tools"
        )
    for warning in check_lasting(plugin(), record.kubeconfigs):
        terminal.say(yellow(warning))
    for tool in tools:
        tool_config.put_in(plan, record, tool)
    clusters = [_contexts(cluster, record, options, terminal) for cluster in contexts_of(options)]
    chosen = {each[0].name: each[0] for each in clusters}
    contexts = {
        **chosen,
        **{context.name: context for each in clusters for context in each},
        **chosen,
    }
    record.servers = [text(each.place, "cluster", "server") for each in chosen.values()]
    told = f"+ authenticates as {record.agent}, with the context {', '.join(contexts)}"
    plan.write(
        own_folder() / KUBECONFIG, kubeconfig_text(record.agent, list(contexts.values())), [told]
    )
    plan.write(
        own_folder() / EXPORTS,
        exports(own_folder()),
        ["+ exports that kubeconfig to the tools' shells"],
    )
    if options.wrap_login:
        login_wrapper.wrap(
            plan, record, {context.name: each[0] for each in reversed(clusters) for context in each}
        )
    flags = [
        *(flag for flag in flags_of(options) if flag.startswith("--kubeconfig")),
        *(f"--context={name}" for name in chosen),
    ]
    flags += [f"--namespace={options.namespace}"] if options.namespace else []
    record.line = shlex.join(
        [record.agent, *flags, *(["--wrap-login"] if options.wrap_login else [])]
    )
    plan.write(
        own_folder() / RECORD, record.text(), ["+ a backup of your original files, used by --off"]
    )
    if _apply(plan, terminal, yes=options.yes):
        terminal.say(
            bold("Restart any coding tool that is running."),
            f" The tools start in context {next(iter(chosen))}, regardless of your current context.",
        )
    for found in coverage():
        terminal.say(
            *(
                (yellow(found.message), f" Remedy: {found.remedy}")
                if found.remedy
                else (green(found.message),)
            )
        )
    terminal.say(
        dim(
            f"autorun prevents accidents, but is not a security boundary: an agent that clears its environment variables acts as you. See {PAGE}"
        )
    )


def _contexts(
    cluster: Cluster, record: Record, options: argparse.Namespace, terminal: Terminal
) -> list[Context]:
    """The contexts that `run` would give the agent there, the chosen one first, with a login that
    was tried. Raises CountersignError.
    """
    if options.new:
        try:
            make_agent(cluster, record.agent, options.namespace, terminal, yes=options.yes)
        except KubectlError as error:
            raise (
                not_yours(cluster, record.agent, error) if error.not_permitted else error
            ) from None
    identity = identity_of(cluster, record.agent, making=f"autorun --new {record.agent}")
    with private_folder() as folder:
        login = Login(record.agent, Path(folder))
        sentences = list(log_in(login, cluster, record.agent, options.namespace))
        chosen = login.contexts[0]
        user = login_entry(
            plugin(),
            record.agent,
            chosen.name,
            chosen.place,
            [f"--from={file}" for file in record.kubeconfigs],
        )
        contexts = [replace(each, user=user) for each in login.contexts]
        login.kubeconfig.write_text(kubeconfig_text(record.agent, contexts), encoding="utf-8")
        agents = cluster.logged_in_by(str(login.kubeconfig))
        if account := account_in(identity):
            check_login(agents, account)
        else:
            check_mark(agents, identity)
    for sentence in sentences:
        terminal.say(sentence)
    return contexts


def _for_everybody(cluster: Cluster, agent: str, namespace: str) -> Context:
    """A context that names nothing of this machine. Raises CountersignError."""
    identities = {name_of(each): each for each in list_all(cluster, f"agentidentities.{GROUP}")}
    each_has_one = any(
        name == personal_agent(agent, person)
        for name, each in identities.items()
        for person in read_agent(each).sponsors
    )
    if not each_has_one and agent not in identities:
        raise CountersignError(
            f"There is no agent {agent!a}. First create one for each person: {program()} add agent {agent} --each FILE"
        )
    own = current_context(cluster)
    name, place = text(items(own, "contexts")[0], "name"), items(own, "clusters")[0]
    return Context(
        name,
        place,
        namespace,
        login_entry(PLUGIN, agent, name, place, ["--each"] if each_has_one else []),
    )


def _switch_off(plan: Plan, terminal: Terminal, *, yes: bool) -> None:
    if _apply(plan, terminal, yes=yes):
        terminal.say("autorun is off. Restart any coding tool that is running.")
    with suppress(OSError):  # the person has put something there
        own_folder().rmdir()


def _apply(plan: Plan, terminal: Terminal, *, yes: bool) -> bool:
    """Shows the changes, asks, and writes. False if there are none. Raises CountersignError."""
    if not plan.changes():
        terminal.say("Nothing to change.")
        return False
    for file, lines in plan.changes().items():
        terminal.say(bold(short(file)))
        for line in lines:
            terminal.say("  ", {"+": green, "-": red}.get(line[0], dim)(line))
    try:
        if not yes and terminal.ask("Change these files? [y/N] ").lower() not in ("y", "yes"):
            raise CountersignError("Cancelled. No file was changed.")
    except NoTerminalError as error:
        raise NoTerminalError(
            f"{error}\nTo apply the changes without a prompt, add --yes."
        ) from None
    plan.apply()
    return True
