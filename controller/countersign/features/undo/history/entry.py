"""A history entry, which records one change, and its storage format.

Later versions must be able to read this format
(docs/reference/change-history.md, Where entries are stored).

An entry is a ConfigMap. Its annotation says who changed what, and its data has the body. A body
that not every reader of ConfigMaps may see is `sealed`: it is stored in a Secret of the same name.
Countersign does not encrypt it. Since the header stays in the ConfigMap, the operator and people on
call can list the history without permission to read Secrets.
"""

import base64
import zlib
from datetime import datetime
from sys import intern
from typing import Final, NamedTuple
from urllib.parse import quote

from countersign.api.history import ENTRY_KEY, LABEL_NAMESPACE, LABEL_SECOND
from countersign.api.names import GROUP, LABEL_HISTORY
from countersign.features.undo.history.kind_names import BUILT_IN_KINDS
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_name,
    get_string,
    parse_json,
    render_canonical_json,
)
from countersign.kube.times import parse_time, render_time, render_time_microseconds
from countersign.presentation.printable import sanitize_line

FORMAT: Final = "1"
"""The format version, stored in the label LABEL_HISTORY.

Readers skip entries of other versions, and ignore fields that they do not know.
"""
ALWAYS: Final = "always"
"""Replaces FORMAT on the entries of `recordDeletions: Always`, which have the same format."""
HEADER_KEY: Final = ENTRY_KEY
LABEL_RUN: Final = f"{GROUP}/undo-run"
"""The label on history entries that `undo` wrote. Its value is the name of that undo run."""
LABEL_FINISHED: Final = f"{GROUP}/undo-finished"
"""Marks an entry that records no change, but lists the changes that an undo run has reverted."""
BODY_KEY: Final = "body.json.gz"
CLUSTER_COPY_KEY: Final = "copy.json.gz"
"""Replaces BODY_KEY if the entry `is_cluster_copy`."""
REACH: Final = "reach"
"""The name of a ConfigMap, and of its data key, that stores the time of the newest evicted entry.

The times are grouped by pool, and then by agent.
"""

_NOT_LOST: Final = "restoring it needs a newer version of kubectl countersign"
"""A stored entry that `is_cluster_copy` may have this as `lost`, although it has a body."""
NAME_TOO_LONG: Final = "its name is too long"
"""Stored as `lost` if the header has only the start of the object's name."""
UNKNOWN_USER: Final = ""
"""The `username` of a deletion that admission never sees, such as a webhook configuration's."""
OBJECTS_UNREADABLE, OBJECTS_TOO_MANY, OBJECTS_TOO_SLOW = "unreadable", "too-many", "too-slow"
"""The values of `HistoryEntry.objects_lost`."""

UNDO_FIELD_MANAGER: Final = "countersign-undo"
"""The field manager of `undo`, until it has returned the fields to their previous managers."""
CONTROLLERS: Final = (
    "system:kube-controller-manager",
    "system:serviceaccount:kube-system:generic-garbage-collector",
    "system:serviceaccount:kube-system:namespace-controller",
)
CREATE, UPDATE, DELETE = "CREATE", "UPDATE", "DELETE"
CONNECT: Final = "CONNECT"
"""An `exec`, `attach` or `port-forward`. Its entry has no body: arguments may hold passwords."""
WHOLE_OBJECT: Final = "object"
"""The value of `HistoryEntry.destroys` for a deletion."""
# the API server's size limit for a ConfigMap or Secret
MAX_BODY_BYTES: Final = 1024 * 1024 - len(BODY_KEY)
_MAX_UNPACKED_BYTES: Final = 32 * 1024 * 1024
_YEARS: Final = range(2000, 3000)
_GZIP: Final = 16 + zlib.MAX_WBITS


# not a dataclass: importing dataclasses would delay the kubectl plugin's start by 20 ms
class ObjectLocation(NamedTuple):
    """Where the API server serves an object."""

    group: str
    version: str
    resource: str
    namespace: str
    name: str

    @property
    def qualified_resource(self) -> str:
        """The resource and its API group as kubectl accepts them, such as `statefulsets.apps`."""
        return f"{self.resource}.{self.group}".rstrip(".")

    @property
    def namespaced_name(self) -> str:
        return f"{self.namespace}/{self.name}".lstrip("/")

    @property
    def key(self) -> str:
        """Identifies the object in any version of its API, as in `jobs.batch ops/migrate`."""
        return f"{self.qualified_resource} {self.namespaced_name}"

    @property
    def display_name(self) -> str:
        """A name such as `Job ops/migrate`. cli/read/object_names.py also knows custom kinds."""
        kind = BUILT_IN_KINDS.get((self.group, self.resource), self.qualified_resource)
        return sanitize_line(f"{kind} {self.namespaced_name}")

    @property
    def is_namespace(self) -> bool:
        return self.qualified_resource == "namespaces"

    @property
    def is_secret(self) -> bool:
        return self.qualified_resource == "secrets"

    @property
    def effective_namespace(self) -> str:
        """The object's namespace, or its own name if it is a Namespace."""
        return self.name if self.qualified_resource == "namespaces" else self.namespace

    @property
    def collection_path(self) -> str:
        root = ("apis", self.group) if self.group else ("api",)
        within = ("namespaces", self.namespace) if self.namespace else ()
        return "".join(
            f"/{quote(step, safe='')}" for step in (*root, self.version, *within, self.resource)
        )

    @property
    def api_path(self) -> str:
        return f"{self.collection_path}/{quote(self.name, safe='')}"


