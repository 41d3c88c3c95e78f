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
from countersign.kube.cel import (
    join_with_and,
    join_with_or,
    negate,
    quote_string,
    quote_string_list,
)
from countersign.kube.document import Json
from countersign.policies.matching import USERNAME, build_is_builtin_controller_cel
from countersign.policies.objects import (
    ClusterConfig,
    build_operation_in_cel,
    build_resource_in_cel,
    build_validation,
)

_LISTS_VOLUMES: Final = '"volumes":[{'  # in a record's canonical JSON
# OpenShift binds these ClusterRoles in every namespace, to that namespace's own ServiceAccounts.
_OPENSHIFT_ROLES: Final = ("system:deployer", "system:image-builder", "system:image-puller")


def build_undo_data_validations(cluster_config: ClusterConfig) -> list[Json]:
    ours = f"{cluster_config.namespace} and {get_history_namespace(cluster_config.namespace)}"
    return [
        build_validation(
            negate(_build_cleaner_deletes_undo_data_cel(cluster_config)),
            "Countersign needs this object for `undo`, although no pod uses it, and deletes it when it expires. "
            f"Exclude the namespaces {ours} from this job. To delete it now, run: kubectl countersign discard",
        ),
        build_validation(
            negate(_build_drops_metadata_cel(cluster_config)),
            f"Countersign cannot store this for `undo`, because {METADATA_DROPPED}. Exclude the namespaces {ours} from it.",
        ),
        build_validation(
            negate(_build_shares_history_cel(cluster_config)),
            "This RoleBinding could give access to the copies of Secrets from all namespaces. "
            f"Exclude the namespaces {ours} from the tool that creates it. "
            "To grant access on purpose, bind a Role whose name begins with countersign-, such as countersign-history-reader.",
        ),
    ]


def _build_shares_history_cel(cluster_config: ClusterConfig) -> str:
    """Return CEL that matches a new subject for a foreign role in the history's namespace.

    A policy cannot read the role's rules, so its name decides. Our ClusterRoles count as foreign,
    because some of them read Secrets.
    """
    is_allowed_role = join_with_or(
        'object.roleRef.kind == "Role" && object.roleRef.name.startsWith("countersign-")',
        f'object.roleRef.kind == "ClusterRole" && object.roleRef.name in {quote_string_list(_OPENSHIFT_ROLES)}',
    )
    is_new_subject = "oldObject == null || !(subject in oldObject.?subjects.orValue([]))"
    return join_with_and(
        build_operation_in_cel("CREATE", "UPDATE"),
        f"request.resource.group == {quote_string(RBAC)}",
        build_resource_in_cel(["rolebindings"]),
        f"request.namespace == {quote_string(get_history_namespace(cluster_config.namespace))}",
        negate(is_allowed_role),
        f"object.?subjects.orValue([]).exists(subject, {is_new_subject})",
    )


def _build_cleaner_deletes_undo_data_cel(cluster_config: ClusterConfig) -> str:
    """Return CEL that matches a deletion of what `undo` needs.

    Jobs and scripts that clean up unused ConfigMaps and Secrets make these. They do not send the
    option `DISCARD_OPTION`.
    """
    labels = quote_string_list((LABEL_HISTORY, LABEL_KEPT, ENTRY_KEY))
    return join_with_and(
        build_operation_in_cel("DELETE"),
        f"{USERNAME} != {quote_string(cluster_config.operator_username)}",
        negate(build_is_builtin_controller_cel()),
        f"{labels}.exists(key, key in oldObject.metadata.?labels.orValue({{}}))",
        negate(f"request.?options.{DISCARD_OPTION}.hasValue()"),
    )


def _build_drops_metadata_cel(cluster_config: ClusterConfig) -> str:
    """Return CEL that matches a write after which an entry or a record lacks one of our keys.

    Nobody would find it then, so it is recognised by its name or its data. Only a record that lists
    volumes counts, since `undo` finds a deletion's entries without their record.
    """
    has_entry_name = 'object.metadata.name.matches("^change-[0-9a-f]{12}$")'
    is_record = join_with_and(
        f"{USERNAME} == {quote_string(cluster_config.operator_username)}",
        f'object.?data.{RECORD_KEY}.orValue("").contains({quote_string(_LISTS_VOLUMES)})',
    )
    entry_lacks_key = join_with_or(
        _build_lacks_key_cel("labels", LABEL_HISTORY, LABEL_NAMESPACE, LABEL_SECOND),
        _build_lacks_key_cel("annotations", ENTRY_KEY, ANNOTATION_ENVIRONMENTS),
    )
    record_lacks_key = join_with_or(
        _build_lacks_key_cel("labels", LABEL_KEPT),
        _build_lacks_key_cel("annotations", ANNOTATION_ENVIRONMENTS),
    )
    body_lacks_key = _build_lacks_key_cel("labels", ENTRY_KEY)
    return join_with_and(
        build_operation_in_cel("CREATE", "UPDATE"),
        join_with_or(
            join_with_and(build_resource_in_cel(["configmaps"]), has_entry_name, entry_lacks_key),
            join_with_and(build_resource_in_cel(["secrets"]), has_entry_name, body_lacks_key),
            join_with_and(build_resource_in_cel(["configmaps"]), is_record, record_lacks_key),
        ),
    )


def _build_lacks_key_cel(member: str, *keys: str) -> str:
    """CEL: a new object lacks one of these `labels` or `annotations`, or an update removes one."""
    new, old = (f"{tree}.metadata.?{member}.orValue({{}})" for tree in ("object", "oldObject"))
    is_missing = f"!(key in {new}) && (oldObject == null || key in {old})"
    return f"{quote_string_list(keys)}.exists(key, {is_missing})"
