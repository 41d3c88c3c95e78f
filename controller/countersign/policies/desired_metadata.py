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
from countersign.kube.cel import (
    FALSE,
    TRUE,
    join_with_and,
    join_with_or,
    negate,
    quote_string,
    quote_string_list,
    render_map,
)
from countersign.kube.document import Json
from countersign.policies.matching import (
    USERNAME,
    build_environment_covers_namespace_cel,
    build_is_human_cel,
)
from countersign.policies.metadata import (
    AGENT,
    CREATES,
    CREATOR,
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
    build_created_as_cel,
    build_is_copy_cel,
)
from countersign.policies.objects import ClusterConfig, build_resource_in_cel, build_variable

_ENVIRONMENTS: Final = MetadataKey("annotations", ANNOTATION_ENVIRONMENTS)
_HAS_OWNER: Final = "object.metadata.?ownerReferences.orValue([]).size() > 0"
# How many characters environments may add to an expression. Above this limit, people's objects
# get the creator annotation in every namespace.
_MAX_EXPRESSION_LENGTH: Final = 16_000


def build_metadata_may_need_fixing_cel(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> str:
    """CEL: whether our labels and annotations may need correcting, even in a non-agent's write."""
    conditions = [IS_NAMESPACE, build_changes_our_metadata_cel(cluster_config)]
    if select_environments_tracking_human_creators(environments):
        conditions.append(join_with_and(CREATES, build_is_human_cel()))
    return join_with_or(*conditions)


def build_desired_metadata_variables(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    """Build CEL variables, among them `labels` and `annotations`.

    These two hold the value that each key should have, or "" if it should be absent.

    The variables depend on those from `build_shared_cel_variables`, and on the variable `writer`:
    the label value for the agent that changes the object, or "".
    """
    exempt = quote_string_list(map(str, cluster_config.unlabelled_kinds))
    return [
        build_variable("isExempt", f"{KIND} in {exempt}"),
        build_variable("person", _build_is_human_creation_cel(environments)),
        *_build_annotation_variables(),
        *_build_label_variables(cluster_config),
    ]


def _build_is_human_creation_cel(environments: Sequence[ProtectedEnvironment]) -> str:
    is_covered = join_with_or(
        *(
            build_environment_covers_namespace_cel(each, "namespaceObject")
            for each in select_environments_tracking_human_creators(environments)
        )
    )
    if len(is_covered) > _MAX_EXPRESSION_LENGTH:
        is_covered = TRUE
    inside = (
        f"variables.isNoted && !variables.isExempt && namespaceObject != null && ({is_covered})"
    )
    anywhere = TRUE if any(map(requires_approval_from_humans, environments)) else FALSE
    return f"{CREATES} && !variables.agent && {build_is_human_cel()} && (variables.isNamespace ? {anywhere} : {inside})"


def _build_annotation_variables() -> list[Json]:
    """Build the variable `annotations`, and those that it needs.

    `creator` says where the creator comes from: the requester, the request, the stored object, or
    nowhere.
    """
    is_checked = 'variables.isNamespace || variables.isNoted && (variables.writer != "" || variables.person || variables.isLabelled)'
    is_true = "!variables.isNamespace && !variables.isExempt && variables.sent == variables.asker"
    created = (
        '(variables.agent || variables.person) && !variables.isExempt ? "requester" : '
        f'{is_true} || variables.isCopy ? "request" : "nowhere"'
    )
    is_unchanged = " && ".join(f"{key.new_value} == {key.old_value}" for key in (CREATOR, ORIGINAL))
    stays = f'variables.isNamespace || {CREATOR.new_value} != "" || {IS_FROM_FILE} && variables.noted == variables.asker'
    updated = (
        f'variables.isCopy && (!variables.agent || {_HAS_OWNER} || {is_unchanged}) ? "request" : '
        f'variables.noted != "" && ({stays}) ? "stored" : "nowhere"'
    )
    annotations = {
        CREATOR: f'variables.creator == "requester" ? variables.asker : variables.creator == "stored" ? variables.noted : variables.creator == "request" ? {CREATOR.new_value} : ""',
        ORIGINAL: f'variables.isNamespace || variables.creator in ["request", "nowhere"] ? {ORIGINAL.new_value} : variables.creator == "stored" ? {ORIGINAL.old_value} : {build_created_as_cel("object")}',
        _ENVIRONMENTS: f"variables.isNamespace && variables.agent ? {_ENVIRONMENTS.old_value} : {_ENVIRONMENTS.new_value}",
    }
    return [
        build_variable("isCopy", build_is_copy_cel("object")),
        build_variable(
            "creator", f'!({is_checked}) ? "request" : {CREATES} ? ({created}) : ({updated})'
        ),
        build_variable("annotations", _render_values(annotations)),
    ]


def _build_label_variables(cluster_config: ClusterConfig) -> list[Json]:
    restores_creator = f'!variables.isNamespace && variables.creator == "stored" && variables.noted != {CREATOR.new_value}'
    may_be_selected = f"{_HAS_OWNER} || {build_resource_in_cel(['pods'])} && !({CREATES})"
    sets_agent = join_with_and(
        'variables.writer != ""',
        "!variables.isExempt",
        f"{CREATES} || !({IS_CUSTOM})",
        negate(join_with_and(may_be_selected, f'{AGENT.new_value} != ""')),
    )
    names_job = join_with_and(
        f"request.resource.group == {quote_string(JOBS.group)}",
        build_resource_in_cel([JOBS.resource]),
        f"{CREATES} && variables.setsAgent",
        'object.metadata.?name.orValue("") != ""',
        "object.metadata.?labels.orValue({}) == object.?spec.template.metadata.labels.orValue({})",
        "!object.?spec.manualSelector.orValue(false)",
    )
    by_operator = f"{USERNAME} == {quote_string(cluster_config.operator_username)}"
    labels = {
        LEVEL: f"variables.isNamespace && !({by_operator}) ? {LEVEL.old_value} : {LEVEL.new_value}",
        AGENT: f"variables.setsAgent ? variables.writer : {_build_kept_label_cel(AGENT)}",
        PERSON: f'variables.person && !variables.isNamespace ? "person" : {_build_kept_label_cel(PERSON)}',
    }
    for name in JOB_NAME_LABELS:
        label = MetadataKey("labels", name)
        labels[label] = f"variables.namesJob ? object.metadata.name : {label.new_value}"
    return [
        build_variable("keepsLabels", join_with_or(restores_creator, REPLACES_CUSTOM_RESOURCE)),
        build_variable("setsAgent", sets_agent),
        build_variable("namesJob", names_job),
        build_variable("labels", _render_values(labels)),
    ]


def _build_kept_label_cel(label: MetadataKey) -> str:
    return (
        f'variables.keepsLabels && {label.new_value} == "" ? {label.old_value} : {label.new_value}'
    )


def _render_values(values: Mapping[MetadataKey, str]) -> str:
    return render_map({each.key: f"string({value})" for each, value in values.items()})
