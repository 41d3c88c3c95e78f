"""Determines which of our labels and annotations an object gets when somebody writes it.

The labelling webhook applies these rules. The mutating admission policy (policies/metadata.py,
label.py) has the same rules in CEL, and tests/policies/test_label_webhook.py compares the two.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api.names import (
    ALL_AGENTS,
    ANNOTATION_CREATED_BY,
    LABEL_ACCOUNTS,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
    PERSON_PREFIX,
)
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, DELETIONS, NAMESPACES, SECRETS
from countersign.api.types import GroupResource, Protect, ProtectedEnvironment, ProtectFrom
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX, is_machine_username
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import Json, JsonObject, get_mapping, get_string_map

FINALIZER_PROTECTED_KINDS: Final = [row.resource for row in DELETIONS if not row.runs]
"""Kinds whose finalizers agents may not remove."""

# A label value has at most 63 characters, and ends with a letter or digit.
_LABEL_VALUE: Final = re.compile(r".{0,62}[A-Za-z0-9]")


@dataclass(frozen=True, slots=True)
class LabellingContext:
    """What the labelling rules need besides the admission request."""

    agent: str
    """The name of the requester's AgentIdentity; "" if the requester is not an agent."""
    environments: Sequence[ProtectedEnvironment]
    namespace_labels: Mapping[str, str] | None
    """The labels of the object's namespace; None if it has no namespace."""
    operator: str
    """The operator's username."""
    secrets: bool
    """Whether Secrets get the creator annotation."""


def list_kinds_with_creator_annotation(*, secrets: bool) -> frozenset[GroupResource]:
    return CREATOR_TRACKED_KINDS | {SECRETS} if secrets else CREATOR_TRACKED_KINDS


def requires_approval_from_humans(environment: ProtectedEnvironment) -> bool:
    return environment.protect_from is not ProtectFrom.AGENTS


def select_environments_tracking_human_creators(
    environments: Sequence[ProtectedEnvironment],
) -> list[ProtectedEnvironment]:
    """The environments in which objects created by people get a label and the creator annotation.

    In other environments, Countersign writes nothing on people's objects.
    """
    return [
        each
        for each in environments
        if requires_approval_from_humans(each)
        and each.protect is Protect.EVERYTHING
        and each.own_work
    ]


def get_implicit_agent_name(user: UserInfo, cluster_state: Snapshot, own_namespace: str) -> str:
    """If the user is a ServiceAccount in a namespace whose accounts are all agents, returns its
    name; otherwise "".

    Such an account counts as an agent even without an AgentIdentity.
    """
    if not user.username.startswith(SERVICE_ACCOUNT_PREFIX):
        return ""
    home, _, account = user.username.removeprefix(SERVICE_ACCOUNT_PREFIX).partition(":")
    namespace = cluster_state.namespaces.get(home)
    if namespace is None or home == own_namespace or home.startswith("kube-"):
        return ""
    return account if namespace.labels.get(LABEL_ACCOUNTS) == ALL_AGENTS else ""


def build_label_patch(request: Request, labelling_context: LabellingContext) -> list[Json]:
    """The JSON patch that corrects our labels and annotations; empty if they are already correct."""
    new, old = request.object or {}, request.old_object or {}
    labels, old_labels = (get_string_map(each, "metadata", "labels") for each in (new, old))
    is_namespace = request.kind == NAMESPACES
    writer = _get_agent_label_value(request, labelling_context.agent)
    by_person = _is_human_creation_to_label(request, labelling_context)
    creator = _compute_creator_annotation(
        request, labelling_context, gets_creator_label=bool(writer) or by_person
    )
    # The creator annotation is trusted only together with a Countersign label, so when an update
    # removes the annotation, put back the old labels too.
    restored = (
        old_labels if not is_namespace and creator not in ("", _get_creator_annotation(new)) else {}
    )
    keeps_level = is_namespace and request.user.username != labelling_context.operator
    wanted = {
        LABEL_PROTECTED: (old_labels if keeps_level else labels).get(LABEL_PROTECTED, ""),
        **{key: labels.get(key) or restored.get(key, "") for key in (LABEL_AGENT, LABEL_PERSON)},
        **({LABEL_AGENT: writer} if writer else {}),
        **({LABEL_PERSON: "person"} if by_person and not is_namespace else {}),
    }
    return [
        *_build_metadata_patch(new, "labels", wanted),
        *_build_metadata_patch(new, "annotations", {ANNOTATION_CREATED_BY: creator}),
        *(_preserve_finalizers(request) if writer else ()),
    ]


def _get_agent_label_value(request: Request, agent: str) -> str:
    """The value of the agent label; "" if the request is not a change by an agent."""
    value = _LABEL_VALUE.match(agent)
    return value[0] if value and not request.subresource and not _is_no_op_update(request) else ""


