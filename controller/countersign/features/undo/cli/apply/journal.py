"""Writes the history entries of `undo` itself, which serve two purposes:

- They save what a run overwrites, deletes and creates, so that the run can be reversed.
- A last entry marks the finished changes as undone, so that no later run reverts them again.

Each entry is a ConfigMap. The body of a `sealed` entry, such as a Secret's copy, is in a Secret.
"""

import secrets
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from functools import cached_property, partial
from typing import Final, NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.rewind import list_unreverted_fields
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.cli.read.history_store import HistoryStore
from countersign.features.undo.cli.read.live import read_username
from countersign.features.undo.history.bodies import build_history_entry_body
from countersign.features.undo.history.entry import (
    CREATE,
    LABEL_FINISHED,
    LABEL_RUN,
    MAX_BODY_BYTES,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
    compress_body,
    decompress_body,
)
from countersign.features.undo.history.fields import format_field_path
from countersign.features.undo.history.kinds import must_store_history_in_secret
from countersign.features.undo.history.storage import (
    HELM_LABELS,
    build_entry_config_map,
    build_secret_for_entry_body,
    generate_entry_name,
)
from countersign.kube.clock import SystemClock
from countersign.kube.document import (
    Json,
    JsonObject,
    get_alteration,
    get_mapping,
    get_name,
    get_string,
    get_uid,
)

_MIN_RETENTION: Final = timedelta(days=1)
_DENIED: Final = "the write to the history was denied"


class PlannedWrite(NamedTuple):
    step: UndoStep
    operation: str
    new_object: JsonObject
    """The object after the write. It is empty for a deletion."""


class _Draft(NamedTuple):
    entry: HistoryEntry
    step: UndoStep
    compressed_body: bytes


class _FinishedChange(NamedTuple):
    entry_name: str
    open_fields: list[str]
    """The fields that could not be reverted, as when somebody else has changed them since."""


