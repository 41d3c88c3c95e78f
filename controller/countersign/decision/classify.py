"""Classifies an admission request by the protected change that it makes, if any.

docs/reference/decision-rules.md, Protected requests, lists these changes.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from countersign.api.digests import compute_deletion_digest, compute_write_digest
from countersign.api.names import GROUP
from countersign.api.protected_kinds import (
    AUTOSCALERS,
    CONFIG_KINDS,
    KINDS,
    NAMESPACES,
    SCALABLE_KINDS,
    SERVICES,
    STATEFUL_SETS,
)
from countersign.api.types import Change, GroupResource, Target
from countersign.decision.request import Operation, Request
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string, get_string_map
from countersign.kube.owner_references import list_owners
from countersign.signatures.change_lines import format_change_lines

APPROVALS: Final = GroupResource(GROUP, "approvals")
PODS: Final = GroupResource("", "pods")


@dataclass(frozen=True, slots=True)
class UnprotectedRequest:
    """An update of a namespace that changes no label and adds no owner. It is allowed."""


@dataclass(frozen=True, slots=True)
class UnrecognizedRequest:
    """A request that Countersign cannot interpret. It is denied with the message `why`."""

    why: str


@dataclass(frozen=True, slots=True)
class Deletion:
    """A request that deletes an object, or an update that needs the same approval.

    Such an update makes a controller or another tool delete the object, scales it to zero, or
    releases the address of its load balancer.
    """

    target: Target
    digests: Change
    """What an approval of the deletion must cover of the target (`spec.change` of its request)."""
    labels: Mapping[str, str]
    """Those of the old object, like `annotations`."""
    annotations: Mapping[str, str]
    protecting_namespace: str
    """The namespace whose environments apply: the target's, or that of a PersistentVolume's PVC.

    It is "" for other cluster-scoped objects, including a Namespace.
    """
    scale_to_zero: Change | None = None
    """If the request only scales to zero: its own digests, besides those of the deletion.

    `bind_workload_deletion` sets it after the classification (decision/scale_to_zero.py). The same
    environments apply as to a deletion that removes no PVCs. An approval of this act does not cover
    a deletion.
    """
    finalizers: tuple[str, ...] = ()
    """The finalizers that protect the target from this requester.

    `add_protecting_finalizers` sets them after the classification (decision/coverage.py).
    """

    @property
    def kind(self) -> GroupResource:
        return self.target.kind

    @property
    def is_triggered(self) -> bool:
        """Whether it is an update that makes another tool delete (decision/deletion_triggers.py).

        Only such a deletion has `digests.new`, which covers the new labels and annotations.
        """
        return bool(self.digests.new)


@dataclass(frozen=True, slots=True)
class NamespaceRelabel:
    """An update of a namespace that changes its labels."""

    target: Target
    digests: Change
    before: Mapping[str, str]
    after: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class ConfigResourceWrite:
    """A write to an AgentIdentity, a Reviewer or a ProtectedEnvironment."""

    target: Target
    digests: Change
    operation: Operation
    generated: bool = False
    """Whether the API server has generated the new object's name, so that a retry has another."""

    @property
    def kind(self) -> GroupResource:
        return self.target.kind


@dataclass(frozen=True, slots=True)
class StatefulSetShrink:
    """A change after which a StatefulSet may lose PVCs.

    It creates the StatefulSet, updates its subresource `scale`, or writes an autoscaler for it.
    """

    target: Target
    """The object that the request writes: the StatefulSet, or its autoscaler."""
    stateful_set: Target
    new: JsonObject | None = None
    """The StatefulSet, if the request creates it. It may adopt existing PVCs."""
    deletion: Deletion | None = None
    """Set if the update also gives an autoscaler a new owner, which counts as its deletion."""
    scales_to_zero: bool = False


@dataclass(frozen=True, slots=True)
class ScaleToZero:
    """A request to a Deployment's `scale` subresource that removes the last replica.

    It does not contain the workload object, which `parse_deletion` needs. The same request for a
    StatefulSet is a `StatefulSetShrink`.
    """

    target: Target


@dataclass(frozen=True, slots=True)
class PodExec:
    """`kubectl exec` or `attach`."""

    pod: Target


@dataclass(frozen=True, slots=True)
class AccessRequest:
    """An action that an agent rule allows with approval, such as using a ServiceAccount.

    The target's resource ends with the action, such as `/exec` (agent_rules/acts.py). Write access
    to a namespace has this form too, although it is no agent rule (decision/write_access.py).
    """

    target: Target
    digests: Change


@dataclass(frozen=True, slots=True)
class ApprovalCreation:
    """The creation of an Approval."""


