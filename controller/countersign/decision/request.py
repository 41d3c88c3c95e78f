"""One request to the API server (admission.k8s.io/v1 AdmissionRequest)."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import GroupResource, Target
from countersign.kube.document import JsonObject, get_alteration, get_name, get_string, get_uid

# How the API server generates a name (k8s.io/apiserver pkg/storage/names/generate.go)
_MAX_PREFIX_LENGTH: Final = 58
_SUFFIX_LENGTH: Final = 5


class Operation(StrEnum):
    CREATE = "CREATE"
    UPDATE = "UPDATE"
    DELETE = "DELETE"
    CONNECT = "CONNECT"


@dataclass(frozen=True, slots=True)
class UserInfo:
    """The requester, as the API server authenticated it (invariant "the requester's identity")."""

    username: str
    uid: str = ""
    groups: frozenset[str] = frozenset()
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Request:
    uid: str
    operation: Operation
    group: str
    version: str
    resource: str
    subresource: str
    namespace: str
    name: str
    """Empty for a deletecollection. With generateName, it is empty only in mutating admission."""
    user: UserInfo
    object: JsonObject | None
    old_object: JsonObject | None
    dry_run: bool
    options: JsonObject | None = None
    """Such as the DeleteOptions. None if they are unknown."""
    is_revocation: bool = False
    """Whether it came through the webhook entry for rejections and removals of keys.

    That entry fails open, so the API server would also allow the request if we did not answer
    (policies/revocations.py).
    """
    is_access_check: bool = False
    """Whether it came through a webhook entry for `agentWrites` (webhook/write_access.py)."""

    @property
    def kind(self) -> GroupResource:
        return GroupResource(self.group, self.resource)

    @property
    def target_name(self) -> str:
        """The name of the object.

        If `request.name` is empty, as in a deletecollection, it is taken from the object's metadata
        (apiserver generic registry, DeleteCollection).
        """
        subject = self.old_object if self.old_object is not None else self.object
        return self.name or get_name(subject)

    @property
    def target(self) -> Target:
        """The object, without its UID. For a Namespace, the API server also sets `namespace`."""
        namespace = "" if self.kind == NAMESPACES else self.namespace
        return Target(self.group, self.version, self.resource, self.target_name, namespace)

    @property
    def has_generated_name(self) -> bool:
        """Whether the request creates an object whose name comes from `metadata.generateName`.

        The API server generates the name before it asks us, so only its shape shows that.
        """
        prefix = get_string(self.object, "metadata", "generateName")[:_MAX_PREFIX_LENGTH]
        if self.operation is not Operation.CREATE or not prefix:
            return False
        if not self.name:
            return True
        return self.name.startswith(prefix) and len(self.name) == len(prefix) + _SUFFIX_LENGTH

    @property
    def alterations(self) -> tuple[str, ...]:
        """Why its objects are not what the API server has sent. No digest of these may count."""
        return tuple(filter(None, map(get_alteration, (self.object, self.old_object))))

    @property
    def target_uid(self) -> str:
        return get_uid(self.old_object)
