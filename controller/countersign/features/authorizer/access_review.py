"""Decodes the API server's SubjectAccessReviews (v1), and encodes the authorizer's responses.

As in http/admission_review.py, identity fields have no defaults. A review that we cannot parse is
an error, not a denial. The API server then applies its `failurePolicy` (Deny), but only to requests
that our match conditions select.
"""

from typing import Annotated, Final

import msgspec

from countersign.decision.request import UserInfo
from countersign.features.authorizer.rule import DenyOpinion, NoOpinion, Opinion, ResourceAttributes
from countersign.http.admission_review import InvalidReviewError
from countersign.kube.json_text import check_utf8

API_VERSION: Final = "authorization.k8s.io/v1"
KIND: Final = "SubjectAccessReview"


class _AccessReviewSpec(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    user: Annotated[str, msgspec.Meta(min_length=1)]
    groups: list[str] | None = None
    uid: str | None = None
    extra: dict[str, list[str] | None] | None = None
    resource_attributes: ResourceAttributes | None = None
    non_resource_attributes: ResourceAttributes | None = None
    """A non-resource request. We read only its verb, because the authorizer denies none of them."""


class _AccessReview(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    api_version: str
    kind: str
    spec: _AccessReviewSpec


_REVIEW: Final = msgspec.json.Decoder(_AccessReview)


def decode_subject_access_review(body: bytes) -> tuple[UserInfo, ResourceAttributes]:
    """Returns the requester and the requested access.

    Raises InvalidReviewError with a message that names the invalid field.
    """
    try:
        check_utf8(body)
        review = _REVIEW.decode(body)
    except (ValueError, RecursionError) as error:
        what = "it is nested too deeply" if isinstance(error, RecursionError) else str(error)
        raise InvalidReviewError(
            f"This {API_VERSION} {KIND} cannot be answered: {what}. So the access is not allowed."
        ) from error
    if review.api_version != API_VERSION or review.kind != KIND:
        got = f"{review.api_version[:64]!a} {review.kind[:64]!a}"
        raise InvalidReviewError(
            f"This address only answers {API_VERSION} {KIND}, and this is {got}: set subjectAccessReviewVersion to v1."
        )
    spec = review.spec
    user = UserInfo(
        username=spec.user,
        uid=spec.uid or "",
        groups=frozenset(spec.groups or ()),
        extra={key: tuple(values or ()) for key, values in (spec.extra or {}).items()},
    )
    match spec.resource_attributes, spec.non_resource_attributes:
        case (ResourceAttributes() as access, None) | (None, ResourceAttributes() as access):
            return user, access
        case _:
            raise InvalidReviewError(
                f"This {KIND} cannot be answered: it must have either spec.resourceAttributes or spec.nonResourceAttributes."
            )


class _AccessReviewStatus(
    msgspec.Struct, frozen=True, gc=False, rename="camel", omit_defaults=True
):
    # Always set, because the SubjectAccessReview API requires `allowed`
    allowed: bool | None = None
    denied: bool = False
    reason: str = ""


class _AccessReviewResponse(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    status: _AccessReviewStatus
    api_version: str = API_VERSION
    kind: str = KIND


_ENCODER: Final = msgspec.json.Encoder()
_NO_OPINION: Final = _ENCODER.encode(_AccessReviewResponse(_AccessReviewStatus(allowed=False)))


def encode_subject_access_review_response(authorizer_decision: Opinion) -> bytes:
    """Encodes the response for an opinion. It can deny or give no opinion, but never allow."""
    match authorizer_decision:
        case DenyOpinion(sentence=sentence):
            return _ENCODER.encode(
                _AccessReviewResponse(
                    _AccessReviewStatus(allowed=False, denied=True, reason=sentence)
                )
            )
        case NoOpinion():
            return _NO_OPINION
