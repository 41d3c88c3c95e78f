"""`kubectl countersign add cloud-account` registers a ServiceAccount that a cloud provider trusts.

It also grants the permission to request the ServiceAccount's tokens.
"""

import argparse
from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Final

from countersign.api.cloud import ROLE_FORMATS, CloudProvider, detect_cloud_provider
from countersign.api.names import GROUP, MANUAL, RBAC
from countersign.api.types import Mode
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_duration_argument
from countersign.cli.cluster.kubectl import KubectlClient, list_objects
from countersign.cli.commands import protect
from countersign.cli.registering.agent_setup import AGENTS_NAMESPACE
from countersign.cli.registering.apply import (
    add_apply_flags,
    apply_or_print_manifests,
    get_existing_object,
    is_dry_run,
)
from countersign.cli.registering.resource_names import derive_agent_name, validate_namespace_name
from countersign.cli.running.agent_token import fetch_agent_identity
from countersign.features.cloud.checks import get_annotated_cloud_role
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string_map,
)
from countersign.kube.durations import parse_duration
from countersign.kube.errors import CountersignError

_CLOUD_DEFAULTS: Final[dict[CloudProvider, Json]] = {
    CloudProvider.AWS: {"audience": "sts.amazonaws.com", "session": "1h"},
    CloudProvider.AZURE: {"audience": "api://AzureADTokenExchange"},
    CloudProvider.GOOGLE: {},
}
_SETUP_GUIDES: Final = {
    CloudProvider.AWS: f"{MANUAL}agents/cloud-access.md#set-up-aws",
    CloudProvider.AZURE: f"{MANUAL}agents/cloud-access.md#set-up-azure",
    CloudProvider.GOOGLE: f"{MANUAL}agents/cloud-access.md#set-up-google-cloud",
}
_INHERITED_FIELDS: Final = (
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
    parser = build_command_parser(
        "add cloud-account",
        "Register a ServiceAccount that a cloud trusts, so that requesting its tokens requires approval.",
        _EXAMPLES,
    )
    parser.add_argument(
        "account",
        metavar="[NAMESPACE/]NAME",
        help="the ServiceAccount; it is created if needed (default namespace: cloud)",
    )
    parser.add_argument("--role", metavar="ROLE", help=ROLE_FORMATS)
    parser.add_argument(
        "--audience",
        metavar="TEXT",
        help="the token audience that the cloud expects (default for AWS and Azure: their standard audience)",
    )
    parser.add_argument(
        "--session",
        type=_validate_duration,
        metavar="TIME",
        help="the maximum session duration of the cloud role (default for AWS: 1h)",
    )
    parser.add_argument(
        "--use-within",
        type=_validate_duration,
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
        type=derive_agent_name,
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
    add_apply_flags(parser)
    options = parser.parse_args(arguments)
    place, _, name = options.account.lower().rpartition("/")
    namespace, cluster = (
        validate_namespace_name(place or "cloud"),
        None if is_dry_run(options) else build_kubectl(options),
    )
    home = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    account = {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": {"name": name, "namespace": namespace},
    }
    environment = (
        _build_namespace_environment(cluster, home)
        if cluster
        else protect.build_environment_manifest(namespace, 1)
    )
    entries = {
        (each["namespace"], each["name"]): each
        for each in get_list(environment, "spec", "cloudAccounts")
    }
    found = {
        "namespace": namespace,
        "name": name,
        "role": get_annotated_cloud_role(get_existing_object(cluster, account)) if cluster else "",
    }
    entries[namespace, name] = _build_cloud_account_entry(
        entries.get((namespace, name), found), options
    )
    environment["spec"]["cloudAccounts"] = list(entries.values())
    askers = [_build_rbac_reference("User", each) for each in options.user] + [
        each for agent in options.agent for each in _build_agent_rbac_subjects(cluster, agent)
    ]
    # Apply the RBAC objects last, so that nobody can use the cloud ServiceAccount before the
    # environment protects it.
    return apply_or_print_manifests(
        options,
        [
            home,
            environment,
            account,
            *(_build_token_rbac_manifests(cluster, namespace, name, askers) if askers else ()),
        ],
        replace=True,
    )


def _validate_duration(value: str) -> str:
    """Checks that the text is a valid duration, and returns it as the user wrote it."""
    parse_duration_argument(value)
    return value


def _build_cloud_account_entry(existing_entry: JsonObject, options: argparse.Namespace) -> Json:
    given = {key: getattr(options, key) for key in ("role", "audience", "session", "unsigned")} | {
        "useWithin": options.use_within
    }
    entry = {**existing_entry, **{key: value for key, value in given.items() if value is not None}}
    cloud = detect_cloud_provider(entry["role"])
    if cloud is None:
        raise CountersignError(
            f"The cloud role is missing or not valid. Specify --role as {ROLE_FORMATS}."
        )
    entry |= {key: value for key, value in _CLOUD_DEFAULTS[cloud].items() if key not in entry}
    if missing := [f"--{key}" for key in ("audience", "session") if key not in entry]:
        raise CountersignError(
            f"For {cloud}, also specify {' and '.join(missing)}. See {_SETUP_GUIDES[cloud]}"
        )
    if cloud is CloudProvider.AWS and parse_duration(entry["session"]) < timedelta(hours=1):
        raise CountersignError(
            "--session is too short: every AWS role allows sessions of at least 1h. Set --session to the role's MaxSessionDuration."
        )
    return entry


def _build_namespace_environment(cluster: KubectlClient, namespace_manifest: JsonObject) -> Json:
    """The ProtectedEnvironment named after the namespace.

    A new one copies the strictest environment that covers the namespace, so that the same
    requesters require approval.
    """
    from countersign.api.v1alpha1 import parse_environment  # noqa: PLC0415  # Imported lazily: `--help` does not need the schemas

    namespace = get_name(namespace_manifest)
    new = protect.build_environment_manifest(namespace, 1)
    if get_existing_object(cluster, new):
        return protect.build_environment_manifest(
            namespace, old=protect.get_existing_environment(cluster, namespace)
        )
    labels = {
        **get_string_map(get_existing_object(cluster, namespace_manifest), "metadata", "labels"),
        "kubernetes.io/metadata.name": namespace,
    }
    ranked = {
        (
            each.mode is Mode.ENFORCE,
            each.protect_from.strictness,
            each.approvals.required,
        ): get_mapping(document, "spec")
        for document in list_objects(cluster, f"protectedenvironments.{GROUP}")
        if (each := parse_environment(document)).covers_namespace(namespace, labels)
    }
    if ranked:
        new["spec"] |= {
            key: value for key, value in ranked[max(ranked)].items() if key in _INHERITED_FIELDS
        }
    return new


def _build_rbac_reference(kind: str, name: str) -> Json:
    return {"apiGroup": RBAC, "kind": kind, "name": name}


def _build_agent_rbac_subjects(cluster: KubectlClient | None, agent: str) -> Iterator[Json]:
    """The RBAC subjects that match exactly this agent.

    A wider subject would give tokens to somebody whose requests do not require approval.
    """
    usual = [{"kind": "ServiceAccount", "namespace": AGENTS_NAMESPACE, "name": agent}]
    for each in (
        get_list(fetch_agent_identity(cluster, agent), "spec", "subjects") if cluster else usual
    ):
        kind, name = each["kind"], each["name"]
        if each.get("groups") or each.get("extra") or (kind == "User" and {"*", "?"} & set(name)):
            raise CountersignError(
                f"An RBAC binding cannot select exactly the identities of agent {agent}. Instead of --agent, specify each person who runs it with --user."
            )
        if kind != "ServiceAccount":
            yield _build_rbac_reference(kind, name)
        elif name == "*":
            yield _build_rbac_reference("Group", f"system:serviceaccounts:{each['namespace']}")
        else:
            yield {"kind": kind, "namespace": each["namespace"], "name": name}


def _build_token_rbac_manifests(
    cluster: KubectlClient | None, namespace: str, name: str, subjects: Sequence[Json]
) -> Iterator[Json]:
    """Yields the roles and bindings that let the subjects use the cloud account.

    They allow finding the account, waiting for approval, and requesting its tokens. Existing
    subjects of the bindings are preserved.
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
        binding = {
            **role,
            "kind": f"{kind}Binding",
            "roleRef": _build_rbac_reference(kind, metadata["name"]),
        }
        before = get_list(get_existing_object(cluster, binding), "subjects") if cluster else ()
        yield {**role, "rules": [rule]}
        yield {**binding, "subjects": [*before, *(each for each in subjects if each not in before)]}
