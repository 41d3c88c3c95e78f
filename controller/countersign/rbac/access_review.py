"""Asks the API server what others may do, by RBAC and any other authorizer."""

from typing import Any, Final

from countersign.api.names import EXTRA_QUESTION
from countersign.decision.request import UserInfo
from countersign.kube.api import Api
from countersign.kube.document import JsonObject, mapping
from countersign.rbac.evaluate import RbacRequest


class ApiAccess:
    def __init__(self, api: Api) -> None:
        self._api = api

    async def allowed(self, user: UserInfo, request: RbacRequest) -> bool:
        """The answer of all authorizers together. Raises ApiError."""
        return parse_answer(await self._api.create(PATH, render_review(user, request)))


PATH: Final = "/apis/authorization.k8s.io/v1/subjectaccessreviews"


def render_review(user: UserInfo, request: RbacRequest) -> dict[str, Any]:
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


def parse_answer(document: JsonObject) -> bool:
    """Only an explicit yes counts."""
    return mapping(document, "status").get("allowed") is True
