"""Records in the history what `undo` is about to overwrite, and which changes it has finished."""

import base64
import secrets
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import cached_property
from typing import Final

from countersign.cli.history_store import LABEL_FINISHED, LABEL_OWN, LABEL_RUN, Store, everything
from countersign.history.bodies import body_of
from countersign.history.entry import BODY, HEAD, MOST_BYTES, UPDATE, Entry, Place, pack
from countersign.history.kinds import is_sealed
from countersign.history.plan import Step
from countersign.kube.clock import SystemClock
from countersign.kube.document import Json, JsonObject, name_of, text, uid_of
from countersign.resources.names import ANNOTATION_ENVIRONMENTS
from countersign.workstation.kubectl import Cluster, KubectlError, username_of

_AT_LEAST: Final = timedelta(days=1)
_LABELS: Final = {"velero.io/exclude-from-backup": "true"}
Write = tuple[Step, str, JsonObject]
"""A step, the operation, and the object that results."""


class Journal:
    """One run of `undo`. `name` selects all that it has saved."""

    def __init__(self, cluster: Cluster, store: Store) -> None:
        self._cluster, self._store = cluster, store
        self.name = f"undo-{secrets.token_hex(6)}"
        self.has_saved = False
        self.fault = "this cluster records no changes"

    @cached_property
    def username(self) -> str:
        return username_of(self._cluster)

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
                entries.append((entry, step, {BODY: base64.b64encode(packed).decode()}))
        made = self._create("configmaps", [self._head(*each) for each in entries])
        bodies = self._create(
            "secrets",
            [
                self._body(made[entry.name], step, data)
                for entry, step, data in entries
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
        head = self._head(entry, steps[0], {BODY: base64.b64encode(packed).decode()})
        head["metadata"]["labels"][LABEL_FINISHED] = "true"
        return bool(self._create("configmaps", [head]))

    def _entry(self, place: Place, operation: str, steps: Sequence[Step], size: int) -> Entry:
        now = SystemClock().now()
        spans = (each.entry.until - each.entry.at for step in steps for each in step.changes)
        until = now + max([_AT_LEAST, *spans])
        return Entry(f"change-{secrets.token_hex(6)}", now, until, operation, place, size=size)

    def _head(self, entry: Entry, step: Step, data: Json) -> Json:
        metadata = entry.metadata() | {"namespace": self._store.namespace}
        metadata["labels"] |= {**_LABELS, LABEL_RUN: self.name}
        if any(each.entry.username == entry.username for each in step.changes):
            metadata["labels"][LABEL_OWN] = "true"
        metadata["annotations"][ANNOTATION_ENVIRONMENTS] = self._store.environments(step.changes)
        return {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata,
            "binaryData": {} if entry.sealed else data,
        }

    def _body(self, head: JsonObject, step: Step, data: Json) -> Json:
        name = name_of(head)
        labels = {**_LABELS, HEAD: name, LABEL_RUN: self.name}
        if text(step.live, "metadata", "labels", "owner") == "helm":
            labels["owner"] = "helm"  # other controllers leave these out of their caches
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid_of(head)}
        metadata = {"name": name, "namespace": self._store.namespace, "labels": labels}
        return {
            "apiVersion": "v1",
            "kind": "Secret",
            "type": HEAD,
            "immutable": True,
            "metadata": metadata | {"ownerReferences": [owner]},
            "data": data,
        }

    def _create(self, resource: str, documents: Sequence[Json]) -> Mapping[str, JsonObject]:
        """Those that exist afterwards, by name. One kubectl creates all, which is much quicker."""
        if not documents:
            return {}
        together = {"apiVersion": "v1", "kind": "List", "items": documents}
        try:
            self._cluster.write("create", together, "--validate=false")
        except KubectlError as error:
            self.fault = (
                "the history denied the write"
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
