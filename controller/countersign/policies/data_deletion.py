"""Changes after which a controller deletes data: disks, snapshots, a StatefulSet's claims, and
objects with a new owner.

Agents may not make them (agent_rules/table.py). People who are held back need signatures for some
(policies/webhooks/).
"""

from typing import Final

from countersign.kube.terms import IS_NEW, NEW, OLD, Term, changed, either

RETENTION: Final = "persistentVolumeClaimRetentionPolicy"
_RECLAIM: Final = "spec.persistentVolumeReclaimPolicy"
_OWNERS: Final = "metadata.ownerReferences"


def deletes(tree: Term, policy: str) -> Term:
    return ~tree.at(policy, "Retain").equals("Retain")


def set_to_delete(policy: str) -> Term:
    """New objects count too, since they may name an existing disk or snapshot."""
    return deletes(NEW, policy) & (IS_NEW | changed(policy))


def is_new_owner(owner: Term) -> Term:
    """The garbage collector changes `blockOwnerDeletion` and `controller`.

    Neither makes another owner, nor does the version.
    """

    def same(old: Term) -> Term:
        others = (~old.at(member).equals(owner.at(member)) for member in ("kind", "name", "uid"))
        return old.at("apiVersion").before("/").equals(
            owner.at("apiVersion").before("/")
        ) & ~either(*others)

    return IS_NEW | ~OLD.at(_OWNERS, []).exists("old", same)


def _first(tree: Term) -> Term:
    return tree.at("spec.ordinals.start", 0)


def _end(tree: Term) -> Term:
    return _first(tree) + tree.at("spec.replicas", 1)


OWNERS: Final = NEW.at(_OWNERS, [])
GAINS_OWNER: Final = OWNERS.exists("new", is_new_owner)
LOSES_DISK: Final = set_to_delete(_RECLAIM)
LOSES_CLAIM: Final = either(
    *(changed(f"spec.claimRef.{member}") for member in ("namespace", "name", "uid"))
) & (OLD.has("spec.claimRef") | deletes(NEW, _RECLAIM))
"""Kubernetes releases a volume whose claimRef names no claim, and applies its reclaim policy
(pv_controller.go, syncVolume).
"""
LOSES_REPLICAS: Final = _first(OLD).below(_first(NEW)) | _end(NEW).below(_end(OLD))
"""A StatefulSet loses replicas at its beginning or at its end.

Their claims may go with them (KEP-1847).
"""
