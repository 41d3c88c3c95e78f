"""Records in the history what `undo` is about to overwrite, and which changes it has finished."""

import secrets
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import cached_property
from typing import Final

from countersign.cli.kubectl import Cluster, KubectlError, username_of
from countersign.features.undo.cli.history_reader import (
    LABEL_FINISHED,
    LABEL_OWN,
    LABEL_RUN,
    Store,
    everything,
)
from countersign.features.undo.history.bodies import body_of
from countersign.features.undo.history.entry import CREATE, MOST_BYTES, UPDATE, Entry, Place, pack
from countersign.features.undo.history.kinds import is_sealed
from countersign.features.undo.history.plan import Step
from countersign.features.undo.history.storage import HELM, config_map, new_name, sealed_body
from countersign.kube.clock import SystemClock
from countersign.kube.document import Json, JsonObject, name_of, text, uid_of

_AT_LEAST: Final = timedelta(days=1)
Write = tuple[Step, str, JsonObject]
"""A step, the operation, and the object that results."""


class Journal:
    """One run of `undo`. `name` selects all that it has saved."""

    def __init__(self, cluster: Cluster, store: Store) -> None:
        self._cluster, self._store = cluster, store
        self.name = f"undo-{secrets.token_hex(6)}"
        self.has_saved = False
        self.fault = "the history is turned off in this cluster"

    @cached_property
    def username(self) -> str:
        return username_of(self._cluster)

    def is_known(self, uid: str) -> bool:
        """Whether the history has an entry of this object that is not its creation by a person."""
        return uid in self._known

    @cached_property
    def _known(self) -> set[str]:
        return {each.uid for each in self._store.listed if each.agents or each.operation != CREATE}

    def save(self, writes: Sequence[Write]) -> set[Place]:
        """Returns the objects that could not be saved; `fault` says why."""
        if not self._store.is_on:
            return {step.place for step, _, _ in writes}
        entries, failed = [], set()
        for step, operation, new in writes:
            if body := body_of(operation, step.place, step.live, new):
                packed = pack(body)
                if len(packed) > MOST_BYTES:
                    failed.add(step.place)
                    self.fault = "it is too large for the history"
                    continue
                entry = self._entry(step.place, operation, [step], len(packed))._replace(
                    uid=uid_of(step.live or new),
                    username=self.username,
                    based_on=text(step.live, "metadata", "resourceVersion"),
                    sealed=is_sealed(step.place),
                )
                entries.append((entry, step, packed))
        made = self._create("configmaps", [self._head(*each) for each in entries])
        bodies = self._create(
            "secrets",
            [
                self._body(made[entry.name], step, packed)
                for entry, step, packed in entries
                if entry.sealed and entry.name in made
            ],
        )
        self.has_saved |= bool(made)
        return failed | {
            each.place
            for each, _, _ in entries
            if each.name not in (bodies if each.sealed else made)
        }

    def finish(self, steps: Sequence[Step]) -> bool:
        """Mark the changes that these steps found undone. False if that failed."""
        done = {name: left for each in steps for name, left in each.finished().items()}
        if not (done and self._store.is_on):
            return True
        packed = pack({"undone": done})
        entry = self._entry(
            Place("", "v1", "configmaps", "", self.name), UPDATE, steps, len(packed)
        )
        head = self._head(entry, steps[0], packed)
        head["metadata"]["labels"][LABEL_FINISHED] = "true"
        return bool(self._create("configmaps", [head]))

    def _entry(self, place: Place, operation: str, steps: Sequence[Step], size: int) -> Entry:
        now = SystemClock().now()
        spans = (each.entry.until - each.entry.at for step in steps for each in step.changes)
        until = now + max([_AT_LEAST, *spans])
        return Entry(new_name(), now, until, operation, place, size=size)

    def _head(self, entry: Entry, step: Step, packed: bytes) -> Json:
        made = config_map(entry, packed, self._store.environments(step.changes), {})
        made["metadata"]["labels"][LABEL_RUN] = self.name
        if any(each.entry.username == entry.username for each in step.changes):
            made["metadata"]["labels"][LABEL_OWN] = "true"
        return made

    def _body(self, head: JsonObject, step: Step, packed: bytes) -> Json:
        is_helm = text(step.live, "metadata", "labels", "owner") == HELM["owner"]
        return sealed_body(head, packed, {LABEL_RUN: self.name, **(HELM if is_helm else {})})

    def _create(self, resource: str, documents: Sequence[Json]) -> Mapping[str, JsonObject]:
        """Those that exist afterwards, by name. One kubectl creates all, which is much quicker."""
        if not documents:
            return {}
        together = {"apiVersion": "v1", "kind": "List", "items": documents}
        try:
            self._cluster.write(
                "create", together, "--validate=false", f"--namespace={self._store.namespace}"
            )
        except KubectlError as error:
            # kubectl goes on after a failure, and prints no single document: the list decides.
            self.fault = (
                "the write to the history was denied"
                if error.forbidden
                else "the write to the history failed"
            )
        try:
            found = everything(
                self._cluster, f"{self._store.root}/{resource}", f"{LABEL_RUN}={self.name}"
            )
            wanted = set(map(name_of, documents))
            return {name_of(each): each for each in found if name_of(each) in wanted}
        except KubectlError:
            return {}
