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
    PERSON_PREFIX,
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
from countersign.kube.cel import cel, quote_string
from countersign.kube.document import Json
from countersign.kube.terms import make_variable_term
from countersign.policies.data_deletion import OWNERS, is_new_owner_reference
from countersign.policies.matching import IS_HUMAN, USERNAME
from countersign.policies.objects import ClusterConfig, build_validation


@dataclass(frozen=True, slots=True)
class MetadataKey:
    """One label or annotation; `member` says which of the two.

    `new_value` and `old_value` are CEL for its value, which is "" if it is absent. Insert them
    with `:cel`, since they have no parentheses of their own.
    """

    member: str
    key: str

    @property
    def new_value(self) -> str:
        return f'object == null ? "" : object.metadata.?{self.member}[{quote_string(self.key)}].orValue("")'

    @property
    def old_value(self) -> str:
        return f'oldObject == null ? "" : oldObject.metadata.?{self.member}[{quote_string(self.key)}].orValue("")'


LEVEL: Final = MetadataKey("labels", LABEL_PROTECTED)
AGENT: Final = MetadataKey("labels", LABEL_AGENT)
PERSON: Final = MetadataKey("labels", LABEL_PERSON)
CREATOR: Final = MetadataKey("annotations", ANNOTATION_CREATED_BY)
ORIGINAL: Final = MetadataKey("annotations", ANNOTATION_CREATED_AS)
_ACCOUNTS: Final = MetadataKey("labels", LABEL_ACCOUNTS)

IS_NAMESPACE: Final = 'request.resource.resource == "namespaces" && request.resource.group == ""'
IS_CUSTOM: Final = cel(t"!(request.resource.group in {BUILT_IN_GROUPS})")
IS_FROM_FILE: Final = "!has(object.metadata.uid)"
"""CEL: whether the object comes from a manifest, as with `kubectl replace`. That has no UID."""
REPLACES_CUSTOM_RESOURCE: Final = cel(t"{IS_FROM_FILE:cel} && {IS_CUSTOM:cel}")
KIND: Final = (
    'request.resource.resource + (request.resource.group == "" ? "" : "." + request.resource.group)'
)

CREATED_AS: Final = cel(t"""
    {KIND:cel} + "/" + request.?namespace.orValue("")
    + (object.metadata.?name.orValue("") == "" ? "" : "/" + object.metadata.?name.orValue(""))
""")
"""CEL for `render_created_as` (decision/own_work.py)."""
_OLD_CREATED_AS: Final = cel(t"""
    {KIND:cel} + "/" + request.?namespace.orValue("")
    + (oldObject.metadata.?name.orValue("") == "" ? "" : "/" + oldObject.metadata.?name.orValue(""))
""")
IS_COPY: Final = cel(t"""
    {ORIGINAL.new_value:cel} != ""
    && !{IS_NAMESPACE:cel}
    && !({CREATED_AS:cel} + "/").startsWith({ORIGINAL.new_value:cel} + "/")
""")
"""CEL for `is_creator_copied` (decision/own_work.py). On a namespace, nothing is a copy."""
WAS_COPY: Final = cel(t"""
    {ORIGINAL.old_value:cel} != ""
    && !{IS_NAMESPACE:cel}
    && !({_OLD_CREATED_AS:cel} + "/").startsWith({ORIGINAL.old_value:cel} + "/")
""")

_WAS_LABELLED: Final = cel(t"""
    oldObject != null
    && [{LABEL_AGENT}, {LABEL_PERSON}].exists(key, key in oldObject.metadata.?labels.orValue({{}}))
""")
_IS_OR_WAS_LABELLED: Final = cel(t"""
    object != null
      && [{LABEL_AGENT}, {LABEL_PERSON}].exists(key, key in object.metadata.?labels.orValue({{}}))
    || {_WAS_LABELLED:cel}
""")
_SENT_CREATOR: Final = cel(t'{IS_COPY:cel} ? "" : {CREATOR.new_value:cel}')
_STORED_CREATOR: Final = cel(t"""
    {IS_NAMESPACE:cel} || {_WAS_LABELLED:cel} && !{WAS_COPY:cel} ? {CREATOR.old_value:cel} : ""
""")

_OWNER_DENIED_MESSAGE: Final = (
    "Namespaces and Countersign's own objects may not get ownerReferences: deleting the owner would delete them without approval. "
    "Remove metadata.ownerReferences."
)


def list_kinds_with_creator_annotation(cluster_config: ClusterConfig) -> frozenset[GroupResource]:
    """The kinds that get the creator annotation.

    A Secret's creator only matters if the history cannot restore it (agent_rules/secrets.py).
    """
    return list_kinds_with_creator(secrets=cluster_config.history_omits_secrets)


def build_shared_cel_variables(cluster_config: ClusterConfig) -> dict[str, str]:
    """The CEL variables that the mutating and the validating policy share.

    They depend on the variable `agent`.
    """
    noted = {kind.resource for kind in list_kinds_with_creator_annotation(cluster_config)}
    return {
        "isNamespace": IS_NAMESPACE,
        # Whether objects of this kind get the annotation `created-by`.
        "isNoted": cel(t"request.resource.resource in {sorted(noted)}"),
        "isLabelled": _IS_OR_WAS_LABELLED,
        # The value of `created-by` that names the requester.
        "asker": cel(t'(variables.agent ? "" : {PERSON_PREFIX}) + {USERNAME:cel}'),
        # The `created-by` of the new object; "" if it is absent or a copy.
        "sent": _SENT_CREATOR,
        # The `created-by` of the stored object; "" if it is absent or cannot be trusted.
        "noted": _STORED_CREATOR,
    }


