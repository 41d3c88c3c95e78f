"""Conditions that detect the changes after which a controller deletes data.

That data is a disk, a snapshot, a StatefulSet's PVCs, or an object with a new owner.

Agents may not make these changes (agent_rules/table.py). People whose changes are protected need
approval for some (policies/webhooks/).
"""

from functools import partial
from typing import Final

from countersign.kube.terms import IS_NEW, NEW, OLD, CelTerm, has_field_changed, join_terms_with_or

RETENTION: Final = "persistentVolumeClaimRetentionPolicy"
_RECLAIM: Final = "spec.persistentVolumeReclaimPolicy"
_OWNERS: Final = "metadata.ownerReferences"
_CLAIM_TEMPLATES: Final = "spec.volumeClaimTemplates"


def has_non_retain_policy(object_term: CelTerm, policy_path: str) -> CelTerm:
    return ~object_term.get_field(policy_path, "Retain").equals("Retain")


def sets_non_retain_policy(policy_path: str) -> CelTerm:
    """Whether the request sets the policy to anything but Retain.

    New objects count too, since they may name an existing disk or snapshot.
    """
    return has_non_retain_policy(NEW, policy_path) & (IS_NEW | has_field_changed(policy_path))


def is_new_owner_reference(owner: CelTerm, *, by_agent: bool = False) -> CelTerm:
    """Whether an ownerReference is new in this request.

    `blockOwnerDeletion` and `controller` are ignored, since the garbage collector changes them. So
    is the API version, which controllers upgrade. But an agent could hide an owner behind a version
    in which Countersign cannot read it, such as `__internal`, and then delete that owner.
    """

    def get_api(reference: CelTerm) -> CelTerm:
        api_version = reference.get_field("apiVersion")
        return api_version if by_agent else api_version.take_text_before("/")

    def is_same_owner(old: CelTerm) -> CelTerm:
        others = (
            ~old.get_field(member).equals(owner.get_field(member))
            for member in ("kind", "name", "uid")
        )
        return get_api(old).equals(get_api(owner)) & ~join_terms_with_or(*others)

    return IS_NEW | ~OLD.get_field(_OWNERS, []).exists("old", is_same_owner)


def _get_first_statefulset_ordinal(stateful_set: CelTerm) -> CelTerm:
    return stateful_set.get_field("spec.ordinals.start", 0)


def _get_statefulset_end_ordinal(stateful_set: CelTerm) -> CelTerm:
    return _get_first_statefulset_ordinal(stateful_set) + stateful_set.get_field("spec.replicas", 1)


OWNERS: Final = NEW.get_field(_OWNERS, [])
GAINS_OWNER: Final = OWNERS.exists("new", is_new_owner_reference)
GAINS_OWNER_BY_AGENT: Final = OWNERS.exists("new", partial(is_new_owner_reference, by_agent=True))
CLAIM_TEMPLATE_GAINS_OWNER: Final = NEW.get_field(_CLAIM_TEMPLATES, []).exists(
    "claim", lambda claim: claim.has_field(_OWNERS)
) & (IS_NEW | has_field_changed(_CLAIM_TEMPLATES))
"""Kubernetes copies the owners of a StatefulSet's template to each PVC that it creates from it."""
LOSES_DISK: Final = sets_non_retain_policy(_RECLAIM)
LOSES_CLAIM: Final = join_terms_with_or(
    *(has_field_changed(f"spec.claimRef.{member}") for member in ("namespace", "name", "uid"))
) & (OLD.has_field("spec.claimRef") | has_non_retain_policy(NEW, _RECLAIM))
"""Whether the update changes a volume's claimRef in a way that may release the volume.

Kubernetes releases a volume whose claimRef names no existing PVC, and applies its reclaim policy
(pv_controller.go, syncVolume).
"""
LOSES_REPLICAS: Final = _get_first_statefulset_ordinal(OLD).is_less_than(
    _get_first_statefulset_ordinal(NEW)
) | _get_statefulset_end_ordinal(NEW).is_less_than(_get_statefulset_end_ordinal(OLD))
"""A StatefulSet loses replicas at either end of its range of ordinals.

Their PVCs may be deleted with them (KEP-1847).
"""
