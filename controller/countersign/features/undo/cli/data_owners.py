"""Keeps `undo` from deleting an object whose PVCs the garbage collector would delete with it."""

from collections.abc import Sequence

from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.live_objects import list_all_pages
from countersign.features.undo.cli.retained_records import get_existing_objects
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.plan import UndoAction, UndoStep
from countersign.kube.document import get_list, get_namespace, get_string, get_uid


def spare_owners_of_pvcs(cluster: KubectlClient, steps: Sequence[UndoStep]) -> list[UndoStep]:
    """The steps, without the deletions that could delete a PVC."""
    namespaces = {each.place.namespace for each in steps if each.action is UndoAction.DELETE}
    owners = {each: _find_owners_of_pvcs(cluster, each) for each in namespaces}
    return [
        _spare_if_owner(each, owners[each.place.namespace])
        if each.action is UndoAction.DELETE
        else each
        for each in steps
    ]


def _spare_if_owner(step: UndoStep, owners: set[str] | None) -> UndoStep:
    policy = get_string(step.live, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
    if owners is None:
        why = "it is new, but undo cannot read which PVCs would be deleted with it"
    elif policy == "Delete" or get_uid(step.live) in owners:
        why = "it is new, but deleting it would delete its PVCs"
    else:
        return step
    why += ". Delete it yourself if you are sure"
    return step._replace(action=UndoAction.STAYS, note=why, left=why)


def _find_owners_of_pvcs(cluster: KubectlClient, namespace: str) -> set[str] | None:
    """The UIDs of the owners of the namespace's PVCs, and of their owners. "" means all namespaces.
    None if they cannot be read.
    """
    claims = ObjectLocation("", "v1", CLAIMS, namespace, "")
    uids: set[str] = set()
    try:
        dependents = list(list_all_pages(cluster, claims.collection_path))
        while dependents:
            dependent = dependents.pop()
            for owner in get_list(dependent, "metadata", "ownerReferences"):
                # The PVC of a pod is an ephemeral volume.
                if owner["uid"] in uids or owner["kind"] == "Pod":
                    continue
                uids.add(owner["uid"])
                kind = f"{owner['kind']}.{owner['apiVersion'].rpartition('/')[0]}".rstrip(".")
                if not (kind.startswith("-") or owner["name"].startswith("-")):
                    dependents += get_existing_objects(
                        cluster, kind, [owner["name"]], get_namespace(dependent)
                    )
    except KubectlError:
        return None
    return uids
