"""Determines which of our labels and annotations an object gets when somebody writes it.

The labelling webhook applies these rules. The mutating admission policy
(policies/desired_metadata.py) has the same rules in CEL, and tests/policies/test_label_webhook.py
compares the two.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.names import (
    ANNOTATION_CREATED_AS,
    ANNOTATION_CREATED_BY,
    ANNOTATION_ENVIRONMENTS,
    LABEL_AGENT,
    LABEL_PERSON,
    LABEL_PROTECTED,
    PERSON_PREFIX,
)
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, DELETIONS, NAMESPACES, SECRETS
from countersign.api.types import GroupResource, Protect, ProtectedEnvironment, ProtectFrom, Target
from countersign.decision.identify import is_machine_username
from countersign.decision.own_work import is_creator_copied, render_created_as
from countersign.decision.request import Operation, Request
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_string_map,
)

FINALIZER_PROTECTED_KINDS: Final = [row.resource for row in DELETIONS if not row.runs]
"""Kinds whose finalizers agents may not remove."""

REMOVABLE_KEYS: Final = {
    "labels": (LABEL_AGENT,),
    "annotations": (ANNOTATION_CREATED_BY, ANNOTATION_CREATED_AS),
}
"""An update that only removes these keys is no change, and does not get them back."""

JOBS: Final = GroupResource("batch", "jobs")
JOB_NAME_LABELS: Final = ("job-name", "batch.kubernetes.io/job-name")

# Cuts a name to a valid label value: at most 63 characters, of which the last is a letter or digit.
_LABEL_VALUE: Final = re.compile(r".{0,62}[A-Za-z0-9]")


@dataclass(frozen=True, slots=True)
class LabellingContext:
    """What the labelling rules need besides the admission request."""

    agent: str
    """The name of the requester's AgentIdentity, or "" if the requester is not an agent.

    It can also be the name of a ServiceAccount in a namespace of agents.
    """
    environments: Sequence[ProtectedEnvironment]
    namespace_labels: Mapping[str, str] | None
    """The labels of the object's namespace; None if there is none, or no rule needs its labels."""
    operator: str
    """The operator's username."""
    secrets: bool
    """Whether Secrets get the creator annotation."""
    unlabelled_kinds: Collection[GroupResource] = ()
    """The custom kinds that get none of our labels and annotations."""


class _Creator(NamedTuple):
    """The values of the annotations `created-by` and `created-as`; "" if one is absent."""

    username: str
    original: str


def list_kinds_with_creator_annotation(*, secrets: bool) -> frozenset[GroupResource]:
    return CREATOR_TRACKED_KINDS | {SECRETS} if secrets else CREATOR_TRACKED_KINDS


def requires_approval_from_humans(environment: ProtectedEnvironment) -> bool:
    return environment.protect_from is not ProtectFrom.AGENTS


def select_environments_tracking_human_creators(
    environments: Sequence[ProtectedEnvironment],
) -> list[ProtectedEnvironment]:
    """The environments in which objects created by people get a label and the creator annotation.

    In other environments, Countersign writes nothing on people's objects. Namespaces are an
    exception: they get the creator annotation if any environment requires approval from people.
    """
    return [
        each
        for each in environments
        if requires_approval_from_humans(each)
        and each.protect is Protect.EVERYTHING
        and each.own_work
    ]


def build_label_patch(request: Request, context: LabellingContext) -> list[Json]:
    """Returns the JSON patch that corrects our labels and annotations.

    The patch also preserves the finalizers that an agent's update would drop. It is empty if
    nothing needs correcting.
    """
    new = request.object or {}
    writer = _get_agent_label_value(request, context.agent)
    by_person = _is_human_creation_to_label(request, context)
    creator = _compute_creator(request, context, gets_creator_label=bool(writer) or by_person)
    labels = _keep_labels(request, context, creator.username)
    if writer and _may_set_agent_label(request, context):
        labels |= {LABEL_AGENT: writer, **_list_default_job_labels(request)}
    if by_person and request.kind != NAMESPACES:
        labels[LABEL_PERSON] = "person"
    annotations = {ANNOTATION_CREATED_BY: creator.username, ANNOTATION_CREATED_AS: creator.original}
    if context.agent and request.kind == NAMESPACES:
        stored = get_string_map(request.old_object, "metadata", "annotations")
        annotations[ANNOTATION_ENVIRONMENTS] = stored.get(ANNOTATION_ENVIRONMENTS, "")
    return [
        *_build_metadata_patch(new, "labels", labels),
        *_build_metadata_patch(new, "annotations", annotations),
        *(_preserve_finalizers(request) if writer else ()),
    ]


