"""POST /authorize: the API server posts SubjectAccessReviews, and gets denials or no opinion
(docs/authorizer.md).

If the service has no answer, we return an HTTP error, and the API server denies the access
(`failurePolicy: Deny`). We never return a 500, since the API server would then send the request
five times in four seconds (apiserver pkg/util/webhook, DefaultShouldRetry).
"""

import logging
from http import HTTPStatus
from typing import Final, Protocol

from fastapi import APIRouter, Request, Response

from countersign.decision.request import UserInfo
from countersign.features.authorizer.access_review import decode, encode
from countersign.features.authorizer.metrics import AccessCounters
from countersign.features.authorizer.rule import Access, Opinion
from countersign.http.review_route import Reply, create_review_router
from countersign.kube.errors import UnableError

PATH: Final = "/authorize"

_log: Final = logging.getLogger(__name__)


class AccessService(Protocol):
    def authorize(self, user: UserInfo, access: Access) -> Opinion:
        """Decide and record, without waiting. Raises UnableError."""


def build_authorizer_router(service: AccessService, metrics: AccessCounters) -> APIRouter:
    router = create_review_router(metrics)

    @router.post(PATH)
    async def authorize(request: Request) -> Response:
        user, access = decode(await request.body())
        try:
            return Reply(HTTPStatus.OK, encode(service.authorize(user, access)))
        except UnableError as error:
            metrics.failed("unable")
            why = str(error)
        except Exception:  # noqa: BLE001  # an error must not become "no opinion"
            metrics.failed("error")
            _log.exception("deciding on an access by %s failed", ascii(user.username))
            why = "an internal error; see the webhook's log."
        text = f"Countersign has no opinion: {why}".encode()
        return Reply(HTTPStatus.SERVICE_UNAVAILABLE, text, "text/plain", decided=False)

    return router
