"""Works out in memory what an object was like before the selected changes.

`Rewind` starts from the live object, and reverts the changes one by one, the latest first. Several
objects may have had the same name, as when an agent deletes a ConfigMap and creates it again. Each
of them is a `Version`. A *field* is one difference that an update made (history/fields.py).
"""

from typing import Final

from countersign.features.undo.history.entry import CREATE, UPDATE
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.fields import (
    LAST_APPLIED_ANNOTATION,
    format_field_path,
    has_value_from_before_change,
    is_item_renamed_and_not_revertible,
    matches_digest,
    revert_field,
    rewind_old_value,
    split_list_change_into_items,
    strip_metadata_and_status,
)
from countersign.kube.document import (
    Json,
    JsonObject,
    copy_json,
    get_list,
    get_mapping,
    get_string,
    get_uid,
)

_BOOKKEEPING: Final = (
    LAST_APPLIED_ANNOTATION,
    "deployment.kubernetes.io/revision",
    "deprecated.daemonset.template.generation",
)
_BUILT_IN_MANAGERS: Final = (
    "clusterrole-aggregation-controller",
    "kube-controller-manager",
    "kube-scheduler",
)


def is_bookkeeping(field: JsonObject) -> bool:
    """Whether the field is an annotation that Kubernetes or kubectl rewrites with other changes."""
    return field["path"][-2:-1] == ["annotations"] and field["path"][-1] in _BOOKKEEPING


def list_unreverted_fields(change: RecordedChange) -> list[JsonObject]:
    """Returns the fields of an update that no earlier run of `undo` has reverted."""
    fields: list[JsonObject] = []
    for recorded in get_list(change.body, "fields"):
        for field in split_list_change_into_items(recorded):
            is_reverted = change.undone and format_field_path(field) not in change.open_fields
            if not is_reverted:
                fields.append(field)
    return fields


class Version:
    """One object, from its creation to its deletion, while its updates are being reverted.

    `document` is empty if there is no object. `lost` says why a copy of it is missing, or is "".
    """

    def __init__(self, document: JsonObject, lost: str = "") -> None:
        self.document: Json = copy_json(dict(document))
        self.lost = lost
        # The fields that could not be reverted, by name, each with its value before all changes.
        self._failed: dict[str, JsonObject] = {}

    def revert_update(self, change: RecordedChange) -> int:
        """Reverts the update's fields in `document` where possible, and returns how many."""
        self.lost = self.lost or change.why_lost
        if not self.document:
            return 0
        reverted = 0
        fields = list_unreverted_fields(change)
        # This older update may have changed a failed field too, and then knows an older value of
        # it. The fields of one update do not overlap, so only later updates' failures matter.
        failed_in_later_updates = list(self._failed)
        for field in fields:
            name = format_field_path(field)
            for key in failed_in_later_updates:
                self._failed[key] = rewind_old_value(self._failed[key], field)
            # Restoring a list item beside its renamed version would give, say, two containers.
            if is_item_renamed_and_not_revertible(self.document, field, fields, self._failed):
                self._failed[name] = field
            # Once somebody else has written a field, its older changes are not reverted either.
            elif name not in self._failed and revert_field(self.document, field):
                reverted += 1
            # An unproven update may never have been stored, so finding the old value is no failure.
            elif change.proven or not has_value_from_before_change(self.document, field):
                self._failed[name] = field
        return reverted

    def list_conflicts(self) -> list[str]:
        """Names the fields that have neither their old values nor those that the changes wrote."""
        return sorted(
            name
            for name, field in self._failed.items()
            if not has_value_from_before_change(self.document, field)
            and not is_bookkeeping(field)
            and not self._is_managed_by_kubernetes(field)
        )

    def is_partly_managed_by_kubernetes(self) -> bool:
        """Whether Kubernetes has written any field outside the metadata and the status."""
        return any(
            get_mapping(manager, "fieldsV1").keys() - {"f:metadata", "f:status"}
            for manager in get_list(self.document, "metadata", "managedFields")
            if get_string(manager, "manager") in _BUILT_IN_MANAGERS
        )

    def _is_managed_by_kubernetes(self, field: JsonObject) -> bool:
        """Whether Kubernetes has written the field, such as replicas that an autoscaler has set."""
        *parents, last = (f"f:{part}" for part in field["path"])
        return any(
            get_mapping(manager, "fieldsV1", *parents).get(last) == {}
            for manager in get_list(self.document, "metadata", "managedFields")
            if get_string(manager, "manager") in _BUILT_IN_MANAGERS
        )


class Rewind:
    """What is known about one object name, after the changes that were reverted so far.

    - `current` is the live object without those changes.
    - `earliest` is the object that had the name before them, which may be the same one.
    - `is_new` means that the changes created the live object.
    - `is_untouched` means that they created it, and that nobody else has changed it since.
    - `was_deleted` means that they deleted `earliest`.
    """

    def __init__(self, live: JsonObject) -> None:
        self._live_uid = get_uid(live)
        self.current = Version(live)
        self.earliest = self.current
        self.is_new = False
        self.is_untouched = False
        self.was_deleted = False

    def revert(self, change: RecordedChange) -> int:
        """Reverts the next older change. Returns how many fields of an update were reverted."""
        if change.entry.operation == UPDATE:
            return self.earliest.revert_update(change)
        if change.entry.operation == CREATE:
            self._revert_creation(change)
        # A deletion. If a later deletion's copy is still here, no selected change created that
        # object. Somebody else did, and their newer version is the one to restore.
        elif not (self.was_deleted and self.earliest.document):
            self.earliest = Version(get_mapping(change.body, "object"), change.why_lost)
            self.was_deleted = True
        return 0

    def _revert_creation(self, change: RecordedChange) -> None:
        """Empties `current`, `earliest` or both, if they are the object that the change created."""
        document = self.earliest.document
        if change.entry.uid == self._live_uid and not self.was_deleted:
            self.is_new = True
            self.is_untouched = _is_as_created(document, change)
            self.current = Version({})
        if change.entry.uid == get_uid(document) or not document:
            self.earliest = Version({})
            self.was_deleted = False


def _is_as_created(document: JsonObject, creation: RecordedChange) -> bool:
    """Whether the object has the contents that it was created with, apart from a pod's node."""
    digest = get_string(creation.body, "digest")
    contents = strip_metadata_and_status(document)
    if matches_digest(contents, digest):
        return True
    if creation.entry.place.qualified_resource != "pods":
        return False
    unbound = dict(get_mapping(document, "spec"))
    unbound.pop("nodeName", None)
    return matches_digest({**contents, "spec": unbound}, digest)
