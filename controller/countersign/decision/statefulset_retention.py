"""Finds the claims that the controller of a StatefulSet deletes together with replicas or with the
set (KEP-1847).

The controller finds claims only by their names. So it also deletes claims that somebody else
created.
"""

from collections.abc import Iterable

from countersign.kube.document import JsonObject, items, name_of, text

POLICY = ("spec", "persistentVolumeClaimRetentionPolicy")


def dropped(stateful_set: JsonObject, claims: Iterable[str], *, new: bool) -> tuple[str, ...]:
    """Those of the `claims` in its namespace that a StatefulSet may delete when it is scaled down.

    For a `new` set, also when it is deleted.
    """
    when = ("whenScaled", "whenDeleted") if new else ("whenScaled",)
    return (
        claims_of(stateful_set, claims)
        if any(text(stateful_set, *POLICY, each) == "Delete" for each in when)
        else ()
    )


def claims_of(stateful_set: JsonObject, claims: Iterable[str]) -> tuple[str, ...]:
    """Those of the `claims` that the replicas use.

    Their names have the form TEMPLATE-SET-ORDINAL.
    """
    name = name_of(stateful_set)
    stems = {
        f"{name_of(template)}-{name}"
        for template in items(stateful_set, "spec", "volumeClaimTemplates")
    }
    return tuple(
        sorted(
            claim
            for claim in claims
            if (parts := claim.rpartition("-"))[0] in stems and parts[2].isdecimal()
        )
    )
