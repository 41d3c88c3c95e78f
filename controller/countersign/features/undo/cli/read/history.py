"""Reads the change history with the caller's own permissions."""

import re
from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.history import NAME, get_history_namespace
from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP, LABEL_HISTORY
from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.cli.program_name import get_program_name
from countersign.features.undo.cli.read.live import get_object_or_empty, list_all_pages
from countersign.features.undo.history.cascades import drop_second_copies
from countersign.features.undo.history.entry import (
    ALWAYS,
    BODY_KEY,
    CONNECT,
    FORMAT,
    HEADER_KEY,
    LABEL_NAMESPACE,
    LABEL_SECOND,
    REACH,
    HistoryEntry,
    ObjectLocation,
    decompress_body,
    parse_history_entry,
)
from countersign.features.undo.history.evidence import DISCARDED, RecordedChange
from countersign.features.undo.history.validation import is_valid_body, is_valid_header
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string,
    parse_json,
)
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list

LABEL_RUN: Final = f"{GROUP}/undo-run"
"""The label on history entries that `undo` wrote. Its value is the name of that undo run."""
LABEL_OWN: Final = f"{GROUP}/undo-own"
"""Marks the entries of an undo run that reverted its own user's changes.

`undo --by` that user then does not select the run's writes.
"""
LABEL_FINISHED: Final = f"{GROUP}/undo-finished"
"""Marks an entry that records no change, but lists the changes that an undo run has reverted."""
_KIND_SHORT_NAMES: Final = {
    "cm": "configmap",
    "cj": "cronjob",
    "deploy": "deployment",
    "ds": "daemonset",
    "ing": "ingress",
    "hpa": "horizontalpodautoscaler",
    "netpol": "networkpolicy",
    "no": "node",
    "ns": "namespace",
    "pdb": "poddisruptionbudget",
    "pv": "persistentvolume",
    "pvc": "persistentvolumeclaim",
    "quota": "resourcequota",
    "sa": "serviceaccount",
    "sts": "statefulset",
    "svc": "service",
}
ADMINISTRATOR_HINT: Final = ", but a cluster administrator can"
"""Follows "you may not read …" in messages for people. `-o json` leaves it out."""
_MAX_NAMES_PER_SELECTOR: Final = 200  # The maximum number of names in one label selector
_NAMESPACE_OR_NONE: Final = "([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?"
_MAX_LISTED: Final = 5


class UnknownNameError(CountersignError):
    """No history entry matches a name that the user gave."""


def build_unknown_name_error(name: str) -> UnknownNameError:
    return UnknownNameError(
        f"No recorded change or retained deletion matches {name!a}. Check the name: `{get_program_name()} undo` lists restorable deletions, and `{get_program_name()} changes` lists recorded changes (the object versions that Countersign saved for undo). To select the changes in a namespace, use -n."
    )


class HistoryFilter(NamedTuple):
    """Selects history entries by the user's arguments.

    `names` holds the names of changes or of undo runs, or objects as NAMESPACE/NAME or KIND/NAME.
    """

    by: str = ""
    since: datetime | None = None
    namespace: str = ""
    names: Sequence[str] = ()

    def matches_entry(self, entry: HistoryEntry) -> bool:
        return (
            self.by.casefold() in ("", *entry.agents, entry.username.casefold())
            and (self.since is None or entry.at >= self.since)
            and self.namespace in ("", entry.place.effective_namespace)
            and (not self.names or any(self.matches_name(name, entry) for name in self.names))
        )

    def matches_name(self, name: str, entry: HistoryEntry) -> bool:
        return (
            name
            in (
                entry.name,
                entry.name.removeprefix("change-"),
                entry.place.namespaced_name,
            )
            or f"{self.namespace}/{name}" == entry.place.namespaced_name
            or is_name_of_object(name, entry.place)
        )


def is_name_of_object(name: str, location: ObjectLocation) -> bool:
    """Whether `name` is NAMESPACE/NAME or KIND/NAME of the object."""
    kind, _, rest = name.partition("/")
    word, _, group = kind.lower().partition(".")
    word = _KIND_SHORT_NAMES.get(word, word)
    return name == location.namespaced_name or (
        rest == location.name
        and group in ("", location.group)
        and location.resource in (word, f"{word}s", f"{word}es", f"{word[:-1]}ies")
    )


