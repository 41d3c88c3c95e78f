"""Serves POST /authorize, to which the API server sends SubjectAccessReviews.

The answer is a denial or no opinion (docs/security/authorizer.md).

If the service has no answer, we return an HTTP error, and the API server denies the access
(`failurePolicy: Deny`). We never return a 500, since the API server would then send the request
five times in four seconds (apiserver pkg/util/webhook, DefaultShouldRetry).
"""

import logging
from http import HTTPStatus
from typing import Final, Protocol

from fastapi import APIRouter, Request, Response

from countersign.decision.request import UserInfo
from countersign.features.authorizer.access_review import (
    decode_subject_access_review,
    encode_subject_access_review_response,
)
from countersign.features.authorizer.metrics import AuthorizerMetrics
from countersign.features.authorizer.rule import Opinion, ResourceAttributes
from countersign.http.review_route import HttpReply, create_admission_review_router
from countersign.kube.errors import CannotDecideError

PATH: Final = "/authorize"

_log: Final = logging.getLogger(__name__)


class AuthorizerService(Protocol):
    def authorize(self, user: UserInfo, resource_attributes: ResourceAttributes) -> Opinion:
        """Decide on the access and log the decision, without blocking. Raises CannotDecideError."""


def build_authorizer_router(service: AuthorizerService, metrics: AuthorizerMetrics) -> APIRouter:
    router = create_admission_review_router(metrics)

    @router.post(PATH)
    async def authorize(request: Request) -> Response:
        user, access = decode_subject_access_review(await request.body())
        try:
            return HttpReply(
                HTTPStatus.OK,
                encode_subject_access_review_response(service.authorize(user, access)),
            )
        except CannotDecideError as error:
            metrics.count_internal_error("unable")
            why = str(error)
        except Exception:  # noqa: BLE001  # an internal error must not become "no opinion", which would let RBAC allow the request
            metrics.count_internal_error("error")
            _log.exception("deciding on an access by %s failed", ascii(user.username))
            why = "an internal error; see the webhook's log."
        text = f"Countersign has no opinion: {why}".encode()
        return HttpReply(HTTPStatus.SERVICE_UNAVAILABLE, text, "text/plain", decided=False)

    return router
