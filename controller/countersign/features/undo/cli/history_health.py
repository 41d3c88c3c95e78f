"""Reports whether the history is writable, according to the operator's latest test write."""

from collections.abc import Iterator, Sequence

from countersign.api.names import API_ROOT, DEFAULT_ENVIRONMENT
from countersign.api.retention import HISTORY_WRITABLE
from countersign.api.views import read_environment
from countersign.cli.commands.doctor_setup import Finding, FindingState
from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.kube.document import JsonObject, get_name


def read_history_write_error(cluster: KubectlClient) -> str:
    """Why changes are currently not recorded; "" if they are, or if the status cannot be read."""
    try:
        return _get_history_write_error(
            cluster.send_raw_request(
                "get", f"{API_ROOT}/protectedenvironments/{DEFAULT_ENVIRONMENT}"
            )
        )
    except KubectlError:
        return ""


def check_history_writable(
    environments: Sequence[JsonObject], history_namespace: str
) -> Iterator[Finding]:
    for environment in environments:
        if get_name(environment) == DEFAULT_ENVIRONMENT and (
            fault := _get_history_write_error(environment)
        ):
            yield Finding(
                FindingState.CHECK,
                fault,
                f"exempt Countersign and its namespace {history_namespace} from the policy or quota named above.",
            )


def _get_history_write_error(environment: JsonObject) -> str:
    writable = read_environment(environment).conditions.get(HISTORY_WRITABLE)
    return writable.message if writable.status == "False" else ""
