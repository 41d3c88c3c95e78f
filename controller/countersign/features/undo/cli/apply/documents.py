"""Turns a step's copy into the documents that writer.py sends to the API server.

A restore may take several writes. For example, Strimzi's Kafka is created with an annotation that
pauses its controller, then gets its old status, and at the end loses that annotation (add_ons.py).
"""

from collections.abc import Sequence

from countersign.api.names import LABEL_ASIDE
from countersign.features.undo.cli.add_ons import find_add_ons
from countersign.features.undo.cli.apply.field_managers import (
    get_field_manager_key,
    restore_field_managers,
)
from countersign.features.undo.cli.apply.services import keep_immutable_values
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.entry import UNDO_FIELD_MANAGER
from countersign.features.undo.history.fields import is_countersign_metadata_key
from countersign.features.undo.history.manifests import (
    build_restore_manifest,
    list_time_to_live_keys,
)
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_string,
    get_string_map,
)


def is_created_paused(step: UndoStep) -> bool:
    """Whether an annotation pauses the object's controller until the old status is restored."""
    return any(add_on.waits_for_status for add_on in find_add_ons(step.place, step.wanted))


def _list_temporary_annotations(step: UndoStep) -> list[str]:
    add_ons = find_add_ons(step.place, step.wanted)
    return [add_on.annotation for add_on in add_ons if add_on.annotation]


def build_creation(step: UndoStep, owners: Sequence[JsonObject]) -> Json:
    """Returns the manifest that creates the object again, with `owners` as its ownerReferences.

    A namespace or PVC loses keys such as `janitor/ttl`, so that no cleaner deletes it again.
    """
    manifest = build_restore_manifest(step.place, step.wanted)
    metadata = manifest["metadata"]
    for key in list_time_to_live_keys(step.place, manifest):
        metadata.get("labels", {}).pop(key, None)
        metadata.get("annotations", {}).pop(key, None)
    if owners:
        metadata["ownerReferences"] = owners
    for key in _list_temporary_annotations(step):
        metadata.setdefault("annotations", {})[key] = "true"
    return manifest


def build_update(step: UndoStep) -> JsonObject:
    """Returns the document that updates the live object in a REVERT or a REPLACE.

    A REPLACE writes the old contents, labels and annotations. The rest of the metadata, and
    Countersign's own labels and annotations, keep their live values.
    """
    if step.action is UndoAction.REVERT:
        return step.wanted
    manifest = build_restore_manifest(step.place, step.wanted)
    metadata = dict(step.live["metadata"])
    for member in ("labels", "annotations"):
        live = get_string_map(metadata, member)
        ours = {key: value for key, value in live.items() if is_countersign_metadata_key(key)}
        metadata[member] = get_string_map(manifest, "metadata", member) | ours
    manifest["metadata"] = metadata
    if step.place.qualified_resource == "services":
        manifest["spec"] = keep_immutable_values(manifest, step.live)
    return manifest


def set_old_status(step: UndoStep, live: Json) -> None:
    """Puts the old status into `live`, but keeps any conditions that `live` has.

    A status that a controller has written since the restore is the true one, and stays. It is
    overwritten only if the object was created paused, since its controller waits for the old one.
    Kinds that add_ons.py marks with `omits_status`, such as SealedSecrets, are never changed.
    """
    if any(add_on.omits_status for add_on in find_add_ons(step.place, step.wanted)):
        return
    live_status = get_mapping(live, "status")
    replaced_status = get_mapping(step.live, "status") if step.action is UndoAction.REPLACE else {}
    has_new_status = bool(live_status) and live_status != replaced_status
    if has_new_status and not is_created_paused(step):
        return
    live["status"] = dict(get_mapping(step.wanted, "status"))
    if live_status.get("conditions"):
        live["status"]["conditions"] = live_status["conditions"]


def hand_over(step: UndoStep, live: Json) -> None:
    """Edits `live` to have its previous field managers, and none of our temporary annotations.

    The next server-side apply, such as Helm's, would conflict with our field manager.
    """
    metadata = live["metadata"]
    earlier = [get_list(change.body, "managedFields") for change in step.changes]
    current = get_list(metadata, "managedFields")
    managers = restore_field_managers(current, earlier, UNDO_FIELD_MANAGER)
    if step.recreates:  # The copy's managers come last, so they win over live ones of the same key.
        old = get_list(step.wanted, "metadata", "managedFields")
        managers += [manager for manager in old if get_string(manager, "subresource") != "status"]
    by_key = {get_field_manager_key(manager): manager for manager in managers}
    others = [manager for (name, *_), manager in by_key.items() if name != UNDO_FIELD_MANAGER]
    # The API server ignores an empty list here. A list of one empty item clears the managers.
    metadata["managedFields"] = others or [{}]
    metadata.get("labels", {}).pop(LABEL_ASIDE, None)
    original = get_string_map(step.wanted, "metadata", "annotations")
    for key in _list_temporary_annotations(step):
        metadata.get("annotations", {}).pop(key, None)
        if key in original:
            metadata.setdefault("annotations", {})[key] = original[key]
