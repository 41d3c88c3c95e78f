"""CEL for our labels and annotations on users' objects, and the validations that deny wrong ones.

policies/desired_metadata.py corrects them, and policies/agent_label.py builds the policies.

- The label `protected` on namespaces: our namespaceSelectors read it.
- The annotation `created-by`: people and agents may delete their own recent work
  (decision/own_work.py).
- The agent and person labels. Without one of them, `created-by` was never checked, and is ignored.
- The annotation `created-as`. If it names another object, `created-by` is a copy, as operators make
  them for their children. A copy is neither checked nor trusted, so it is never denied.

Backups, manifests and controllers carry outdated values, or lack them. Nobody intends that, so the
API server corrects them. It denies a request only if they are still wrong: after somebody's
mutating policy or webhook, or while our own labelling webhook is down.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.names import (
    ANNOTATION_CREATED_AS,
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
)
from countersign.kube.cel import (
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
        return self.build_value_cel("object")

    @property
    def old_value(self) -> str:
        return self.build_value_cel("oldObject")

    def build_value_cel(self, object_variable: str) -> str:
        return f'({object_variable} == null ? "" : {object_variable}.metadata.?{self.member}[{quote_string(self.key)}].orValue(""))'


LEVEL: Final = MetadataKey("labels", LABEL_PROTECTED)
AGENT: Final = MetadataKey("labels", LABEL_AGENT)
PERSON: Final = MetadataKey("labels", LABEL_PERSON)
CREATOR: Final = MetadataKey("annotations", ANNOTATION_CREATED_BY)
ORIGINAL: Final = MetadataKey("annotations", ANNOTATION_CREATED_AS)
_ACCOUNTS: Final = MetadataKey("labels", LABEL_ACCOUNTS)

IS_NAMESPACE: Final = 'request.resource.resource == "namespaces" && request.resource.group == ""'
IS_CUSTOM: Final = f"!(request.resource.group in {quote_string_list(BUILT_IN_GROUPS)})"
CREATES: Final = 'request.operation == "CREATE"'
IS_FROM_FILE: Final = "!has(object.metadata.uid)"
"""CEL: whether the object comes from a manifest, as with `kubectl replace`. That has no UID."""
REPLACES_CUSTOM_RESOURCE: Final = f"{IS_FROM_FILE} && {IS_CUSTOM}"
KIND: Final = (
    'request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)'
)
_OWNER_DENIED_MESSAGE: Final = (
    "Namespaces and Countersign's own objects may not get ownerReferences: deleting the owner would delete them without approval. "
    "Remove metadata.ownerReferences."
)


def _build_has_countersign_label_cel(object_variable: str) -> str:
    return f"{object_variable} != null && {quote_string_list((LABEL_AGENT, LABEL_PERSON))}.exists(key, key in {object_variable}.metadata.?labels.orValue({{}}))"


def list_kinds_with_creator_annotation(cluster_config: ClusterConfig) -> frozenset[GroupResource]:
    """The kinds that get the creator annotation.

    A Secret's creator only matters if the history cannot restore it (agent_rules/secrets.py).
    """
    return list_kinds_with_creator(secrets=cluster_config.history_omits_secrets)


def build_created_as_cel(object_variable: str) -> str:
    """CEL for `render_created_as` (decision/own_work.py)."""
    name = f'{object_variable}.metadata.?name.orValue("")'
    return f'{KIND} + "/" + request.?namespace.orValue("") + ({name} == "" ? "" : "/" + {name})'


def build_is_copy_cel(object_variable: str) -> str:
    """CEL for `is_creator_copied` (decision/own_work.py). On a namespace, nothing is a copy."""
    original = ORIGINAL.build_value_cel(object_variable)
    return join_with_and(
        f'{original} != ""',
        negate(IS_NAMESPACE),
        f'!({build_created_as_cel(object_variable)} + "/").startsWith({original} + "/")',
    )


def _build_sent_creator_cel() -> str:
    """CEL: the creator that the request names, unless it is a copy."""
    return f'({build_is_copy_cel("object")} ? "" : {CREATOR.new_value})'


def _build_stored_creator_cel() -> str:
    """CEL: the creator of the stored object, if it can be trusted."""
    is_checked = join_with_and(
        _build_has_countersign_label_cel("oldObject"), negate(build_is_copy_cel("oldObject"))
    )
    return f'({join_with_or(IS_NAMESPACE, is_checked)} ? {CREATOR.old_value} : "")'


def _build_is_labelled_cel() -> str:
    return join_with_or(*map(_build_has_countersign_label_cel, ("object", "oldObject")))


def build_shared_cel_variables(cluster_config: ClusterConfig) -> list[Json]:
    """The CEL variables that the mutating and the validating policy share.

    They depend on the variable `agent`.

    - `isNoted`: whether objects of this kind get the annotation `created-by`.
    - `isLabelled`: whether the new or the old object has the agent label or the person label.
    - `asker`: the value of `created-by` that names the requester.
    - `sent`: the `created-by` of the new object; "" if it is absent or a copy.
    - `noted`: the `created-by` of the stored object; "" if it is absent or cannot be trusted.
    """
    noted = {kind.resource for kind in list_kinds_with_creator_annotation(cluster_config)}
    return [
        build_variable("isNamespace", IS_NAMESPACE),
        build_variable("isNoted", build_resource_in_cel(sorted(noted))),
        build_variable("isLabelled", _build_is_labelled_cel()),
        build_variable("asker", build_created_by_annotation_cel()),
        build_variable("sent", _build_sent_creator_cel()),
        build_variable("noted", _build_stored_creator_cel()),
    ]


def build_changes_our_metadata_cel(cluster_config: ClusterConfig) -> str:
    """CEL: whether a write by anybody may need correcting.

    Such a write changes the creator or the label `protected`, or replaces a custom resource that
    has our labels.
    """
    creator_changes = f"{_build_sent_creator_cel()} != {_build_stored_creator_cel()}"
    level_changes = f"{LEVEL.new_value} != {LEVEL.old_value} && {USERNAME} != {quote_string(cluster_config.operator_username)}"
    drops_label = join_with_and(
        REPLACES_CUSTOM_RESOURCE,
        join_with_or(
            *(f'{each.new_value} == "" && {each.old_value} != ""' for each in (AGENT, PERSON))
        ),
    )
    other = join_with_and(_build_is_labelled_cel(), join_with_or(creator_changes, drops_label))
    return f"({IS_NAMESPACE} ? {join_with_or(creator_changes, level_changes)} : {other})"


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
    """Build the CEL variable `owners`: the added ownerReferences whose kinds are not allowed.

    It depends on the variable `agent`.

    Agents may add none. Known kinds may own only new namespaces, since a mutating policy might add
    them to existing ones.
    """
    kind = 'new.apiVersion + "/" + new.kind'
    listed = join_with_or(
        join_with_and(
            CREATES, f"{kind} in {quote_string_list(cluster_config.new_namespace_owners)}"
        ),
        f"{kind} in {quote_string_list(cluster_config.owners)}",
    )
    allowed = join_with_and(IS_NAMESPACE, "!variables.agent", listed)
    owner = make_variable_term("new")
    is_new = make_variable_term("variables.agent").if_else(
        is_new_owner_reference(owner, by_agent=True), is_new_owner_reference(owner)
    )
    return build_variable("owners", f"{OWNERS.cel}.filter(new, {is_new.cel} && {negate(allowed)})")


def build_no_new_owner_refs_validation(exemption_cel: str, message_prefix: str = "") -> Json:
    """Build the validation that denies new ownerReferences.

    If a controller may have sent the request, the message names the owners' kinds as the chart's
    value `namespaceOwners` needs them.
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
    """Build the validations for our labels and annotations.

    They apply to everybody, since agents can make other requesters write for them. They depend on
    the variables from `build_shared_cel_variables` and `build_new_owner_references_variable`.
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
    own = f"{CREATES} && ({is_asker})"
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
