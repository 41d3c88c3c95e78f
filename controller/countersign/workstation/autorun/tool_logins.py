"""Which coding tools on this machine log in as the agent, and which as the person.

It reads their settings, and starts none.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from countersign.kube.document import text
from countersign.kube.errors import CountersignError
from countersign.workstation.autorun.credential import is_agent_login
from countersign.workstation.autorun.places import (
    KUBECONFIG,
    MANAGED,
    PAGE,
    is_agents,
    own_folder,
    short,
)
from countersign.workstation.autorun.plan import Plan, Record, content, recorded
from countersign.workstation.autorun.settings import Settings
from countersign.workstation.autorun.tools import CODEX, GEMINI, TOOLS, Tool, others_here
from countersign.workstation.autorun.wrapping import Kubeconfigs, faults
from countersign.workstation.program_name import program


class Coverage(NamedTuple):
    """Without a remedy, all is well."""

    message: str
    remedy: str = ""


def coverage() -> Iterator[Coverage]:
    """Of the tools that have a folder in this person's settings."""
    try:
        record = recorded()
        broken, spoiled = list(faults(record)), list(_spoiled(record))
    except CountersignError as error:
        yield Coverage(str(error), PAGE)
        return
    yield from (Coverage(fault, _again(record)) for fault in (*broken, *spoiled))
    is_wrapped = bool(record.wrapped) and not broken
    others = others_here()
    for tool in TOOLS:
        if tool is GEMINI and is_wrapped and tool.file().parent.is_dir():
            others.append(tool.name)  # its sign holds where its setting does not
        elif tool.file().parent.is_dir() and not spoiled:
            try:
                yield _of(tool, record)
            except CountersignError as error:
                yield Coverage(f"{tool.name}: not covered. {error}", _again(record))
    if is_wrapped:
        yield Coverage(
            f"{', '.join(others) or 'Other tools'}: covered in the context {', '.join(record.wrapped)}, by the wrapped login."
        )
        if record.unwrapped:
            yield Coverage(
                f"They act as you in the context {', '.join(record.unwrapped)}.",
                f"{PAGE}#other-tools",
            )
    elif others:
        remedy = (
            _again(record)
            if record.wrapped
            else f"{_again(record)} --wrap-login (read first: {PAGE}#other-tools)"
        )
        yield Coverage(f"{', '.join(others)}: not covered. Commands from there act as you.", remedy)


def warnings() -> list[str]:
    """For the start of any command: clouds' login commands overwrite contexts without a word."""
    try:
        record = recorded()
        return [
            f"{fault} Repair it: {_again(record)}" for fault in (*faults(record), *_spoiled(record))
        ]
    except CountersignError:
        return []  # `doctor` says it


def overrules_run(command: str) -> bool:
    """Whether this program's settings replace the KUBECONFIG that `run` gives it."""
    tools = [tool for tool in TOOLS if tool.program == Path(command).name and tool is not GEMINI]
    try:
        return any(is_agents(_named(tool)[1]) for tool in tools)
    except CountersignError:
        return False


def _spoiled(record: Record) -> Iterator[str]:
    """An agent that runs a cloud's login command writes the person's login into its own kubeconfig.

    Raises CountersignError.
    """
    if not record.servers:
        return
    own = Kubeconfigs(Plan(), [str(own_folder() / KUBECONFIG)])
    places = {
        name
        for name, (_, place) in own.named("cluster").items()
        if text(place, "server") in record.servers
    }
    programs = {
        name: text(user, "exec", "command")
        for name, (_, user) in own.named("user").items()
        if is_agent_login(user)
    }
    for name, (_, context) in own.named("context").items():
        if text(context, "cluster") in places and text(context, "user") not in programs:
            yield f"The agent's kubeconfig has another login in the context {name}, so tools may act as you there."
    yield from (
        f"Tools get no login, since {each} is missing."
        for each in set(programs.values())
        if not Path(each).exists()
    )


def _again(record: Record) -> str:
    return f"{program()} autorun {record.line or 'AGENT'}"


def _named(tool: Tool) -> tuple[Settings, str]:
    """The settings that decide the tool's KUBECONFIG, and its value."""
    for file in tool.files() if (MANAGED / KUBECONFIG).exists() else [tool.file()]:
        settings = Settings(file, content(file) or "")
        if named := settings.get((*tool.section, "KUBECONFIG")):
            return settings, str(named)
    return Settings(tool.file(), ""), ""


def _of(tool: Tool, record: Record) -> Coverage:
    settings, named = _named(tool)
    if not is_agents(named):
        return Coverage(
            f"{tool.name}: not covered. Its commands {f'use {named}' if named else 'act as you'}.",
            _again(record),
        )
    config = content(Path(named))
    if not config:
        return Coverage(
            f"{tool.name}: no login, since {short(Path(named))} is missing.", _again(record)
        )
    if tool is CODEX:  # a company's settings do not know the person's MCP servers
        settings = Settings(tool.file(), content(tool.file()) or "")
    if gap := tool.gap(settings):
        return Coverage(f"{tool.name}: not always covered: {gap}.", f"{PAGE}#what-is-covered")
    return Coverage(f"{tool.name}: covered. Its commands log in by {short(Path(named))}.")
