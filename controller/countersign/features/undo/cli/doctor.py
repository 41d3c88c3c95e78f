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
    yield from check_secret_readers(objects.identities, store)
    yield from check_history_writable(objects.environments, store)


def check_secret_readers(identities: Sequence[JsonObject], store: str) -> Iterator[Finding]:
    def reads(bypass: ReportedBypass) -> bool:
        return bypass.name == "CanReadSecrets" and (
            bypass.is_cluster_wide or store in bypass.namespaces
        )

    if names := [
        get_name(each) for each in identities if any(map(reads, read_agent(each).bypasses))
    ]:
        message = f"agent {format_truncated_list(names, MAX_NAMES_LISTED)} can read the recorded previous values of Secrets in namespace {store}."
        yield Finding(
            FindingState.CHECK,
            message,
            f"grant access to Secrets only with Roles in the agent's own namespaces: {MANUAL}undo.md#the-store",
        )