class UndoJournal:
    """Writes the history entries of one run of `undo`, and labels each with the run's `name`."""

    def __init__(
        self,
        cluster: KubectlClient,
        store: HistoryStore,
        plan: Plan,
        *,
        dry_run: bool = False,
        may_write: bool = True,
    ) -> None:
        self.may_write = may_write
        self._query = "?dryRun=All" if dry_run else ""
        self._cluster = cluster
        self._store = store
        self._stored_entries = plan.history.stored
        self._open_fields_by_entry = plan.history.undone
        scope = build_scope(step.place.effective_namespace for step in plan.steps)
        self._recorded_uids = {
            entry.uid
            for entry in plan.history.list_entries(scope)
            if entry.agents or entry.undo_run or entry.operation != CREATE
        }
        self.name = f"undo-{secrets.token_hex(6)}"
        self.has_saved = False
        self.fault = "the history is turned off in this cluster"
        """Why the last failed write has failed. It means nothing before a failure."""

    @cached_property
    def username(self) -> str:
        return read_username(self._cluster)

    def has_history_entry(self, uid: str) -> bool:
        """Whether the history has an entry for this object, other than its creation by a person."""
        return uid in self._recorded_uids

    def record_writes(self, writes: Sequence[PlannedWrite]) -> set[ObjectLocation]:
        """Records what the writes will overwrite.

        Returns the objects that could not be recorded. `fault` says why.
        """
        if not writes:
            return set()
        # Ctrl-C does not interrupt a worker thread, so no entry is left without its body.
        unsaved: set[ObjectLocation] = run_concurrently(partial(self._record_writes, writes))[0]
        return unsaved

    def _record_writes(self, writes: Sequence[PlannedWrite]) -> set[ObjectLocation]:
        if not self._store.is_on:
            return {write.step.place for write in writes}
        drafts = []
        unsaved = set()
        for step, operation, new_object in writes:
            # An object that we could not decode exactly, such as a very deep one, has no true copy.
            if alteration := get_alteration(step.live):
                unsaved.add(step.place)
                self.fault = alteration
            elif body := build_history_entry_body(operation, step.place, step.live, new_object):
                packed = compress_body(body)
                if len(packed) > MAX_BODY_BYTES:
                    unsaved.add(step.place)
                    self.fault = "it is too large for the history"
                    continue
                entry = self._build_history_entry(step.place, operation, [step], len(packed))
                entry = entry._replace(
                    uid=get_uid(step.live or new_object),
                    username=self.username,
                    based_on=get_string(step.live, "metadata", "resourceVersion"),
                    sealed=must_store_history_in_secret(step.place),
                )
                drafts.append(_Draft(entry, step, packed))
        return unsaved | self._store_drafts(drafts)

    def _store_drafts(self, drafts: Sequence[_Draft]) -> set[ObjectLocation]:
        """Creates the ConfigMaps and then the Secrets. Returns the objects that are not saved."""
        config_maps = [self._build_entry_config_map(*draft) for draft in drafts]
        stored_headers = self._create_objects("configmaps", config_maps)
        bodies = []
        for entry, step, packed in drafts:
            if entry.sealed and entry.name in stored_headers:
                bodies.append(self._build_entry_secret(stored_headers[entry.name], step, packed))
        stored_bodies = self._create_objects("secrets", bodies)
        if stored_headers:
            self.has_saved = True
        unsaved = set()
        for entry, _, _ in drafts:
            stored = stored_bodies if entry.sealed else stored_headers
            if entry.name not in stored:
                unsaved.add(entry.place)
        return unsaved

    def mark_undone(self, steps: Sequence[UndoStep]) -> bool:
        """Marks the finished changes of verified steps as undone. Returns False on failure."""
        finished: list[_FinishedChange] = []
        for step in steps:
            finished += _list_finished_changes(step)
        for name in self._list_deletions_of_bound_claims(steps):
            finished.append(_FinishedChange(name, open_fields=[]))
        unmarked = {name: fields for name, fields in finished if not self._is_marked(name, fields)}
        if not (unmarked and self._store.is_on):
            return True
        packed = compress_body({"undone": unmarked})
        # This entry is about no object, so its header names the run instead.
        place = ObjectLocation("", "v1", "configmaps", namespace="", name=self.name)
        entry = self._build_history_entry(place, UPDATE, steps, len(packed))
        config_map = self._build_entry_config_map(entry, steps[0], packed)
        config_map["metadata"]["labels"][LABEL_FINISHED] = "true"
        return bool(self._create_objects("configmaps", [config_map]))

    def _list_deletions_of_bound_claims(self, steps: Sequence[UndoStep]) -> Iterator[str]:
        """Yields the names of the entries that record the deletion of a PVC that is back.

        A PVC may be restored from the operator's copy, which is saved with its volume. Its step
        then lacks the history's entry, so this looks for one with the same PVC and volume names.
        """
        volumes = {}
        for step in steps:
            is_from_operator = any(change.is_from_operator for change in step.changes)
            if step.action is UndoAction.NOTHING and is_from_operator:
                volumes[step.place] = get_volume_name(step.wanted)
        for name, stored in self._stored_entries.items():
            if volume := volumes.get(stored.entry.place):
                deleted = get_mapping(decompress_body(stored.packed_body), "object")
                if get_volume_name(deleted) == volume:
                    yield name

    def _is_marked(self, entry_name: str, open_fields: Sequence[str]) -> bool:
        """Whether earlier runs have undone at least as much of this change."""
        left_open = self._open_fields_by_entry.get(entry_name)
        return left_open is not None and set(left_open) <= set(open_fields)

    def _build_history_entry(
        self, place: ObjectLocation, operation: str, undo_steps: Sequence[UndoStep], size: int
    ) -> HistoryEntry:
        """Returns a header that is kept as long as the steps' entries were, and at least a day."""
        now = SystemClock().now()
        retentions = [_MIN_RETENTION]
        for step in undo_steps:
            retentions += [change.entry.until - change.entry.at for change in step.changes]
        until = now + max(retentions)
        name = generate_entry_name()
        return HistoryEntry(name, at=now, until=until, operation=operation, place=place, size=size)

    def _build_entry_config_map(
        self, entry: HistoryEntry, step: UndoStep, compressed_body: bytes
    ) -> Json:
        # The entry takes over the protected environments from one of the entries that it undoes.
        undone = [self._stored_entries.get(change.entry.name) for change in step.changes]
        environments = max((stored.environments for stored in undone if stored), default="")
        config_map = build_entry_config_map(entry, compressed_body, environments, {})
        config_map["metadata"]["labels"][LABEL_RUN] = self.name
        return config_map

    def _build_entry_secret(
        self, entry_config_map: JsonObject, step: UndoStep, compressed_body: bytes
    ) -> Json:
        labels = {LABEL_RUN: self.name}
        if get_string(step.live, "metadata", "labels", "owner") == HELM_LABELS["owner"]:
            labels.update(HELM_LABELS)  # Controllers' caches skip Helm's large Secrets by this.
        return build_secret_for_entry_body(entry_config_map, compressed_body, labels)

    def _create_objects(self, resource: str, documents: Sequence[Json]) -> Mapping[str, JsonObject]:
        """Creates the objects, and returns those that exist afterwards, by name."""
        if not self.may_write:
            self.fault = _DENIED
            return {}
        path = f"{self._store.root}/{resource}"
        calls = [partial(self._create_object, path, document) for document in documents]
        created = run_concurrently(*calls)
        return {get_name(document): document for document in created if document}

    def _create_object(self, path: str, document: JsonObject) -> JsonObject | None:
        """Returns the created object. If the request fails, sets `fault` and returns None."""
        try:
            try:
                created = self._cluster.send_raw_request("create", path + self._query, document)
            except KubectlError as error:
                if not error.is_conflict:
                    raise
                # Its name is random, so this is our own request, which was repeated.
                created = self._cluster.send_raw_request("get", f"{path}/{get_name(document)}")
        except KubectlError as error:
            self.fault = _DENIED if error.is_forbidden else "the write to the history failed"
            return None
        return get_mapping(created)


def _list_finished_changes(step: UndoStep) -> Iterator[_FinishedChange]:
    """Yields each change that needs no further undo, with its fields that could not be reverted."""
    has_only_conflicts = step.action is UndoAction.STAYS and step.open_fields
    if not (step.action is UndoAction.NOTHING or has_only_conflicts):
        return
    for change in step.changes:
        names = map(format_field_path, list_unreverted_fields(change))
        open_fields = [name for name in names if name in step.open_fields]
        if change.entry.uid:  # The operator's copies have no UID here, and no entry to mark.
            yield _FinishedChange(change.entry.name, open_fields)