class HistoryEntry(NamedTuple):
    """The header of one recorded change. features/undo/history/bodies.py describes its body."""

    name: str
    """The name of the entry's ConfigMap."""
    at: datetime
    until: datetime
    """When the entry expires, unless a deletion record still includes it."""
    operation: str
    place: ObjectLocation
    uid: str = ""
    """The UID of the changed object."""
    agents: tuple[str, ...] = ()
    """The names of the requester's AgentIdentities."""
    username: str = ""
    based_on: str = ""
    """The object's resourceVersion before the change."""
    namespace_uid: str = ""
    owners: tuple[str, ...] = ()
    """The UIDs of the object's owners."""
    size: int = 0
    """The size of the compressed body in bytes."""
    sealed: bool = False
    """Whether the body is stored in a Secret. This does not mean that it is encrypted."""
    lost: str = ""
    """Why the body is missing, or "" if nothing was lost."""
    terminating: bool = False
    """Whether anyone but a built-in controller deleted the object in a terminating namespace."""
    destroys: str = ""
    """What an agent destroyed of an object that it did not create (shares.py), or ""."""
    has_gap: bool = False
    """Whether a later update of this object by the same agent was evicted."""
    subresource: str = ""
    """What a CONNECT opened, such as "exec", or "" if the header does not say."""
    always: bool = False
    """Whether the entry was written for `recordDeletions: Always`, or `is_beside_approval`.

    The same deletion may also have an *ordinary* entry, which is one without this flag.
    """
    is_beside_approval: bool = False
    """Whether this `always` entry was written for operator_scope.py, and so proves no setting."""
    is_approved: bool = False
    """Whether the object is the target of an approved deletion.

    Such a deletion has no record if the operator was down. The flag is False even for such a target
    if its header was written before approvals were marked.
    """
    is_cluster_copy: bool = False
    """Whether the object was copied as cluster-scoped, from `kube-system`, or with its CRD.

    Only `recordDeletions: Always` makes the first two. An entry of the third sort names the CRD's
    deleter, and has the CRD's UID among its `owners`.
    """
    object_count: int | None = None
    """How many objects a deleted CRD had. None without `objects_lost` means that nobody looked.

    If both fields are set, the listing broke off. The count is then one more than was copied, so
    that a plugin that reads only this count still reports a loss.
    """
    objects_lost: str = ""
    """Why some or all objects of a deleted CRD were not copied, or ""."""
    undo_run: str = ""
    """The name of the run of `undo` that wrote this entry (LABEL_RUN), or ""."""
    created: datetime | None = None
    """The creationTimestamp of a deleted object, or None if the header lacks that key."""
    header_size: int = 0
    """The stored header's size in bytes. It is 0 except in the operator (pruner.py)."""

    @property
    def author(self) -> str:
        return name_author(self.agents, self.username)

    @property
    def is_by_kubernetes(self) -> bool:
        """Whether a built-in controller made the change, or admission never saw who did."""
        return not self.author

    @property
    def is_original_request(self) -> bool:
        """Whether a user asked for the change, as opposed to Kubernetes or a run of `undo`."""
        return not self.is_by_kubernetes and not self.undo_run

    @property
    def proves_namespace_is_recorded(self) -> bool:
        """Whether the entry shows that its namespace had `recordDeletions: Always` at the time."""
        return self.always and not (self.is_beside_approval or self.is_cluster_copy)

    @property
    def body_key(self) -> str:
        return CLUSTER_COPY_KEY if self.is_cluster_copy else BODY_KEY

    def render_header_annotation(self) -> Json:
        return {
            "at": render_time_microseconds(self.at),
            "until": render_time_microseconds(self.until),
            "operation": self.operation,
            "object": {**self.place._asdict(), "uid": self.uid, "resourceVersion": self.based_on},
            "agents": list(self.agents),
            "username": self.username,
            "namespaceUid": self.namespace_uid,
            "owners": list(self.owners),
            "size": self.size,
            "sealed": self.sealed,
            "lost": self.lost,
            **({"terminating": True} if self.terminating else {}),
            **({"destroys": self.destroys} if self.destroys else {}),
            **({"created": render_time(self.created)} if self.created else {}),
            **({"gap": True} if self.has_gap else {}),
            **({"subresource": self.subresource} if self.subresource else {}),
            **({"besideApproval": True} if self.is_beside_approval else {}),
            **({"approved": True} if self.is_approved else {}),
            **({"clusterCopy": True} if self.is_cluster_copy else {}),
            **({"objects": self.object_count} if self.object_count is not None else {}),
            **({"objectsLost": self.objects_lost} if self.objects_lost else {}),
        }

    def metadata(self) -> Json:
        labels = {
            LABEL_HISTORY: ALWAYS if self.always else FORMAT,
            LABEL_NAMESPACE: self.place.effective_namespace,
            LABEL_SECOND: str(int(self.at.timestamp())),
        }
        return {
            "name": self.name,
            "labels": labels,
            "annotations": {HEADER_KEY: render_canonical_json(self.render_header_annotation())},
        }


