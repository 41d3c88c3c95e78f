"""Matches history entries against the user's arguments: `--by`, `--since`, `-n` and names."""

from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.read.history_store import HISTORY_OFF, HistoryStore
from countersign.features.undo.cli.read.object_names import is_printed_name_of
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.kind_names import may_be_kind_of
from countersign.kube.errors import CountersignError

_KIND_SHORT_NAMES: Final = {
    "cm": "configmap",
    "cj": "cronjob",
    "crd": "customresourcedefinition",
    "crds": "customresourcedefinition",
    "deploy": "deployment",
    "ds": "daemonset",
    "ing": "ingress",
    "hpa": "horizontalpodautoscaler",
    "netpol": "networkpolicy",
    "no": "node",
    "ns": "namespace",
    "pc": "priorityclass",
    "pdb": "poddisruptionbudget",
    "pv": "persistentvolume",
    "pvc": "persistentvolumeclaim",
    "quota": "resourcequota",
    "sa": "serviceaccount",
    "sc": "storageclass",
    "sts": "statefulset",
    "svc": "service",
}


class UnknownNameError(CountersignError):
    """No history entry matches a name that the user gave."""


def build_unknown_name_error(name: str, store: HistoryStore) -> UnknownNameError:
    unknown = f"No recorded change or retained deletion matches {name!a}."
    if store.is_turned_off:
        return UnknownNameError(f"{unknown} {HISTORY_OFF}")
    return UnknownNameError(
        f"{unknown} Check the name: `{format_command('undo')}` lists restorable deletions, "
        f"and `{format_command('changes')}` lists recorded changes "
        "(the object versions that Countersign saved for undo). "
        "To select the changes in a namespace, use -n."
    )


class HistoryFilter(NamedTuple):
    """Selects history entries by the user's arguments.

    `names` holds the names of changes or of undo runs, or objects as NAMESPACE/NAME or KIND/NAME.
    """

    by: str = ""
    since: datetime | None = None
    namespace: str = ""
    names: Sequence[str] = ()

    @property
    def is_for_all_time(self) -> bool:
        """Whether neither a name nor `--since` limits the filter, so old accidents match too."""
        return not (self.names or self.since)

    def matches_entry(self, entry: HistoryEntry) -> bool:
        return (
            self.by.casefold() in ("", *entry.agents, entry.username.casefold())
            and (self.since is None or entry.at >= self.since)
            and self._matches_namespace(entry.place)
            and (not self.names or any(self.matches_name(name, entry) for name in self.names))
        )

    def _matches_namespace(self, place: ObjectLocation) -> bool:
        """Whether `-n` allows the object. As in kubectl, a cluster-scoped KIND/NAME ignores it."""
        if self.namespace in ("", place.effective_namespace):
            return True
        is_named = any(name != place.name and is_name_of_object(name, place) for name in self.names)
        return is_named and not place.effective_namespace

    def matches_name(self, name: str, entry: HistoryEntry) -> bool:
        if is_name_of_entry(name, entry) or is_name_of_object(name, entry.place):
            return True
        if entry.undo_run and name == entry.undo_run:
            return True
        return self.qualify(name) == entry.place.namespaced_name

    def qualify(self, name: str) -> str:
        """Returns the name with the filter's namespace: with `-n shop`, `db` becomes `shop/db`."""
        return f"{self.namespace}/{name}" if self.namespace else name


def is_name_of_entry(name: str, entry: HistoryEntry) -> bool:
    return name in (entry.name, entry.name.removeprefix("change-"))


def is_name_of_object(name: str, location: ObjectLocation) -> bool:
    """Whether `name` is NAMESPACE/NAME or KIND/NAME of the object, or its name as printed."""
    if " " in name and is_printed_name_of(name, location):
        return True
    if name == location.namespaced_name:
        return True
    qualified_kind, _, object_name = name.partition("/")
    kind, _, group = qualified_kind.lower().partition(".")
    if object_name != location.name or group not in ("", location.group):
        return False
    return may_be_kind_of(_KIND_SHORT_NAMES.get(kind, kind), location.resource)
