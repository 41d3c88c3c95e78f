"""CEL for the labels and annotations that we put on users' objects: what each should be, and what
is denied if it is not. policies/agent_label.py builds the policies from it.

- The label `protected` on namespaces: our namespaceSelectors read it. - The annotation
`created-by`: people and agents may delete their own recent work (decision/own_work.py). - The agent
and person labels. Without one of them, `created-by` was never checked, and is ignored.

Backups, manifests and controllers carry outdated values, or lack them. Nobody intends that, so the
API server corrects them. It denies a request only if they are still wrong: after somebody's
mutating policy or webhook, or while our own labelling webhook is down.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    GROUP,
    LABEL_ACCOUNTS,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
)
from countersign.api.types import (
    GroupResource,
    Mode,
    ProtectedEnvironment,
)
from countersign.decision.labels import (
    list_kinds_with_creator_annotation as list_kinds_with_creator,
)
from countersign.decision.labels import (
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
)
from countersign.kube.document import Json
from countersign.kube.terms import make_variable_term
from countersign.policies.data_deletion import OWNERS, is_new_owner_reference
from countersign.policies.matching import (
    USERNAME,
    build_created_by_annotation_cel,
    build_environment_covers_namespace_cel,
    build_is_human_cel,
)
from countersign.policies.objects import (
    ClusterConfig,
    build_resource_in_cel,
    build_validation,
    build_variable,
)


@dataclass(frozen=True, slots=True)
class MetadataKey:
    """One label or annotation; `member` says which of the two.

    `new_value` and `old_value` are CEL for its value, which is "" if it is absent.
    """

    member: str
    key: str

    @property
    def new_value(self) -> str:
        return self._build_value_cel("object")

    @property
    def old_value(self) -> str:
        return self._build_value_cel("oldObject")

    def _build_value_cel(self, object_variable: str) -> str:
        return f'({object_variable} == null ? "" : {object_variable}.metadata.?{self.member}[{quote_string(self.key)}].orValue(""))'


LEVEL: Final = MetadataKey("labels", LABEL_PROTECTED)
AGENT: Final = MetadataKey("labels", LABEL_AGENT)
PERSON: Final = MetadataKey("labels", LABEL_PERSON)
CREATOR: Final = MetadataKey("annotations", ANNOTATION_CREATED_BY)
_ACCOUNTS: Final = MetadataKey("labels", LABEL_ACCOUNTS)

IS_NAMESPACE: Final = 'request.resource.resource == "namespaces" && request.resource.group == ""'
_CREATES: Final = 'request.operation == "CREATE"'
# How many characters environments may add to an expression. Above this limit, people's objects
# get the creator annotation in every namespace.
_MAX_EXPRESSION_LENGTH: Final = 16_000
_OWNER_DENIED_MESSAGE: Final = (
    "Namespaces and Countersign's own objects may not get ownerReferences: deleting the owner would delete them without approval. "
    "Remove metadata.ownerReferences."
)


def _build_has_countersign_label_cel(object_variable: str) -> str:
    return f"{object_variable} != null && {quote_string_list((LABEL_AGENT, LABEL_PERSON))}.exists(key, key in {object_variable}.metadata.?labels.orValue({{}}))"


def list_kinds_with_creator_annotation(cluster_config: ClusterConfig) -> frozenset[GroupResource]:
    """The kinds that get the creator annotation. A Secret's creator only matters if the history
    cannot restore it (agent_rules/secrets.py).
    """
    return list_kinds_with_creator(secrets=cluster_config.history_omits_secrets)


def build_shared_cel_variables(cluster_config: ClusterConfig) -> list[Json]:
    """The CEL variables that the mutating and the validating policy share. They depend on the
    variable `agent`.
    """
    before = f'variables.isNamespace || variables.wasLabelled ? {CREATOR.old_value} : ""'
    return [
        build_variable("isNamespace", IS_NAMESPACE),
        build_variable(
            "isNoted",
            build_resource_in_cel(
                sorted(
                    {kind.resource for kind in list_kinds_with_creator_annotation(cluster_config)}
                )
            ),
        ),
        build_variable("wasLabelled", _build_has_countersign_label_cel("oldObject")),
        build_variable(
            "isLabelled", f"variables.wasLabelled || {_build_has_countersign_label_cel('object')}"
        ),
        build_variable("asker", build_created_by_annotation_cel()),
        build_variable("sent", CREATOR.new_value),
        build_variable("noted", before),
    ]


def build_metadata_may_need_fixing_cel(environments: Sequence[ProtectedEnvironment]) -> str:
    """CEL: whether our labels and annotations may need correcting, even if the requester is not an
    agent.
    """
    differs = " != ".join(
        f"{tree}.metadata.?annotations[{quote_string(CREATOR.key)}]"
        for tree in ("object", "oldObject")
    )
    is_noted = f"object.metadata.?annotations[{quote_string(CREATOR.key)}].hasValue()"
    return f"{IS_NAMESPACE} || ({_CREATES} ? {join_with_or(is_noted, build_is_human_cel()) if select_environments_tracking_human_creators(environments) else is_noted} : {differs})"


def build_changes_our_metadata_cel(cluster_config: ClusterConfig) -> str:
    """CEL: whether a write changes a label or annotation that `build_label_and_annotation_validations` checks."""
    creator_changes = f"{CREATOR.new_value} != {CREATOR.old_value}"
    level_changes = f"{LEVEL.new_value} != {LEVEL.old_value} && {USERNAME} != {quote_string(cluster_config.operator_username)}"
    labelled = join_with_or(
        _build_has_countersign_label_cel("object"), _build_has_countersign_label_cel("oldObject")
    )
    return f"({IS_NAMESPACE} ? {join_with_or(creator_changes, level_changes)} : {join_with_and(creator_changes, labelled)})"


def build_desired_metadata_variables(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    """Build CEL variables, of which the last are `labels` and `annotations`: the value that each of
    our keys should have, or "" if it should be absent.

    They depend on the variable `writer`: the label value for the agent that changes the object, or
    "".
    """
    is_covered = join_with_or(
        *(
            build_environment_covers_namespace_cel(each, "namespaceObject")
            for each in select_environments_tracking_human_creators(environments)
        )
    )
    in_covered_namespace = f"variables.isNoted && namespaceObject != null && ({is_covered if len(is_covered) <= _MAX_EXPRESSION_LENGTH else TRUE})"
    anywhere = TRUE if any(map(requires_approval_from_humans, environments)) else FALSE
    by_operator = f"{USERNAME} == {quote_string(cluster_config.operator_username)}"
    # Keep the creator annotation when its creator sends a manifest, which has no UID. Terraform
    # sends the stored object with its UID instead, and may remove the annotation, so that its next
    # plan shows no changes.
    stays = 'variables.isNamespace || variables.sent != "" || !has(object.metadata.uid) && variables.noted == variables.asker'
    new = 'variables.agent || variables.person || !variables.isNamespace && variables.sent == variables.asker ? variables.asker : ""'
    checked = 'variables.isNamespace || variables.isNoted && (variables.writer != "" || variables.person || variables.isLabelled)'
    labels = {
        LEVEL: f"variables.isNamespace && !({by_operator}) ? {LEVEL.old_value} : {LEVEL.new_value}",
        AGENT: f'variables.writer != "" ? variables.writer : {_build_label_value_or_previous_cel(AGENT)}',
        PERSON: f'variables.person && !variables.isNamespace ? "person" : {_build_label_value_or_previous_cel(PERSON)}',
    }
    return [
        build_variable(
            "person",
            f"{_CREATES} && !variables.agent && {build_is_human_cel()} && (variables.isNamespace ? {anywhere} : {in_covered_namespace})",
        ),
        build_variable(
            "note",
            f'!({checked}) ? variables.sent : {_CREATES} ? ({new}) : {stays} ? variables.noted : ""',
        ),
        build_variable(
            "restores",
            '!variables.isNamespace && variables.note != "" && variables.note != variables.sent',
        ),
        build_variable(
            "labels",
            "{"
            + ", ".join(
                f"{quote_string(mark.key)}: string({value})" for mark, value in labels.items()
            )
            + "}",
        ),
        build_variable("annotations", f"{{{quote_string(CREATOR.key)}: string(variables.note)}}"),
    ]


def _build_label_value_or_previous_cel(label: MetadataKey) -> str:
    return f'variables.restores && {label.new_value} == "" ? {label.old_value} : {label.new_value}'


def are_namespace_owner_refs_restricted(
    environments: Sequence[ProtectedEnvironment], *, agents: bool
) -> bool:
    """Whether people and machines are denied adding ownerReferences to namespaces.

    That begins once an enforcing environment requires approval from anybody.
    """
    return any(
        each.mode is Mode.ENFORCE and (agents or requires_approval_from_humans(each))
        for each in environments
    )


def build_new_owner_references_variable(cluster_config: ClusterConfig) -> Json:
    """Build the CEL variable `owners`: the ownerReferences that the request adds, and whose kinds
    are not allowed. It depends on the variable `agent`.

    Agents may add none. Known kinds may own only new namespaces, since a mutating policy might add
    them to existing ones.
    """
    kind = 'new.apiVersion + "/" + new.kind'
    listed = join_with_or(
        join_with_and(
            _CREATES, f"{kind} in {quote_string_list(cluster_config.new_namespace_owners)}"
        ),
        f"{kind} in {quote_string_list(cluster_config.owners)}",
    )
    allowed = join_with_and(IS_NAMESPACE, "!variables.agent", listed)
    return build_variable(
        "owners",
        f"{OWNERS.cel}.filter(new, {is_new_owner_reference(make_variable_term('new')).cel} && {negate(allowed)})",
    )


def build_no_new_owner_refs_validation(exemption_cel: str, message_prefix: str = "") -> Json:
    """Build the validation that denies new ownerReferences. If a controller may have sent the
    request, the message names the owners' kinds as the chart's value `namespaceOwners` needs them.
    """
    kinds = 'variables.owners.map(new, new.apiVersion.split("/")[0] + "/" + new.kind).join(", ")'
    by_agent = quote_string(
        " If a controller adds them, ask the person you work for to create the namespace."
    )
    remedy = quote_string(
        " Or, if one of your controllers should own namespaces, add to the chart's value namespaceOwners: "
    )
    more = f'!({IS_NAMESPACE}) ? "" : variables.agent ? {by_agent} : variables.owners.all(new, new.apiVersion.contains("/")) ? {remedy} + {kinds} : ""'
    return {
        **build_validation(
            f"{exemption_cel} || variables.owners.size() == 0", _OWNER_DENIED_MESSAGE
        ),
        "messageExpression": f"{quote_string(message_prefix + _OWNER_DENIED_MESSAGE)} + ({more})",
    }


def build_label_and_annotation_validations(
    cluster_config: ClusterConfig, *, restrict_owner_references: bool
) -> list[Json]:
    """Build the validations for our labels and annotations. They apply to everybody, since agents
    can make other requesters write for them.

    They depend on the variables from `build_shared_cel_variables` and `build_new_owner_references_variable`.
    """
    other = "object == null || !variables.isNamespace"
    same = "variables.sent == variables.noted"
    is_asker = "variables.sent == variables.asker"
    if not cluster_config.mutating:
        # The labelling webhook learns of a new agent a second before this policy does. So accept
        # any non-human requester's plain username in the creator annotation; no person has such a
        # username.
        is_asker = join_with_or(
            is_asker, join_with_and(f"variables.sent == {USERNAME}", negate(build_is_human_cel()))
        )
    own = f"{_CREATES} && ({is_asker})"
    remedy = (
        "Another mutating policy or webhook wrote it: remove that policy or webhook."
        if cluster_config.mutating
        else "Remove it from the manifests of new namespaces, and change existing namespaces with kubectl apply, which keeps it. Countersign's webhook normally corrects it, but may be down."
    )
    return [
        build_no_new_owner_refs_validation(
            f'request.resource.group != "{GROUP}" && ({other}{"" if restrict_owner_references else " || !variables.agent"})'
        ),
        build_validation(
            f"{other} || {LEVEL.new_value} == {LEVEL.old_value} || {USERNAME} == {quote_string(cluster_config.operator_username)}",
            f"Only Countersign writes the label {LEVEL.key}, which it derives from the ProtectedEnvironments. {remedy}",
        ),
        build_validation(
            f"{other} || {same} || {own}",
            f"Only Countersign writes the annotation {CREATOR.key}, which says who created a namespace. {remedy}",
        ),
        build_validation(
            f"{other} || {_ACCOUNTS.new_value} == {_ACCOUNTS.old_value} || !variables.agent",
            f"Agents may not set the label {_ACCOUNTS.key}, which marks all ServiceAccounts of a namespace as agents: ask the person you work for to do it.",
        ),
        build_validation(
            f'!variables.isNoted || variables.sent == "" || !variables.isLabelled || {same} || {own}',
            f"Only Countersign writes the annotation {CREATOR.key}, which says who created an object. Retry without setting or changing it. "
            + (
                "If you did not write it, a mutating policy or webhook did: remove that policy or webhook."
                if cluster_config.mutating
                else "If it comes from a backup, try again once Countersign's webhook answers: the webhook removes it."
            ),
        ),
    ]
