"""`countersign posture [FILE]`: finds the bypasses that the agents' rights leave open.

It only reads roles and bindings.

It needs no operator, and with a file no cluster. `doctor` also shows the operator's findings, which
include other authorizers.
"""

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from countersign.api.types import Profile
from countersign.api.v1alpha1 import parse_agent_identity
from countersign.api.views import read_environment
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.output import FORMATS, print_document
from countersign.cli.program_name import program
from countersign.cli.terminal import Terminal, bold, green, red, yellow
from countersign.kube.document import JsonObject, items, name_of, parse, text
from countersign.kube.errors import CountersignError
from countersign.kube.words import listed
from countersign.policies.hardened.destructive_updates import NAME as HARDENED
from countersign.policies.hardened.policy_jail import NAME as JAIL
from countersign.policies.hardened.policy_jail import is_jailed
from countersign.presentation.printable import printable
from countersign.rbac.assess import BORROWED, Posture, PostureTerms, assess
from countersign.rbac.evaluate import Rbac
from countersign.rbac.objects import parse_binding, parse_role

_KINDS: Final = (
    "clusterroles,clusterrolebindings,roles,rolebindings,agentidentities,protectedenvironments,"
    "validatingadmissionpolicybindings,flowschemas"
)
_EXAMPLES: Final = f"""\
  {{program}} posture                  check the cluster
  {{program}} posture rights.json      check a file that was exported with:
      kubectl get {_KINDS} --all-namespaces -o json > rights.json
"""
_AGENT: Final = "AgentIdentity"
_RIGHTS: Final = ("ClusterRole", "ClusterRoleBinding")
"""Every cluster has some."""
_OPERATOR: Final = "countersign-operator"
_NAMED: Final = 3
_NO_BYPASS: Final = "Its permissions allow no known bypass."
_NOT_HELD: Final = 1
_UNUSABLE: Final = 2


def posture_command(arguments: Sequence[str]) -> int:
    """Exit status 0: every agent is held. 1: at least one has a direct bypass. 2: that could not be
    found out.
    """
    parser = command_parser(
        "posture",
        "Show how each agent could bypass Countersign with its RBAC permissions.",
        _EXAMPLES,
    )
    parser.add_argument(
        "file",
        nargs="?",
        metavar="FILE",
        help="read this file instead of the cluster; - is standard input",
    )
    parser.add_argument("--agent", metavar="NAME", help="check only this AgentIdentity")
    parser.add_argument(
        "-o",
        "--output",
        choices=("markdown", *FORMATS),
        type=str.lower,
        help="the output format (default: markdown, which a terminal shows as formatted text)",
    )
    options = parser.parse_args(arguments)
    try:
        if options.file:
            postures = postures_in(_stored(options.file), needed=(_AGENT, *_RIGHTS))
        else:
            postures = postures_in(kubectl_of(options).read("get", _KINDS, "--all-namespaces"))
    except OSError as error:
        return _unusable(
            f"{options.file} cannot be read: {error.strerror}. Check the path and its permissions."
        )
    except (CountersignError, ValueError) as error:
        return _unusable(str(error))
    if options.agent:
        if options.agent not in postures:
            return _unusable(
                f"There is no AgentIdentity {options.agent!a}. `kubectl get agentidentities` lists them."
            )
        postures = {options.agent: postures[options.agent]}
    held = all(posture.held for posture in postures.values())
    if options.output in FORMATS:
        agents = [_as_json(name, posture) for name, posture in postures.items()]
        print_document({"held": held, "authorizersAsked": False, "agents": agents}, options.output)
    elif options.output is None and sys.stdout.isatty():
        _show_formatted(postures, Terminal())
    else:
        Terminal().say(_as_markdown(postures).removesuffix("\n"))
    return 0 if held else _NOT_HELD


