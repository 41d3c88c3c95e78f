"""`kubectl countersign protect`: stricter rules for one namespace, or for all with a label."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from countersign.api.names import API_VERSION, DEFAULT_ENVIRONMENT, GROUP
from countersign.api.types import ProtectFrom
from countersign.api.views import read_environment, read_reviewer
from countersign.cli.apply import add_flags, existing, is_dry_run, submit
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster, list_all
from countersign.cli.program_name import program
from countersign.cli.request_names import REVIEWERS
from countersign.cli.resource_names import namespace_name
from countersign.cli.terminal import Terminal
from countersign.kube.document import Json, JsonObject, mapping, name_of
from countersign.kube.errors import CountersignError
from countersign.kube.words import listed
from countersign.presentation.production import looks_like_production

_REQUIRED: Final = 2
_OWN_WORK: Final = "24h"
_SHOWN: Final = 20
_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_TAKEN: Final = re.compile(f"(namespace-)*{DEFAULT_ENVIRONMENT}")
"""Names of namespaces that cannot be the name of their environment, since another environment has
it.
"""

_EXAMPLES: Final = """\
  {program} protect payments --required 2 --team sre
  {program} protect payments --required 3                change only the number of approvals
  {program} protect vault --from People                  people need approval too
  {program} protect shop --people-confirm                people confirm their own deletions with a security key
  {program} protect production --selector tier=production --from People    protect all namespaces with this label
  {program} protect payments --dry-run=client -o yaml > payments.yaml"""


def protect_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "protect",
        "Create or update a ProtectedEnvironment, which sets how many reviewers must approve the deletion of a namespace or of anything in it.",
        _EXAMPLES,
    )
    parser.add_argument(
        "namespace",
        metavar="NAMESPACE",
        type=namespace_name,
        help="the namespace to protect; with --selector, a name for the ProtectedEnvironment",
    )
    parser.add_argument(
        "-l",
        "--selector",
        type=labels_in,
        metavar="LABEL=VALUE",
        help="protect all namespaces with this label, including those created later",
    )
    parser.add_argument(
        "--required",
        type=int,
        metavar="NUMBER",
        help=f"how many reviewers must approve (default for a new environment: {_REQUIRED}, or 1 with --people-confirm; the chart and the CRD default to 1)",
    )
    parser.add_argument(
        "--team",
        action="append",
        default=[],
        metavar="NAME",
        help="count only approvals by members of this team (repeatable)",
    )
    levels = [level.value for level in ProtectFrom]
    parser.add_argument(
        "--from",
        dest="protect_from",
        choices=levels,
        help=f"who needs approval (default for a new environment: {levels[0]})",
    )
    parser.add_argument(
        "--people-confirm",
        action="store_true",
        help="let people confirm their own changes by touching a security key, instead of waiting for approval",
    )
    add_flags(parser)
    options = parser.parse_args(arguments)
    if options.people_confirm and options.protect_from == ProtectFrom.AGENTS:
        parser.error(
            "--people-confirm has no effect with --from Agents: use --from People or --from Everyone"
        )
    name, labels = options.namespace, options.selector
    if is_dry_run(options):
        return submit(
            options,
            [
                environment(
                    name,
                    options.required,
                    options.team,
                    options.protect_from,
                    labels=labels,
                    confirm=options.people_confirm,
                )
            ],
        )
    cluster = kubectl_of(options)
    old = live(cluster, name, labels)
    document = environment(
        name,
        options.required,
        options.team,
        options.protect_from,
        old,
        labels,
        confirm=options.people_confirm,
    )
    check(cluster, document)
    if labels:
        for line in coverage(cluster, document, labels):
            Terminal().say(line)
    if not old and options.required is None and not options.people_confirm:
        Terminal().say(
            f"This environment will require {_REQUIRED} approvals, the default of `protect`. To change that, add --required NUMBER."
        )
    return submit(options, [document], replace=True)


def labels_in(selector: str) -> Mapping[str, str]:
    """From LABEL=VALUE[,LABEL=VALUE], as kubectl reads it. Raises CountersignError."""
    pairs = [
        re.fullmatch(r"\s*([^\s=!]+)\s*==?\s*([^\s=]*)\s*", part) for part in selector.split(",")
    ]
    found = {pair[1]: pair[2] for pair in pairs if pair}
    if len(found) < len(pairs):
        raise CountersignError(
            f"The selector {selector!a} is not supported. Use LABEL=VALUE, such as tier=production. For several values of one label, run protect once for each."
        )
    return found


def environment(
    namespace: str,
    required: int | None = None,
    teams: Sequence[str] = (),
    protect_from: str | None = None,
    old: JsonObject | None = None,
    labels: Mapping[str, str] | None = None,
    *,
    confirm: bool = False,
) -> Json:
    """The new environment.

    Fields that are not given stay as in `old`, the existing environment, and in the same order.

    The environment has the name of the namespace, except for the namespace `default`: the
    environment `default` protects the whole cluster. With `labels`, it covers all namespaces with
    these labels, and `namespace` is the name of the environment. Raises CountersignError.
    """
    if labels and namespace == DEFAULT_ENVIRONMENT:
        raise CountersignError(
            f"The name {namespace} is reserved for the ProtectedEnvironment that covers the whole cluster. Choose another name, such as production."
        )
    if (
        confirm
        and not protect_from
        and read_environment(old).protect_from in ("", ProtectFrom.AGENTS)
    ):
        protect_from = ProtectFrom.PEOPLE.value
    name = f"namespace-{namespace}" if _TAKEN.fullmatch(namespace) else namespace
    new = {
        "protectFrom": ProtectFrom.AGENTS.value,
        "namespaces": {"selector": {"matchLabels": labels or {_NAME_LABEL: namespace}}},
        **({"ownWork": _OWN_WORK} if labels else {}),
    }
    given = ({} if required is None else {"required": required}) | (
        {"teams": list(teams)} if teams else {}
    )
    return {
        "apiVersion": API_VERSION,
        "kind": "ProtectedEnvironment",
        "metadata": {"name": name},
        "spec": {
            **(mapping(old, "spec") or new),
            **({"protectFrom": protect_from} if protect_from else {}),
            **({"peopleConfirm": True} if confirm else {}),
            "approvals": {
                **(mapping(old, "spec", "approvals") or {"required": 1 if confirm else _REQUIRED}),
                **given,
            },
        },
    }


def live(cluster: Cluster, namespace: str, labels: Mapping[str, str] | None = None) -> JsonObject:
    """The existing environment of a namespace, or an empty object.

    Raises CountersignError if the namespace does not exist, or if the environment covers others.
    """
    if not labels:
        cluster.read("get", "namespaces", namespace)
    wanted = environment(namespace, labels=labels)
    found = existing(cluster, wanted)
    if found and read_environment(found).match_labels != read_environment(wanted).match_labels:
        name = name_of(found)
        raise CountersignError(
            f"ProtectedEnvironment {name} already exists and selects other namespaces. "
            f"{'Choose another name, or change it' if labels else 'Change it'}: kubectl edit protectedenvironments.{GROUP} {name}"
        )
    return found


def coverage(cluster: Cluster, document: JsonObject, labels: Mapping[str, str]) -> Iterator[str]:
    """Lines that list the namespaces in the environment, and others that look like production.

    Raises CountersignError.
    """
    from countersign.api.v1alpha1 import parse_environment, parse_namespace  # noqa: PLC0415  # `--help` does without the schemas

    made = parse_environment(document)
    covered, missed = [], []
    for each in map(parse_namespace, list_all(cluster, "namespaces")):
        if made.covers(each.meta.name, each.labels):
            covered.append(each.meta.name)
        elif any(map(looks_like_production, (each.meta.name, *each.labels.values()))):
            missed.append(each.meta.name)
    selector = " ".join(f"{label}={value}" for label, value in labels.items())
    yield f"Namespaces selected by {selector}: {listed(covered, _SHOWN) or 'none yet'}"
    if missed:
        yield f"These namespaces look like production, but are not selected: {listed(missed, _SHOWN)}. To include one, run: kubectl label namespace NAME {selector}"


def check(cluster: Cluster, document: JsonObject) -> None:
    """Raises CountersignError if too few people could sign."""
    wanted = read_environment(document)
    required, teams = wanted.required_approvals, wanted.teams
    people = list(map(read_reviewer, list_all(cluster, REVIEWERS)))
    able = [
        each.name for each in people if each.keys and (not teams or set(teams) & set(each.teams))
    ]
    # One person asks to register another Reviewer, and so cannot sign for it.
    spare = 1 if len(able) == len(people) else 0
    if len(able) < required + spare:
        why = " One more is needed, because nobody may approve their own request." if spare else ""
        raise CountersignError(
            f"Too few reviewers. Approvals required: {required}. Eligible reviewers: {', '.join(able) or 'none'}.{why} "
            "Nothing was changed. Lower --required, or first register another reviewer:\n"
            f"  {program()} add reviewer NAME --keys FILE{f' --team {teams[0]}' if teams else ''}"
        )
