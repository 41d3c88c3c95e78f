"""One kept change, and how it is stored (docs/undo.md, The store).

Later versions must read this format.

An entry is a ConfigMap. Its annotation says who changed what, and its data has the body. A body
that not every reader of ConfigMaps may see is `sealed`: it lies in a Secret of the same name. So
the operator and people on call can list the history without the right to read Secrets.
"""

import base64
import zlib
from datetime import datetime
from sys import intern
from typing import Final, NamedTuple
from urllib.parse import quote

from countersign.api.names import GROUP, LABEL_HISTORY
from countersign.kube.document import Json, JsonObject, canonical, items, name_of, parse, text
from countersign.kube.times import rfc3339

FORMAT: Final = "1"
"""The value of LABEL_HISTORY. Readers pass over other values, and over members that they do not
know.
"""
HEAD: Final = f"{GROUP}/change"
"""The annotation of an entry. On a sealed body, a label with the entry's name."""
LABEL_NAMESPACE: Final = f"{GROUP}/namespace"
LABEL_SECOND: Final = f"{GROUP}/second"
LABEL_ASIDE: Final = f"{GROUP}/put-aside"
"""`undo --replace` sets it on an object, so that the history keeps what it replaces."""
BODY: Final = "body.json.gz"
REACH: Final = "reach"
"""The ConfigMap, and its member, with the time of the newest entry that made room: by pool, then by
agent.
"""

CONTROLLERS: Final = (
    "system:kube-controller-manager",
    "system:serviceaccount:kube-system:generic-garbage-collector",
    "system:serviceaccount:kube-system:namespace-controller",
)
CREATE, UPDATE, DELETE = "CREATE", "UPDATE", "DELETE"
MOST_BYTES: Final = 1024 * 1024 - len(BODY)  # the API server's limit
_MOST_UNPACKED: Final = 32 * 1024 * 1024
_GZIP: Final = 16 + zlib.MAX_WBITS


class Place(NamedTuple):  # dataclasses would take the plugin 20 ms to load
    """Where the API server serves an object."""

    group: str
    version: str
    resource: str
    namespace: str
    name: str

    @property
    def kind(self) -> str:
        """As kubectl takes it, such as `statefulsets.apps`."""
        return f"{self.resource}.{self.group}".rstrip(".")

    @property
    def called(self) -> str:
        return f"{self.namespace}/{self.name}".lstrip("/")

    @property
    def words(self) -> str:
        return f"{self.kind} {self.called}"

    @property
    def home(self) -> str:
        """The namespace that it is in, or that it is."""
        return self.name if self.kind == "namespaces" else self.namespace

    @property
    def collection(self) -> str:
        root = ("apis", self.group) if self.group else ("api",)
        within = ("namespaces", self.namespace) if self.namespace else ()
        return "".join(
            f"/{quote(step, safe='')}" for step in (*root, self.version, *within, self.resource)
        )

    @property
    def path(self) -> str:
        return f"{self.collection}/{quote(self.name, safe='')}"


class Entry(NamedTuple):
    """`agents`: the requester's identities. `based_on`: the resourceVersion before the change.

    `terminating`: the object was deleted while its namespace was being deleted.

    `owners`: UIDs. `size`: of the packed body. `lost`: why there is no body, or "".

    features/undo/history/bodies.py describes the body.
    """

    name: str
    at: datetime
    until: datetime
    operation: str
    place: Place
    uid: str = ""
    agents: tuple[str, ...] = ()
    username: str = ""
    based_on: str = ""
    namespace_uid: str = ""
    owners: tuple[str, ...] = ()
    size: int = 0
    sealed: bool = False
    lost: str = ""
    terminating: bool = False

    @property
    def by(self) -> str:
        """The agent, or somebody else's username; "" for the cluster's controllers."""
        return (
            self.agents[0] if self.agents else "" if self.username in CONTROLLERS else self.username
        )

    def head(self) -> Json:
        return {
            "at": rfc3339(self.at),
            "until": rfc3339(self.until),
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
        }

    def metadata(self) -> Json:
        labels = {
            LABEL_HISTORY: FORMAT,
            LABEL_NAMESPACE: self.place.home,
            LABEL_SECOND: str(int(self.at.timestamp())),
        }
        return {"name": self.name, "labels": labels, "annotations": {HEAD: canonical(self.head())}}


def parse_entry(document: JsonObject) -> Entry | None:
    """None for a ConfigMap that is no entry of this format.

    Entries share their texts, since the operator remembers all of them.
    """
    if text(document, "metadata", "labels", LABEL_HISTORY) != FORMAT:
        return None
    try:
        head = parse(text(document, "metadata", "annotations", HEAD))
        return Entry(
            name=name_of(document),
            at=datetime.fromisoformat(text(head, "at")),
            until=datetime.fromisoformat(text(head, "until")),
            operation=intern(text(head, "operation")),
            place=Place(*(intern(text(head, "object", member)) for member in Place._fields)),
            uid=intern(text(head, "object", "uid")),
            agents=tuple(map(intern, items(head, "agents"))),
            username=intern(text(head, "username")),
            based_on=text(head, "object", "resourceVersion"),
            namespace_uid=intern(text(head, "namespaceUid")),
            owners=tuple(items(head, "owners")),
            size=int(head["size"]),
            sealed=head["sealed"] is True,
            lost=text(head, "lost"),
            terminating=head.get("terminating") is True,
        )
    except (ValueError, KeyError, TypeError):
        return None


def pack(body: object) -> bytes:
    return zlib.compress(canonical(body).encode(), wbits=_GZIP)


def unpack(written: str) -> JsonObject | None:
    """The body in a ConfigMap or Secret; None if it is damaged."""
    try:
        body = parse(
            zlib.decompressobj(_GZIP).decompress(base64.b64decode(written), _MOST_UNPACKED)
        )
    except (ValueError, zlib.error):
        return None
    return body if isinstance(body, dict) else None
