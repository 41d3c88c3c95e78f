"""Builds the admission policy that protects the volumes that Countersign retains.

It retains them after an approved deletion, or in advance
(docs/reference/retained-volumes.md).

Deleting such a volume would orphan its disk in the cloud, since the storage driver deletes a disk
only when the volume's reclaim policy says so. The operator may change only those fields of users'
volumes that it needs to retain them.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.advance_retention import LABEL_VALUE
from countersign.api.names import ANNOTATION_KEPT, LABEL_KEPT
from countersign.api.retained_volumes import RETAIN
from countersign.kube.cel import join_with_and, join_with_or, negate, quote_string
from countersign.kube.document import Json, render_canonical_json
from countersign.policies.matching import USERNAME, build_is_builtin_controller_cel
from countersign.policies.metadata import MetadataKey
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_is_agent_cel_variables,
    build_match_constraints,
    build_named_match_condition,
    build_operation_in_cel,
    build_resource_in_cel,
    build_subresource_is_cel,
    build_validating_policy,
    build_validation,
    build_variable,
)
from countersign.policies.resource_writers import build_maps_equal_except_cel
from countersign.policies.shards import AgentShard

NAME: Final = "countersign-kept"
_LABEL: Final = MetadataKey("labels", LABEL_KEPT)
_ANNOTATION: Final = MetadataKey("annotations", ANNOTATION_KEPT)
_IS_RETAINED_IN_ADVANCE: Final = f"{_LABEL.old_value} == {quote_string(LABEL_VALUE)}"
_FIXED_SPEC_FIELDS: Final = (
    "accessModes",
    "capacity",
    "mountOptions",
    "nodeAffinity",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
)
"""The fields of a volume's spec that the operator may not change.

