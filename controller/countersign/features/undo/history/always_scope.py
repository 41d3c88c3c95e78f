"""Says in which namespaces every deletion is recorded.

One webhook entry serves all environments, and a label selector cannot express "or". So the entry
selects namespaces by name.
"""

from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.api.history import get_history_namespace
from countersign.decision.snapshot import EnvironmentIndex, Snapshot

# How long a namespace stays recorded after no environment covers it any more.
# One commit may prune a namespace together with its environment, in either order.
_GRACE: Final = timedelta(seconds=10)


class NamespaceSet(NamedTuple):
    names: frozenset[str]
    is_inverted: bool = False
    """Whether it has all namespaces except `names`, instead of only `names`."""

    def select_others(self, names: frozenset[str]) -> frozenset[str]:
        """Return those of the given namespaces that are not in this set."""
        return names & self.names if self.is_inverted else names - self.names


def list_unrecorded_namespaces(own_namespace: str) -> frozenset[str]:
    return frozenset({"kube-system", own_namespace, get_history_namespace(own_namespace)})


class AlwaysScope:
    """Tracks the namespaces that an environment with `recordDeletions: Always` covers.

    A namespace that is being deleted stays in scope, even if its environment is gone.
    """

    def __init__(self) -> None:
        self._until: dict[str, datetime] = {}

    def update(self, snapshot: Snapshot, own_namespace: str, now: datetime) -> NamespaceSet:
        recording = [each for each in snapshot.environments.values() if each.records_every_deletion]
        if not recording and not self._until:
            return NamespaceSet(frozenset())
        index = EnvironmentIndex(recording)
        for name, namespace in snapshot.namespaces.items():
            is_ending = namespace.meta.deleting and name in self._until
            if is_ending or index.find_for_namespace(name, namespace.labels):
                self._until[name] = now + _GRACE
        self._until = {name: until for name, until in self._until.items() if now < until}
        names = frozenset(self._until)
        never = list_unrecorded_namespaces(own_namespace)
        for environment in recording:
            if environment.selector.is_empty:  # A new namespace then needs no update.
                excluded = frozenset(environment.exclude) - names
                return NamespaceSet(excluded | never, is_inverted=True)
        return NamespaceSet(names - never)