def name_author(agents: tuple[str, ...], username: str) -> str:
    """The name of the agent that made a change, or the username of any other requester.

    It is "" for the built-in controllers.
    """
    if agents:
        return agents[0]
    return "" if username in CONTROLLERS else username


def parse_history_entry(config_map: JsonObject) -> HistoryEntry | None:
    """Parse a history entry. Return None for a ConfigMap that is not an entry of this format.

    Strings are interned, since the operator holds all entries in memory.
    """
    label = get_string(config_map, "metadata", "labels", LABEL_HISTORY)
    if label not in (FORMAT, ALWAYS):
        return None
    try:
        head = parse_json(get_string(config_map, "metadata", "annotations", HEADER_KEY))
        lost = get_string(head, "lost")
        return HistoryEntry(
            name=get_name(config_map),
            at=_parse_time(get_string(head, "at")),
            until=_parse_time(get_string(head, "until")),
            operation=intern(get_string(head, "operation")),
            place=ObjectLocation(
                *(intern(get_string(head, "object", member)) for member in ObjectLocation._fields)
            ),
            uid=intern(get_string(head, "object", "uid")),
            agents=tuple(map(intern, get_list(head, "agents"))),
            username=intern(get_string(head, "username")),
            based_on=get_string(head, "object", "resourceVersion"),
            namespace_uid=intern(get_string(head, "namespaceUid")),
            owners=tuple(get_list(head, "owners")),
            size=int(head["size"]),
            sealed=head["sealed"] is True,
            lost="" if lost == _NOT_LOST else lost,
            terminating=head.get("terminating") is True,
            destroys=intern(get_string(head, "destroys")),
            has_gap=head.get("gap") is True,
            subresource=intern(get_string(head, "subresource")),
            always=label == ALWAYS,
            is_beside_approval=head.get("besideApproval") is True,
            is_approved=head.get("approved") is True,
            is_cluster_copy=head.get("clusterCopy") is True,
            object_count=int(head["objects"]) if "objects" in head else None,
            objects_lost=intern(get_string(head, "objectsLost")),
            undo_run=intern(get_string(config_map, "metadata", "labels", LABEL_RUN)),
            created=parse_time(head["created"]) if "created" in head else None,
        )
    except ValueError, KeyError, TypeError:
        return None


def _parse_time(text: str) -> datetime:
    """Parse a time. Raises ValueError if it could not be compared with others, or added to."""
    time = datetime.fromisoformat(text)
    if time.tzinfo is None or time.year not in _YEARS:
        raise ValueError(text)
    return time


def compress_body(body: object) -> bytes:
    return zlib.compress(render_canonical_json(body).encode(), wbits=_GZIP)


def get_encoded_body(stored: JsonObject, member: str) -> str:
    """Return the body in a ConfigMap's `binaryData` or a Secret's `data`, or "" if it has none."""
    return get_string(stored, member, BODY_KEY) or get_string(stored, member, CLUSTER_COPY_KEY)


def decompress_body(encoded: str) -> JsonObject | None:
    """Decode the body stored in a ConfigMap or Secret. Return None if it is corrupt."""
    try:
        body = parse_json(
            zlib.decompressobj(_GZIP).decompress(base64.b64decode(encoded), _MAX_UNPACKED_BYTES)
        )
    except ValueError, zlib.error:
        return None
    return body if isinstance(body, dict) else None
