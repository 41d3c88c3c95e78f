"""`countersign posture [FILE]`: finds the bypasses that the agents' RBAC permissions leave open.

It only reads roles and bindings.

It needs no operator, and with a file it needs no cluster. `doctor` also shows the operator's
findings, which include other authorizers.
"""

import sys
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from countersign.api.types import AgentIdentity, Profile
from countersign.api.v1alpha1 import parse_agent_identity
from countersign.api.views import read_environment
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.console.layout import print_labelled_values
from countersign.cli.console.output import FORMATS, print_document
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.kube.document import JsonObject, get_list, get_name, get_string, parse_json
from countersign.kube.errors import CountersignError
from countersign.kube.owner import get_operator_namespace
from countersign.kube.words import format_truncated_list
from countersign.policies.hardened.destructive_updates import NAME as HARDENED
from countersign.policies.hardened.policy_jail import NAME as JAIL
from countersign.policies.hardened.policy_jail import can_flow_schema_throttle_agent
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.text import Alert, Caution, Strong, Success, make_titled_fact
from countersign.rbac.assess import (
    Posture,
    PostureContext,
    find_bypasses_open_to_agent,
)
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
_AGENT_KIND: Final = "AgentIdentity"
_RBAC_KINDS: Final = ("ClusterRole", "ClusterRoleBinding")
"""Every cluster has objects of these kinds, so a list without them is incomplete."""
_OPERATOR_BINDING: Final = "countersign-operator"
_NAMED: Final = 3
_NO_BYPASS: Final = "Its permissions allow no known bypass."
_EXIT_BYPASS_FOUND: Final = 1
_EXIT_UNKNOWN: Final = 2


