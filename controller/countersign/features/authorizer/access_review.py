"""SubjectAccessReview v1 ⇄ domain: what the API server asks an authorizer.

As in http/admission_review.py, identity fields have no defaults. A review that we cannot read is an
error, not a denial. The API server then does what its `failurePolicy` says (Deny), but only for
requests that our match conditions select.
"""

from typing import Annotated, Final

import msgspec

from countersign.decision.request import UserInfo
from countersign.features.authorizer.rule import Access, Deny, NoOpinion, Opinion
from countersign.http.admission_review import ReviewRefused, check_text

API_VERSION: Final = "authorization.k8s.io/v1"
KIND: Final = "SubjectAccessReview"


class _Spec(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    user: Annotated[str, msgspec.Meta(min_length=1)]
    groups: list[str] | None = None
    uid: str | None = None
    extra: dict[str, list[str] | None] | None = None
    resource_attributes: Access | None = None
    non_resource_attributes: Access | None = None
    """A path, of which we read only the verb: the rule denies none."""


class _Review(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    api_version: str
    kind: str
    spec: _Spec


_REVIEW: Final = msgspec.json.Decoder(_Review)


def decode(body: bytes) -> tuple[UserInfo, Access]:
    """Who asks, and for what. Raises ReviewRefused with a sentence that names the field."""
    try:
        check_text(body)
        review = _REVIEW.decode(body)
    except (ValueError, RecursionError) as error:
        what = "it is nested too deeply" if isinstance(error, RecursionError) else str(error)
        raise ReviewRefused(
            f"This {API_VERSION} {KIND} cannot be answered: {what}. So the access is not allowed."
        ) from error
    if review.api_version != API_VERSION or review.kind != KIND:
        got = f"{review.api_version[:64]!a} {review.kind[:64]!a}"
        raise ReviewRefused(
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
        case (Access() as access, None) | (None, Access() as access):
            return user, access
        case _:
            raise ReviewRefused(
                f"This {KIND} cannot be answered: it must have either spec.resourceAttributes or spec.nonResourceAttributes."
            )


class _Status(msgspec.Struct, frozen=True, gc=False, rename="camel", omit_defaults=True):
    allowed: bool | None = None  # always present: the field is required
    denied: bool = False
    reason: str = ""


class _Answered(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    status: _Status
    api_version: str = API_VERSION
    kind: str = KIND


_ENCODER: Final = msgspec.json.Encoder()
_NO_OPINION: Final = _ENCODER.encode(_Answered(_Status(allowed=False)))


def encode(opinion: Opinion) -> bytes:
    """The SubjectAccessReview for an opinion. It cannot express an allow."""
    match opinion:
        case Deny(sentence=sentence):
            return _ENCODER.encode(_Answered(_Status(allowed=False, denied=True, reason=sentence)))
        case NoOpinion():
            return _NO_OPINION
