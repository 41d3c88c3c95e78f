"""Reads from the history what agents have changed, labels above all, to warn reviewers."""

from collections.abc import Sequence
from typing import Final

from countersign.api.helm_storage import parse_revision_name
from countersign.api.history import LABEL_NAMESPACE, get_history_namespace
from countersign.api.overlap import ObjectName
from countersign.features.undo.history.entry import (
    BODY_KEY,
    CREATE,
    DELETE,
    UPDATE,
    HistoryEntry,
    decompress_body,
    parse_history_entry,
)
from countersign.kube.api import METADATA_ONLY, Api, NotFoundError
from countersign.kube.document import JsonObject, get_list, get_string
from countersign.operator.change_request.labels import AgentChange, AgentUpdates, LabelWrite

MAX_BODIES: Final = 50
"""The most bodies to read for one change request.

Older updates are reported as unread, so a flood of updates hides nothing.
"""


class RecordedLabelWrites:
    """Implements `LabelHistory` from the history's entries. `namespace` is Countersign's own."""

    def __init__(self, api: Api, *, namespace: str, is_recording: bool = True) -> None:
        self._is_recording = is_recording
        self._api = api
        self._path = f"/api/v1/namespaces/{get_history_namespace(namespace)}/configmaps"

    async def __call__(self, namespace: str, uids: Sequence[str]) -> AgentUpdates:
        query = {"labelSelector": f"{LABEL_NAMESPACE}={namespace}"}
        found = await self._api.get(self._path, query=query, accept=METADATA_ONLY)
        parsed = list(filter(None, map(parse_history_entry, get_list(found, "items"))))
        by_agents = [entry for entry in parsed if entry.agents and not entry.always]
        entries = [entry for entry in by_agents if entry.operation == UPDATE and entry.uid in uids]
        entries.sort(key=lambda entry: entry.at)
        writes = [_build_write_with_unknown_labels(entry) for entry in entries[:-MAX_BODIES]]
        for entry in entries[-MAX_BODIES:]:
            body = await self._read_history_entry_body(entry)
            if body is None:
                writes.append(_build_write_with_unknown_labels(entry))
                continue
            writes += [
                LabelWrite(entry.uid, entry.author, entry.at, field["path"][-1], field.get("old"))
                for field in get_list(body, "fields")
                if field["path"][:-1] == ["metadata", "labels"]
            ]
        last_agents = {entry.uid: entry.author for entry in entries}
        changes = _list_changes(by_agents, parsed) if self._is_recording else None
        return AgentUpdates(writes, last_agents, changes)

    async def _read_history_entry_body(self, entry: HistoryEntry) -> JsonObject | None:
        """Return the body, or None if it is gone or in a Secret, which the operator cannot read."""
        if entry.sealed or entry.lost:
            return None
        try:
            stored = await self._api.get(f"{self._path}/{entry.name}")
        except NotFoundError:
            return None
        return decompress_body(get_string(stored, "binaryData", BODY_KEY))


def _build_write_with_unknown_labels(entry: HistoryEntry) -> LabelWrite:
    return LabelWrite(entry.uid, entry.author, entry.at)


def _list_changes(
    by_agents: Sequence[HistoryEntry], entries: Sequence[HistoryEntry]
) -> list[AgentChange]:
    """`entries` also has those of `undo`, which recreates objects."""
    creations = [entry for entry in entries if entry.operation == CREATE]
    creations.sort(key=lambda entry: entry.at)
    last_created_at = {entry.place.key: entry.at for entry in creations}
    own = {(entry.author, entry.uid) for entry in creations}
    changes = []
    for entry in by_agents:
        place = entry.place
        is_loss = (
            entry.operation == DELETE
            and (entry.author, entry.uid) not in own
            and last_created_at.get(place.key, entry.at) <= entry.at
            and not parse_revision_name(place).release
        )
        deleted = ObjectName(place.qualified_resource, place.namespace, place.name)
        changes.append(AgentChange(entry.author, entry.at, deleted if is_loss else None))
    return changes
