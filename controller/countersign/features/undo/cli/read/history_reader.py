"""Reads the change history with the caller's own permissions. The methods raise KubectlError.

The history can hold over a hundred MiB, so a command reads only the namespaces that it needs. It
reads again only after it has waited for a deletion (`refresh`), or when it needs more (`widen`).

A *sealed* body is stored in a Secret instead of the entry's ConfigMap, and is read only on demand.
Beside the entries are *markers*: ConfigMaps in which finished runs of `undo` list what they undid.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import cached_property
from itertools import batched
from typing import Final, NamedTuple, override

from countersign.api.history import LABEL_NAMESPACE, LABEL_SECOND
from countersign.api.names import ANNOTATION_ENVIRONMENTS, LABEL_HISTORY
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.history import (
    History,
    HistoryScope,
    StoredEntry,
    build_history,
    join_scopes,
)
from countersign.features.undo.cli.read.history_store import HistoryStore, find_history_store
from countersign.features.undo.cli.read.live import get_object_or_empty, list_all_pages
from countersign.features.undo.history.entry import (
    ALWAYS,
    BODY_KEY,
    CONNECT,
    FORMAT,
    HEADER_KEY,
    LABEL_FINISHED,
    LABEL_RUN,
    REACH,
    HistoryEntry,
    decompress_body,
    get_encoded_body,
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
from countersign.kube.times import parse_optional_time

ADMINISTRATOR_HINT: Final = ", but a cluster administrator can"
"""Follows "you may not read …" in messages for people. `-o json` leaves it out."""
_MAX_NAMES_PER_SELECTOR: Final = 200
_NAMESPACE_OR_NONE: Final = "([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?"
_CHANGE_NAME: Final = "(?:change-)?([0-9a-f]{12})"
_RUN_NAME: Final = "undo-[0-9a-f]{12}"


class _FinishedRun(NamedTuple):
    """The contents of a marker."""

    undone: JsonObject
    """Maps the name of each undone entry to its *open* fields, which the run did not revert."""
    at: datetime | None


class HistoryReader:
    """Reads entries and bodies. It remembers the sealed bodies, and which changes are undone."""

    def __init__(self, cluster: KubectlClient, store: HistoryStore | None = None) -> None:
        self.cluster = cluster
        self.store = find_history_store(cluster) if store is None else store
        self._sealed_bodies: dict[str, str] = {}

    def read(self, scope: HistoryScope) -> History:
        """Returns the history of the scope. If access is forbidden, it only has a `denial`."""
        if not self.store.namespace:
            return build_history(scope, (), {})
        try:
            return self._read_from_store(scope)
        except KubectlError as error:
            if not error.is_forbidden:
                raise
            return build_history(scope, (), {}, denial=error)

    def widen(self, history: History, scope: HistoryScope) -> History:
        """Returns a history that also covers the scope, reusing what was read if possible."""
        if history.scope.covers(scope):
            return history
        wider = join_scopes(history.scope, scope)
        covered = history.scope.namespaces
        has_whole_namespaces = not (history.scope.since or history.scope.is_ordinary)
        if wider.namespaces is None or covered is None or not has_whole_namespaces:
            return self.read(wider)
        missing = HistoryScope(wider.namespaces - covered)
        return self._replace_part(history._replace(scope=wider), missing)

    def refresh(self, history: History, scope: HistoryScope) -> History:
        """Returns a history that covers the scope, with the entries that are there now."""
        if history.scope.covers(scope):
            return self._replace_part(history, scope)
        return self.read(join_scopes(history.scope, scope))

    def _replace_part(self, history: History, scope: HistoryScope) -> History:
        """Reads the scope, and returns the history with the result in place of that part."""
        part = self.read(scope)
        kept = [stored for stored in history.stored.values() if not scope.includes(stored.entry)]
        return build_history(
            scope=history.scope,
            stored=[*kept, *part.stored.values()],
            undone=part.undone,
            invalid=history.invalid | part.invalid,
            denial=history.denial or part.denial,
        )

    def _read_from_store(self, scope: HistoryScope) -> History:
        stored = {}
        invalid = []
        for selector in _build_selectors(scope):
            for document in self._list("configmaps", selector):
                labels = get_mapping(document, "metadata", "labels")
                is_marker = labels.get(LABEL_FINISHED)
                is_known_format = labels.get(LABEL_HISTORY) in (FORMAT, ALWAYS)
                if is_marker or not is_known_format:
                    continue
                entry = parse_history_entry(document)
                if not (entry and is_valid_header(entry)):
                    invalid.append(get_name(document))
                elif scope.includes(entry):
                    stored[entry.name] = StoredEntry(
                        entry,
                        get_encoded_body(document, "binaryData"),
                        get_string(document, "metadata", "annotations", ANNOTATION_ENVIRONMENTS),
                        parse_optional_time(get_string(document, "metadata", "creationTimestamp")),
                    )
        return build_history(scope, list(stored.values()), self._undone, invalid)

    @cached_property
    def _finished_runs(self) -> list[_FinishedRun]:
        runs = []
        for marker in self._list("configmaps", f"{LABEL_FINISHED}=true"):
            body = decompress_body(get_string(marker, "binaryData", BODY_KEY))
            # The marker's header has the time of the user's machine, which may be wrong.
            at = parse_optional_time(get_string(marker, "metadata", "creationTimestamp"))
            runs.append(_FinishedRun(get_mapping(body, "undone"), at))
        return runs

    def was_undone_before(self, entry: HistoryEntry, time: datetime) -> bool:
        latest = time.replace(microsecond=0)  # A creationTimestamp has whole seconds.
        return any(
            entry.name in undone and at and at < latest for undone, at in self._finished_runs
        )

    @cached_property
    def _undone(self) -> Mapping[str, Sequence[str]]:
        """The value of `History.undone`. A field stays open only if no run has reverted it."""
        undone: dict[str, list[str]] = {}
        for run in self._finished_runs:
            for name in run.undone:
                open_fields = list(get_list(run.undone, name))
                open_so_far = undone.setdefault(name, open_fields)
                undone[name] = [field for field in open_fields if field in open_so_far]
        return undone

    def list_always_recorded(self) -> list[HistoryEntry]:
        """Returns the `always` entries of all namespaces, or none if access is forbidden."""
        if not self.store.namespace:
            return []
        try:
            documents = self._list("configmaps", f"{LABEL_HISTORY}={ALWAYS}")
            entries = (parse_history_entry(document) for document in documents)
            return [entry for entry in entries if entry and is_valid_header(entry)]
        except KubectlError as error:
            if not error.is_forbidden:
                raise
            return []

    def find_namespaces_of(self, name: str) -> set[str]:
        """Returns where the change or the undo run with this name took place, if there is one."""
        if not self.store.namespace:
            return set()
        documents: Iterable[JsonObject] = ()
        if change := re.fullmatch(_CHANGE_NAME, name):
            path = f"{self.store.root}/configmaps/change-{change[1]}"
            documents = [get_object_or_empty(self.cluster, path)]
        elif re.fullmatch(_RUN_NAME, name):
            documents = self._list("configmaps", f"{LABEL_RUN}={name}")
        entries = (parse_history_entry(document) for document in documents)
        return {entry.place.effective_namespace for entry in entries if entry}

    def load_changes(
        self, history: History, entries: Sequence[HistoryEntry], evidence: Iterable[HistoryEntry]
    ) -> list[RecordedChange]:
        """Loads all changes in `evidence` that concern the objects of `entries`.

        Only `entries` are marked as selected. An entry proves only an attempt, and the object's
        other changes show whether it succeeded. A CONNECT (`exec`) changes nothing, and is skipped.
        """
        selected_names = {entry.name for entry in entries}
        objects = {entry.place.key for entry in entries if entry.operation != CONNECT}
        entries_of_objects = [
            entry for entry in evidence if entry.operation != CONNECT and entry.place.key in objects
        ]
        changes = []
        for change in self.load_bodies(history, entries_of_objects):
            name = change.entry.name
            changes.append(
                change._replace(
                    selected=name in selected_names,
                    undone=name in history.undone,
                    open_fields=history.undone.get(name, ()),
                )
            )
        return changes

    def load_bodies(
        self, history: History, entries: Sequence[HistoryEntry]
    ) -> list[RecordedChange]:
        """Returns each entry with its body. If a body is not available, `entry.lost` says why."""
        why_missing = DISCARDED
        try:
            self._read_sealed_bodies(entries)
        except KubectlError as error:
            if not error.is_forbidden:
                raise
            why_missing = (
                f"you may not read the Secrets in {self.store.namespace}{ADMINISTRATOR_HINT}"
            )
        changes = []
        for entry in entries:
            packed = self._sealed_bodies.get(entry.name, history.stored[entry.name].packed_body)
            changes.append(_unpack_body(entry, packed, why_missing))
        return changes

    def _read_sealed_bodies(self, entries: Sequence[HistoryEntry]) -> None:
        sealed = [entry.name for entry in entries if entry.sealed]
        unread = [name for name in sealed if name not in self._sealed_bodies]
        for selector in _select_in_batches(HEADER_KEY, unread):
            for secret in self._list("secrets", selector):
                self._sealed_bodies[get_name(secret)] = get_encoded_body(secret, "data")

    def read_eviction_times(self) -> JsonObject:
        """Returns the time of the newest evicted entry, by pool (history/eviction.py) and agent."""
        reach = get_object_or_empty(self.cluster, f"{self.store.root}/configmaps/{REACH}")
        try:
            return get_mapping(parse_json(get_string(reach, "data", REACH)))
        except ValueError:
            return {}

    def _list(self, resource: str, selector: str) -> Iterator[JsonObject]:
        return list_all_pages(self.cluster, f"{self.store.root}/{resource}", selector)


class TolerantHistoryReader(HistoryReader):
    """A reader that goes on without the sealed bodies if reading them fails, unless forbidden.

    Only the list that a bare `undo` prints uses it, because that writes nothing.
    """

    def __init__(self, cluster: KubectlClient) -> None:
        super().__init__(cluster)
        self.unread: set[str] = set()
        """The names of the entries whose bodies could not be read."""

    @override
    def _read_sealed_bodies(self, entries: Sequence[HistoryEntry]) -> None:
        try:
            if not self.unread:  # Stop after one failure, or each row would wait for it again.
                super()._read_sealed_bodies(entries)
                return
        except KubectlError as error:
            if error.is_forbidden:
                raise
        for entry in entries:
            if entry.sealed and entry.name not in self._sealed_bodies:
                self.unread.add(entry.name)


def _build_selectors(scope: HistoryScope) -> list[str]:
    """Returns the label selectors that together list the ConfigMaps of the scope."""
    formats = FORMAT if scope.is_ordinary else f"{FORMAT},{ALWAYS}"
    common = f"{LABEL_HISTORY} in ({formats})"
    if scope.since:  # Label selectors have `>`, but no `>=`.
        second_before = max(int(scope.since.timestamp()) - 1, 0)
        common += f",{LABEL_SECOND}>{second_before}"
    if scope.namespaces is None:
        return [common]
    # These names come from arguments and annotations. An invalid name cannot have entries.
    names = [name for name in sorted(scope.namespaces) if re.fullmatch(_NAMESPACE_OR_NONE, name)]
    return [f"{common},{batch}" for batch in _select_in_batches(LABEL_NAMESPACE, names)]


def _select_in_batches(label: str, values: Sequence[str]) -> Iterator[str]:
    for batch in batched(values, _MAX_NAMES_PER_SELECTOR, strict=False):
        yield f"{label} in ({','.join(batch)})"


def _unpack_body(entry: HistoryEntry, packed: str, why_missing: str) -> RecordedChange:
    if not packed:
        return RecordedChange(entry._replace(lost=entry.lost or why_missing), {})
    body = decompress_body(packed)
    if body and is_valid_body(entry, body):
        return RecordedChange(entry, body)
    return RecordedChange(entry._replace(lost="its history entry is not valid"), {})
