"""Why a request has failed: the API server's Status, or what kept it from answering."""

from collections.abc import Sequence
from http import HTTPStatus
from typing import Final, NamedTuple

from countersign.kube.document import get_list, get_mapping, get_string, parse_json

# The API server has not answered, so these reasons are ours. Their code is 0.
NOT_CONFIGURED: Final = "NotConfigured"
LOGIN_FAILED: Final = "LoginFailed"
UNREACHABLE: Final = "Unreachable"
UNKNOWN_KIND: Final = "UnknownKind"

CODES: Final = {
    "BadRequest": 400,
    "Unauthorized": 401,
    "Forbidden": 403,
    "NotFound": 404,
    "MethodNotAllowed": 405,
    "Conflict": 409,
    "AlreadyExists": 409,
    "Expired": 410,
    "RequestEntityTooLarge": 413,
    "Invalid": 422,
    "TooManyRequests": 429,
    "InternalError": 500,
    "ServerTimeout": 500,
    "ServiceUnavailable": 503,
    "Timeout": 504,
}
"""The HTTP status code of each reason (apimachinery, StatusReason)."""
_MAX_QUOTED: Final = 300  # characters of an answer that is no Status, such as a proxy's error page


class StatusCause(NamedTuple):
    field: str
    """Such as `spec.selector`. An admission policy names none."""
    message: str


class Status(NamedTuple):
    code: int = 0
    reason: str = ""
    message: str = ""
    causes: Sequence[StatusCause] = ()
    retry_after: int = 0
    """The seconds after which the API server wants the request to be sent again."""

    @property
    def is_rbac_denial(self) -> bool:
        """Whether RBAC has denied the request, rather than an admission policy or webhook."""
        return self.code == HTTPStatus.FORBIDDEN and '" cannot ' in self.message

    @property
    def invalid_fields(self) -> list[str]:
        if self.code != HTTPStatus.UNPROCESSABLE_ENTITY:
            return []
        return [cause.field for cause in self.causes if cause.field]

    def describe(self) -> str:
        """The error as kubectl would print it."""
        if not self.code or self.reason == "Invalid":
            return self.message
        if not self.reason:
            return f"Error from server: {self.message}"
        return f"Error from server ({self.reason}): {self.message}"


def parse_status(code: int, body: bytes, retry_after: str = "") -> Status:
    """The Status of an HTTP response that is no success. `retry_after` is that header."""
    seconds = int(retry_after) if retry_after.isdecimal() else 0
    try:
        document = get_mapping(parse_json(body))
    except ValueError:
        document = {}
    if get_string(document, "kind") != "Status":
        return _describe_plain_response(code, body)._replace(retry_after=seconds)
    causes = [
        StatusCause(get_string(cause, "field"), get_string(cause, "message"))
        for cause in get_list(document, "details", "causes")
    ]
    reason = get_string(document, "reason")
    return Status(code, reason, get_string(document, "message"), causes, seconds)


def _describe_plain_response(code: int, body: bytes) -> Status:
    """Load balancers and authenticating proxies answer in their own ways."""
    if code == HTTPStatus.NOT_FOUND:
        return Status(code, "NotFound", "the server could not find the requested resource")
    reason = next((name for name, known in CODES.items() if known == code), "")
    if not reason and code >= HTTPStatus.INTERNAL_SERVER_ERROR:
        reason = "InternalError"
    text = " ".join(body.decode(errors="replace").split())[:_MAX_QUOTED]
    return Status(code, reason, text or f"the server answered with status {code}")
