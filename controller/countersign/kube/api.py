"""The Kubernetes API and the clock as Protocols, the API's errors, and its lists.

Real and fake implementations pass one contract suite.
"""

from collections.abc import AsyncGenerator, Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple, Protocol

from countersign.kube.document import JsonObject, mapping, text
from countersign.kube.errors import CountersignError, WireError

METADATA_ONLY: Final = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
"""`accept` for a list of which we only need the metadata."""


class ApiError(CountersignError):
    """The API server answered with an error, or not at all (`status` 0)."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class NotFoundError(ApiError):
    """404"""


class ConflictError(ApiError):
    """409: it exists already, or it has changed since it was read."""


class GoneError(ApiError):
    """410: the watch must start over with a list."""


class Clock(Protocol):
    def now(self) -> datetime:
        """UTC, aware."""

    def monotonic(self) -> float:
        """Seconds."""


class Part(NamedTuple):
    """A part of a list. All parts of one list have the same version."""

    objects: Sequence[JsonObject]
    version: str


class Api(Protocol):
    """The Kubernetes API in its own JSON. `path` begins with /api or /apis; `timeout` is seconds.

    Raises ApiError and its kin.
    """

    async def get(
        self,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
    ) -> JsonObject: ...

    def parts(
        self,
        path: str,
        *,
        accept: str = "application/json",
        timeout: float = 10,
        cached: bool = False,
    ) -> AsyncGenerator[Part, None]:
        """A whole collection in parts.

        Each part fits into the memory of a small pod, however large the objects are.

        `timeout` is for each part. `cached`: read from the API server's cache, which answers at
        once and is as fresh as a watch. Raises ApiError, and another CountersignError if the answer
        is no list.
        """

    async def create(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject: ...

    async def replace(self, path: str, body: JsonObject, *, timeout: float = 10) -> JsonObject: ...

    async def patch(
        self,
        path: str,
        body: Any,
        *,
        content_type: str = "application/merge-patch+json",
        timeout: float = 10,
    ) -> JsonObject: ...

    async def delete(self, path: str, *, uid: str = "", timeout: float = 10) -> None: ...

    def watch(
        self, path: str, *, resource_version: str, seconds: int, accept: str = "application/json"
    ) -> AsyncGenerator[JsonObject, None]:
        """Events ({"type", "object"}) with bookmarks, ended by the server after `seconds`.

        Raises GoneError when it must start over.
        """


def whole_list(page: JsonObject) -> Sequence[JsonObject]:
    """The items of a whole list.

    Raises WireError for any other answer, since an empty list would allow requests.
    """
    items, rest = part_of_list(page)
    if rest:
        raise WireError("the API server answered with a part of a list")
    return items


def part_of_list(page: JsonObject) -> tuple[Sequence[JsonObject], str]:
    """The items of one part of a list, and the token for the next part; "" after the last.

    Raises WireError.
    """
    if not text(page, "kind").endswith("List") or not text(page, "metadata", "resourceVersion"):
        raise WireError(
            f"the API server answered with no list ({text(page, 'kind') or 'no kind'}); is there a proxy in between?"
        )
    rest = mapping(page, "metadata").get("continue") or ""
    if not isinstance(rest, str):
        raise WireError("the API server answered with a part of a list that nothing can follow")
    items = page.get("items")
    if items is None:  # Go writes an empty list as null
        return (), rest
    if not isinstance(items, list) or not all(isinstance(item, Mapping) for item in items):
        raise WireError("the API server answered with a list without items")
    return items, rest