It may change the reclaim policy and the claimRef's UID. The API server lets nobody change the disk.
"""

_FIXED_CLAIM_REF_FIELDS: Final = ("apiVersion", "fieldPath", "kind", "name", "namespace")
_LONGHORN: Final = "system:serviceaccount:longhorn-system:longhorn-service-account"
_RETAINED_MESSAGE: Final = "Countersign retains this PersistentVolume so that its deleted PVC can be restored. Deleting only the PersistentVolume would orphan its disk."


def build_retained_volume_policies(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    by_operator = f"{USERNAME} == {quote_string(cluster_config.operator_username)}"
    unchanged = join_with_and(
        f"{_LABEL.new_value} == {_LABEL.old_value}",
        f"{_ANNOTATION.new_value} == {_ANNOTATION.old_value}",
    )
    concerned = join_with_or(
        *(
            f'{mark} != ""'
            for mark in (
                _LABEL.old_value,
                _LABEL.new_value,
                _ANNOTATION.old_value,
                _ANNOTATION.new_value,
            )
        ),
        by_operator,
    )
    # Longhorn erases a disk first, and retries until it has deleted the PersistentVolume too.
    by_longhorn = join_with_and(
        f"{USERNAME} == {quote_string(_LONGHORN)}",
        'oldObject.?spec.csi.driver.orValue("") == "driver.longhorn.io"',
        "!variables.agent",
    )
    may_delete = join_with_or(by_operator, build_is_builtin_controller_cel(), by_longhorn)
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(
            ResourceRule("", ["persistentvolumes"], ["CREATE", "UPDATE", "DELETE"]),
            ResourceRule("", ["persistentvolumes/status"], ["UPDATE"]),
        ),
        "matchConditions": [
            build_named_match_condition("a-kept-volume-or-the-operator", concerned)
        ],
        "variables": [
            *build_is_agent_cel_variables(agent_shards),
            *(
                build_variable(
                    f"{name}{member.capitalize()}",
                    f"{tree} == null ? {{}} : {tree}.metadata.?{member}.orValue({{}})",
                )
                for name, tree in (("old", "oldObject"), ("new", "object"))
                for member in ("labels", "annotations")
            ),
            build_variable("isProvisionedAndBound", _build_is_provisioned_and_bound_cel()),
            build_variable("mayDelete", may_delete),
        ],
        "validations": [
            build_validation(
                join_with_or(
                    negate(build_operation_in_cel("DELETE")),
                    "!variables.isProvisionedAndBound",
                    "variables.mayDelete",
                ),
                "Countersign retains the disk of this bound PersistentVolume for undo, so deleting the volume would orphan its disk. "
                "Delete only its PVC, if that still exists. The volume and its disk follow when the retention ends.",
            ),
            {
                **build_validation(
                    join_with_or(
                        negate(build_operation_in_cel("DELETE")),
                        f'{_LABEL.old_value} == ""',
                        _build_is_deletable_despite_advance_retention_cel(),
                        "variables.isProvisionedAndBound",  # The validation above says what to do.
                        "variables.mayDelete",
                    ),
                    f"{_RETAINED_MESSAGE} To delete both permanently, a person can run: kubectl countersign discard",
                ),
                "messageExpression": f"{quote_string(f'{_RETAINED_MESSAGE} To delete both permanently, a person can run: kubectl countersign discard ')} + {_build_deletion_record_name_cel()}",
            },
            build_validation(
                join_with_or(build_operation_in_cel("DELETE"), unchanged, "!variables.agent"),
                f"Agents may not write the label or annotation {LABEL_KEPT}, which Countersign sets on the volumes that it retains. Retry without changing them.",
            ),
            build_validation(
                join_with_or(
                    negate(build_operation_in_cel("UPDATE")),
                    negate(by_operator),
                    _build_only_retention_changed_cel(),
                ),
                "Countersign's operator may change only the reclaim policy of a PersistentVolume, the UID in its claimRef, and Countersign's own label and annotation. "
                "A mutating policy or webhook changed more in the same request: remove that policy or webhook.",
            ),
            build_validation(
                join_with_or(
                    build_subresource_is_cel(),
                    negate(by_operator),
                    "request.?dryRun.orValue(false)",
                ),
                "Countersign's operator may write the status of a PersistentVolume only in a dry run.",
            ),
        ],
    }
    return build_validating_policy(cluster_config, NAME, spec)


def build_temporary_retain_warning() -> Json:
    """Build the validation that warns whoever sets Retain on a volume that we retain for a time.

    Admission does not see the patch, only that it changes nothing. What `kubectl apply` notes about
    itself, in managedFields or in its annotation, is no change.
    """
    # The annotation's own member, and not a label called `policy` in one of its copies.
    saves_other_policy = quote_string('"policy":"(Delete|Recycle)"[^{}]*[}]$')
    # Without these members, an advance annotation says that its Retain is permanent.
    is_temporary = quote_string('"(setOn":"[^"]|released":"|record":")')
    is_futile = join_with_and(
        build_resource_in_cel(["persistentvolumes"]),
        f"{_ANNOTATION.new_value}.matches({saves_other_policy})",
        f"{_ANNOTATION.new_value}.matches({is_temporary})",
        f"object.spec.persistentVolumeReclaimPolicy == {quote_string(RETAIN)}",
        "object.spec == oldObject.spec",
        *(
            f"object.metadata.?{member} == oldObject.metadata.?{member}"
            for member in ("labels", "finalizers", "ownerReferences")
        ),
        build_maps_equal_except_cel(
            "oldObject.metadata.?annotations.orValue({})",
            "object.metadata.annotations",
            quote_string("kubectl.kubernetes.io/last-applied-configuration"),
        ),
    )
    # It sets Retain too, in case the retention has ended before somebody runs it.
    patch = {
        "metadata": {"labels": {LABEL_KEPT: None}, "annotations": {ANNOTATION_KEPT: None}},
        "spec": {"persistentVolumeReclaimPolicy": RETAIN},
    }
    before_name = (
        "countersign: this volume's Retain is temporary. When Countersign's retention ends, the disk is deleted unless a PVC uses it. "
        "To keep it permanently, a person can run: kubectl patch pv "
    )
    after_name = f" -p '{render_canonical_json(patch)}'"
    return {
        "expression": negate(is_futile),
        "message": f"{before_name}NAME{after_name}",
        "messageExpression": f"{quote_string(before_name)} + object.metadata.name + {quote_string(after_name)}",
    }


def _build_is_provisioned_and_bound_cel() -> str:
    """CEL: whether a volume has our label, is bound, and has a driver that would delete its disk.

    Kubernetes removes a terminating volume as soon as it is released. It is on Retain by then, so
    its disk would stay, and nothing would name it. For a volume that is terminating already, a
    denial would change nothing.
    """
    has_our_retain = join_with_and(
        f"""{_ANNOTATION.old_value}.contains('"setOn":"' + oldObject.metadata.?uid.orValue("") + '"')""",
        # The annotation's own member, and not a label called `policy` in one of its copies.
        f"""{_ANNOTATION.old_value}.matches('"policy":"Delete"[^{{}}]*[}}]$')""",
    )
    return join_with_and(
        f'{_LABEL.old_value} != ""',
        'oldObject.?status.phase.orValue("") == "Bound"',
        "!has(oldObject.metadata.deletionTimestamp)",
        '"pv.kubernetes.io/provisioned-by" in variables.oldAnnotations',
        join_with_or(
            'oldObject.?spec.persistentVolumeReclaimPolicy.orValue("") == "Delete"', has_our_retain
        ),
    )


def _build_is_deletable_despite_advance_retention_cel() -> str:
    """CEL: whether a volume is retained in advance, but may be deleted all the same.

    `retainVolumes: Always` must not stop a pipeline that removes a hand-made volume with its PVC, or
    a driver that removes one whose policy somebody has changed. A volume whose own policy is Retain
    is deleted by hand in any case. The policy is the last member of the annotation's canonical JSON.
    """
    return join_with_and(
        _IS_RETAINED_IN_ADVANCE,
        join_with_or(
            'oldObject.?status.phase.orValue("") == "Bound"',
            'oldObject.?spec.persistentVolumeReclaimPolicy.orValue("") != "Retain"',
            f"""{_ANNOTATION.old_value}.endsWith('"policy":"Retain"}}')""",
        ),
    )


def _build_deletion_record_name_cel() -> str:
    """CEL: the name that `discard` takes for this volume.

    That is the volume's own name if it is retained in advance. Otherwise it is the name of the
    retention record, read from the canonical JSON in the volume's annotation: the text between
    `"record":"` and the next quote. If the annotation lacks it, the result is the word NAME.
    """
    record = (
        f"""({_ANNOTATION.old_value} + '"record":"NAME"').split('"record":"')[1].split('"')[0]"""
    )
    return f"({_IS_RETAINED_IN_ADVANCE} ? string(oldObject.metadata.name) : {record})"


def _build_only_retention_changed_cel() -> str:
    return join_with_and(
        *(f"object.?spec.{member} == oldObject.?spec.{member}" for member in _FIXED_SPEC_FIELDS),
        *(
            f"object.?spec.claimRef.{member} == oldObject.?spec.claimRef.{member}"
            for member in _FIXED_CLAIM_REF_FIELDS
        ),
        *(
            f"object.metadata.?{member}.orValue([]) == oldObject.metadata.?{member}.orValue([])"
            for member in ("finalizers", "ownerReferences")
        ),
        build_maps_equal_except_cel(
            "variables.oldLabels", "variables.newLabels", quote_string(LABEL_KEPT)
        ),
        build_maps_equal_except_cel(
            "variables.oldAnnotations", "variables.newAnnotations", quote_string(ANNOTATION_KEPT)
        ),
    )
