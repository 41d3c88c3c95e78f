"""Reports invalid entries, and whether the operator's latest test write to the history worked."""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import API_ROOT, DEFAULT_ENVIRONMENT
from countersign.api.retention import HISTORY_WRITABLE, REASON_METADATA_DROPPED
from countersign.api.status_types import StatusCondition
from countersign.api.views import read_environment
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.commands.doctor.setup import Finding, FindingState
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_store import HistoryStore
from countersign.kube.document import JsonObject, get_name
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


def describe_invalid_entries(store: HistoryStore, history: History) -> str:
    """Returns a warning about the entries that were left out, or "" if there are none."""
    if not history.invalid:
        return ""
    names = format_truncated_list(sorted(history.invalid), _MAX_LISTED)
    return (
        f"Warning: these history entries are not valid, and are ignored: {names}. "
        f"To read one, run: kubectl -n {store.namespace} get configmap NAME -o yaml"
    )


def read_history_write_error(cluster: KubectlClient) -> str:
    """Returns the operator's message on why changes are not recorded, or "" if none can be read."""
    path = f"{API_ROOT}/protectedenvironments/{DEFAULT_ENVIRONMENT}"
    try:
        failure = _find_write_failure(cluster.send_raw_request("get", path))
    except KubectlError:
        return ""
    return failure.message if failure else ""


def check_history_writable(
    environments: Sequence[JsonObject], history_namespace: str
) -> Iterator[Finding]:
    """Yields a finding for `doctor` if the operator's latest test write has failed.

    A quota or an outage may pass, and gets a warning. Another webhook that rewrites the history's
    entries does not, and fails the check.
    """
    for environment in environments:
        if get_name(environment) != DEFAULT_ENVIRONMENT:
            continue
        if failure := _find_write_failure(environment):
            is_lasting = failure.reason == REASON_METADATA_DROPPED
            yield Finding(
                FindingState.FAILED if is_lasting else FindingState.CHECK,
                failure.message,
                f"exempt Countersign and its namespace {history_namespace} "
                "from the policy or quota named above.",
            )


def _find_write_failure(environment: JsonObject) -> StatusCondition | None:
    writable = read_environment(environment).conditions.get(HISTORY_WRITABLE)
    return writable if writable.status == "False" else None
