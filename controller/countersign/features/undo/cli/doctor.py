"""The checks that `doctor` runs for `undo`.

They report which agents can read the history's Secrets, whether the history is writable, and
whether disks survive a deletion by a GitOps tool.
"""

from collections.abc import Iterator, Sequence

from countersign.api.deployers import identify_gitops_tool
from countersign.api.history import get_history_namespace
from countersign.api.names import MANUAL
from countersign.api.status_types import ReportedBypass
from countersign.api.views import read_agent, read_environment
from countersign.cli.commands.doctor_setup import (
    MAX_NAMES_LISTED,
    ClusterObjects,
    Finding,
    FindingState,
)
from countersign.features.undo.cli.history_health import check_history_writable
from countersign.kube.document import JsonObject, get_name
from countersign.kube.words import format_truncated_list


def check_undo(objects: ClusterObjects) -> Iterator[Finding]:
    store = get_history_namespace(objects.own_namespace)
    yield from check_agents_reading_secret_history(objects.identities, store)
    yield from check_history_writable(objects.environments, store)
    yield from recommend_retaining_volumes(objects.environments, objects.service_accounts)


def recommend_retaining_volumes(
    environments: Sequence[JsonObject], service_accounts: Sequence[JsonObject]
) -> Iterator[Finding]:
    if any(read_environment(each).retain_volumes == "Always" for each in environments):
        return
    tools = {identify_gitops_tool(get_name(each)) for each in service_accounts} - {""}
    if tools:
        yield Finding(
            FindingState.CHECK,
            f"{' and '.join(sorted(tools))} can delete disks after an agent's commit, which Countersign does not see, and no environment retains volumes always.",
            f"let the disks survive any deletion: kubectl countersign protect NAMESPACE --retain-volumes Always --required NUMBER. See {MANUAL}operations/undo.md#retain-volumes-always",
        )


def check_agents_reading_secret_history(
    identities: Sequence[JsonObject], history_namespace: str
) -> Iterator[Finding]:
    def can_read_history_secrets(bypass: ReportedBypass) -> bool:
        return bypass.name == "CanReadSecrets" and (
            bypass.is_cluster_wide or history_namespace in bypass.namespaces
        )

    if names := [
        get_name(each)
        for each in identities
        if any(map(can_read_history_secrets, read_agent(each).bypasses))
    ]:
        message = f"agent {format_truncated_list(names, MAX_NAMES_LISTED)} can read the recorded previous values of Secrets in namespace {history_namespace}."
        yield Finding(
            FindingState.CHECK,
            message,
            f"grant access to Secrets only with Roles in the agent's own namespaces: {MANUAL}reference/change-history.md#where-entries-are-stored",
        )