class HistoryStore:
    """Reads a cluster's change history.

    `namespace` is "" if the installed Countersign has no history. All methods raise KubectlError.
    """

    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster
        # Find the history's namespace through this ClusterRoleBinding, which agents cannot write. A
        # namespace's name proves nothing, since an agent could create a namespace with any name.
        binding = get_object_or_empty(
            cluster, f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{NAME}"
        )
        self.is_installed = bool(binding)
        self.namespace = ""
        self.own_namespaces: Sequence[str] = ()
        if binding:
            own = get_string(get_list(binding, "subjects")[0], "namespace")
            self.namespace = get_history_namespace(own)
            self.own_namespaces = (own, self.namespace)
        self.is_on = get_string(binding, "metadata", "annotations", LABEL_HISTORY) == "on"
        self.root = f"/api/v1/namespaces/{self.namespace}"
        self._bodies: dict[str, str] = {}
        self._metadata: dict[str, JsonObject] = {}
        self._listed: list[HistoryEntry] = []
        self._invalid: set[str] = set()
        self._undone: dict[str, list[str]] | None = None
        self._recording: set[str] = set()
        self._unsealed: set[str] = set()  # the entries whose Secrets are in `_bodies`

    def use_history_left_by_helm_rollback(self, own_namespace: str) -> None:
        """Points the store at the history that remains after a rollback to an older chart.

        The caller has a deletion record, which proves that the history existed.
        """
        self.namespace = get_history_namespace(own_namespace)
        self.own_namespaces = (own_namespace, self.namespace)
        self.root = f"/api/v1/namespaces/{self.namespace}"

    @property
    def listed_entries(self) -> Sequence[HistoryEntry]:
        """All entries of the last list request, including those that the filter did not select."""
        return self._listed

    def describe_invalid_entries(self) -> str:
        """A warning about the entries that the lists have left out, or "" if there are none."""
        if not self._invalid:
            return ""
        names = format_truncated_list(sorted(self._invalid), _MAX_LISTED)
        return f"Warning: these history entries are not valid, and are ignored: {names}. To read one, run: kubectl -n {self.namespace} get configmap NAME -o yaml"

    def get_entry_label(self, entry: HistoryEntry, key: str) -> str:
        return get_string(self._metadata.get(entry.name), "labels", key)

    def get_recorded_environments(self, changes: Sequence[RecordedChange]) -> str:
        known = (self._metadata.get(each.entry.name) for each in changes)
        return max(
            (get_string(each, "annotations", ANNOTATION_ENVIRONMENTS) for each in known), default=""
        )

    def load_all_changes_of_same_objects(
        self, history_entries: Sequence[HistoryEntry]
    ) -> list[RecordedChange]:
        """Loads these changes, and the other listed entries of the same objects as evidence.

        Only the changes of `history_entries` are marked as selected.
        """
        names = {each.name for each in history_entries}
        objects = {each.place.display_name for each in history_entries if each.operation != CONNECT}
        changes = (each for each in self._listed if each.operation != CONNECT)
        related = [each for each in changes if each.place.display_name in objects]
        undone = self.read_undone() if history_entries else {}
        return [
            each._replace(
                selected=each.entry.name in names,
                undone=each.entry.name in undone,
                open_fields=undone.get(each.entry.name, ()),
            )
            for each in self.load_entry_bodies(related)
        ]

    def read_undone(self) -> dict[str, list[str]]:
        """The names of the entries that are undone, each with its fields that were left.

        It reads them once, so they lack what this run marks.
        """
        if self._undone is not None:
            return self._undone
        undone: dict[str, list[str]] = {}
        finished_markers = list_all_pages(
            self._cluster, f"{self.root}/configmaps", f"{LABEL_FINISHED}=true"
        )
        for mark in finished_markers:
            marked = get_mapping(
                decompress_body(get_string(mark, "binaryData", BODY_KEY)), "undone"
            )
            for name in marked:
                left = list(get_list(marked, name))
                earlier = undone.setdefault(name, left)
                undone[name] = [each for each in left if each in earlier]
        self._undone = undone
        return undone

    def has_always_recorded(self, namespace: str = "") -> bool:
        """Whether `recordDeletions: Always` has recorded anything there that the user may read."""
        if not self.namespace or not re.fullmatch(_NAMESPACE_OR_NONE, namespace):
            return False
        if namespace in self._recording:
            return True
        selector = f"{LABEL_HISTORY}={ALWAYS}"
        if namespace:
            selector += f",{LABEL_NAMESPACE}={namespace}"
        try:
            if any(list_all_pages(self._cluster, f"{self.root}/configmaps", selector, limit="1")):
                self._recording.add(namespace)
        except KubectlError as error:
            if not error.is_forbidden:
                raise
        return namespace in self._recording

    def suggest_matching_filters(self) -> str:
        counted = Counter(
            f"--by {each.author} -n {each.place.effective_namespace}".removesuffix(" -n ")
            for each in self.list_entries(HistoryFilter())
            if each.author
        )
        found = ", ".join(f"{flags} ({count})" for flags, count in counted.most_common(_MAX_LISTED))
        if not found:
            return "No recorded change matches. The history has no change by an agent."
        return (
            f"No recorded change matches. Try one of these selections (number of changes): {found}."
        )

    def list_entries(
        self,
        history_filter: HistoryFilter,
        *,
        include_copies: bool = False,
        include_always: bool = False,
    ) -> list[HistoryEntry]:
        """`include_always` adds the deletions that only `recordDeletions: Always` has recorded.

        `include_copies` adds everything that is stored, also if it is stored twice.
        """
        selector = [f"{LABEL_HISTORY}={FORMAT}"]
        if include_always or include_copies:
            selector = [f"{LABEL_HISTORY} in ({FORMAT},{ALWAYS})"]
        selector += (
            [f"{LABEL_NAMESPACE}={history_filter.namespace}"] if history_filter.namespace else []
        )
        selector += (
            [f"{LABEL_SECOND}>{max(int(history_filter.since.timestamp()) - 1, 0)}"]
            if history_filter.since
            else []
        )
        found = []
        for document in (
            list_all_pages(self._cluster, f"{self.root}/configmaps", ",".join(selector))
            if self.namespace
            else ()
        ):
            if get_string(document, "metadata", "labels", LABEL_FINISHED):
                continue
            entry = parse_history_entry(document)
            if entry and is_valid_header(entry):
                found.append(entry)
                if entry.name not in self._unsealed:
                    self._bodies[entry.name] = get_string(document, "binaryData", BODY_KEY)
                self._metadata[entry.name] = get_mapping(document, "metadata")
            elif get_string(document, "metadata", "labels", LABEL_HISTORY) in (FORMAT, ALWAYS):
                self._invalid.add(get_name(document))
        # Where people need approval too, the webhook records the writes of the `undo` command a
        # second time. Drop those duplicate history entries.
        saved = {
            _build_admission_request_key(each)
            for each in found
            if self.get_entry_label(each, LABEL_RUN)
        }
        self._listed = [
            each
            for each in drop_second_copies(found)
            if self.get_entry_label(each, LABEL_RUN)
            or _build_admission_request_key(each) not in saved
        ]
        runs = history_filter._replace(names=())
        return [
            each
            for each in (found if include_copies else self._listed)
            if history_filter.matches_entry(each)
            or (
                self.get_entry_label(each, LABEL_RUN) in history_filter.names
                and runs.matches_entry(each)
            )
        ]

    def select_entries(
        self,
        history_filter: HistoryFilter,
        *,
        include_copies: bool = False,
        include_always: bool = False,
    ) -> list[HistoryEntry]:
        """Returns the same entries as `list_entries`, for a filter that the user gave.

        Raises UnknownNameError for a name that matches nothing, and CountersignError if the cluster
        has no history.
        """
        found = self.list_entries(
            history_filter, include_copies=include_copies, include_always=include_always
        )
        for name in history_filter.names:
            if not any(
                history_filter.matches_name(name, each)
                or name == self.get_entry_label(each, LABEL_RUN)
                for each in found
            ):
                raise build_unknown_name_error(name)
        if not self.namespace:
            raise CountersignError(
                "This cluster has no change history: Countersign is not installed, or is older than this plugin. Check your context, or ask a cluster administrator to upgrade Countersign."
            )
        return found

    def load_entry_bodies(self, history_entries: Sequence[HistoryEntry]) -> list[RecordedChange]:
        """Returns the entries with their bodies.

        If a body is unavailable, the entry's `lost` field says why.
        """
        sealed = [each.name for each in history_entries if each.sealed]
        sealed = [name for name in sealed if name not in self._unsealed]
        why = DISCARDED
        try:
            for start in range(0, len(sealed), _MAX_NAMES_PER_SELECTOR):
                for each in list_all_pages(
                    self._cluster,
                    f"{self.root}/secrets",
                    f"{HEADER_KEY} in ({','.join(sealed[start : start + _MAX_NAMES_PER_SELECTOR])})",
                ):
                    self._bodies[get_name(each)] = get_string(each, "data", BODY_KEY)
                    self._unsealed.add(get_name(each))
        except KubectlError as error:
            if not error.is_forbidden:
                raise
            why = f"you may not read the Secrets in {self.namespace}{ADMINISTRATOR_HINT}"
        return [self._open_entry(each, why) for each in history_entries]

    def _open_entry(self, entry: HistoryEntry, why_missing: str) -> RecordedChange:
        packed = self._bodies[entry.name]
        if not packed:
            return RecordedChange(entry._replace(lost=entry.lost or why_missing), {})
        body = decompress_body(packed)
        if body and is_valid_body(entry, body):
            return RecordedChange(entry, body)
        return RecordedChange(entry._replace(lost="its history entry is not valid"), {})

    def read_eviction_times(self) -> JsonObject:
        """Returns, for each pool and agent, the time of the newest entry that was evicted."""
        reach = get_object_or_empty(self._cluster, f"{self.root}/configmaps/{REACH}")
        try:
            return get_mapping(parse_json(get_string(reach, "data", REACH)))
        except ValueError:
            return {}


def _build_admission_request_key(entry: HistoryEntry) -> tuple[str, ...]:
    return (
        entry.uid,
        entry.operation,
        entry.based_on,
        entry.username,
    )
