"""Finds the namespace that holds a cluster's change history."""

from typing import Final, NamedTuple

from countersign.api.history import NAME, get_history_namespace
from countersign.api.names import ANNOTATION_EXEMPT_FINALIZERS, LABEL_HISTORY
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.read.live import get_object_or_empty
from countersign.kube.document import get_string
from countersign.kube.owner import get_operator_namespace

NO_HISTORY: Final = (
    "This cluster has no change history, because Countersign is not installed. "
    "Check your context. "
    "If it was uninstalled, install it again in the same namespace: "
    "undo then reaches the remaining copies."
)
HISTORY_OFF: Final = (
    "The history is turned off, so new changes are not recorded and cannot be undone. "
    "To turn it on, set the Helm value history.enabled=true."
)


class HistoryStore(NamedTuple):
    """Where the history is stored, and how it is configured."""

    own_namespace: str = ""
    """The namespace in which Countersign runs, or "" if the cluster has no history."""
    is_on: bool = False
    """Whether new changes are recorded (the Helm value `history.enabled`)."""
    exempt_finalizers: tuple[str, ...] = ()
    """The Helm value `exemptFinalizers`."""

    @property
    def is_turned_off(self) -> bool:
        return bool(self.own_namespace) and not self.is_on

    @property
    def namespace(self) -> str:
        """The namespace that holds the entries, or "" if the cluster has no history."""
        return get_history_namespace(self.own_namespace) if self.own_namespace else ""

    @property
    def own_namespaces(self) -> tuple[str, ...]:
        return (self.own_namespace, self.namespace) if self.own_namespace else ()

    @property
    def root(self) -> str:
        """The API path of the namespace that holds the entries."""
        return f"/api/v1/namespaces/{self.namespace}"


def find_history_store(cluster: KubectlClient) -> HistoryStore:
    """Returns the store that the history's ClusterRoleBinding names. Raises KubectlError.

    Agents cannot write that binding, but they could create a namespace with any name.
    """
    path = f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{NAME}"
    binding = get_object_or_empty(cluster, path)
    if not binding:
        return HistoryStore()
    exempt = get_string(binding, "metadata", "annotations", ANNOTATION_EXEMPT_FINALIZERS)
    return HistoryStore(
        own_namespace=get_operator_namespace(binding),
        is_on=get_string(binding, "metadata", "annotations", LABEL_HISTORY) == "on",
        exempt_finalizers=tuple(exempt.split()),
    )
