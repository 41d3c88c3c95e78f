"""Finds the PVCs that Kubernetes deletes when a StatefulSet is scaled down or deleted (KEP-1847).

The StatefulSet controller matches PVCs only by name, so it also deletes PVCs that somebody else
created.
"""

from collections.abc import Iterable

from countersign.kube.document import JsonObject, get_list, get_name, get_string

RETENTION_POLICY_PATH = ("spec", "persistentVolumeClaimRetentionPolicy")


def find_auto_deleted_pvcs(
    stateful_set: JsonObject, pvc_names: Iterable[str], *, new: bool
) -> tuple[str, ...]:
    """Returns the PVCs that a StatefulSet may delete when it is scaled down.

    `pvc_names` are the PVCs in its namespace. `new` means that the request creates the
    StatefulSet, which may adopt existing PVCs. The result then also has those that it may delete
    when it is deleted.
    """
    when = ("whenScaled", "whenDeleted") if new else ("whenScaled",)
    return (
        select_stateful_set_pvcs(stateful_set, pvc_names)
        if any(get_string(stateful_set, *RETENTION_POLICY_PATH, each) == "Delete" for each in when)
        else ()
    )


def select_stateful_set_pvcs(stateful_set: JsonObject, pvc_names: Iterable[str]) -> tuple[str, ...]:
    """The PVCs, among the given ones, that the StatefulSet's replicas use.

    Their names have the form TEMPLATE-SET-ORDINAL.
    """
    stems = list_pvc_stems(stateful_set)
    return tuple(sorted(name for name in pvc_names if is_replica_pvc(name, stems)))


def list_pvc_stems(stateful_set: JsonObject) -> frozenset[str]:
    """The names of its PVCs without the ordinal: `data-db` for the template `data` of `db`."""
    templates = get_list(stateful_set, "spec", "volumeClaimTemplates")
    return frozenset(f"{get_name(each)}-{get_name(stateful_set)}" for each in templates)


def is_replica_pvc(name: str, stems: frozenset[str]) -> bool:
    stem, _, ordinal = name.rpartition("-")
    return stem in stems and ordinal.isdecimal()