def _keep_labels(request: Request, context: LabellingContext, creator: str) -> dict[str, str]:
    """Returns our labels as sent, with the stored value of each that the request may not drop."""
    sent = get_string_map(request.object, "metadata", "labels")
    stored = get_string_map(request.old_object, "metadata", "labels")
    labels = {key: sent.get(key, "") for key in (LABEL_PROTECTED, LABEL_AGENT, LABEL_PERSON)}
    if request.kind == NAMESPACES:
        if request.user.username != context.operator:
            labels[LABEL_PROTECTED] = stored.get(LABEL_PROTECTED, "")
        return labels
    # The creator annotation is trusted only together with one of the labels, so they are restored
    # together. A custom resource that is replaced from a file gets the labels back too, because its
    # operator may have put them into selectors.
    restores_creator = creator not in ("", _read_creator(request.object).username)
    if restores_creator or (request.group not in BUILT_IN_GROUPS and _is_from_file(request)):
        labels |= {key: labels[key] or stored.get(key, "") for key in (LABEL_AGENT, LABEL_PERSON)}
    return labels


def _may_set_agent_label(request: Request, context: LabellingContext) -> bool:
    """Whether we may add or change the agent label, which must not make a selector miss its pods.

    So a custom resource gets the label only at its creation. An object with an owner, and an
    existing pod, keep the value that they are sent with, if they have one.
    """
    creates = request.operation is Operation.CREATE
    if request.kind in context.unlabelled_kinds:
        return False
    if request.group not in BUILT_IN_GROUPS and not creates:
        return False
    may_be_selected = _has_owner(request) or (request.resource == "pods" and not creates)
    return not (may_be_selected and get_string(request.object, "metadata", "labels", LABEL_AGENT))


def _list_default_job_labels(request: Request) -> dict[str, str]:
    """The labels that a Job would lose by getting ours.

    A Job without labels gets those of its pod template, including the ones that the API server
    generates after admission (pkg/apis/batch/v1/defaults.go). Of those, only the name is known now.
    """
    name = get_name(request.object)
    labels = get_string_map(request.object, "metadata", "labels")
    template = get_string_map(request.object, "spec", "template", "metadata", "labels")
    is_new_job = request.kind == JOBS and request.operation is Operation.CREATE
    is_manual = get_mapping(request.object, "spec").get("manualSelector")
    if is_new_job and name and labels == template and not is_manual:
        return dict.fromkeys(JOB_NAME_LABELS, name)
    return {}


def _get_agent_label_value(request: Request, agent: str) -> str:
    """The value of the agent label; "" if the request is not a change by an agent."""
    value = _LABEL_VALUE.match(agent)
    return value[0] if value and not request.subresource and not _is_no_op_update(request) else ""


def _is_human_creation_to_label(request: Request, context: LabellingContext) -> bool:
    """Whether a person creates something that may become their own work."""
    if (
        request.operation is not Operation.CREATE
        or context.agent
        or is_machine_username(request.user.username)
        or request.kind in context.unlabelled_kinds
    ):
        return False
    if request.kind == NAMESPACES:
        return any(map(requires_approval_from_humans, context.environments))
    labels = context.namespace_labels
    return (
        _is_creator_recorded_for_kind(request, context)
        and labels is not None
        and any(
            each.covers_namespace(request.namespace, labels)
            for each in select_environments_tracking_human_creators(context.environments)
        )
    )


def _is_creator_recorded_for_kind(request: Request, context: LabellingContext) -> bool:
    return any(
        kind.resource == request.resource
        for kind in list_kinds_with_creator_annotation(secrets=context.secrets)
    )


def _compute_creator(
    request: Request, context: LabellingContext, *, gets_creator_label: bool
) -> _Creator:
    """The correct values of the annotations `created-by` and `created-as`.

    `gets_creator_label` says whether an agent changes the object, or a person creates what may
    become their own work. Such a write normally sets the agent label or the person label.
    """
    new = request.object or {}
    old = request.old_object or {}
    has_label = gets_creator_label or _has_creator_label(new) or _has_creator_label(old)
    is_creator_tracked = request.kind == NAMESPACES or (
        has_label and _is_creator_recorded_for_kind(request, context)
    )
    if not is_creator_tracked:
        # Without a Countersign label, the creator annotation has no effect, so leave it as sent
        return _read_creator(new)

    username = request.user.username
    requester = username if context.agent else PERSON_PREFIX + username
    if request.operation is Operation.UPDATE:
        return _compute_creator_after_update(request, requester, context)
    return _compute_creator_of_new_object(
        request, requester, context, gets_creator_label=gets_creator_label
    )