def posture_command(arguments: Sequence[str]) -> int:
    """Prints each agent's bypasses, and returns the exit status.

    The status is 0 if no direct bypass was found, 1 if at least one agent has one, and 2 if the
    check could not be run.
    """
    parser = build_command_parser(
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
            postures = assess_agents_for_rbac_bypasses(
                _read_json_file(options.file), required_kinds=(_AGENT_KIND, *_RBAC_KINDS)
            )
        else:
            postures = assess_agents_for_rbac_bypasses(
                build_kubectl(options).run_json("get", _KINDS, "--all-namespaces")
            )
    except OSError as error:
        return _fail_with_inconclusive_assessment(
            f"{options.file} cannot be read: {error.strerror}. Check the path and its permissions."
        )
    except (CountersignError, ValueError) as error:
        return _fail_with_inconclusive_assessment(str(error))
    if options.agent:
        if options.agent not in postures:
            return _fail_with_inconclusive_assessment(
                f"There is no AgentIdentity {options.agent!a}. `kubectl get agentidentities` lists them."
            )
        postures = {options.agent: postures[options.agent]}
    has_no_bypass = all(posture.has_no_direct_bypass for posture in postures.values())
    if options.output in FORMATS:
        agents = [_format_as_json(name, posture) for name, posture in postures.items()]
        print_document(
            {"held": has_no_bypass, "authorizersAsked": False, "agents": agents}, options.output
        )
    elif options.output is None and sys.stdout.isatty():
        _print_bypass_assessments(postures, Terminal())
    else:
        Terminal().print_lines(_format_as_markdown(postures).removesuffix("\n"))
    return 0 if has_no_bypass else _EXIT_BYPASS_FOUND


def assess_agents_for_rbac_bypasses(
    exported_objects: JsonObject, *, required_kinds: Sequence[str] = _RBAC_KINDS
) -> Mapping[str, Posture]:
    """Returns the posture of each agent in a List printed by kubectl.

    Raises ValueError if a required kind is missing, and MalformedObjectError if one of our custom
    resources is malformed.
    """
    by_kind: defaultdict[str, list[Any]] = defaultdict(list)
    for document in get_list(exported_objects, "items"):
        by_kind[get_string(document, "kind")].append(document)
    if missing := [kind for kind in required_kinds if not by_kind[kind]]:
        raise ValueError(
            f"The input contains no {' and no '.join(missing)}. Export it with: kubectl get {_KINDS} --all-namespaces -o json"
        )
    identities = sorted(
        map(parse_agent_identity, by_kind[_AGENT_KIND]), key=lambda identity: identity.meta.name
    )
    bindings = list(map(parse_binding, by_kind["ClusterRoleBinding"] + by_kind["RoleBinding"]))
    context = _infer_posture_context(by_kind, identities)
    roles = dict(map(parse_role, by_kind["ClusterRole"] + by_kind["Role"]))
    rbac = Rbac(roles, bindings)
    return {
        identity.meta.name: find_bypasses_open_to_agent(identity, rbac, context)
        for identity in identities
    }


def _infer_posture_context(
    by_kind: Mapping[str, Sequence[JsonObject]],
    identities: Sequence[AgentIdentity],
) -> PostureContext:
    """Infers from the exported objects how Countersign is installed and configured."""
    bindings = {get_name(binding): binding for binding in by_kind["ClusterRoleBinding"]}
    is_hardened = HARDENED in map(get_name, by_kind.get("ValidatingAdmissionPolicyBinding", ()))
    environments = map(read_environment, by_kind.get("ProtectedEnvironment", ()))
    is_enforced = any(not environment.is_audit for environment in environments)
    throttled = []
    if JAIL in map(get_name, by_kind.get("FlowSchema", ())):
        throttled = [
            identity.meta.name
            for identity in identities
            if can_flow_schema_throttle_agent(identity)
        ]
    return PostureContext(
        our_namespace=get_operator_namespace(bindings.get(_OPERATOR_BINDING)),
        profile=Profile.HARDENED if is_hardened else Profile.STANDARD,
        enforced=is_enforced,
        jailed=frozenset(throttled),
    )


def _read_json_file(file: str) -> JsonObject:
    """Raises OSError, or ValueError if the file is not JSON."""
    try:
        document: JsonObject = parse_json(
            sys.stdin.buffer.read() if file == "-" else Path(file).read_bytes()
        )
    except ValueError as error:
        raise ValueError(
            f"{file} is not JSON ({error}). Export it with: kubectl get {_KINDS} --all-namespaces -o json"
        ) from None
    return document


def _format_as_json(agent_name: str, bypass_assessment: Posture) -> Mapping[str, object]:
    opened = [
        {
            "way": each.bypass.name,
            "direct": each.bypass.direct,
            "what": each.bypass.lets,
            "where": each.where,
            "by": each.bindings,
            "remedy": each.bypass.remedy,
        }
        for each in bypass_assessment.open
    ]
    return {
        "name": agent_name,
        "held": bypass_assessment.has_no_direct_bypass,
        "known": bypass_assessment.is_conclusive,
        "reason": bypass_assessment.worst_direct_bypass.bypass.name
        if bypass_assessment.worst_direct_bypass
        else "",
        "waysRound": opened,
    }


def _summarize_bypass_assessments(assessments: Mapping[str, Posture]) -> tuple[str, str]:
    """The warning, which is empty if there is none, and the text that follows it."""
    scope = "Only roles and bindings were read; `doctor` also shows what other authorizers allow."
    if not assessments:
        return (
            "No agent is registered, so no agent needs approval. Until you register your AI agents, Countersign does not recognize them as agents.",
            f"Register one with `{get_program_name()} add agent NAME -n NAMESPACE`.",
        )
    if bypassing := [
        name for name, posture in assessments.items() if not posture.has_no_direct_bypass
    ]:
        warning = f"These agents can bypass Countersign: {', '.join(bypassing)}."
        return warning, f"Apply the remedies for their direct bypasses. {scope}"
    if unknown := [name for name, posture in assessments.items() if not posture.is_conclusive]:
        return f"The permissions of these agents are unknown: {', '.join(unknown)}.", scope
    return "", f"No agent has a direct bypass. {scope}"


def _print_bypass_assessments(assessments: Mapping[str, Posture], terminal: Terminal) -> None:
    for name, posture in assessments.items():
        terminal.print_line(Strong(f"Agent {name}"))
        for each in posture.open:
            style, kind = (Alert, "direct") if each.bypass.direct else (Caution, "indirect")
            terminal.print_line("  ", style(f"{each.bypass.name} ({kind} bypass)"))
            facts = [
                make_titled_fact("It may", each.bypass.lets),
                make_titled_fact("Where", each.where),
                make_titled_fact("Granted by", format_truncated_list(each.bindings, _NAMED)),
                make_titled_fact("Remedy", each.bypass.remedy),
            ]
            print_labelled_values(terminal, facts, indent=4)
        if not posture.is_conclusive:
            terminal.print_line("  ", Caution(posture.why_inconclusive))
        elif not posture.open:
            terminal.print_line("  ", Success(_NO_BYPASS))
        terminal.print_line()
    warning, rest = _summarize_bypass_assessments(assessments)
    terminal.print_line(Alert(f"{warning} ") if warning else "", rest)


def _format_as_markdown(bypass_assessments: Mapping[str, Posture]) -> str:
    warning, rest = _summarize_bypass_assessments(bypass_assessments)
    lines = ["# What agents could do", "", f"**{warning}** {rest}" if warning else rest]
    for name, posture in bypass_assessments.items():
        lines += ["", f"## {name}", "", *(f"- {each.description}" for each in posture.open)]
        if not posture.is_conclusive:
            lines.append(f"- {posture.why_inconclusive}")
        elif not posture.open:
            lines.append(_NO_BYPASS)
    return "\n".join(lines) + "\n"


def _fail_with_inconclusive_assessment(message: str) -> int:
    sys.stderr.write(
        sanitize_for_display(f"The agents' permissions could not be checked: {message}\n")
    )
    return _EXIT_UNKNOWN
