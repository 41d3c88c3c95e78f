"""Caches the labels of all namespaces and PVCs.

The operator saves them on a volume before anybody deletes its namespace or its PVC.
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from countersign.cache.informer import Informer
from countersign.cache.owners import is_ephemeral_pvc
from countersign.features.undo.volumes.advance_plan import SavedMetadata
from countersign.kube.document import (
    JsonObject,
    get_namespaced_name,
    get_string_map,
    get_uid,
    render_canonical_json,
)

_NAMESPACES_PATH: Final = "/api/v1/namespaces"
_PVCS_PATH: Final = "/api/v1/persistentvolumeclaims"
# Without a limit, whoever may add labels could make the annotation too large to be written, and so
# keep the volume from being retained.
_MAX_LABEL_CHARACTERS: Final = 2048
_PUNCTUATION_PER_LABEL: Final = len('"":"",')


class LabelCache:
    """`on_change` is called when an object appears, or when what is saved of it changes."""

    def __init__(self, watches: Informer, on_change: Callable[[], object]) -> None:
        self._watches = watches
        self._on_change = on_change
        self._namespaces: dict[str, SavedMetadata] = {}
        self._claims: dict[str, SavedMetadata] = {}
        watches.add_listener(_NAMESPACES_PATH, partial(self._handle_event, self._namespaces))
        watches.add_listener(_PVCS_PATH, partial(self._handle_event, self._claims), metadata=True)

    def check(self) -> None:
        """Raise CannotDecideError while the watches are not synced."""
        self._watches.check((_NAMESPACES_PATH, _PVCS_PATH))

    def get_namespace(self, name: str) -> SavedMetadata | None:
        return self._namespaces.get(f"/{name}")

    def get_claim(self, namespaced_name: str, uid: str) -> SavedMetadata | None:
        claim = self._claims.get(namespaced_name)
        if claim is None or claim.uid != uid:
            return None
        return claim

    def _handle_event(
        self, cache: dict[str, SavedMetadata], event: str, document: JsonObject
    ) -> None:
        key = get_namespaced_name(document)
        if event == "DELETED":
            cache.pop(key, None)
            return
        saved = SavedMetadata(
            get_uid(document), _render_labels(document), is_ephemeral_pvc(document)
        )
        if saved != cache.get(key):
            cache[key] = saved
            self._on_change()


def _render_labels(document: JsonObject) -> str:
    """The labels that fit into the limit. Pod security's come first, since they restrict pods."""
    labels = get_string_map(document, "metadata", "labels")
    selected = {}
    size = 0
    for key in sorted(labels, key=lambda key: (not key.startswith("pod-security."), key)):
        size += len(key) + len(labels[key]) + _PUNCTUATION_PER_LABEL
        if size > _MAX_LABEL_CHARACTERS:
            break
        selected[key] = labels[key]
    return render_canonical_json(selected)
