"""Whether the history can be written, by the operator's latest trial write."""

from collections.abc import Iterator, Sequence

from countersign.api.names import API_ROOT, DEFAULT_ENVIRONMENT
from countersign.api.retention import HISTORY_WRITABLE
from countersign.api.views import read_environment
from countersign.cli.commands.doctor_setup import Finding, State
from countersign.cli.kubectl import Cluster, KubectlError
from countersign.kube.document import JsonObject, name_of


def store_fault(cluster: Cluster) -> str:
    """Why changes are not recorded now; "" if they are, or if that cannot be read."""
    try:
        return _fault(cluster.raw("get", f"{API_ROOT}/protectedenvironments/{DEFAULT_ENVIRONMENT}"))
    except KubectlError:
        return ""


def check_store(environments: Sequence[JsonObject], store: str) -> Iterator[Finding]:
    for environment in environments:
        if name_of(environment) == DEFAULT_ENVIRONMENT and (fault := _fault(environment)):
            yield Finding(
                State.CHECK,
                fault,
                f"exempt namespace {store} from the policy or quota named above.",
            )


def _fault(environment: JsonObject) -> str:
    writable = read_environment(environment).conditions.get(HISTORY_WRITABLE)
    return writable.message if writable.status == "False" else ""
