"""What `doctor` checks about the history: who can read its Secrets, and whether it is writable."""

from collections.abc import Iterator, Sequence

from countersign.api.history import store_of
from countersign.api.names import MANUAL
from countersign.api.status_types import ReportedBypass
from countersign.api.views import read_agent
from countersign.cli.commands.doctor_setup import NAMED, ClusterObjects, Finding, State
from countersign.features.undo.cli.history_health import check_store
from countersign.kube.document import JsonObject, name_of
from countersign.kube.words import listed


def check_history(objects: ClusterObjects) -> Iterator[Finding]:
    store = store_of(objects.own_namespace)
    yield from check_secret_readers(objects.identities, store)
    yield from check_store(objects.environments, store)


def check_secret_readers(identities: Sequence[JsonObject], store: str) -> Iterator[Finding]:
    def reads(bypass: ReportedBypass) -> bool:
        return bypass.name == "CanReadSecrets" and (
            bypass.is_cluster_wide or store in bypass.namespaces
        )

    if names := [
        name_of(each) for each in identities if any(map(reads, read_agent(each).bypasses))
    ]:
        said = f"agent {listed(names, NAMED)} can read the recorded previous values of Secrets in namespace {store}."
        yield Finding(
            State.CHECK,
            said,
            f"grant access to Secrets only with Roles in the agent's own namespaces: {MANUAL}undo.md#the-store",
        )
