"""Finds ServiceAccounts that a cloud trusts, but that Countersign does not protect correctly."""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import MANUAL
from countersign.api.types import Mode, ProtectFrom
from countersign.cli.commands.doctor_setup import ClusterObjects, Finding, FindingState
from countersign.kube.document import JsonObject, get_name, get_namespaced_name, get_string_map
from countersign.kube.words import format_truncated_list

_MAX_NAMES_SHOWN: Final = 20


def get_annotated_cloud_role(account: JsonObject) -> str:
    """Returns the cloud role that EKS, GKE or AKS gives to the ServiceAccount's pods, or ""."""
    notes = get_string_map(account, "metadata", "annotations")
    tenant, client = (
        notes.get(f"azure.workload.identity/{part}-id", "") for part in ("tenant", "client")
    )
    return (
        notes.get("eks.amazonaws.com/role-arn")
        or notes.get("iam.gke.io/gcp-service-account")
        or (client and f"{tenant}/{client}")
    )


def check_cloud_accounts(objects: ClusterObjects) -> Iterator[Finding]:
    for each in find_cloud_account_protection_gaps(
        objects.service_accounts, objects.environments, objects.namespaces
    ):
        yield Finding(FindingState.CHECK, *each, bypass=True)


def find_cloud_account_protection_gaps(
    service_accounts: Sequence[JsonObject],
    environments: Sequence[JsonObject],
    namespaces: Sequence[JsonObject],
) -> Iterator[tuple[str, str]]:
    """Findings for `doctor`, each with its remedy."""
    from countersign.api.v1alpha1 import parse_environment  # noqa: PLC0415  # imported lazily, so that `--help` does not load the schemas

    parsed = list(map(parse_environment, environments))
    known = [(str(account), account.role) for each in parsed for account in each.cloud_accounts]
    roles = {get_namespaced_name(each): get_annotated_cloud_role(each) for each in service_accounts}
    if unknown := sorted({name for name, role in roles.items() if role} - dict(known).keys()):
        yield (
            f"A cloud trusts these ServiceAccounts, but they are not registered as cloud accounts: {format_truncated_list(unknown, _MAX_NAMES_SHOWN)}. Any pod that uses one gets its cloud role without approval.",
            f"kubectl countersign add cloud-account {unknown[0]} (add --unsigned if its role cannot delete anything). See {MANUAL}agents/cloud-access.md",
        )
    # Compare only the end of the cloud role's name, since the tenant annotation is optional on AKS.
    if wrong := sorted({name for name, role in known if not role.endswith(roles.get(name, ""))}):
        yield (
            f"The annotations of these cloud accounts name a different role from the one shown to reviewers: {format_truncated_list(wrong, _MAX_NAMES_SHOWN)}.",
            f"register the correct role: kubectl countersign add cloud-account {wrong[0]} --role ROLE",
        )
    strict = [
        each
        for each in parsed
        if each.protect_from is not ProtectFrom.AGENTS and each.mode is Mode.ENFORCE
    ]
    protected_accounts = {
        str(account) for each in strict for account in each.protected_cloud_accounts
    }
    labels = {get_name(each): get_string_map(each, "metadata", "labels") for each in namespaces}
    free = {
        account.namespace
        for each in parsed
        for account in each.protected_cloud_accounts
        if str(account) not in protected_accounts
    }
    for namespace in sorted(free):
        if any(each.covers_namespace(namespace, labels.get(namespace, {})) for each in strict):
            yield (
                f"People need approval in namespace {namespace}, but can use some of its cloud accounts without it.",
                f"set protectFrom in the environment that lists them: kubectl countersign protect {namespace} --from People",
            )
