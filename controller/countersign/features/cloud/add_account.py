"""`kubectl countersign add cloud-account`: registers a ServiceAccount that a cloud trusts, and says
who may ask for its tokens.
"""

import argparse
from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Final

from countersign.api.cloud import ROLE_FORMS, Cloud, cloud_of
from countersign.api.names import GROUP, MANUAL, RBAC
from countersign.api.types import Mode
from countersign.cli.agent_setup import AGENTS_NAMESPACE
from countersign.cli.agent_token import identity_of
from countersign.cli.apply import add_flags, existing, is_dry_run, submit
from countersign.cli.arguments import command_parser, duration, kubectl_of
from countersign.cli.commands import protect
from countersign.cli.kubectl import Cluster, list_all
from countersign.cli.resource_names import agent_name, namespace_name
from countersign.features.cloud.checks import annotated_role
from countersign.kube.document import Json, JsonObject, items, mapping, name_of, strings
from countersign.kube.durations import parse_duration
from countersign.kube.errors import CountersignError

_USUAL: Final[dict[Cloud, Json]] = {
    Cloud.AWS: {"audience": "sts.amazonaws.com", "session": "1h"},
    Cloud.AZURE: {"audience": "api://AzureADTokenExchange"},
    Cloud.GOOGLE: {},
}
_INHERITED: Final = (
    "protectFrom",
    "except",
    "ownWork",
    "protect",
    "mode",
    "approvals",
    "peopleConfirm",
    "keepDeleted",
)
_EXAMPLES: Final = """\
  {program} add cloud-account deployer --role arn:aws:iam::111122223333:role/deployer --agent kiro
  {program} add cloud-account planner --role arn:aws:iam::111122223333:role/planner --agent kiro --unsigned
  {program} add cloud-account deployer --use-within 3h     change only how long an approval is valid
  {program} add cloud-account shop/uploader                take the role from the ServiceAccount's annotation"""


def cloud_account_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "add cloud-account",
        "Register a ServiceAccount that a cloud trusts, so that requesting its tokens requires approval.",
        _EXAMPLES,
    )
    parser.add_argument(
        "account",
        metavar="[NAMESPACE/]NAME",
        help="the ServiceAccount; it is created if needed (default namespace: cloud)",
    )
    parser.add_argument("--role", metavar="ROLE", help=ROLE_FORMS)
    parser.add_argument(
        "--audience",
        metavar="TEXT",
        help="the token audience that the cloud expects (default for AWS and Azure: their standard audience)",
    )
    parser.add_argument(
        "--session",
        type=_as_written,
        metavar="TIME",
        help="the maximum session duration of the cloud role (default for AWS: 1h)",
    )
    parser.add_argument(
        "--use-within",
        type=_as_written,
        metavar="TIME",
        help="how long after approval new tokens can be requested (default: 1h)",
    )
    parser.add_argument(
        "--unsigned",
        action=argparse.BooleanOptionalAction,
        help="require no approval; use this only for a role that cannot delete anything",
    )
    parser.add_argument(
        "--agent",
        action="append",
        default=[],
        type=agent_name,
        metavar="NAME",
        help="an agent that may request tokens (repeatable)",
    )
    parser.add_argument(
        "--user",
        action="append",
        default=[],
        metavar="USERNAME",
        help="a person who may request tokens (repeatable)",
    )
    add_flags(parser)
    options = parser.parse_args(arguments)
    place, _, name = options.account.lower().rpartition("/")
    namespace, cluster = (
        namespace_name(place or "cloud"),
        None if is_dry_run(options) else kubectl_of(options),
    )
    home = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    account = {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": {"name": name, "namespace": namespace},
    }
    environment = _environment(cluster, home) if cluster else protect.environment(namespace, 1)
    entries = {
        (each["namespace"], each["name"]): each
        for each in items(environment, "spec", "cloudAccounts")
    }
    found = {
        "namespace": namespace,
        "name": name,
        "role": annotated_role(existing(cluster, account)) if cluster else "",
    }
    entries[namespace, name] = _entry(entries.get((namespace, name), found), options)
    environment["spec"]["cloudAccounts"] = list(entries.values())
    askers = [_subject("User", each) for each in options.user] + [
        each for agent in options.agent for each in _subjects(cluster, agent)
    ]
    # The rights come last, when the environment is in force.
    return submit(
        options,
        [
            home,
            environment,
            account,
            *(_rights(cluster, namespace, name, askers) if askers else ()),
        ],
        replace=True,
    )


