"""Corrects the conditions `InForce` when Countersign is uninstalled, since its CRDs and all their
objects stay.

The operator must do this quickly. Helm deletes the operator's RoleBinding first, and milliseconds
later the operator has no rights.
"""

import asyncio
from typing import Final

from countersign.cache.views import State
from countersign.kube.document import JsonObject, name_of, namespace_of
from countersign.kube.owner import OWNER
from countersign.operator.reports import Condition, Report
from countersign.operator.status import StatusBoard

_UNKNOWN: Final = Condition(
    "InForce",
    holds=None,
    reason="Uninstalled",
    message="Countersign was uninstalled, or its operator has lost its permissions.",
)


class Farewell:
    """`run` ends after all conditions are written.

    Then the operator stops, since it has no rights any more.
    """

    def __init__(self, statuses: StatusBoard, state: State, *, namespace: str) -> None:
        self._statuses = statuses
        self._state = state
        self._binding = (namespace, OWNER)
        self._gone = asyncio.Event()

    def hear(self, event: str, document: JsonObject) -> None:
        """Take an event on a RoleBinding."""
        if event == "DELETED" and (namespace_of(document), name_of(document)) == self._binding:
            self._gone.set()

    async def run(self) -> None:
        """Write all conditions at the same time. Those that come too late are lost."""
        await self._gone.wait()
        snapshot = self._state.snapshot()
        reports = [
            *(
                Report("protectedenvironments", each.meta, (_UNKNOWN,))
                for each in snapshot.environments.values()
            ),
            *(
                Report("agentidentities", each.meta, (_UNKNOWN,))
                for each in snapshot.identities.values()
            ),
        ]
        await asyncio.gather(
            *(self._statuses.report(each) for each in reports), return_exceptions=True
        )
