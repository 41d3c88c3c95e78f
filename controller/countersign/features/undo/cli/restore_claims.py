"""Rebinds restored PVCs to their old PersistentVolumes.

It also finds the workloads that must wait until their PVCs are bound.
"""

import json
from collections.abc import Mapping, Sequence

from countersign.api.advance_retention import read_advance_retention
from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_UNDO,
    ANNOTATION_UNDONE,
    ANNOTATION_UNUSED,
    LABEL_KEPT,
    OWN_WORK_PREFIX,
)
from countersign.cli.kubectl import KubectlClient
from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.data_owners import check_replacement_spares_pvcs
from countersign.features.undo.cli.live_objects import read_live_objects
from countersign.features.undo.cli.restore_objects import ObjectRestorer
from countersign.features.undo.cli.retained_records import (
    DeletionRecord,
    annotate_deletion_record,
    get_existing_objects,
    has_released_volume,
    wait_until,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS, is_custom_resource_group
from countersign.features.undo.history.plan import UndoAction, UndoStep
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
    get_uid,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_stored_time


def get_volume_name(pvc: JsonObject) -> str:
    return get_string(pvc, "spec", "volumeName")


def find_deletion_record_retaining_volume(
    deletion_records: Sequence[DeletionRecord], pvc_step: UndoStep
) -> DeletionRecord | None:
    """The newest deletion record that retains the PVC's old volume."""
    keeping = (
        each
        for each in deletion_records
        if {ANNOTATION_UNUSED, ANNOTATION_DISCARD}.isdisjoint(each.annotations)
    )
    return next(
        (
            each
            for each in keeping
            if any(
                get_string(volume, "name") == get_volume_name(pvc_step.wanted)
                and get_string(volume, "claim") == pvc_step.place.namespaced_name
                for volume in get_list(each.details, "volumes")
            )
        ),
        None,
    )


def restore_pvcs(
    cluster: KubectlClient,
    terminal: Terminal,
    restorer: ObjectRestorer,
    deletion_records: Sequence[DeletionRecord],
    pvc_steps: Sequence[UndoStep],
    namespaces: Mapping[str, str],
) -> None:
    """Creates the PVCs, and waits until each is bound to its old volume.

    `namespaces` maps namespace names to UIDs. Raises CountersignError.

    The operator frees the volumes first, because PVCs created before that would take longer to
    bind.
    """
    restorer.apply_undo_steps(
        each
        for each in pvc_steps
        if each.action is UndoAction.FINISH or not (get_volume_name(each.wanted) or each.live)
    )
    pvc_steps = [
        each
        for each in pvc_steps
        if get_volume_name(each.wanted) not in ("", get_volume_name(each.live))
    ]
    known = set(
        map(
            get_name,
            get_existing_objects(
                cluster, "persistentvolumes", (get_volume_name(each.wanted) for each in pvc_steps)
            ),
        )
    )
    keepers: dict[str, DeletionRecord] = {}
    for claim in pvc_steps:
        old, record = (
            get_volume_name(claim.wanted),
            find_deletion_record_retaining_volume(deletion_records, claim),
        )
        if old not in known:
            restorer.report_restore_failure(
                claim.place,
                f"Its PersistentVolume {old} no longer exists. Unless your storage system still has the disk, restore the data from your own backups.",
            )
        elif record is None:
            restorer.report_restore_failure(
                claim.place,
                f"Its PersistentVolume {old} exists, but Countersign does not retain it for this PVC. Create a PVC and bind it to that volume yourself.",
            )
        elif get_volume_name(claim.live):
            restorer.report_restore_failure(
                claim.place,
                f"A PVC of this name exists and is bound to another volume. The original volume {old} is retained until {format_stored_time(get_string(record.details, 'until'))}. To switch the PVC to the original volume, run the same command with --replace.",
            )
        else:
            keepers[record.name] = record
    if not (pvc_steps := [each for each in pvc_steps if each.place not in restorer.failed]):
        return
    remedy = f"Check that Countersign's operator is running: kubectl -n {deletion_records[0].own_namespace} get pods. Then run the same command again to continue."
    free = {"", *(get_uid(each.live) for each in pvc_steps)}

    def list_volumes_bound_to_deleted_pvcs() -> list[JsonObject]:
        """The volumes whose claimRef still points to a deleted PVC."""
        found = get_existing_objects(
            cluster, "persistentvolumes", (get_volume_name(each.wanted) for each in pvc_steps)
        )
        return [each for each in found if get_string(each, "spec", "claimRef", "uid") not in free]

    def are_pvcs_bound() -> bool:
        found = read_live_objects(cluster, {each.place for each in pvc_steps} - restorer.failed)
        return all(get_string(each, "status", "phase") == "Bound" for each in found.values())

    # Wait until the volumes are no longer Bound. Otherwise the operator would mistake the volume of
    # a just-deleted PVC for one that is already restored.
    wait_until(
        terminal,
        lambda: all(
            get_string(each, "status", "phase") != "Bound"
            for each in list_volumes_bound_to_deleted_pvcs()
        ),
        "Kubernetes has released the volumes",
        remedy,
    )
    for record in keepers.values():
        annotate_restore_namespaces(cluster, record, namespaces)
    wait_until(
        terminal,
        lambda: not list_volumes_bound_to_deleted_pvcs(),
        "the operator has made the volumes available",
        remedy,
    )
    restorer.apply_undo_steps(each for each in pvc_steps if not each.live)
    wait_until(terminal, are_pvcs_bound, "all PVCs are bound to their original volumes", remedy)
    # A PVC that existed unbound before the undo may have got a newly provisioned volume instead of
    # its original one, so check its volume name.
    waited = [each for each in pvc_steps if each.live]
    found = read_live_objects(cluster, (each.place for each in waited))
    for claim in waited:
        if get_volume_name(found[claim.place] or {}) != get_volume_name(claim.wanted):
            restorer.report_restore_failure(
                claim.place,
                "The PVC was bound to a new volume first. To switch the PVC to the original volume, run the same command with --replace.",
            )


def annotate_restore_namespaces(
    cluster: KubectlClient, record: DeletionRecord, namespaces: Mapping[str, str]
) -> None:
    """Annotates the deletion record with the namespaces into which the data is restored.

    The operator frees the volumes only for these namespaces.
    """
    uids = [namespaces[name] for name in record.namespaces if name in namespaces] or [
        get_string(record.target, "uid")
    ]
    annotate_deletion_record(
        cluster, record, {ANNOTATION_UNDO: ",".join(uids), ANNOTATION_UNDONE: None}
    )


def delete_conflicting_pvcs(
    cluster: KubectlClient,
    terminal: Terminal,
    restorer: ObjectRestorer,
    deletion_records: Sequence[DeletionRecord],
    steps: Sequence[UndoStep],
) -> list[UndoStep]:
    """Deletes the new PVCs that have the names of old ones, and the workloads that use them.

    Their volumes are retained. Returns the steps of those workloads. Raises CountersignError.
    """
    claims = [
        each
        for each in steps
        if each.place.qualified_resource == CLAIMS
        and each.action is UndoAction.REPLACE
        and find_deletion_record_retaining_volume(deletion_records, each)
    ]
    known = set(
        map(
            get_name,
            get_existing_objects(
                cluster, "persistentvolumes", (get_volume_name(each.wanted) for each in claims)
            ),
        )
    )
    claims = [each for each in claims if get_volume_name(each.wanted) in known]
    users = [
        each
        for each in steps
        if each.wanted
        and each.place.group == "apps"
        and any(uses_pvc(each.live, claim.place.namespaced_name) for claim in claims)
    ]
    for user in users:
        if (
            get_string(user.live, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
            == "Delete"
        ):
            raise CountersignError(
                f"{user.place.display_name} uses a PVC that --replace would replace, and recreating the workload would delete its PVCs. Set its spec.persistentVolumeClaimRetentionPolicy.whenDeleted to Retain, then run the same command again."
            )
        check_replacement_spares_pvcs(
            cluster, user, retained=[get_uid(claim.live) for claim in claims]
        )
    for claim in claims:
        volume = get_volume_name(claim.live)
        if volume and _is_retained_in_advance(cluster, volume):
            terminal.print_line(
                f"The newer data of PVC {claim.place.namespaced_name} remains in PersistentVolume {volume}, for as long as the environment's keepDeleted says. `undo` lists it."
            )
        elif volume:
            # Remove our label and annotation, so that the volume is retained permanently, even if
            # the operator was retaining it for a limited time because its creator may delete the
            # PVC without approval.
            patch = {
                "metadata": {"labels": {LABEL_KEPT: None}, "annotations": {LABEL_KEPT: None}},
                "spec": {"persistentVolumeReclaimPolicy": "Retain"},
            }
            cluster.run_text(
                "patch", "persistentvolume", volume, "--type=merge", f"--patch={json.dumps(patch)}"
            )
            terminal.print_line(
                f"The newer data of PVC {claim.place.namespaced_name} remains in PersistentVolume {volume}, whose reclaim policy is now Retain. Delete that volume yourself when you no longer need it."
            )
    for each in (*users, *claims):
        restorer.back_up_and_delete(each)
    return users


def _is_retained_in_advance(cluster: KubectlClient, volume_name: str) -> bool:
    return any(
        read_advance_retention(each)
        and get_string(each, "spec", "persistentVolumeReclaimPolicy") == "Retain"
        for each in get_existing_objects(cluster, "persistentvolumes", [volume_name])
    )


def uses_pvc(document: JsonObject, pvc_name: str) -> bool:
    """Whether an object would mount the PVC `NAMESPACE/NAME`, or create it as an empty one."""
    namespace, _, name = pvc_name.partition("/")
    if namespace != get_namespace(document):
        return False
    spec = get_mapping(document, "spec", "jobTemplate", "spec") or get_mapping(document, "spec")
    mounted = (
        get_string(each, "persistentVolumeClaim", "claimName")
        for each in get_list(spec, "template", "spec", "volumes")
    )
    stem, _, number = name.rpartition("-")
    made = number.isdecimal() and any(
        stem == f"{get_name(each)}-{get_name(document)}"
        for each in get_list(spec, "volumeClaimTemplates")
    )
    # Database operators put the name of their custom resource into the names of its PVCs.
    return (
        name in mounted
        or made
        or (
            is_custom_resource_group(get_string(document, "apiVersion").rpartition("/")[0])
            and f"-{get_name(document)}-" in f"-{name}-"
        )
    )


def find_deleted_pvcs_needed_by_steps(
    deletion_records: Sequence[DeletionRecord],
    volumes: Mapping[str, JsonObject],
    steps: Sequence[UndoStep],
) -> list[RecordedChange]:
    """Returns the deleted PVCs that the steps need but do not restore.

    Each comes from the newest record that retains its volume.
    """
    found: dict[ObjectLocation, RecordedChange] = {}
    own, coming = (
        {each.place for each in steps},
        [each for each in steps if each.action is UndoAction.RESTORE],
    )
    for record in (
        each for each in reversed(deletion_records) if has_released_volume(each, volumes)
    ):
        for claim in record.unpack_saved_pvcs():
            place, phase = (
                claim.entry.place,
                get_string(volumes.get(get_volume_name(claim.body["object"])), "status", "phase"),
            )
            if (
                phase not in ("", "Bound")
                and place not in own
                and any(
                    uses_pvc(each.wanted, place.namespaced_name)
                    or _contained_pvc_deleted_by_its_creator(each, record)
                    for each in coming
                )
            ):
                found[place] = claim
    return list(found.values())


def _contained_pvc_deleted_by_its_creator(
    namespace_step: UndoStep, deletion_record: DeletionRecord
) -> bool:
    """Whether the record is of a PVC that was deleted as own work from this namespace."""
    is_there = (
        namespace_step.place.qualified_resource == "namespaces"
        and deletion_record.namespaces == [namespace_step.place.name]
    )
    return (
        is_there
        and deletion_record.name.startswith(OWN_WORK_PREFIX)
        and get_string(deletion_record.details, "approved")
        >= get_string(namespace_step.wanted, "metadata", "creationTimestamp")
    )