type Classified = (
    UnprotectedRequest
    | UnrecognizedRequest
    | Deletion
    | NamespaceRelabel
    | ConfigResourceWrite
    | StatefulSetShrink
    | ScaleToZero
    | PodExec
    | ApprovalCreation
)
type ProtectedChange = Deletion | NamespaceRelabel | ConfigResourceWrite | AccessRequest


def classify_request(request: Request) -> Classified:
    """The class of a request; `UnrecognizedRequest` if no case fits.

    Deleting an object is a `Deletion` whatever its kind, except for our custom resources.
    decision/coverage.py tells the kinds apart.

    This relies on the API server's match conditions (policies/webhooks/), which send us no ordinary
    updates.
    """
    if request.kind == PODS and request.subresource in ("attach", "exec"):
        return PodExec(_build_target(request))
    if _can_scale_down_stateful_set(request):
        return _classify_stateful_set_scale_down(request)
    if request.kind in SCALABLE_KINDS and request.subresource == "scale":
        return ScaleToZero(_build_target(request))  # The match conditions have checked the count.
    if request.subresource and not _is_deleting_subresource(request):
        return UnrecognizedRequest(
            f"Countersign has no rule for {request.kind}/{request.subresource}, so it should not have received this request. Ask your platform team to check its webhook configuration."
        )
    match request.operation:
        case Operation.UPDATE if _is_plain_namespace_update(request):
            return _classify_namespace_update(request)
        case Operation.DELETE if request.group != GROUP:
            return parse_deletion(request)
        case Operation.UPDATE if request.group != GROUP:
            # The match conditions send us only updates that work like a deletion: they scale to
            # zero, release a load balancer, add an owner, or make a controller delete data.
            return parse_deletion(request)
        case Operation.CREATE | Operation.UPDATE | Operation.DELETE if request.kind in CONFIG_KINDS:
            return _classify_config_write(request)
        case Operation.CREATE if request.kind == APPROVALS:
            return ApprovalCreation()
        case Operation.CREATE | Operation.UPDATE | Operation.DELETE | Operation.CONNECT:
            return UnrecognizedRequest(
                f"Countersign has no rule for {request.operation} of {request.kind}, so it should not have received this request. Ask your platform team to check its webhook configuration."
            )


def _is_deleting_subresource(request: Request) -> bool:
    """Whether the request is to a subresource through which it may cause a deletion."""
    if request.kind == NAMESPACES and request.subresource == "finalize":
        return True
    # For built-in kinds, an update of the status subresource can also change the metadata.
    return (
        request.subresource == "status"
        and request.group != GROUP
        and _adds_owner_reference(request)
    )


def _is_plain_namespace_update(request: Request) -> bool:
    return (
        request.kind == NAMESPACES
        and not request.subresource
        and not _adds_owner_reference(request)
    )


def parse_deletion(request: Request) -> Deletion | UnrecognizedRequest:
    old = request.old_object
    if old is None or not request.target_name or not request.target_uid:
        return UnrecognizedRequest(
            "The deletion names no object with a UID, so nobody can approve it. Report this to your platform team."
        )
    target = _build_target(request)
    protecting_namespace = target.namespace
    row = KINDS.get(request.kind)
    if row and row.namespace_field_path:
        protecting_namespace = get_string(old, *row.namespace_field_path)
    return Deletion(
        target=target,
        digests=Change(old=compute_deletion_digest(old)),
        labels=get_string_map(old, "metadata", "labels"),
        annotations=get_string_map(old, "metadata", "annotations"),
        protecting_namespace=protecting_namespace,
    )


def _classify_namespace_update(
    request: Request,
) -> NamespaceRelabel | UnprotectedRequest | UnrecognizedRequest:
    old = request.old_object
    new = request.object
    if old is None or new is None or not request.target_uid:
        return UnrecognizedRequest(
            "The update of a namespace does not contain both the old and the new object. Report this to your platform team."
        )
    before = get_string_map(old, "metadata", "labels")
    after = get_string_map(new, "metadata", "labels")
    if before == after:
        return UnprotectedRequest()
    digests = _build_old_and_new_digests(old, new, generation=False)
    return NamespaceRelabel(_build_target(request), digests, before, after)


def _adds_owner_reference(request: Request) -> bool:
    """Whether the garbage collector may now delete the object together with an owner.

    Another API version makes no new owner, since controllers upgrade it.
    """
    old = {owner._replace(version="") for owner in list_owners(request.old_object)}
    return any(owner._replace(version="") not in old for owner in list_owners(request.object))


def is_scale_to_zero(request: Request) -> bool:
    """Whether the update sets zero replicas. With a new owner, it counts as a deletion instead."""
    return has_zero_replicas(request) and not _adds_owner_reference(request)


