"""Keeps `undo` from deleting an object whose PVCs the garbage collector would delete with it."""

from collections.abc import Collection, Sequence

from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.live_objects import list_all_pages
from countersign.features.undo.cli.retained_records import get_existing_objects
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.plan import UndoAction, UndoStep
from countersign.kube.document import get_list, get_namespace, get_string, get_uid


def spare_owners_of_pvcs(cluster: KubectlClient, steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Returns the steps, with each deletion that could delete a PVC changed to a skipped step."""
    namespaces = {each.place.namespace for each in steps if each.action is UndoAction.DELETE}
    owners = {each: _find_owners_of_pvcs(cluster, each) for each in namespaces}
    return [
        _spare_if_owner(each, owners[each.place.namespace])
        if each.action is UndoAction.DELETE
        else each
        for each in steps
    ]


def check_replacement_spares_pvcs(
    cluster: KubectlClient, step: UndoStep, *, retained: Collection[str] = ()
) -> None:
    """Raises KubectlError if deleting the live object, to create it again, could delete a PVC.

    `retained` are the UIDs of PVCs that may go, because the caller retains their volumes.
    """
    owners = _find_owners_of_pvcs(cluster, step.place.namespace, ignored=retained)
    if danger := _explain_danger_to_pvcs(step, owners):
        raise KubectlError(
            f"The newer {step.place.display_name} was not replaced, because {danger}. Delete it yourself if you are sure, then run the same command again."
        )


def _spare_if_owner(step: UndoStep, owners: set[str] | None) -> UndoStep:
    danger = _explain_danger_to_pvcs(step, owners)
    if not danger:
        return step
    why = f"it is new, but {danger}. Delete it yourself if you are sure"
    return step._replace(action=UndoAction.STAYS, note=why, left=why)


def _explain_danger_to_pvcs(step: UndoStep, owners: set[str] | None) -> str:
    """Returns "" if deleting the live object deletes no PVC."""
    if owners is None:
        return "undo cannot read which PVCs would be deleted with it"
    policy = get_string(step.live, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
    if policy == "Delete" or get_uid(step.live) in owners:
        return "deleting it would delete its PVCs"
    return ""


def _find_owners_of_pvcs(
    cluster: KubectlClient, namespace: str, *, ignored: Collection[str] = ()
) -> set[str] | None:
    """Returns the UIDs of the direct and indirect owners of the PVCs in a namespace.

    A `namespace` of "" means all namespaces. Returns None if a PVC or an owner cannot be read,
    since any object could then be an owner.
    """
    claims = ObjectLocation("", "v1", CLAIMS, namespace, "")
    uids: set[str] = set()
    try:
        listed = list_all_pages(cluster, claims.collection_path)
        dependents = [each for each in listed if get_uid(each) not in ignored]
        while dependents:
            dependent = dependents.pop()
            for owner in get_list(dependent, "metadata", "ownerReferences"):
                # The PVC of a pod is an ephemeral volume.
                if owner["uid"] in uids or owner["kind"] == "Pod":
                    continue
                uids.add(owner["uid"])
                kind = f"{owner['kind']}.{owner['apiVersion'].rpartition('/')[0]}".rstrip(".")
                if kind.startswith("-") or owner["name"].startswith("-"):
                    return None  # kubectl would take it for a flag.
                dependents += get_existing_objects(
                    cluster, kind, [owner["name"]], get_namespace(dependent)
                )
    except KubectlError:
        return None
    return uids