def _as_written(written: str) -> str:
    """A valid duration, in the person's own notation."""
    duration(written)
    return written


def _entry(old: JsonObject, options: argparse.Namespace) -> Json:
    given = {key: getattr(options, key) for key in ("role", "audience", "session", "unsigned")} | {
        "useWithin": options.use_within
    }
    entry = {**old, **{key: value for key, value in given.items() if value is not None}}
    cloud = cloud_of(entry["role"])
    if cloud is None:
        raise CountersignError(
            f"The cloud role is missing or not valid. Specify --role as {ROLE_FORMS}."
        )
    entry |= {key: value for key, value in _USUAL[cloud].items() if key not in entry}
    if missing := [f"--{key}" for key in ("audience", "session") if key not in entry]:
        raise CountersignError(
            f"For {cloud}, also specify {' and '.join(missing)}. See {MANUAL}cloud-{cloud.lower()}.md"
        )
    if cloud is Cloud.AWS and parse_duration(entry["session"]) < timedelta(hours=1):
        raise CountersignError(
            "--session is too short: every AWS role allows sessions of at least 1h. Set --session to the role's MaxSessionDuration."
        )
    return entry


def _environment(cluster: Cluster, home: JsonObject) -> Json:
    """The namespace's own environment.

    A new one copies the strictest that covers the namespace, so that the same people are held back.
    """
    from countersign.api.v1alpha1 import parse_environment  # noqa: PLC0415  # `--help` does without the schemas

    namespace = name_of(home)
    new = protect.environment(namespace, 1)
    if existing(cluster, new):
        return protect.environment(namespace, old=protect.live(cluster, namespace))
    labels = {
        **strings(existing(cluster, home), "metadata", "labels"),
        "kubernetes.io/metadata.name": namespace,
    }
    ranked = {
        (each.mode is Mode.ENFORCE, each.protect_from.strictness, each.approvals.required): mapping(
            document, "spec"
        )
        for document in list_all(cluster, f"protectedenvironments.{GROUP}")
        if (each := parse_environment(document)).covers(namespace, labels)
    }
    if ranked:
        new["spec"] |= {
            key: value for key, value in ranked[max(ranked)].items() if key in _INHERITED
        }
    return new


def _subject(kind: str, name: str) -> Json:
    return {"apiGroup": RBAC, "kind": kind, "name": name}


def _subjects(cluster: Cluster | None, agent: str) -> Iterator[Json]:
    """The agent as RBAC names it.

    A wider subject would give tokens to somebody who is not held back.
    """
    usual = [{"kind": "ServiceAccount", "namespace": AGENTS_NAMESPACE, "name": agent}]
    for each in items(identity_of(cluster, agent), "spec", "subjects") if cluster else usual:
        kind, name = each["kind"], each["name"]
        if each.get("groups") or each.get("extra") or (kind == "User" and {"*", "?"} & set(name)):
            raise CountersignError(
                f"An RBAC binding cannot select exactly the identities of agent {agent}. Instead of --agent, specify each person who runs it with --user."
            )
        if kind != "ServiceAccount":
            yield _subject(kind, name)
        elif name == "*":
            yield _subject("Group", f"system:serviceaccounts:{each['namespace']}")
        else:
            yield {"kind": kind, "namespace": each["namespace"], "name": name}


def _rights(
    cluster: Cluster | None, namespace: str, name: str, askers: Sequence[Json]
) -> Iterator[Json]:
    """To find the account, to wait for signatures, and to ask for its tokens.

    Those who had these rights keep them.
    """
    reads = {
        "apiGroups": [GROUP],
        "resources": ["changerequests", "protectedenvironments"],
        "verbs": ["get", "list", "watch"],
    }
    asks = {
        "apiGroups": [""],
        "resources": ["serviceaccounts/token"],
        "resourceNames": [name],
        "verbs": ["create"],
    }
    for kind, metadata, rule in (
        ("ClusterRole", {"name": "cloud-logins"}, reads),
        ("Role", {"name": f"cloud-login-{name}", "namespace": namespace}, asks),
    ):
        role = {"apiVersion": f"{RBAC}/v1", "kind": kind, "metadata": metadata}
        binding = {**role, "kind": f"{kind}Binding", "roleRef": _subject(kind, metadata["name"])}
        before = items(existing(cluster, binding), "subjects") if cluster else ()
        yield {**role, "rules": [rule]}
        yield {**binding, "subjects": [*before, *(each for each in askers if each not in before)]}