def _compute_creator_of_new_object(
    request: Request, requester: str, context: LabellingContext, *, gets_creator_label: bool
) -> _Creator:
    """The requester is the creator of what an agent creates, and of what gets a creator label.

    On other objects, and on the kinds that get none of our annotations, a `created-by` is removed
    if it could pass for one that we wrote. `requester` is the requester's value of `created-by`.
    """
    new = request.object or {}
    sent = _read_creator(new)
    is_namespace = request.kind == NAMESPACES
    is_exempt = request.kind in context.unlabelled_kinds
    if (context.agent or gets_creator_label) and not is_exempt:
        if is_namespace:
            return sent._replace(username=requester)
        return _Creator(requester, render_created_as(_get_target(request)))

    may_name_itself = not is_namespace and not is_exempt
    if may_name_itself and sent.username == requester:
        return sent
    if _is_copy(request, new):
        return sent  # Its `created-as` names another object, so decisions ignore `created-by`.
    return sent._replace(username="")


def _compute_creator_after_update(
    request: Request, requester: str, context: LabellingContext
) -> _Creator:
    """An update cannot name another creator: `created-by` keeps its stored value, or is removed.

    The exception is a copy, whose `created-as` names another object. Decisions ignore a copy.
    """
    new, old = request.object or {}, request.old_object or {}
    sent = _read_creator(new)
    stored = _read_creator(old)
    if request.kind == NAMESPACES:
        return sent._replace(username=stored.username)
    # If we corrected an operator's copy, the operator would write it again and again. An agent
    # counts as an operator only if the object has an owner. Otherwise we assume that the copy comes
    # from an exported manifest.
    if _is_copy(request, new) and (not context.agent or _has_owner(request) or sent == stored):
        return sent
    # Keep the creator annotation when its creator replaces the object from a file. Terraform edits
    # the stored object instead, and may remove the annotation so that its plan stays empty.
    stays = sent.username or (_is_from_file(request) and stored.username == requester)
    if stays and stored.username and _has_creator_label(old) and not _is_copy(request, old):
        return stored
    return sent._replace(username="")


def _read_creator(document: JsonObject | None) -> _Creator:
    annotations = get_string_map(document, "metadata", "annotations")
    return _Creator(
        annotations.get(ANNOTATION_CREATED_BY, ""), annotations.get(ANNOTATION_CREATED_AS, "")
    )


def _get_target(request: Request) -> Target:
    name = get_name(request.object)
    return Target(request.group, request.version, request.resource, name, request.namespace)


def _is_copy(request: Request, document: JsonObject) -> bool:
    annotations = get_string_map(document, "metadata", "annotations")
    return request.kind != NAMESPACES and is_creator_copied(_get_target(request), annotations)


def _is_from_file(request: Request) -> bool:
    """A manifest, as `kubectl replace` sends it, has no UID."""
    return "uid" not in get_mapping(request.object, "metadata")


def _has_owner(request: Request) -> bool:
    return bool(get_list(request.object, "metadata", "ownerReferences"))


def _has_creator_label(document: JsonObject) -> bool:
    labels = get_string_map(document, "metadata", "labels")
    return LABEL_AGENT in labels or LABEL_PERSON in labels


def _is_no_op_update(request: Request) -> bool:
    """Whether an update changes nothing, apart from removing our label or annotations."""
    new, old = request.object or {}, request.old_object or {}
    now, before = get_mapping(new, "metadata"), get_mapping(old, "metadata")
    return (
        request.operation is Operation.UPDATE
        and {**new, "metadata": None} == {**old, "metadata": None}
        and all(now.get(key) == before.get(key) for key in ("finalizers", "ownerReferences"))
        and all(
            _only_removes(get_string_map(before, member), get_string_map(now, member), ours)
            for member, ours in REMOVABLE_KEYS.items()
        )
    )


def _only_removes(old: Mapping[str, str], new: Mapping[str, str], keys: Sequence[str]) -> bool:
    return new.items() <= old.items() and old.keys() - new.keys() <= set(keys)


def _build_metadata_patch(
    document: JsonObject, metadata_field: str, desired_values: Mapping[str, str]
) -> Iterator[Json]:
    """Yields the JSON patch operations that set these labels or annotations.

    The value "" removes a key.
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
    """Preserves an object's finalizers if the update has none, as when it comes from a file.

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
