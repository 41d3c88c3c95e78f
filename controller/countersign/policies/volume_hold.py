"""Builds the *hold*: the admission policy that keeps the disks of `retainVolumes: Always`.

A storage driver deletes a disk only once its volume has the phase Released. The hold denies that
phase to a marked volume until it is on Retain, and Kubernetes keeps retrying. So the volume can
keep its own reclaim policy while it is in use, and no pod of ours has to run when its PVC goes.

The hold has no owner, and lacks the label by which people select our other admission objects. So it
outlives an uninstallation, as the disks must.
"""

from typing import Final

from countersign.api.advance_retention import HOLD_POLICY, LABEL_VALUE
from countersign.api.names import LABEL_KEPT
from countersign.api.retained_volumes import RETAIN
from countersign.kube.cel import cel
from countersign.policies.matching import USERNAME
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_validating_policy,
    build_validation,
)

_MESSAGE: Final = (
    "Countersign holds this PersistentVolume until its operator has set it to Retain, so that its disk is not deleted. "
    "If Countersign no longer runs, set spec.persistentVolumeReclaimPolicy to Retain yourself, "
    f"or remove the label {LABEL_KEPT} to let the disk be deleted."
)


def build_volume_hold(cluster_config: ClusterConfig) -> list[AdmissionObject]:
    may_proceed = cel(t"""
        object.?status.phase.orValue("") != "Released"
        || oldObject.?status.phase.orValue("") == "Released"
        || object.spec.persistentVolumeReclaimPolicy == {RETAIN}
          // The operator's dry run must also work on a volume that is on Retain (volumes/hold_trial.py).
          && {USERNAME:cel} != {cluster_config.operator_username}
    """)
    constraints = build_match_constraints(
        ResourceRule("", ["persistentvolumes/status"], ["UPDATE"])
    )
    constraints["objectSelector"] = {"matchLabels": {LABEL_KEPT: LABEL_VALUE}}
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints,
        "validations": [build_validation(may_proceed, _MESSAGE)],
    }
    hold = build_validating_policy(cluster_config, HOLD_POLICY, spec)
    for admission_object in hold:
        metadata = admission_object.body["metadata"]
        del metadata["ownerReferences"]
        del metadata["labels"]["app.kubernetes.io/part-of"]
    return hold
