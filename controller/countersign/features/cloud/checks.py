"""Finds ServiceAccounts that a cloud trusts, and that Countersign does not hold as it should."""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import MANUAL
from countersign.api.types import Mode, ProtectFrom
from countersign.cli.commands.doctor_setup import ClusterObjects, Finding, State
from countersign.kube.document import JsonObject, full_name_of, name_of, strings
from countersign.kube.words import listed

_NAMED: Final = 20


def annotated_role(account: JsonObject) -> str:
    """The role that EKS, GKE or AKS gives to the account's pods; "" for none."""
    notes = strings(account, "metadata", "annotations")
    tenant, client = (
        notes.get(f"azure.workload.identity/{part}-id", "") for part in ("tenant", "client")
    )
    return (
        notes.get("eks.amazonaws.com/role-arn")
        or notes.get("iam.gke.io/gcp-service-account")
        or (client and f"{tenant}/{client}")
    )


def check_cloud_accounts(objects: ClusterObjects) -> Iterator[Finding]:
    for each in open_doors(objects.service_accounts, objects.environments, objects.namespaces):
        yield Finding(State.CHECK, *each, bypass=True)


def open_doors(
    accounts: Sequence[JsonObject],
    environments: Sequence[JsonObject],
    namespaces: Sequence[JsonObject],
) -> Iterator[tuple[str, str]]:
    """Findings for `doctor`, each with its remedy."""
    from countersign.api.v1alpha1 import parse_environment  # noqa: PLC0415  # `--help` does without the schemas

    parsed = list(map(parse_environment, environments))
    known = [(str(account), account.role) for each in parsed for account in each.cloud_accounts]
    roles = {full_name_of(each): annotated_role(each) for each in accounts}
    if unknown := sorted({name for name, role in roles.items() if role} - dict(known).keys()):
        yield (
            f"A cloud trusts these ServiceAccounts, but they are not registered as cloud accounts: {listed(unknown, _NAMED)}. Any pod that uses one gets its cloud role without approval.",
            f"kubectl countersign add cloud-account {unknown[0]} (add --unsigned if its role cannot delete anything). See {MANUAL}cloud.md",
        )
    # AKS needs no tenant.
    if wrong := sorted({name for name, role in known if not role.endswith(roles.get(name, ""))}):
        yield (
            f"The annotations of these cloud accounts name a different role from the one shown to reviewers: {listed(wrong, _NAMED)}.",
            f"register the correct role: kubectl countersign add cloud-account {wrong[0]} --role ROLE",
        )
    strict = [
        each
        for each in parsed
        if each.protect_from is not ProtectFrom.AGENTS and each.mode is Mode.ENFORCE
    ]
    held = {str(account) for each in strict for account in each.signed_accounts}
    labels = {name_of(each): strings(each, "metadata", "labels") for each in namespaces}
    free = {
        account.namespace
        for each in parsed
        for account in each.signed_accounts
        if str(account) not in held
    }
    for namespace in sorted(free):
        if any(each.covers(namespace, labels.get(namespace, {})) for each in strict):
            yield (
                f"People need approval in namespace {namespace}, but can use some of its cloud accounts without it.",
                f"set protectFrom in the environment that lists them: kubectl countersign protect {namespace} --from People",
            )
