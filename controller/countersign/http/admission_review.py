"""Decodes the API server's AdmissionReviews (admission.k8s.io/v1), and encodes the responses.

A review without a username is rejected, never read as an empty user. `groups` and `extra` may be
missing, because the API server leaves out empty ones.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus
from typing import Annotated, Any, Final

import msgspec

from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.response import AdmissionAnswer
from countersign.kube.decoder import decode_object, find_oddity
from countersign.kube.document import ALTERED, ExactNumber, Json, JsonObject, parse_json
from countersign.kube.errors import CountersignError
from countersign.kube.json_text import JsonText, check_utf8

MAX_REVIEW_BYTES: Final = 7 * 1024 * 1024
"""Two objects of 3 MB, the API server's limit for a request, and 1 MB for the rest of the review.

An escape counts as one character.
"""

MAX_NAME_LENGTH: Final = 4096
"""A longer name is cut. Kubernetes does not limit the names of roles and bindings."""

# The memory for the parsed objects of one review. If they need more, each gets half of it.
_MAX_PARSED_BYTES: Final = 48 * 2**20
# An object is left whole as long as its digest can be computed, since digests never change.
_MAX_DEPTH: Final = 480
# Repairing a review makes copies of its text, in which a character may take four bytes.
_COPIES_TO_REPAIR: Final = 6

# If all warnings together have more than 4096 runes, the API server cuts each to 256 (apiserver
# pkg/endpoints/filters/warning.go).
MAX_WARNING: Final = 256
MAX_WARNINGS: Final = 4096

TOO_MANY_PARTS: Final = "The objects in this review have too many parts. Make the Kubernetes object smaller, then retry."

API_VERSION: Final = "admission.k8s.io/v1"
KIND: Final = "AdmissionReview"


class InvalidReviewError(CountersignError):
    """The body is not a valid review; `status` is the HTTP status (4xx)."""

    def __init__(self, message: str, status: HTTPStatus = HTTPStatus.BAD_REQUEST) -> None:
        super().__init__(message)
        self.status = status


# Reviewers can only approve names of up to 512 characters. This limit is higher, but still keeps
# forged AdmissionReviews from filling the decision log.
_NonEmpty = Annotated[str, msgspec.Meta(min_length=1, max_length=4096)]
_Text = Annotated[str, msgspec.Meta(max_length=4096)]
_Uid = Annotated[str, msgspec.Meta(min_length=1, max_length=256)]


class _User(msgspec.Struct, frozen=True, gc=False):
    username: _NonEmpty
    uid: str | None = None
    groups: list[str] | None = None
    extra: dict[str, list[str] | None] | None = None


class _Resource(msgspec.Struct, frozen=True, gc=False):
    group: _Text
    version: _NonEmpty
    resource: _NonEmpty


class _Request(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """`resource` is the version that our webhook rules match.

    We ignore `requestResource` (matchPolicy Equivalent).
    """

    uid: _Uid
    resource: _Resource
    operation: Operation
    user_info: _User
    sub_resource: _Text | None = None
    name: str | None = None
    namespace: _Text | None = None
    object: dict[str, Any] | None = None
    old_object: dict[str, Any] | None = None
    dry_run: bool | None = None
    options: dict[str, Any] | None = None


class _Review(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    api_version: str
    kind: str
    request: _Request


class _Envelope(msgspec.Struct, frozen=True, rename="camel"):
    """The fields that identify a review.

    If the body is something else, the error message names them.
    """

    api_version: str = ""
    kind: str = ""


# Numbers keep their original text, so that they decode as in our other JSON documents.
_REVIEW: Final = msgspec.json.Decoder(_Review, float_hook=ExactNumber)
_ENVELOPE: Final = msgspec.json.Decoder(_Envelope)


def measure_unescaped_json_length(chunk: bytes) -> int:
    """The length, with each six-character escape of a single byte counted as one character.

    The API server writes `<`, `>` and `&` as six characters, so a review may be longer than the
    object.
    """
    return len(chunk) - 5 * chunk.count(b"\\u00")


def estimate_decoding_bytes(body: bytes) -> int:
    """The memory that `decode_admission_review` needs, besides one byte for each character."""
    text = JsonText.scan(body)
    parsed = min(text.estimate_parsed_bytes(), _MAX_PARSED_BYTES)
    if find_oddity(text, _MAX_PARSED_BYTES):
        return parsed + _COPIES_TO_REPAIR * len(body)
    if body.isascii():
        return parsed
    # One emoji makes each character of its string take four bytes.
    return parsed + 3 * measure_unescaped_json_length(body)


def decode_admission_review(body: bytes) -> Request:
    """Parse one AdmissionReview. Odd objects are read as kube/decoder.py describes.

    Raises InvalidReviewError with a message that names the field and the remedy.
    """
    if find_oddity(JsonText.scan(body), _MAX_PARSED_BYTES):
        return _decode_leniently(body)
    try:
        return _decode_strictly(body)
    except InvalidReviewError:
        with suppress(InvalidReviewError):  # msgspec rejects some numbers that Kubernetes stores.
            return _decode_leniently(body)
        raise


def _decode_leniently(body: bytes) -> Request:
    text = JsonText.scan(body)
    parts = {key: part for key in ("object", "oldObject") if (part := text.find("request", key))}
    envelope = text.replace(parts.values(), b"null")
    if envelope.estimate_parsed_bytes() > _MAX_PARSED_BYTES // 8:
        raise InvalidReviewError(TOO_MANY_PARTS, HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
    request = _decode_strictly(bytes(envelope))
    max_bytes = _MAX_PARSED_BYTES
    if text.estimate_parsed_bytes() > max_bytes:
        max_bytes //= 2
    try:
        objects = {key: decode_object(part, max_bytes, _MAX_DEPTH) for key, part in parts.items()}
    except ValueError as error:
        raise _build_parse_error(body, error) from error
    return replace(request, object=objects.get("object"), old_object=objects.get("oldObject"))


def _decode_strictly(body: bytes) -> Request:
    try:
        check_utf8(body)  # The decoder does not check the fields that it skips.
        review = _REVIEW.decode(body)
    except (ValueError, RecursionError) as error:
        raise _build_parse_error(body, error) from error
    if review.api_version != API_VERSION or review.kind != KIND:
        raise _build_version_error(review.api_version, review.kind)
    request = review.request
    user = request.user_info
    return Request(
        uid=request.uid,
        operation=request.operation,
        group=request.resource.group,
        version=request.resource.version,
        resource=request.resource.resource,
        subresource=request.sub_resource or "",
        namespace=request.namespace or "",
        name=(request.name or "")[:MAX_NAME_LENGTH],
        user=UserInfo(
            username=user.username,
            uid=user.uid or "",
            groups=frozenset(user.groups or ()),
            extra={key: tuple(values or ()) for key, values in (user.extra or {}).items()},
        ),
        object=request.object,
        old_object=request.old_object,
        dry_run=request.dry_run or False,
        options=request.options,
    )


def decode_review_header(start: bytes, *, is_busy: bool = False) -> Request | None:
    """Parse who asks for what from the start of a review that is too large, or return None.

    The API server writes the objects last. If the start identifies the first of them, the request's
    objects have only those fields, and are marked as altered. Otherwise it has no objects.
    """
    header, found, _ = start.partition(b',"object":')
    if not found:
        return None
    try:
        # The two braces close the request and the review, which were cut off before `object`.
        request = _decode_strictly(header + b"}}")
    except InvalidReviewError:
        return None
    is_deletion = request.operation is Operation.DELETE
    text = JsonText.scan(start)
    why = "the webhook was too busy to read it" if is_busy else "it was too large to read"
    metadata: Json = {ALTERED: why}
    for key in ("name", "uid", "resourceVersion", "deletionTimestamp", "ownerReferences"):
        if value := text.find("request", "oldObject" if is_deletion else "object", "metadata", key):
            with suppress(ValueError):
                metadata[key] = parse_json(bytes(value))
    if "uid" not in metadata:
        return request
    return replace(
        request,
        object=None if is_deletion else {"metadata": metadata},
        old_object=None if request.operation is Operation.CREATE else {"metadata": metadata},
    )


def _build_parse_error(body: bytes, error: Exception) -> InvalidReviewError:
    try:
        envelope = _ENVELOPE.decode(body)
    except ValueError, RecursionError:
        return InvalidReviewError(
            "The body is not a JSON object: this address only answers AdmissionReviews of a Kubernetes API server."
        )
    if envelope.api_version != API_VERSION or envelope.kind != KIND:
        return _build_version_error(envelope.api_version, envelope.kind)
    what = "it is nested too deeply" if isinstance(error, RecursionError) else str(error)
    return InvalidReviewError(
        f"This AdmissionReview cannot be answered: {what}. So the request is not allowed."
    )


def _build_version_error(api_version: str, kind: str) -> InvalidReviewError:
    got = "an object without apiVersion and kind"
    if api_version or kind:
        got = f"{api_version[:64]!a} {kind[:64]!a}"
    return InvalidReviewError(
        f"This address only answers {API_VERSION} {KIND}, and this is {got}: "
        f'set admissionReviewVersions to ["v1"] in the webhook configuration that names this address.'
    )


# --- encoding the response


class _Cause(msgspec.Struct, frozen=True, gc=False):
    reason: str
    message: str


class _Details(msgspec.Struct, frozen=True, gc=False):
    causes: list[_Cause]


class _Status(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    code: int
    reason: str
    message: str
    status: str
    details: _Details | None = None


class _Response(msgspec.Struct, frozen=True, gc=False, rename="camel", omit_defaults=True):
    uid: str
    allowed: bool
    status: _Status | None = None
    warnings: list[str] | None = None
    audit_annotations: dict[str, str] | None = None
    patch_type: str | None = None
    patch: bytes | None = None  # msgspec encodes these bytes as base64


class _ResponseReview(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    response: _Response
    api_version: str = API_VERSION
    kind: str = KIND


_ENCODER: Final = msgspec.json.Encoder()
_AUDIT_KEY: Final = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f]+")

# Some tools take these phrases in an error to mean "already deleted" or "already created". Names
# that people choose may contain them, and so may an error of the API server about another object.
_MISLEADING_PHRASES: Final = {
    "found": (re.compile(r"not\s+found", re.IGNORECASE), "missing"),
    "exists": (re.compile(r"already\s+exists", re.IGNORECASE), "is there"),
}

# The metav1.StatusReason for each HTTP status. kubectl and client libraries decide by this reason.
_REASONS: Final = {
    400: "BadRequest",
    403: "Forbidden",
    404: "NotFound",
    409: "Conflict",
    422: "Invalid",
    429: "TooManyRequests",
    500: "InternalError",
    503: "ServiceUnavailable",
    504: "Timeout",
}


def encode_admission_response(uid: str, answer: AdmissionAnswer) -> bytes:
    """Encode the AdmissionReview that answers the review `uid`.

    Raises ValueError for an audit annotation key that the API server would silently drop (apiserver
    pkg/admission/attributes.go).
    """
    for key in answer.audit:
        if not _AUDIT_KEY.fullmatch(key):
            raise ValueError(
                f"{key!a} cannot be the key of an audit annotation: 63 letters, digits, '.', '_' or '-' at most"
            )
    response = _Response(
        uid=uid,
        allowed=answer.allowed,
        status=None if answer.allowed else _build_failure_status(answer),
        warnings=_sanitize_warnings(answer.warnings) or None,
        audit_annotations=dict(answer.audit) or None,
    )
    return _ENCODER.encode(_ResponseReview(response))


def encode_patch_response(uid: str, patch: Sequence[JsonObject]) -> bytes:
    """The AdmissionReview that allows the review `uid` with a JSON patch, which may be empty."""
    response = _Response(
        uid=uid,
        allowed=True,
        patch_type="JSONPatch" if patch else None,
        patch=_ENCODER.encode(patch) if patch else None,
    )
    return _ENCODER.encode(_ResponseReview(response))


def _build_failure_status(answer: AdmissionAnswer) -> _Status:
    details = None
    # For the reason Invalid, kubectl shows the message only if there are no causes
    # (cmd/util/helpers.go).
    if answer.causes and answer.code != HTTPStatus.UNPROCESSABLE_ENTITY:
        details = _Details([_Cause(reason, message) for reason, message in answer.causes])
    return _Status(
        code=answer.code,
        reason=_REASONS.get(answer.code, "Forbidden"),
        message=_reword_misleading_phrases(answer.message),
        status="Failure",
        details=details,
    )


def _reword_misleading_phrases(text: str) -> str:
    # Search for each phrase's last word first, which is a hundred times faster than the regular
    # expressions.
    folded = text.casefold()
    for last_word, (phrase, replacement) in _MISLEADING_PHRASES.items():
        if last_word in folded:
            text = phrase.sub(replacement, text)
    return text


def _sanitize_warnings(warnings: Iterable[str]) -> list[str]:
    """Make each warning a single line, drop duplicates, and stay within the API server's limits."""
    lines: list[str] = []
    remaining = MAX_WARNINGS
    for warning in warnings:
        line = _reword_misleading_phrases(_CONTROL.sub(" ", warning).strip())
        if len(line) > MAX_WARNING:
            line = line[: MAX_WARNING - 1] + "…"
        if line and line not in lines and len(line) <= remaining:
            remaining -= len(line)
            lines.append(line)
    return lines