def _is_human_creation_to_label(request: Request, labelling_context: LabellingContext) -> bool:
    """Whether a person creates something that may become their own work."""
    if (
        request.operation is not Operation.CREATE
        or labelling_context.agent
        or is_machine_username(request.user.username)
    ):
        return False
    if request.kind == NAMESPACES:
        return any(map(requires_approval_from_humans, labelling_context.environments))
    labels = labelling_context.namespace_labels
    return (
        _is_creator_recorded_for_kind(request, labelling_context)
        and labels is not None
        and any(
            each.covers_namespace(request.namespace, labels)
            for each in select_environments_tracking_human_creators(labelling_context.environments)
        )
    )


def _is_creator_recorded_for_kind(request: Request, labelling_context: LabellingContext) -> bool:
    return any(
        kind.resource == request.resource
        for kind in list_kinds_with_creator_annotation(secrets=labelling_context.secrets)
    )


def _compute_creator_annotation(
    request: Request, labelling_context: LabellingContext, *, gets_creator_label: bool
) -> str:
    """The correct value of the `created-by` annotation; "" if it must be absent."""
    new, old = request.object or {}, request.old_object or {}
    is_namespace, sent = request.kind == NAMESPACES, _get_creator_annotation(new)
    has_label = gets_creator_label or _has_creator_label(new) or _has_creator_label(old)
    if not (
        is_namespace or (has_label and _is_creator_recorded_for_kind(request, labelling_context))
    ):
        # Without a Countersign label, the creator annotation has no effect, so leave it as sent
        return sent
    requester = ("" if labelling_context.agent else PERSON_PREFIX) + request.user.username
    if request.operation is Operation.CREATE:
        is_true = (
            bool(labelling_context.agent)
            or gets_creator_label
            or (not is_namespace and sent == requester)
        )
        return requester if is_true else ""
    stored = _get_creator_annotation(old) if is_namespace or _has_creator_label(old) else ""
    # Keep the creator annotation when its creator replaces the object from a file; such a request
    # has no UID. Terraform edits the stored object instead, and may remove the annotation so that
    # its plan stays empty.
    from_own_file = "uid" not in get_mapping(new, "metadata") and stored == requester
    return stored if is_namespace or sent or from_own_file else ""


def _get_creator_annotation(document: JsonObject) -> str:
    return get_string_map(document, "metadata", "annotations").get(ANNOTATION_CREATED_BY, "")


def _has_creator_label(document: JsonObject) -> bool:
    labels = get_string_map(document, "metadata", "labels")
    return LABEL_AGENT in labels or LABEL_PERSON in labels


def _is_no_op_update(request: Request) -> bool:
    """Whether an update changes nothing, apart from removing our label or annotation."""
    new, old = request.object or {}, request.old_object or {}
    now, before = get_mapping(new, "metadata"), get_mapping(old, "metadata")
    return (
        request.operation is Operation.UPDATE
        and {**new, "metadata": None} == {**old, "metadata": None}
        and all(now.get(key) == before.get(key) for key in ("finalizers", "ownerReferences"))
        and all(
            get_string_map(now, member)
            in (stored := get_string_map(before, member), _omit_key(stored, ours))
            for member, ours in (("labels", LABEL_AGENT), ("annotations", ANNOTATION_CREATED_BY))
        )
    )


def _omit_key(mapping: Mapping[str, str], key: str) -> Mapping[str, str]:
    return {each: value for each, value in mapping.items() if each != key}


def _build_metadata_patch(
    document: JsonObject, metadata_field: str, desired_values: Mapping[str, str]
) -> Iterator[Json]:
    """The JSON patch operations that set these labels or annotations, and remove those whose value
    is "".
    """
    present = get_string_map(document, "metadata", metadata_field)
    if not present and any(desired_values.values()):
        yield {"op": "add", "path": f"/metadata/{metadata_field}", "value": {}}
    for key, value in desired_values.items():
        if present.get(key, "") != value:
            path = f"/metadata/{metadata_field}/{key.replace('/', '~1')}"
            yield (
                {"op": "add", "path": path, "value": value}
                if value
                else {"op": "remove", "path": path}
            )


def _preserve_finalizers(request: Request) -> Iterator[Json]:
    """Preserves the finalizers of an object that a client replaces from a file without any.

    If the object is terminating, the client is removing them on purpose, and the agent rules deny
    that.
    """
    now, before = (get_mapping(each, "metadata") for each in (request.object, request.old_object))
    if (
        any(kind.resource == request.resource for kind in FINALIZER_PROTECTED_KINDS)
        and "finalizers" not in now
        and "finalizers" in before
        and "deletionTimestamp" not in before
    ):
        yield {"op": "add", "path": "/metadata/finalizers", "value": before["finalizers"]}
