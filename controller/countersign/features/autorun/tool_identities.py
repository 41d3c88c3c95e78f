"""Which coding tools on this machine log in as the agent, and which as the person.

It reads their settings and tries the agent's credentials, but starts no tool.
"""

import re
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

from countersign.cli.kubectl import Kubectl, KubectlError, username_of
from countersign.cli.program_name import program
from countersign.features.autorun.credential import is_agent_login
from countersign.features.autorun.login_wrapper import Kubeconfigs, faults
from countersign.features.autorun.overrides import overrides
from countersign.features.autorun.paths import (
    KUBECONFIG,
    MANAGED,
    PAGE,
    is_agents,
    own_folder,
    short,
)
from countersign.features.autorun.plan import Plan, Record, content, recorded
from countersign.features.autorun.settings import Settings
from countersign.features.autorun.tools import CODEX, GEMINI, TOOLS, Tool, others_here
from countersign.kube.document import text
from countersign.kube.errors import CountersignError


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
    others, trial = others_here(), cache(try_login)
    for tool in TOOLS:
        if tool is GEMINI and is_wrapped and tool.file().parent.is_dir():
            others.append(tool.name)  # its sign holds where its setting does not
            yield from _gemini_servers(record)
        elif tool.file().parent.is_dir() and not spoiled:
            try:
                yield _of(tool, record, trial)
            except CountersignError as error:
                yield Coverage(f"{tool.name}: not covered. {error}", _again(record))
    if is_wrapped:
        yield Coverage(
            f"{', '.join(others) or 'Other tools'}: your credential plugin is wrapped in context {', '.join(record.wrapped)}. "
            "Their commands and MCP servers were not tested. To check, have each run `kubectl auth whoami`: it must show the agent."
        )
        if record.unwrapped:
            yield Coverage(
                f"Those tools still use your credentials in context {', '.join(record.unwrapped)}.",
                f"{PAGE}#other-tools",
            )
    elif others:
        remedy = (
            _again(record)
            if record.wrapped
            else f"{_again(record)} --wrap-login (read first: {PAGE}#other-tools)"
        )
        yield Coverage(
            f"{', '.join(others)}: not covered. Commands started from there use your credentials, not the agent's.",
            remedy,
        )


def warnings() -> list[str]:
    """For the start of any command: clouds' login commands overwrite contexts without a word."""
    try:
        record = recorded()
        return [
            f"{fault} To repair it, run: {_again(record)}"
            for fault in (*faults(record), *_spoiled(record))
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
            yield f"The agent's kubeconfig has different credentials in context {name}, so coding tools may act as you there."
    yield from (
        f"Coding tools cannot authenticate, because {each} is missing."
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


def try_login(kubeconfig: str) -> str:
    """The username that the API server sees with this file. Raises KubectlError."""
    try:
        return username_of(Kubectl().logged_in_by(kubeconfig))
    except KubectlError as error:
        if error.not_permitted and (named := re.search('User "([^"]+)"', error.answer)):
            return named[1]  # it has logged in, and may only not ask who it is
        raise


def _gemini_servers(record: Record) -> Iterator[Coverage]:
    try:
        if found := overrides(GEMINI):
            yield _overridden(GEMINI, found, record)
    except CountersignError as error:
        yield Coverage(f"{GEMINI.name}: not covered. {error}", _again(record))


def _overridden(tool: Tool, gaps: list[str], record: Record) -> Coverage:
    return Coverage(
        f"{tool.name}: not always covered: {'; '.join(gaps)}.",
        f"remove these settings, or point them to {short(own_folder() / KUBECONFIG)}. "
        f"Then run `{_again(record)}`: {PAGE}#what-is-covered",
    )


def _of(tool: Tool, record: Record, trial: Callable[[str], str]) -> Coverage:
    """Raises CountersignError."""
    settings, named = _named(tool)
    edit = record.edits.get(str(tool.file()))
    is_created = not tool.file().exists() or (edit is not None and edit.before is None)
    if is_created and (hidden := tool.hides(tool.file())):
        does = "hides" if tool.file().exists() else "would hide"
        return Coverage(
            f"{tool.name}: not covered, because {short(tool.file())} {does} {short(hidden)} from it.",
            f"run `{program()} autorun --off`, copy what it needs into {short(tool.file())}, then run: {_again(record)}",
        )
    if not is_agents(named):
        return Coverage(
            f"{tool.name}: not covered. Its commands {f'use {named}' if named else 'act as you'}.",
            _again(record),
        )
    config = content(Path(named))
    if not config:
        return Coverage(
            f"{tool.name}: cannot authenticate, because {short(Path(named))} is missing.",
            _again(record),
        )
    if tool is CODEX:  # a company's settings do not know the person's MCP servers
        settings = Settings(tool.file(), content(tool.file()) or "")
    gap = tool.gap(settings)
    if found := overrides(tool):
        return _overridden(tool, [*found, *filter(None, [gap])], record)
    if gap:
        return Coverage(f"{tool.name}: not always covered: {gap}.", f"{PAGE}#what-is-covered")
    try:
        username = trial(named)
    except KubectlError as error:
        why = next(iter(re.findall("No login for .*", error.answer)), str(error))
        return Coverage(
            f"{tool.name}: cannot authenticate, because {short(Path(named))} does not work: {why}",
            _again(record),
        )
    return Coverage(
        f"{tool.name}: covered. Its settings use only {short(Path(named))}, which authenticates as {username}."
    )
