"""The chart's ClusterRole owns everything that the operator creates.

Uninstalling deletes it, and the garbage collector the rest.
"""

from typing import Final

from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import Json, JsonObject, uid_of

# The chart's ClusterRole whose deletion takes every guard with it.
OWNER: Final = "countersign-operator"


def owner_reference(uid: str) -> Json:
    """The reference to the chart's ClusterRole.

    When the chart is uninstalled, the garbage collector deletes all objects with this reference.
    """
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "name": OWNER,
        "uid": uid,
    }


_PATH = f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{OWNER}"


class ChartRole:
    def __init__(self, api: Api) -> None:
        self._api = api

    async def references(self) -> list[JsonObject]:
        """The ownerReferences for our objects; empty when the ClusterRole is gone.

        Raises ApiError.
        """
        try:
            role = await self._api.get(_PATH)
        except NotFoundError:
            return []
        return [owner_reference(uid_of(role))]
