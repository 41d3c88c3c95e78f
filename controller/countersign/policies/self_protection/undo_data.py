"""Validations that protect what `undo` needs: the history's entries, and the deletion records.

They are part of the policy for Countersign's namespaces (agents.py).
"""

from typing import Final

from countersign.api.history import (
    DISCARD_OPTION,
    ENTRY_KEY,
    LABEL_NAMESPACE,
    LABEL_SECOND,
    METADATA_DROPPED,
    RECORD_KEY,
    get_history_namespace,
)
from countersign.api.names import ANNOTATION_ENVIRONMENTS, LABEL_HISTORY, LABEL_KEPT, RBAC
from countersign.kube.cel import cel
from countersign.kube.document import Json
from countersign.policies.matching import IS_BUILTIN_CONTROLLER, USERNAME
from countersign.policies.objects import ClusterConfig, build_validation

_HAS_DISCARD_OPTION: Final = f"request.?options.{DISCARD_OPTION}.hasValue()"
_RECORD: Final = f'object.?data.{RECORD_KEY}.orValue("")'  # canonical JSON
_ENTRY_NAME: Final = "^change-[0-9a-f]{12}$"
# OpenShift binds these ClusterRoles in every namespace, to that namespace's own ServiceAccounts.
_OPENSHIFT_ROLES: Final = ("system:deployer", "system:image-builder", "system:image-puller")
# A new object lacks `key`, or an update removes it.
_LACKS_LABEL: Final = cel(t"""
    !(key in object.metadata.?labels.orValue({{}}))
    && (oldObject == null || key in oldObject.metadata.?labels.orValue({{}}))
""")
_LACKS_ANNOTATION: Final = cel(t"""
    !(key in object.metadata.?annotations.orValue({{}}))
    && (oldObject == null || key in oldObject.metadata.?annotations.orValue({{}}))
""")


def build_undo_data_validations(cluster_config: ClusterConfig) -> list[Json]:
    history_namespace = get_history_namespace(cluster_config.namespace)
    ours = f"{cluster_config.namespace} and {history_namespace}"
    return [
        build_validation(
            cel(t"""
                // Jobs and scripts that clean up unused ConfigMaps and Secrets lack the option.
                request.operation != "DELETE"
                || {USERNAME:cel} == {cluster_config.operator_username}
                || {IS_BUILTIN_CONTROLLER:cel}
                || ![{LABEL_HISTORY}, {LABEL_KEPT}, {ENTRY_KEY}].exists(key, key in oldObject.metadata.?labels.orValue({{}}))
                || {_HAS_DISCARD_OPTION:cel}
            """),
            "Countersign needs this object for `undo`, although no pod uses it, and deletes it when it expires. "
            f"Exclude the namespaces {ours} from this job. To delete it now, run: kubectl countersign discard",
        ),
        build_validation(
            cel(t"""
                // Nobody would find an entry or a record that lacks one of our keys, so it is
                // recognised by its name or its data.
                !(request.operation in ["CREATE", "UPDATE"]
                  && (request.resource.resource == "configmaps"
                      && object.metadata.name.matches({_ENTRY_NAME})
                      && ([{LABEL_HISTORY}, {LABEL_NAMESPACE}, {LABEL_SECOND}].exists(key, {_LACKS_LABEL:cel})
                        || [{ENTRY_KEY}, {ANNOTATION_ENVIRONMENTS}].exists(key, {_LACKS_ANNOTATION:cel}))
                    || request.resource.resource == "secrets"
                      && object.metadata.name.matches({_ENTRY_NAME})
                      && [{ENTRY_KEY}].exists(key, {_LACKS_LABEL:cel})
                    // Only a record that lists volumes counts, since `undo` finds a deletion's
                    // entries without their record.
                    || request.resource.resource == "configmaps"
                      && {USERNAME:cel} == {cluster_config.operator_username}
                      && {_RECORD:cel}.contains('"volumes":[{{')
                      && ([{LABEL_KEPT}].exists(key, {_LACKS_LABEL:cel})
                        || [{ANNOTATION_ENVIRONMENTS}].exists(key, {_LACKS_ANNOTATION:cel}))))
            """),
            f"Countersign cannot store this for `undo`, because {METADATA_DROPPED}. Exclude the namespaces {ours} from it.",
        ),
        build_validation(
            cel(t"""
                !(request.operation in ["CREATE", "UPDATE"]
                  && request.resource.group == {RBAC}
                  && request.resource.resource == "rolebindings"
                  && request.namespace == {history_namespace}
                  // A policy cannot read the role's rules, so its name decides. Our ClusterRoles
                  // count as foreign, because some of them read Secrets.
                  && !(object.roleRef.kind == "Role" && object.roleRef.name.startsWith("countersign-")
                    || object.roleRef.kind == "ClusterRole" && object.roleRef.name in {_OPENSHIFT_ROLES})
                  && object.?subjects.orValue([]).exists(subject,
                    oldObject == null || !(subject in oldObject.?subjects.orValue([]))))
            """),
            "This RoleBinding could give access to the copies of Secrets from all namespaces. "
            f"Exclude the namespaces {ours} from the tool that creates it. "
            "To grant access on purpose, bind a Role whose name begins with countersign-, such as countersign-history-reader.",
        ),
    ]