def postures_in(exported: JsonObject, *, needed: Sequence[str] = _RIGHTS) -> Mapping[str, Posture]:
    """The posture of each agent in a List that kubectl wrote.

    Raises ValueError if a needed kind is missing, and WireError for a broken object of ours.
    """
    found: dict[str, list[Any]] = {}
    for each in items(exported, "items"):
        found.setdefault(text(each, "kind"), []).append(each)
    if missing := [kind for kind in needed if kind not in found]:
        raise ValueError(
            f"The input contains no {' and no '.join(missing)}. Export it with: kubectl get {_KINDS} --all-namespaces -o json"
        )

    def named(kind: str) -> set[str]:
        return {name_of(each) for each in found.get(kind, ())}

    identities = sorted(
        map(parse_agent_identity, found.get(_AGENT, ())), key=lambda identity: identity.meta.name
    )
    bindings = [
        parse_binding(each)
        for kind in ("ClusterRoleBinding", "RoleBinding")
        for each in found.get(kind, ())
    ]
    namespaces = [
        user.split(":")[2]
        for binding in bindings
        if binding.name == _OPERATOR and not binding.namespace
        for user in binding.users
    ]
    terms = PostureTerms(
        our_namespace=namespaces[0] if namespaces else "countersign",
        profile=Profile.HARDENED
        if HARDENED in named("ValidatingAdmissionPolicyBinding")
        else Profile.STANDARD,
        enforced=any(
            not read_environment(each).is_audit for each in found.get("ProtectedEnvironment", ())
        ),
        jailed=frozenset(
            identity.meta.name
            for identity in identities
            if JAIL in named("FlowSchema") and is_jailed(identity)
        ),
    )
    rbac = Rbac(
        dict(parse_role(each) for kind in ("ClusterRole", "Role") for each in found.get(kind, ())),
        bindings,
    )
    return {identity.meta.name: assess(identity, rbac, terms) for identity in identities}


def _stored(file: str) -> JsonObject:
    """Raises OSError, and ValueError for what is no JSON."""
    try:
        document: JsonObject = parse(
            sys.stdin.buffer.read() if file == "-" else Path(file).read_bytes()
        )
    except ValueError as error:
        raise ValueError(
            f"{file} is not JSON ({error}). Export it with: kubectl get {_KINDS} --all-namespaces -o json"
        ) from None
    return document


def _as_json(name: str, posture: Posture) -> Mapping[str, object]:
    opened = [
        {
            "way": each.bypass.name,
            "direct": each.bypass.direct,
            "what": each.bypass.lets,
            "where": each.where,
            "by": each.by,
            "remedy": each.bypass.remedy,
        }
        for each in posture.open
    ]
    return {
        "name": name,
        "held": posture.held,
        "known": posture.known,
        "reason": posture.worst.bypass.name if posture.worst else "",
        "waysRound": opened,
    }


def _summarize(postures: Mapping[str, Posture]) -> tuple[str, str]:
    """The warning, which is empty if there is none, and the text that follows it."""
    scope = "Only roles and bindings were read; `doctor` also shows what other authorizers allow."
    if not postures:
        return (
            "No agent is registered, so no agent needs approval.",
            f"Register one with `{program()} add agent NAME`.",
        )
    if bypassing := [name for name, posture in postures.items() if not posture.held]:
        warning = f"These agents can bypass Countersign: {', '.join(bypassing)}."
        return warning, f"Apply the remedies for their direct bypasses. {scope}"
    if unknown := [name for name, posture in postures.items() if not posture.known]:
        return f"The permissions of these agents are unknown: {', '.join(unknown)}.", scope
    return "", f"No agent has a direct bypass. {scope}"


def _show_formatted(postures: Mapping[str, Posture], terminal: Terminal) -> None:
    for name, posture in postures.items():
        terminal.say(bold(f"Agent {name}"))
        for each in posture.open:
            style, kind = (red, "direct") if each.bypass.direct else (yellow, "indirect")
            terminal.say("  ", style(f"{each.bypass.name} ({kind} bypass)"))
            terminal.facts(
                [
                    ("    It may", [each.bypass.lets]),
                    ("    Where", [each.where]),
                    ("    Granted by", [listed(each.by, _NAMED)]),
                    ("    Remedy", [each.bypass.remedy]),
                ]
            )
        if not posture.known:
            terminal.say("  ", yellow(BORROWED))
        elif not posture.open:
            terminal.say("  ", green(_NO_BYPASS))
        terminal.say()
    warning, rest = _summarize(postures)
    terminal.say(red(f"{warning} ") if warning else "", rest)


def _as_markdown(postures: Mapping[str, Posture]) -> str:
    warning, rest = _summarize(postures)
    lines = ["# What agents could do", "", f"**{warning}** {rest}" if warning else rest]
    for name, posture in postures.items():
        lines += ["", f"## {name}", "", *(f"- {each.sentence}" for each in posture.open)]
        if not posture.known:
            lines.append(f"- {BORROWED}")
        elif not posture.open:
            lines.append(_NO_BYPASS)
    return "\n".join(lines) + "\n"


def _unusable(sentence: str) -> int:
    sys.stderr.write(printable(f"The agents' permissions could not be checked: {sentence}\n"))
    return _UNUSABLE
