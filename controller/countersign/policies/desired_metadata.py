"""CEL for the values that our labels and annotations should have after a write.

The mutating policy sets them (policies/agent_label.py). decision/labels.py has the same rules in
Python, and gives their reasons.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from countersign.api.names import ANNOTATION_ENVIRONMENTS
from countersign.api.types import ProtectedEnvironment
from countersign.decision.labels import (
    JOB_NAME_LABELS,
    JOBS,
    requires_approval_from_humans,
    select_environments_tracking_human_creators,
)
from countersign.kube.cel import TRUE, cel, join_with_or, render_map
from countersign.policies.matching import IS_HUMAN, USERNAME, build_environment_covers_namespace_cel
from countersign.policies.metadata import (
    AGENT,
    CREATED_AS,
    CREATOR,
    IS_COPY,
    IS_CUSTOM,
    IS_FROM_FILE,
    IS_NAMESPACE,
    KIND,
    LEVEL,
    ORIGINAL,
    PERSON,
    REPLACES_CUSTOM_RESOURCE,
    MetadataKey,
    build_changes_our_metadata_cel,
)
from countersign.policies.objects import ClusterConfig

_ENVIRONMENTS: Final = MetadataKey("annotations", ANNOTATION_ENVIRONMENTS)
# How many characters environments may add to an expression. Above this limit, people's objects
# get the creator annotation in every namespace.
_MAX_EXPRESSION_LENGTH: Final = 16_000


def build_metadata_may_need_fixing_cel(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> str:
    """CEL: whether our labels and annotations may need correcting, even in a non-agent's write."""
    conditions = [IS_NAMESPACE, build_changes_our_metadata_cel(cluster_config)]
    if select_environments_tracking_human_creators(environments):
        conditions.append(cel(t'request.operation == "CREATE" && {IS_HUMAN:cel}'))
    return join_with_or(*conditions)


def build_desired_metadata_variables(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> dict[str, str]:
    """Build CEL variables, among them `labels` and `annotations`.

    These two hold the value that each key should have, or "" if it should be absent.

    The variables depend on those from `build_shared_cel_variables`, and on the variable `writer`:
    the label value for the agent that changes the object, or "".
    """
    exempt = [str(kind) for kind in cluster_config.unlabelled_kinds]
    return {
        "isExempt": cel(t"{KIND:cel} in {exempt}"),
        "person": _build_is_human_creation_cel(environments),
        **_build_annotation_variables(),
        **_build_label_variables(cluster_config),
    }


def _build_is_human_creation_cel(environments: Sequence[ProtectedEnvironment]) -> str:
    is_covered = join_with_or(
        *(
            build_environment_covers_namespace_cel(each, "namespaceObject")
            for each in select_environments_tracking_human_creators(environments)
        )
    )
    if len(is_covered) > _MAX_EXPRESSION_LENGTH:
        is_covered = TRUE
    tracks_namespaces = any(map(requires_approval_from_humans, environments))
    return cel(t"""
        request.operation == "CREATE" && !variables.agent && {IS_HUMAN:cel}
        && (variables.isNamespace
          ? {tracks_namespaces}
          : variables.isNoted && !variables.isExempt && namespaceObject != null && {is_covered:cel})
    """)


def _build_annotation_variables() -> dict[str, str]:
    """Build the variable `annotations`, and those that it needs.

    `creator` says where the creator comes from: the requester, the request, the stored object, or
    nowhere.
    """
    creator = cel(t"""
        // The annotation is checked only on namespaces, and on objects that have or get our label.
        !(variables.isNamespace
          || variables.isNoted && (variables.writer != "" || variables.person || variables.isLabelled))
          ? "request"
        : request.operation == "CREATE" ?
          ((variables.agent || variables.person) && !variables.isExempt ? "requester"
          : !variables.isNamespace && !variables.isExempt && variables.sent == variables.asker || variables.isCopy ? "request"
          : "nowhere")
        : variables.isCopy
          && (!variables.agent
            || object.metadata.?ownerReferences.orValue([]).size() > 0
            || variables.newCreator == {CREATOR.old_value:cel} && {ORIGINAL.new_value:cel} == {ORIGINAL.old_value:cel})
          ? "request"
        : variables.noted != ""
          && (variables.isNamespace || variables.newCreator != "" || {IS_FROM_FILE:cel} && variables.noted == variables.asker)
          ? "stored"
        : "nowhere"
    """)
    annotations = {
        CREATOR: cel(t"""
            variables.creator == "requester" ? variables.asker
            : variables.creator == "stored" ? variables.noted
            : variables.creator == "request" ? variables.newCreator
            : ""
        """),
        ORIGINAL: cel(t"""
            variables.isNamespace || variables.creator in ["request", "nowhere"] ? {ORIGINAL.new_value:cel}
            : variables.creator == "stored" ? {ORIGINAL.old_value:cel}
            : {CREATED_AS:cel}
        """),
        _ENVIRONMENTS: cel(t"""
            variables.isNamespace && variables.agent ? {_ENVIRONMENTS.old_value:cel} : {_ENVIRONMENTS.new_value:cel}
        """),
    }
    return {
        "isCopy": IS_COPY,
        "newCreator": CREATOR.new_value,
        "creator": creator,
        "annotations": _render_values(annotations),
    }


def _build_label_variables(cluster_config: ClusterConfig) -> dict[str, str]:
    variables = {
        "keepsLabels": cel(t"""
            // The update gets its creator back, or replaces a custom resource.
            !variables.isNamespace && variables.creator == "stored" && variables.noted != variables.newCreator
            || {REPLACES_CUSTOM_RESOURCE:cel}
        """),
        "setsAgent": cel(t"""
            variables.writer != ""
            && !variables.isExempt
            && (request.operation == "CREATE" || !{IS_CUSTOM:cel})
            // An object that a selector may match keeps the label that it has.
            && !((object.metadata.?ownerReferences.orValue([]).size() > 0
                || request.resource.resource == "pods" && request.operation != "CREATE")
              && {AGENT.new_value:cel} != "")
        """),
        "namesJob": cel(t"""
            request.resource.group == {JOBS.group} && request.resource.resource == {JOBS.resource}
            && request.operation == "CREATE"
            && variables.setsAgent
            && object.metadata.?name.orValue("") != ""
            && object.metadata.?labels.orValue({{}}) == object.?spec.template.metadata.labels.orValue({{}})
            && !object.?spec.manualSelector.orValue(false)
        """),
    }
    labels = {
        LEVEL: cel(t"""
            variables.isNamespace && {USERNAME:cel} != {cluster_config.operator_username}
            ? {LEVEL.old_value:cel} : {LEVEL.new_value:cel}
        """),
        AGENT: cel(t"""
            variables.setsAgent ? variables.writer
            : variables.keepsLabels && {AGENT.new_value:cel} == "" ? {AGENT.old_value:cel}
            : {AGENT.new_value:cel}
        """),
        PERSON: cel(t"""
            variables.person && !variables.isNamespace ? "person"
            : variables.keepsLabels && {PERSON.new_value:cel} == "" ? {PERSON.old_value:cel}
            : {PERSON.new_value:cel}
        """),
    }
    for name in JOB_NAME_LABELS:
        label = MetadataKey("labels", name)
        labels[label] = cel(t"variables.namesJob ? object.metadata.name : {label.new_value:cel}")
    return {**variables, "labels": _render_values(labels)}


def _render_values(values: Mapping[MetadataKey, str]) -> str:
    return render_map({each.key: f"string({value})" for each, value in values.items()})
