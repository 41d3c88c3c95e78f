"""Deletes Approvals that name no change request.

While the webhook is down, the API server stores rejections unchecked (policies/revocations.py), and
nobody but the operator may delete them.
"""

from contextlib import suppress

from countersign.api.names import API_ROOT
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, NotFoundError


class OrphanedApprovalReconciler:
    def __init__(self, api: Api) -> None:
        self._api = api

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Deletes the Approvals whose change request is gone. Raises ApiError."""
        for name in snapshot.approvals.keys() - snapshot.requests.keys():
            approvals = snapshot.approvals.get(name, ())
            # The cache may lack a change request that is new, or that this version cannot read.
            if await self._request_exists(name):
                continue
            for each in approvals:
                with suppress(NotFoundError):
                    path = f"{API_ROOT}/approvals/{each.meta.name}"
                    await self._api.delete(path, uid=each.meta.uid)

    async def _request_exists(self, name: str) -> bool:
        try:
            await self._api.get(f"{API_ROOT}/changerequests/{name}")
        except NotFoundError:
            return False
        return True
