"""What kind of guarded change a request is, if any (docs/rules.md, What is guarded)."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, TypeAlias

from countersign.api.digests import digest_deleted, digest_written
from countersign.api.names import GROUP
from countersign.api.protected_kinds import (
    AUTOSCALERS,
    KINDS,
    NAMESPACES,
    SCALED,
    SERVICES,
    SETTINGS,
    STATEFUL_SETS,
)
from countersign.api.types import Change, GroupResource, Target
from countersign.decision.request import Operation, Request
from countersign.kube.document import JsonObject, items, mapping, strings, text
from countersign.signatures.statement import change_lines

APPROVALS: Final = GroupResource(GROUP, "approvals")
PODS: Final = GroupResource("", "pods")


@dataclass(frozen=True, slots=True)
class NotGuarded:
    """No rule covers this request."""


@dataclass(frozen=True, slots=True)
class Misunderstood:
    """A request that Countersign cannot interpret. It is refused; `why` says what is missing."""

    why: str


@dataclass(frozen=True, slots=True)
class Deletion:
    """`labels`: those of the old object.

    `held_in`: the namespace whose environments hold the deletion. For a volume, this is the
    namespace of its claim.
    """

    target: Target
    change: Change
    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    held_in: str
    stop: Change | None = None
    """Set if the request only scales to zero.

    The same environments hold it, but people sign for less (decision/scale_to_zero.py).
    """

    @property
    def kind(self) -> GroupResource:
        return self.target.kind


@dataclass(frozen=True, slots=True)
class Relabelling:
    """An update of a namespace that changes its labels."""

    target: Target
    change: Change
    before: Mapping[str, str]
    after: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Setting:
    """A write to an identity, a reviewer or an environment.

    `generated`: the API server made up its name (generateName).
    """

    target: Target
    change: Change
    operation: Operation
    generated: bool = False

    @property
    def kind(self) -> GroupResource:
        return self.target.kind


@dataclass(frozen=True, slots=True)
class Shrinking:
    """A change after which a StatefulSet may lose claims: fewer replicas, an autoscaler, or a `new`
    set that adopts existing claims.

    `owned`: set if the update also gives an autoscaler a new owner. The update then needs the same
    signatures as deleting the autoscaler.
    `stops`: whether no replica is left.
    """

    target: Target
    stateful_set: Target
    new: JsonObject | None = None
    owned: Deletion | None = None
    stops: bool = False


@dataclass(frozen=True, slots=True)
class Stopping:
    """A request for the subresource `scale` that removes the last replica.

    It does not contain the object, which `deletion_of` needs.
    """

    target: Target


@dataclass(frozen=True, slots=True)
class Entering:
    """`kubectl exec` or `attach`."""

    pod: Target


@dataclass(frozen=True, slots=True)
class Access:
    """What a rule of the table lets people sign for, such as the use of a ServiceAccount.

    The target's resource ends in the deed, such as `/exec` (agent_rules/acts.py).
    """

    target: Target
    change: Change


@dataclass(frozen=True, slots=True)
class Countersigning:
    """The creation of an Approval."""


Classified: TypeAlias = (
    NotGuarded
    | Misunderstood
    | Deletion
    | Relabelling
    | Setting
    | Shrinking
    | Stopping
    | Entering
    | Countersigning
)
GuardedChange: TypeAlias = Deletion | Relabelling | Setting | Access


def classify(request: Request) -> Classified:
    """The class of a request; `Misunderstood` if no case fits.

    All kinds of objects have the same class for deletions: decision/coverage.py counts the losses.

    The API server sends us only those other updates that stop an object, or after which a
    controller deletes it (policies/webhooks/). Such an update needs the same signatures as the
    deletion.
    """
    if request.kind == PODS and request.subresource in ("attach", "exec"):
        return Entering(_target(request))
    if _may_shrink(request):
        return _shrinking(request)
    if request.kind in SCALED and request.subresource == "scale":
        return Stopping(_target(request))
    # An update of the status can change the metadata of Kubernetes' own kinds too.
    gives_an_owner = (
        request.subresource == "status" and request.group != GROUP and _is_newly_owned(request)
    )
    if (
        request.subresource
        and (request.kind, request.subresource) != (NAMESPACES, "finalize")
        and not gives_an_owner
    ):
        return Misunderstood(
            f"Countersign has no rule for {request.kind}/{request.subresource}, so it should not have received this request. Ask your platform team to check its webhook configuration."
        )
    match request.operation:
        case Operation.DELETE if request.group != GROUP:
            return deletion_of(request)
        case Operation.UPDATE if (
            request.kind == NAMESPACES and not request.subresource and not _is_newly_owned(request)
        ):
            return _relabelling(request)
        case Operation.UPDATE if request.group != GROUP:
            return deletion_of(request)
        case Operation.CREATE | Operation.UPDATE | Operation.DELETE if request.kind in SETTINGS:
            return _setting(request)
        case Operation.CREATE if request.kind == APPROVALS:
            return Countersigning()
        case Operation.CREATE | Operation.UPDATE | Operation.DELETE | Operation.CONNECT:
            return Misunderstood(
                f"Countersign has no rule for {request.operation} of {request.kind}, so it should not have received this request. Ask your platform team to check its webhook configuration."
            )


def deletion_of(request: Request) -> Deletion | Misunderstood:
    old = request.old_object
    if old is None or not request.target_name or not request.target_uid:
        return Misunderstood(
            "The deletion names no object with a UID, so nobody can approve it. Report this to your platform team."
        )
    target = _target(request)
    row = KINDS.get(request.kind)
    return Deletion(
        target=target,
        change=Change(old=digest_deleted(old)),
        labels=strings(old, "metadata", "labels"),
        annotations=strings(old, "metadata", "annotations"),
        held_in=text(old, *row.namespace_in) if row and row.namespace_in else target.namespace,
    )


def _relabelling(request: Request) -> Relabelling | NotGuarded | Misunderstood:
    old, new = request.old_object, request.object
    if old is None or new is None or not request.target_uid:
        return Misunderstood(
            "The update of a namespace does not contain both the old and the new object. Report this to your platform team."
        )
    before, after = strings(old, "metadata", "labels"), strings(new, "metadata", "labels")
    if before == after:
        return NotGuarded()
    return Relabelling(_target(request), _update(old, new, generation=False), before, after)


def _is_newly_owned(request: Request) -> bool:
    """Whether the garbage collector may now delete the object together with an owner."""
    before, after = (
        {text(owner, "uid") for owner in items(tree, "metadata", "ownerReferences")}
        for tree in (request.old_object, request.object)
    )
    return not after <= before


def stops(request: Request) -> bool:
    """Whether the request scales to zero and nothing more."""
    return leaves_no_replica(request) and not _is_newly_owned(request)


def leaves_no_replica(request: Request) -> bool:
    """For the subresource `scale`, a missing number means zero."""
    replicas = mapping(request.object, "spec").get(
        "replicas", 0 if request.subresource == "scale" else 1
    )
    return request.kind in SCALED and request.operation is Operation.UPDATE and replicas == 0


def gives_up_address(request: Request) -> bool:
    """Whether a Service gets another type than LoadBalancer."""
    before, after = (text(tree, "spec", "type") for tree in (request.old_object, request.object))
    return (
        request.kind == SERVICES
        and request.operation is Operation.UPDATE
        and before == "LoadBalancer" != after
    )


def _may_shrink(request: Request) -> bool:
    if request.kind == STATEFUL_SETS:
        return request.operation is Operation.CREATE or request.subresource == "scale"
    return request.kind in AUTOSCALERS and request.operation is not Operation.DELETE


def _shrinking(request: Request) -> Shrinking | Misunderstood:
    if request.kind == STATEFUL_SETS:
        new = request.object if request.operation is Operation.CREATE else None
        return Shrinking(_target(request), _target(request), new, stops=stops(request))
    name = text(request.object, "spec", "scaleTargetRef", "name")
    stateful_set = Target(
        STATEFUL_SETS.group, "v1", STATEFUL_SETS.resource, name, request.namespace
    )
    owned = (
        deletion_of(request)
        if request.operation is Operation.UPDATE and _is_newly_owned(request)
        else None
    )
    return (
        owned
        if isinstance(owned, Misunderstood)
        else Shrinking(_target(request), stateful_set, owned=owned)
    )


def _setting(request: Request) -> Setting | Misunderstood:
    old, new = request.old_object, request.object
    match request.operation:
        case Operation.CREATE if new is not None:
            if not request.target_name:
                return Misunderstood(
                    f"Creating {request.kind} requires approval, and reviewers cannot approve a generated name. Set metadata.name, and retry."
                )
            change = Change(new=digest_written(new), lines=change_lines({}, new))
        case Operation.UPDATE if old is not None and new is not None:
            change = _update(old, new, generation=True)
        case Operation.DELETE if old is not None:
            change = Change(old=digest_deleted(old, generation=True), lines=change_lines(old, {}))
        case _:
            return Misunderstood(
                f"The {request.operation} of {request.kind} does not contain the objects that it changes. Report this to your platform team."
            )
    generated = (
        request.operation is Operation.CREATE
        and not request.name
        and bool(text(new, "metadata", "generateName"))
    )
    return Setting(_target(request), change, request.operation, generated)


def _update(old: JsonObject, new: JsonObject, *, generation: bool) -> Change:
    return Change(
        old=digest_written(old, generation=generation),
        new=digest_written(new),
        lines=change_lines(old, new),
    )


def _target(request: Request) -> Target:
    return Target(
        group=request.group,
        version=request.version,
        resource=request.resource,
        name=request.target_name,
        # For a Namespace, the API server puts the object's own name here (requestinfo.go).
        namespace="" if request.kind == NAMESPACES else request.namespace,
        uid=text(mapping(request.old_object, "metadata"), "uid"),
    )
