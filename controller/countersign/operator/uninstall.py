"""Sets the `InForce` conditions to Unknown when Countersign is uninstalled.

Its CRDs and all their objects stay, so the conditions would otherwise be out of date.

The operator must do this quickly. Helm deletes the operator's RoleBinding first, and milliseconds
later the operator has no permissions.
"""

import asyncio
from typing import Final

from countersign.cache.views import CachedState
from countersign.kube.document import JsonObject, get_name, get_namespace
from countersign.kube.owner import OWNER_CLUSTER_ROLE
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import StatusWriter

_UNKNOWN: Final = Condition(
    "InForce",
    holds=None,
    reason="Uninstalled",
    message="Countersign was uninstalled, or its operator has lost its permissions.",
)


class UninstallHandler:
    """Waits for the uninstallation, and then updates the conditions.

    When `run` returns, the operator stops, since it no longer has any permissions.
    """

    def __init__(self, statuses: StatusWriter, state: CachedState, *, namespace: str) -> None:
        self._statuses = statuses
        self._state = state
        self._binding = (namespace, OWNER_CLUSTER_ROLE)
        self._gone = asyncio.Event()

    def handle_role_binding_event(self, event: str, document: JsonObject) -> None:
        """Detect the deletion of the operator's RoleBinding from a watch event."""
        if event == "DELETED" and (get_namespace(document), get_name(document)) == self._binding:
            self._gone.set()

    async def run(self) -> None:
        """Waits until the RoleBinding is deleted, then writes all conditions concurrently.

        Writes that arrive after the permissions are gone are lost.
        """
        await self._gone.wait()
        snapshot = self._state.snapshot()
        reports = [
            *(
                StatusReport("protectedenvironments", each.meta, (_UNKNOWN,))
                for each in snapshot.environments.values()
            ),
            *(
                StatusReport("agentidentities", each.meta, (_UNKNOWN,))
                for each in snapshot.identities.values()
            ),
        ]
        # The reconcilers still run, and would report True again.
        await self._statuses.close(reports)
