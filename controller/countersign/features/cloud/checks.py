"""Finds ServiceAccounts that a cloud trusts, but that Countersign does not protect correctly."""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import MANUAL
from countersign.api.types import Mode, ProtectedEnvironment, ProtectFrom
from countersign.cli.commands.doctor.setup import ClusterObjects, Finding, FindingState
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
    """Yields findings for `doctor`, each as its message and its remedy."""
    from countersign.api.v1alpha1 import parse_environment  # noqa: PLC0415  # imported lazily, so that `--help` does not load the schemas

    parsed = list(map(parse_environment, environments))
    yield from _compare_annotations_with_registrations(service_accounts, parsed)
    yield from _find_accounts_open_to_people(parsed, namespaces)


def _compare_annotations_with_registrations(
    service_accounts: Sequence[JsonObject], environments: Sequence[ProtectedEnvironment]
) -> Iterator[tuple[str, str]]:
    """Finds ServiceAccounts whose annotated cloud role is not registered, or registered wrongly."""
    annotated_roles = {
        get_namespaced_name(account): get_annotated_cloud_role(account)
        for account in service_accounts
    }
    unregistered = {name for name, role in annotated_roles.items() if role}
    mismatched = set()
    for environment in environments:
        for account in environment.cloud_accounts:
            name = str(account)
            unregistered.discard(name)
            # Compare only the end of the role's name, since AKS's tenant annotation is optional.
            if not account.role.endswith(annotated_roles.get(name, "")):
                mismatched.add(name)
    if names := sorted(unregistered):
        yield (
            f"A cloud trusts these ServiceAccounts, but they are not registered as cloud accounts: {format_truncated_list(names, _MAX_NAMES_SHOWN)}. Any pod that uses one gets its cloud role without approval.",
            f"kubectl countersign add cloud-account {names[0]} (add --unsigned if its role cannot delete anything). See {MANUAL}agents/cloud-access.md",
        )
    if names := sorted(mismatched):
        yield (
            f"The annotations of these cloud accounts name a different role from the one shown to reviewers: {format_truncated_list(names, _MAX_NAMES_SHOWN)}.",
            f"register the correct role: kubectl countersign add cloud-account {names[0]} --role ROLE",
        )


def _find_accounts_open_to_people(
    environments: Sequence[ProtectedEnvironment], namespaces: Sequence[JsonObject]
) -> Iterator[tuple[str, str]]:
    """Finds namespaces that are protected from people, while one of their cloud accounts is not.

    Only a *strict* environment protects from people: one in Enforce mode whose `protectFrom` goes
    beyond agents. It protects the namespaces that it covers, but only the accounts that it lists.
    """
    strict = [
        environment
        for environment in environments
        if environment.protect_from is not ProtectFrom.AGENTS and environment.mode is Mode.ENFORCE
    ]
    protected_from_people: set[str] = set()
    for environment in strict:
        protected_from_people.update(map(str, environment.protected_cloud_accounts))
    with_open_account = set()
    for environment in environments:
        for account in environment.protected_cloud_accounts:
            if str(account) not in protected_from_people:
                with_open_account.add(account.namespace)
    labels_by_namespace = {
        get_name(namespace): get_string_map(namespace, "metadata", "labels")
        for namespace in namespaces
    }
    for namespace in sorted(with_open_account):
        labels = labels_by_namespace.get(namespace, {})
        if any(environment.covers_namespace(namespace, labels) for environment in strict):
            yield (
                f"People need approval in namespace {namespace}, but can use some of its cloud accounts without it.",
                f"set protectFrom in the environment that lists them: kubectl countersign protect {namespace} --from People",
            )
