"""Says what a write destroys, and in which environments the history must store a copy of it.

The manual describes this rule (docs/reference/change-history.md, No copy, no destruction).
"""

from collections.abc import Sequence
from typing import Final

from countersign.agent_rules.rule import build_cel_variables_for_request
from countersign.api.ephemeral import is_ephemeral_object
from countersign.api.protected_kinds import NAMESPACES, SECRETS
from countersign.api.types import ProtectedEnvironment
from countersign.decision.coverage import find_environments_of_place
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.entry import WHOLE_OBJECT, ObjectLocation
from countersign.features.undo.history.fields import (
    WEBHOOK_DIFF_BYTES,
    TooManyChangesError,
    compute_digest,
    diff_fields,
)
from countersign.kube.document import JsonObject, get_string
from countersign.policies.data_deletion import GAINS_OWNER_BY_AGENT

_REPLICAS: Final = ["spec", "replicas"]
_RESTARTED_AT: Final = [
    "spec",
    "template",
    "metadata",
    "annotations",
    "kubectl.kubernetes.io/restartedAt",
]
_HELM_RELEASE_TYPE: Final = "helm.sh/release.v1"
# 64 bits, so that an agent cannot find other paths with the same digest
_DIGEST_LENGTH: Final = 16


def locate_object(request: Request) -> ObjectLocation:
    namespace = "" if request.kind == NAMESPACES else request.namespace
    return ObjectLocation(
        request.group, request.version, request.resource, namespace, request.target_name
    )


def find_environments(place: ObjectLocation, snapshot: Snapshot) -> Sequence[ProtectedEnvironment]:
    """The environments whose settings say for how long changes to this object are recorded."""
    return find_environments_of_place(place.effective_namespace, snapshot)


def identify_destroyed_part(request: Request) -> str:
    """Identify what a write destroys, or return "" if it destroys nothing.

    For a deletion, the result is `WHOLE_OBJECT`. For an update, it is a digest of the paths of the
    values that it changes or removes. An update that cannot be compared may destroy anything.
    """
    if request.operation is Operation.DELETE:
        return WHOLE_OBJECT
    if request.operation is not Operation.UPDATE:
        return ""
    if request.alterations:
        return WHOLE_OBJECT
    versions = (request.old_object or {}, request.object or {})
    try:
        fields = diff_fields(*versions, omit_new_values=True, max_bytes=WEBHOOK_DIFF_BYTES)
    except TooManyChangesError, RecursionError:
        return WHOLE_OBJECT
    paths = sorted(_name_steps(field) for field in fields if _destroys_value(field))
    return compute_digest(paths)[:_DIGEST_LENGTH] if paths else ""


def _destroys_value(field: JsonObject) -> bool:
    """Whether the update overwrote or removed a value that only a copy could restore.

    Nobody needs a copy to scale back, or to switch something on or off again. Metadata and the
    annotation of `kubectl rollout restart` do not count either.
    """
    if "old" not in field or isinstance(field["old"], bool):
        return False
    return field["path"][0] != "metadata" and field["path"] not in (_REPLICAS, _RESTARTED_AT)


def _name_steps(field: JsonObject) -> list[str]:
    """Return the field's path without the indexes of list items, which differ between updates."""
    return [step if isinstance(step, str) else step["name"] for step in field["path"]]


def gains_owner(request: Request) -> bool:
    """Whether this update adds an owner, with which the garbage collector may delete the object.

    The history never sees that deletion, and it may come after any copy has expired.
    """
    return (
        request.operation is Operation.UPDATE
        and not request.subresource
        and bool(GAINS_OWNER_BY_AGENT.evaluate(build_cel_variables_for_request(request)))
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
    """Whether the request changes or deletes a Secret in which Helm stores a release.

    It checks the type, which nobody can change on a stored Secret, unlike its labels.
    """
    return request.kind == SECRETS and get_string(request.old_object, "type") == _HELM_RELEASE_TYPE
