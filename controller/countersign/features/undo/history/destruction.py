"""Says what a write destroys, and in which environments the history must store a copy of it.

The manual describes this rule (docs/reference/change-history.md, No copy, no destruction).
"""

from collections.abc import Sequence
from typing import Final

from countersign.agent_rules.rule import build_cel_variables_for_request
from countersign.api.protected_kinds import NAMESPACES, SECRETS
from countersign.api.types import GroupResource, ProtectedEnvironment
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.entry import WHOLE_OBJECT, ObjectLocation
from countersign.features.undo.history.fields import VALUE_MAPS, compute_digest
from countersign.features.undo.history.kinds import is_ephemeral_object
from countersign.kube.document import get_mapping, get_string
from countersign.policies.data_deletion import GAINS_OWNER

_KINDS_WITH_VALUES: Final = (SECRETS, GroupResource("", "configmaps"))
_HELM_RELEASE_TYPE: Final = "helm.sh/release.v1"
# 64 bits, so that an agent cannot find other keys with the same digest
_DIGEST_LENGTH: Final = 16


def locate_object(request: Request) -> ObjectLocation:
    namespace = "" if request.kind == NAMESPACES else request.namespace
    return ObjectLocation(
        request.group, request.version, request.resource, namespace, request.target_name
    )


def find_environments(place: ObjectLocation, snapshot: Snapshot) -> Sequence[ProtectedEnvironment]:
    """The environments whose settings say for how long changes to this object are recorded."""
    if namespace := snapshot.namespaces.get(place.effective_namespace):
        return snapshot.covering.find_for_namespace(place.effective_namespace, namespace.labels)
    return (snapshot.default_environment,) if snapshot.default_environment else ()


def identify_destroyed_part(request: Request) -> str:
    """Identify what a write destroys, or return "" if it destroys nothing.

    For a deletion, the result is `WHOLE_OBJECT`. For an update of a Secret or ConfigMap, it is a
    digest of the keys whose values the update changes or removes.
    """
    if request.operation is Operation.DELETE:
        return WHOLE_OBJECT
    if request.operation is not Operation.UPDATE or request.kind not in _KINDS_WITH_VALUES:
        return ""
    keys = sorted(
        f"{member}.{key}"
        for member in VALUE_MAPS
        for key, value in get_mapping(request.old_object, member).items()
        if get_mapping(request.object, member).get(key) != value
    )
    return compute_digest(keys)[:_DIGEST_LENGTH] if keys else ""


def gains_owner(request: Request) -> bool:
    """Whether this update adds an owner, with which the garbage collector may delete the object.

    The history never sees that deletion, and it may come after any copy has expired.
    """
    return (
        request.operation is Operation.UPDATE
        and not request.subresource
        and bool(GAINS_OWNER.evaluate(build_cel_variables_for_request(request)))
    )


def becomes_ephemeral(request: Request) -> bool:
    """Whether this update makes the object look like one that a controller recreates.

    The history would then not record its deletion.
    """
    place = locate_object(request)
    return (
        request.operation is Operation.UPDATE
        and is_ephemeral_object(place, request.object or {})
        and not is_ephemeral_object(place, request.old_object or {})
    )


def is_helm_release_record(request: Request) -> bool:
    """Nobody can change the type of a stored Secret, unlike its name and labels."""
    return request.kind == SECRETS and get_string(request.old_object, "type") == _HELM_RELEASE_TYPE