def repeats_deletion(request: Request) -> bool:
    """Whether it deletes a terminating object again, in a way that destroys nothing sooner.

    A second deletion could shorten the grace period, or delete dependents: at once, or those that
    the first one was to orphan.
    """
    options = request.options
    metadata = get_mapping(request.old_object, "metadata")
    if request.operation is not Operation.DELETE or options is None:
        return False
    finalizers = get_list(metadata, "finalizers")
    is_foreground = options.get("propagationPolicy") == "Foreground"
    return (
        "deletionTimestamp" in metadata
        and "orphan" not in finalizers
        and options.get("gracePeriodSeconds") is None
        and (not is_foreground or "foregroundDeletion" in finalizers)
    )


def has_zero_replicas(request: Request) -> bool:
    if request.kind not in SCALABLE_KINDS or request.operation is not Operation.UPDATE:
        return False
    # In the `scale` subresource, a missing `replicas` field means zero.
    default = 0 if request.subresource == "scale" else 1
    replicas: object = get_mapping(request.object, "spec").get("replicas", default)
    return replicas == 0


def is_load_balancer_removal(request: Request) -> bool:
    """Whether the update changes a Service of type LoadBalancer to another type."""
    if request.kind != SERVICES or request.operation is not Operation.UPDATE:
        return False
    before = get_string(request.old_object, "spec", "type")
    after = get_string(request.object, "spec", "type")
    return before == "LoadBalancer" and after != before


def _can_scale_down_stateful_set(request: Request) -> bool:
    if request.kind == STATEFUL_SETS:
        return request.operation is Operation.CREATE or request.subresource == "scale"
    return request.kind in AUTOSCALERS and request.operation is not Operation.DELETE


def _classify_stateful_set_scale_down(request: Request) -> StatefulSetShrink | UnrecognizedRequest:
    target = _build_target(request)
    if request.kind == STATEFUL_SETS:
        new = request.object if request.operation is Operation.CREATE else None
        return StatefulSetShrink(target, target, new, scales_to_zero=is_scale_to_zero(request))
    # The target is an autoscaler.
    name = get_string(request.object, "spec", "scaleTargetRef", "name")
    stateful_set = Target(
        STATEFUL_SETS.group, "v1", STATEFUL_SETS.resource, name, request.namespace
    )
    if request.operation is not Operation.UPDATE or not _adds_owner_reference(request):
        return StatefulSetShrink(target, stateful_set)
    deletion = parse_deletion(request)
    if isinstance(deletion, UnrecognizedRequest):
        return deletion
    return StatefulSetShrink(target, stateful_set, deletion=deletion)


def _classify_config_write(request: Request) -> ConfigResourceWrite | UnrecognizedRequest:
    old = request.old_object
    new = request.object
    match request.operation:
        case Operation.CREATE if new is not None:
            if not request.target_name:  # No act could name it.
                return UnrecognizedRequest(
                    f"Creating {request.kind} requires approval, and reviewers cannot approve a generated name. Set metadata.name instead of generateName, and retry."
                )
            digests = Change(new=compute_write_digest(new), lines=format_change_lines({}, new))
        case Operation.UPDATE if old is not None and new is not None:
            digests = _build_old_and_new_digests(old, new, generation=True)
        case Operation.DELETE if old is not None:
            digests = Change(
                old=compute_deletion_digest(old, generation=True),
                lines=format_change_lines(old, {}),
            )
        case _:
            return UnrecognizedRequest(
                f"The {request.operation} of {request.kind} does not contain the objects that it changes. Report this to your platform team."
            )
    target = _build_target(request)
    return ConfigResourceWrite(target, digests, request.operation, request.has_generated_name)


def _build_old_and_new_digests(old: JsonObject, new: JsonObject, *, generation: bool) -> Change:
    return Change(
        old=compute_write_digest(old, generation=generation),
        new=compute_write_digest(new),
        lines=format_change_lines(old, new),
    )


def _build_target(request: Request) -> Target:
    return replace(request.target, uid=request.target_uid)


def parse_protected_change(request: Request) -> Deletion | NamespaceRelabel | None:
    """Return the change if environments can protect against it, or else None.

    These are the conditions of policies/webhooks/destructive_requests.py. Finalizers are left out,
    since `InForce` does not say whether the operator has discovered the object's API group.
    """
    if request.operation is Operation.DELETE or _causes_outage(request):
        deletion = parse_deletion(request)
        return deletion if isinstance(deletion, Deletion) else None
    if request.operation is Operation.UPDATE and request.kind == NAMESPACES:
        change = classify_request(request)
        return change if isinstance(change, NamespaceRelabel) else None
    return None


def _causes_outage(request: Request) -> bool:
    if request.kind in SCALABLE_KINDS:
        absent = 0 if request.subresource == "scale" else 1
        replicas = get_mapping(request.old_object, "spec").get("replicas", absent)
        return has_zero_replicas(request) and replicas > 0
    addresses = get_list(request.old_object, "status", "loadBalancer", "ingress")
    return is_load_balancer_removal(request) and bool(addresses)
