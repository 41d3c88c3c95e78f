"""What `doctor` checks about the history: who can read its Secrets, and whether it is writable."""

from collections.abc import Iterator, Sequence

from countersign.api.history import get_history_namespace
from countersign.api.names import MANUAL
from countersign.api.status_types import ReportedBypass
from countersign.api.views import read_agent
from countersign.cli.commands.doctor_setup import (
    MAX_NAMES_LISTED,
    ClusterObjects,
    Finding,
    FindingState,
)
from countersign.features.undo.cli.history_health import check_history_writable
from countersign.kube.document import JsonObject, get_name
from countersign.kube.words import format_truncated_list


def check_history(objects: ClusterObjects) -> Iterator[Finding]:
    store = get_history_namespace(objects.own_namespace)
    yield from check_agents_reading_secret_history(objects.identities, store)
    yield from check_history_writable(objects.environments, store)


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
            f"grant access to Secrets only with Roles in the agent's own namespaces: {MANUAL}undo.md#the-store",
        )
