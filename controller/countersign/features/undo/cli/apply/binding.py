"""Binds restored PVCs to their old PersistentVolumes. The functions raise CountersignError.

A retained volume's claimRef still has the UID of the deleted PVC, so no new PVC can bind it until
Countersign's operator frees it. In this module, `namespaces` maps names to UIDs (records.py).
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from countersign.api.names import ANNOTATION_KEPT, LABEL_KEPT
from countersign.features.undo.cli.apply.order import find_missing_prerequisite
from countersign.features.undo.cli.apply.records import request_volumes
from countersign.features.undo.cli.apply.replacement import UnsafeReplacementError
from countersign.features.undo.cli.apply.writer import Writer
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import wait_until
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.volumes import (
    find_retaining_record,
    list_replaced_with_claims,
    needs_old_volume,
)
from countersign.features.undo.cli.read.claims import get_volume_name, is_bound
from countersign.features.undo.cli.read.live import VOLUMES, read_live_objects, read_volumes
from countersign.features.undo.cli.read.presence import (
    Live,
    LiveObjects,
    Present,
    is_deleted,
    select_present,
)
from countersign.kube.document import JsonObject, get_string, get_uid


def delete_newer_claims(
    context: Context, writer: Writer, steps: Sequence[UndoStep], namespaces: Mapping[str, str]
) -> list[UndoStep]:
    """Deletes the PVCs that `--replace` replaces, and the steps' workloads that use them.

    A *newer* PVC is one that somebody has created under the name of a deleted one. Its volume is
    retained first, so its data survives. If a check fails, nothing is deleted, and all these steps
    fail. Returns the steps that create the deleted PVCs and workloads again.
    """
    group = list_replaced_with_claims(steps)
    if not group:
        return []
    try:
        check_other_claims(group, list(writer.failed.values()))
        deletions = writer.replacements.prepare(group)
        for claim in deletions:
            if claim.is_claim and get_volume_name(claim.live):
                _retain_newer_volume(context, claim)
    except UnsafeReplacementError as error:
        for step in group:
            writer.fail(step, *error.reasons)
        return []
    # Free the old volumes before deleting: a StatefulSet creates a deleted PVC again at once, and
    # that PVC must find its old volume free. The exception is a newer PVC that has no volume yet.
    # It would bind the freed volume itself, just before we delete it.
    bound = [step for step in group if needs_old_volume(step) and get_volume_name(step.live)]
    if bound:
        _free_old_volumes(context, bound, namespaces)
    writer.replacements.delete(deletions)
    return writer.wait_for_free_names(writer.list_begun_replacements())


def check_other_claims(group: Sequence[UndoStep], failed: Sequence[UndoStep]) -> None:
    """Raises UnsafeReplacementError if a workload of the `group` uses a PVC whose step has failed.

    Such a workload would not be created again (order.py), so it must not be deleted.
    """
    claims = [step for step in failed if step.is_claim]
    for step in group:
        if missing := find_missing_prerequisite(step.take(UndoAction.RESTORE), claims):
            raise UnsafeReplacementError(step, missing)


def _retain_newer_volume(context: Context, claim: UndoStep) -> None:
    """Makes sure that the newer PVC's volume survives the PVC's deletion, and tells the user.

    It sets Retain for good. Raises UnsafeReplacementError if it then reads back another policy.
    """
    name = get_volume_name(claim.live)
    # Remove our label and annotation too, or the operator might give the volume its old policy back.
    patch = {
        "metadata": {"labels": {LABEL_KEPT: None}, "annotations": {ANNOTATION_KEPT: None}},
        "spec": {"persistentVolumeReclaimPolicy": "Retain"},
    }
    context.cluster.send_raw_request("patch", VOLUMES._replace(name=name).api_path, patch)
    volume = read_volumes(context.cluster, [name]).get(name, {})
    if get_string(volume, "spec", "persistentVolumeReclaimPolicy") != "Retain":
        raise UnsafeReplacementError(claim, NoteReason.NOT_RETAINED.of(name))
    context.terminal.print_line(
        f"The newer data of PVC {claim.place.namespaced_name} remains in PersistentVolume {name}, "
        "whose reclaim policy is now Retain. "
        "Delete that volume yourself when you no longer need it."
    )


def restore_claims(
    context: Context, writer: Writer, steps: Sequence[UndoStep], namespaces: Mapping[str, str]
) -> None:
    """Writes the PVCs, and waits until each is bound to its old volume.

    The operator frees the volumes first, because PVCs created before that would take longer to
    bind.
    """
    cluster = context.cluster
    claims = [step for step in steps if needs_old_volume(step)]
    writer.apply([step for step in steps if not needs_old_volume(step)])
    if not claims:
        return

    def read_claims() -> LiveObjects:
        return read_live_objects(cluster, (claim.place for claim in writer.drop_failed(claims)))

    _free_old_volumes(context, claims, namespaces)
    # The PVC of a BIND step exists already, and only waits for its volume.
    writer.apply([claim for claim in claims if claim.action is not UndoAction.BIND])
    _wait_for_operator(
        context,
        lambda: all(_is_bound_or_deleted(claim) for claim in read_claims().values()),
        "all PVCs are bound to their original volumes",
    )
    live = read_claims()
    present = select_present(live)
    for claim in writer.drop_failed(claims):
        if is_deleted(live[claim.place]):
            writer.fail(claim, NoteReason.DELETED_AGAIN.of())
        elif get_volume_name(present.get(claim.place)) != get_volume_name(claim.wanted):
            # A controller has created the PVC before us, and it has got another volume.
            writer.fail(claim, NoteReason.BOUND_ELSEWHERE.of())


def _free_old_volumes(
    context: Context, claims: Sequence[UndoStep], namespaces: Mapping[str, str]
) -> None:
    """Has the operator reserve each old volume for the next PVC with its old PVC's name."""
    cluster = context.cluster

    def list_held_volumes() -> list[JsonObject]:
        """Returns the old volumes whose claimRef still points to a deleted PVC."""
        volumes = read_volumes(cluster, (get_volume_name(claim.wanted) for claim in claims))
        live = read_live_objects(cluster, (claim.place for claim in claims))
        live_uids = {get_uid(claim) for claim in select_present(live).values()}
        held = []
        for volume in volumes.values():
            claim_uid = get_string(volume, "spec", "claimRef", "uid")
            if claim_uid and claim_uid not in live_uids:
                held.append(volume)
        return held

    wait = partial(_wait_for_operator, context)
    # The operator would mistake a volume that is still Bound for one that is already restored.
    wait(lambda: not any(map(is_bound, list_held_volumes())), "Kubernetes has released the volumes")
    records = (find_retaining_record(context.records, claim) for claim in claims)
    records_by_name = {record.name: record for record in records if record}
    for record in records_by_name.values():
        request_volumes(cluster, record, namespaces)
    wait(lambda: not list_held_volumes(), "the operator has made the volumes available")


def _wait_for_operator(context: Context, is_done: Callable[[], bool], description: str) -> None:
    remedy = (
        "Check that Countersign's operator is running: "
        f"kubectl -n {context.records[0].own_namespace} get pods. "
        "Then run the same command again to continue."
    )
    wait_until(context.terminal, is_done, description, remedy)


def _is_bound_or_deleted(claim: Live) -> bool:
    return is_deleted(claim) or (isinstance(claim, Present) and is_bound(claim.document))