def build_changes_our_metadata_cel(cluster_config: ClusterConfig) -> str:
    """CEL: whether a write by anybody may need correcting.

    Such a write changes the creator or the label `protected`, or replaces a custom resource that
    has our labels.
    """
    return cel(t"""
        {IS_NAMESPACE:cel}
        ? {_SENT_CREATOR:cel} != {_STORED_CREATOR:cel}
          || {LEVEL.new_value:cel} != {LEVEL.old_value:cel} && {USERNAME:cel} != {cluster_config.operator_username}
        : {_IS_OR_WAS_LABELLED:cel}
          && ({_SENT_CREATOR:cel} != {_STORED_CREATOR:cel}
            || {REPLACES_CUSTOM_RESOURCE:cel}
              && ({AGENT.new_value:cel} == "" && {AGENT.old_value:cel} != ""
                || {PERSON.new_value:cel} == "" && {PERSON.old_value:cel} != ""))
    """)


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


def build_new_owner_references_cel(cluster_config: ClusterConfig) -> str:
    """CEL for the variable `owners`: the added ownerReferences whose kinds are not allowed.

    It depends on the variable `agent`.

    Agents may add none. Known kinds may own only new namespaces, since a mutating policy might add
    them to existing ones.
    """
    owner = make_variable_term("new")
    is_new = make_variable_term("variables.agent").if_else(
        is_new_owner_reference(owner, by_agent=True), is_new_owner_reference(owner)
    )
    return cel(t"""
        {OWNERS.cel:cel}.filter(new, {is_new.cel:cel}
          && !({IS_NAMESPACE:cel}
            && !variables.agent
            && (request.operation == "CREATE" && new.apiVersion + "/" + new.kind in {cluster_config.new_namespace_owners}
              || new.apiVersion + "/" + new.kind in {cluster_config.owners})))
    """)


def build_no_new_owner_refs_validation(exemption_cel: str, message_prefix: str = "") -> Json:
    """Build the validation that denies new ownerReferences.

    If a controller may have sent the request, the message names the owners' kinds as the chart's
    value `namespaceOwners` needs them.
    """
    return {
        **build_validation(
            cel(t"{exemption_cel:cel} || variables.owners.size() == 0"), _OWNER_DENIED_MESSAGE
        ),
        "messageExpression": cel(t"""
            {message_prefix + _OWNER_DENIED_MESSAGE}
            + (!{IS_NAMESPACE:cel} ? ""
              : variables.agent ? " If a controller adds them, ask the person you work for to create the namespace."
              : variables.owners.all(new, new.apiVersion.contains("/"))
                ? " Or, if one of your controllers should own namespaces, add to the chart's value namespaceOwners: "
                  + variables.owners.map(new, new.apiVersion.split("/")[0] + "/" + new.kind).join(", ")
              : "")
        """),
    }


def build_label_and_annotation_validations(
    cluster_config: ClusterConfig, *, restrict_owner_references: bool
) -> list[Json]:
    """Build the validations for our labels and annotations.

    They apply to everybody, since agents can make other requesters write for them. They depend on
    the variables from `build_shared_cel_variables`, and on `owners`.
    """
    is_asker = "variables.sent == variables.asker"
    if not cluster_config.mutating:
        # The labelling webhook learns of a new agent a second before this policy does. So accept
        # any non-human requester's plain username in the creator annotation; no person has such a
        # username.
        is_asker = cel(t"{is_asker:cel} || variables.sent == {USERNAME:cel} && !{IS_HUMAN:cel}")
    may_add_owners = "object == null || !variables.isNamespace"
    if not restrict_owner_references:
        may_add_owners += " || !variables.agent"
    remedy = (
        "Another mutating policy or webhook wrote it: remove that policy or webhook."
        if cluster_config.mutating
        else "Remove it from the manifests of new namespaces, and change existing namespaces with kubectl apply, which keeps it. Countersign's webhook normally corrects it, but may be down."
    )
    return [
        build_no_new_owner_refs_validation(
            cel(t"request.resource.group != {GROUP} && {may_add_owners:cel}")
        ),
        build_validation(
            cel(t"""
                object == null || !variables.isNamespace
                || {LEVEL.new_value:cel} == {LEVEL.old_value:cel}
                || {USERNAME:cel} == {cluster_config.operator_username}
            """),
            f"Only Countersign writes the label {LEVEL.key}, which it derives from the ProtectedEnvironments. {remedy}",
        ),
        build_validation(
            cel(t"""
                object == null || !variables.isNamespace
                || variables.sent == variables.noted
                || request.operation == "CREATE" && {is_asker:cel}
            """),
            f"Only Countersign writes the annotation {CREATOR.key}, which says who created a namespace. {remedy}",
        ),
        build_validation(
            cel(t"""
                object == null || !variables.isNamespace
                || {_ACCOUNTS.new_value:cel} == {_ACCOUNTS.old_value:cel}
                || !variables.agent
            """),
            f"Agents may not set the label {_ACCOUNTS.key}, which marks all ServiceAccounts of a namespace as agents: ask the person you work for to do it.",
        ),
        build_validation(
            cel(t"""
                !variables.isNoted || variables.sent == "" || !variables.isLabelled
                || variables.sent == variables.noted
                || request.operation == "CREATE" && {is_asker:cel}
            """),
            f"Only Countersign writes the annotation {CREATOR.key}, which says who created an object. Retry without setting or changing it. "
            + (
                "If you did not write it, a mutating policy or webhook did: remove that policy or webhook."
                if cluster_config.mutating
                else "If it comes from a backup, try again once Countersign's webhook answers: the webhook removes it."
            ),
        ),
    ]
