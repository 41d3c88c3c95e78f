"""Protocols for the Kubernetes API and the clock, the API's errors, and parsers for its lists.

kube/client.py and kube/clock.py implement the protocols.
"""

import re
from collections.abc import AsyncGenerator, Mapping, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple, Protocol

from countersign.kube.document import JsonObject, get_mapping, get_string
from countersign.kube.errors import CountersignError, MalformedObjectError

METADATA_ONLY: Final = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
"""The Accept header for a list of which we only need the metadata."""

ALREADY_EXISTS: Final = "AlreadyExists"
"""The API server's reason if the name of a new object is taken."""

_TRANSIENT_STATUSES: Final = frozenset({0, 408, 429, *range(500, 600)})
_POLICY_DENIAL: Final = re.compile(
    r"""\S+ ("[^"]*" )?is forbidden: ValidatingAdmissionPolicy '(?P<policy>[^']+)'"""
)
"""The API server's own words, which precede the policy's message."""


class ApiError(CountersignError):
    """The API server answered with an error.

    `status` is the HTTP status, or 0 if there was no usable answer. `reason` is the `reason` of the
    server's Status, such as "AlreadyExists", or "" if it gave none. Use these two where they tell
    errors apart, since an admission policy or webhook can put any words into the message.
    """

    def __init__(self, status: int, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.reason = reason

    @property
    def is_transient(self) -> bool:
        """Whether the API server was busy or out of reach. A write may then have been stored."""
        return self.status in _TRANSIENT_STATUSES

    @property
    def denying_policy(self) -> str:
        """The name of the ValidatingAdmissionPolicy that has denied the request, or ""."""
        denial = _POLICY_DENIAL.match(str(self))
        return denial["policy"] if denial else ""

    @property
    def is_denial(self) -> bool:
        """Whether RBAC, an admission policy or a webhook has denied the request."""
        return self.status in (400, 403, 422)


class NotFoundError(ApiError):
    """HTTP 404: the object does not exist."""


class ConflictError(ApiError):
    """HTTP 409: the object already exists, or has changed since it was read."""


class GoneError(ApiError):
    """HTTP 410: the resourceVersion is too old, so the watch must start over with a new list."""


class Clock(Protocol):
    def now(self) -> datetime:
        """The current time in UTC, timezone-aware."""

    def monotonic(self) -> float:
        """Monotonic time in seconds."""


class ListPage(NamedTuple):
    """One page of a list. All pages of one list have the same resourceVersion."""

    objects: Sequence[JsonObject]
    version: str
    has_more: bool = False


class Api(Protocol):
    """The Kubernetes API, with objects as plain JSON.

    `path` begins with /api or /apis, and `timeout` is in seconds. Each process has its own default
    for writes (config/client.py). Methods raise ApiError or its subclasses.
    """

    async def get(
        self,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
    ) -> JsonObject: ...

    def list_pages(
        self,
        path: str,
        *,
        selectors: Mapping[str, str] | None = None,
        accept: str = "application/json",
        timeout: float = 10,
        cached: bool = False,
        first_limit: int | None = None,
    ) -> AsyncGenerator[ListPage]:
        """List a collection page by page.

        `selectors` are the query parameters `labelSelector` and `fieldSelector`.

        To save memory, the size of a page in bytes is limited, unless it has only one object.
        `first_limit` lowers the number of objects in the first page.

        `timeout` applies to each page. With `cached`, read from the API server's watch cache, which
        answers at once but may lag behind, as a watch does. Raises ApiError, or another
        CountersignError if the response is not a list.
        """

    async def create(
        self, path: str, body: JsonObject, *, timeout: float | None = None
    ) -> JsonObject: ...

    async def replace(
        self, path: str, body: JsonObject, *, timeout: float | None = None
    ) -> JsonObject: ...

    async def patch(
        self,
        path: str,
        body: Any,
        *,
        content_type: str = "application/merge-patch+json",
        timeout: float | None = None,
    ) -> JsonObject: ...

    async def delete(
        self, path: str, *, uid: str = "", version: str = "", timeout: float | None = None
    ) -> None:
        """Deletes the object at `path`.

        Raises ConflictError if the object has another `uid`, or another resourceVersion.
        """

    def watch(
        self, path: str, *, resource_version: str, seconds: int, accept: str = "application/json"
    ) -> AsyncGenerator[JsonObject]:
        """Yield watch events until the server ends the watch after `seconds`.

        An event has the keys "type" and "object", and may be a bookmark. Raises GoneError
        when the watch must start over.
        """


def parse_complete_list(page: JsonObject) -> Sequence[JsonObject]:
    """The items of a complete list response.

    Raises MalformedObjectError for any other response, since mistaking it for an empty list could
    allow requests.
    """
    items, continue_token = parse_list_page(page)
    if continue_token:
        raise MalformedObjectError("the API server answered with a part of a list")
    return items


def parse_list_page(page: JsonObject) -> tuple[Sequence[JsonObject], str]:
    """The items of one page of a list, and the continue token, which is "" on the last page.

    Raises MalformedObjectError.
    """
    kind = get_string(page, "kind")
    if not kind.endswith("List") or not get_string(page, "metadata", "resourceVersion"):
        raise MalformedObjectError(
            f"the API server answered with no list ({kind or 'no kind'}); is there a proxy in between?"
        )
    continue_token = get_mapping(page, "metadata").get("continue") or ""
    if not isinstance(continue_token, str):
        raise MalformedObjectError(
            "the API server answered with a part of a list that nothing can follow"
        )
    items = page.get("items")
    if items is None:  # Go writes an empty list as null
        return (), continue_token
    if not isinstance(items, list) or not all(isinstance(item, Mapping) for item in items):
        raise MalformedObjectError("the API server answered with a list without items")
    return items, continue_token
