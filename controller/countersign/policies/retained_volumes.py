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
from countersign.kube.cel import cel
from countersign.kube.document import Json, render_canonical_json
from countersign.policies.matching import IS_BUILTIN_CONTROLLER, USERNAME
from countersign.policies.metadata import MetadataKey
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_is_agent_cel_variables,
    build_match_constraints,
    build_named_match_condition,
    build_validating_policy,
    build_validation,
)
from countersign.policies.shards import AgentShard

NAME: Final = "countersign-kept"
_LABEL: Final = MetadataKey("labels", LABEL_KEPT)
_ANNOTATION: Final = MetadataKey("annotations", ANNOTATION_KEPT)
_LONGHORN: Final = "system:serviceaccount:longhorn-system:longhorn-service-account"
_RETAINED_MESSAGE: Final = (
    "Countersign retains this PersistentVolume so that its deleted PVC can be restored. Deleting only the PersistentVolume would orphan its disk. "
    "To delete both permanently, a person can run: kubectl countersign discard"
)


def build_retained_volume_policies(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    by_operator = cel(t"{USERNAME:cel} == {cluster_config.operator_username}")
    is_concerned = cel(t"""
        {_LABEL.old_value:cel} != "" || {_LABEL.new_value:cel} != ""
        || {_ANNOTATION.old_value:cel} != "" || {_ANNOTATION.new_value:cel} != ""
        || {by_operator:cel}
    """)
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(
            ResourceRule("", ["persistentvolumes"], ["CREATE", "UPDATE", "DELETE"]),
            ResourceRule("", ["persistentvolumes/status"], ["UPDATE"]),
        ),
        "matchConditions": [
            build_named_match_condition("a-kept-volume-or-the-operator", is_concerned)
        ],
        "variables": {
            **build_is_agent_cel_variables(agent_shards),
            "oldLabels": "oldObject == null ? {} : oldObject.metadata.?labels.orValue({})",
            "oldAnnotations": "oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})",
            "newLabels": "object == null ? {} : object.metadata.?labels.orValue({})",
            "newAnnotations": "object == null ? {} : object.metadata.?annotations.orValue({})",
            "ourLabel": _LABEL.old_value,
            "ourAnnotation": _ANNOTATION.old_value,
            "byOperator": by_operator,
            "isProvisionedAndBound": cel(t"""
                // Kubernetes removes a terminating volume as soon as it is released. It is on Retain by
                // then, so its disk would stay, and nothing would name it.
                variables.ourLabel != ""
                && oldObject.?status.phase.orValue("") == "Bound"
                // For a volume that is terminating already, a denial would change nothing.
                && !has(oldObject.metadata.deletionTimestamp)
                // A driver would delete its disk, if it were not for our own Retain.
                && "pv.kubernetes.io/provisioned-by" in variables.oldAnnotations
                && (oldObject.?spec.persistentVolumeReclaimPolicy.orValue("") == "Delete"
                  || variables.ourAnnotation.contains('"setOn":"' + oldObject.metadata.?uid.orValue("") + '"')
                    // The annotation's own member, and not a label called `policy` in one of its copies.
                    && variables.ourAnnotation.matches('"policy":"Delete"[^{{}}]*[}}]$'))
            """),
            "mayDelete": cel(t"""
                variables.byOperator
                || {IS_BUILTIN_CONTROLLER:cel}
                // Longhorn erases a disk first, and retries until it has deleted the PersistentVolume too.
                || {USERNAME:cel} == {_LONGHORN}
                  && oldObject.?spec.csi.driver.orValue("") == "driver.longhorn.io"
                  && !variables.agent
            """),
        },
        "validations": [
            build_validation(
                'request.operation != "DELETE" || !variables.isProvisionedAndBound || variables.mayDelete',
                "Countersign retains the disk of this bound PersistentVolume for undo, so deleting the volume would orphan its disk. "
                "Delete only its PVC, if that still exists. The volume and its disk follow when the retention ends.",
            ),
            {
                **build_validation(
                    cel(t"""
                        request.operation != "DELETE"
                        || variables.ourLabel == ""
                        // `retainVolumes: Always` must not stop a pipeline that removes a hand-made
                        // volume with its PVC, or a driver that removes one whose policy somebody has
                        // changed. A volume whose own policy is Retain is deleted by hand in any case.
                        || variables.ourLabel == {LABEL_VALUE}
                          && (oldObject.?status.phase.orValue("") == "Bound"
                            || oldObject.?spec.persistentVolumeReclaimPolicy.orValue("") != "Retain"
                            // The policy is the last member of the annotation's canonical JSON.
                            || variables.ourAnnotation.endsWith('"policy":"Retain"}}'))
                        // The validation above says what to do.
                        || variables.isProvisionedAndBound
                        || variables.mayDelete
                    """),
                    _RETAINED_MESSAGE,
                ),
                "messageExpression": cel(t"""
                    // `discard` takes the name of a volume that is retained in advance, and else the
                    // name of its record. If the annotation lacks that, the message says NAME.
                    {_RETAINED_MESSAGE + " "} + (variables.ourLabel == {LABEL_VALUE}
                      ? string(oldObject.metadata.name)
                      : (variables.ourAnnotation + '"record":"NAME"').split('"record":"')[1].split('"')[0])
                """),
            },
            build_validation(
                cel(t"""
                    request.operation == "DELETE"
                    || {_LABEL.new_value:cel} == variables.ourLabel && {_ANNOTATION.new_value:cel} == variables.ourAnnotation
                    || !variables.agent
                """),
                f"Agents may not write the label or annotation {LABEL_KEPT}, which Countersign sets on the volumes that it retains. Retry without changing them.",
            ),
            build_validation(
                cel(t"""
                    request.operation != "UPDATE"
                    || !variables.byOperator
                    // It may change the reclaim policy and the claimRef's UID. The API server lets
                    // nobody change the disk.
                    || object.?spec.accessModes == oldObject.?spec.accessModes
                      && object.?spec.capacity == oldObject.?spec.capacity
                      && object.?spec.mountOptions == oldObject.?spec.mountOptions
                      && object.?spec.nodeAffinity == oldObject.?spec.nodeAffinity
                      && object.?spec.storageClassName == oldObject.?spec.storageClassName
                      && object.?spec.volumeAttributesClassName == oldObject.?spec.volumeAttributesClassName
                      && object.?spec.volumeMode == oldObject.?spec.volumeMode
                      && object.?spec.claimRef.apiVersion == oldObject.?spec.claimRef.apiVersion
                      && object.?spec.claimRef.fieldPath == oldObject.?spec.claimRef.fieldPath
                      && object.?spec.claimRef.kind == oldObject.?spec.claimRef.kind
                      && object.?spec.claimRef.name == oldObject.?spec.claimRef.name
                      && object.?spec.claimRef.namespace == oldObject.?spec.claimRef.namespace
                      && object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])
                      && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])
                      && variables.newLabels.all(key, key == {LABEL_KEPT}
                        || key in variables.oldLabels && variables.oldLabels[key] == variables.newLabels[key])
                      && variables.oldLabels.all(key, key == {LABEL_KEPT} || key in variables.newLabels)
                      && variables.newAnnotations.all(key, key == {ANNOTATION_KEPT}
                        || key in variables.oldAnnotations && variables.oldAnnotations[key] == variables.newAnnotations[key])
                      && variables.oldAnnotations.all(key, key == {ANNOTATION_KEPT} || key in variables.newAnnotations)
                """),
                "Countersign's operator may change only the reclaim policy of a PersistentVolume, the UID in its claimRef, and Countersign's own label and annotation. "
                "A mutating policy or webhook changed more in the same request: remove that policy or webhook.",
            ),
            build_validation(
                'request.?subResource.orValue("") == "" || !variables.byOperator || request.?dryRun.orValue(false)',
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
    last_applied = "kubectl.kubernetes.io/last-applied-configuration"
    is_futile = cel(t"""
        request.resource.resource == "persistentvolumes"
        // The annotation's own member, and not a label called `policy` in one of its copies.
        && {_ANNOTATION.new_value:cel}.matches('"policy":"(Delete|Recycle)"[^{{}}]*[}}]$')
        // Without these members, an advance annotation says that its Retain is permanent.
        && {_ANNOTATION.new_value:cel}.matches('"(setOn":"[^"]|released":"|record":")')
        && object.spec.persistentVolumeReclaimPolicy == {RETAIN}
        && object.spec == oldObject.spec
        && object.metadata.?labels == oldObject.metadata.?labels
        && object.metadata.?finalizers == oldObject.metadata.?finalizers
        && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
        && object.metadata.annotations.all(key, key == {last_applied}
          || key in oldObject.metadata.?annotations.orValue({{}})
            && oldObject.metadata.?annotations.orValue({{}})[key] == object.metadata.annotations[key])
        && oldObject.metadata.?annotations.orValue({{}}).all(key, key == {last_applied} || key in object.metadata.annotations)
    """)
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
        "expression": cel(t"!{is_futile:cel}"),
        "message": f"{before_name}NAME{after_name}",
        "messageExpression": cel(t"{before_name} + object.metadata.name + {after_name}"),
    }
