"""Sends SubjectAccessReviews to learn what other users may do, by RBAC or another authorizer."""

from typing import Any, Final

from countersign.api.names import EXTRA_QUESTION
from countersign.decision.request import UserInfo
from countersign.kube.api import Api
from countersign.kube.document import JsonObject, get_mapping
from countersign.rbac.evaluate import RbacRequest


class AccessReviewClient:
    def __init__(self, api: Api) -> None:
        self._api = api

    async def is_allowed(self, user: UserInfo, request: RbacRequest) -> bool:
        """Whether the API server's authorizers, taken together, allow the request.

        Raises ApiError.
        """
        return is_access_review_allowed(
            await self._api.create(PATH, build_subject_access_review(user, request))
        )


PATH: Final = "/apis/authorization.k8s.io/v1/subjectaccessreviews"


def build_subject_access_review(user: UserInfo, request: RbacRequest) -> dict[str, Any]:
    resource, _, subresource = request.resource.partition("/")
    attributes = {
        "verb": request.verb,
        "group": request.group,
        "version": "*",
        "resource": resource,
        "subresource": subresource,
        "namespace": request.namespace,
        "name": request.name,
    }
    return {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {
            "user": user.username,
            "groups": sorted(user.groups),
            "extra": {
                **{key: list(values) for key, values in user.extra.items()},
                EXTRA_QUESTION: ["posture"],
            },
            "resourceAttributes": {key: value for key, value in attributes.items() if value},
        },
    }


def is_access_review_allowed(subject_access_review: JsonObject) -> bool:
    """Whether the SubjectAccessReview has an explicit `status.allowed: true`."""
    return get_mapping(subject_access_review, "status").get("allowed") is True
