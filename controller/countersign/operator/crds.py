"""Updates our CRDs to the version in this image, since Helm never upgrades CRDs.

Only the operator's leader does it.

Helm 4 applies the CRDs at each installation, and fails if it changes a field that another field
manager owns. CRDs stay after an uninstallation, so the operator gives up its ownership of all
fields.

After a rollback, the operator replaces newer CRDs by older ones. A second API version will need the
first one's schema, or old clients lose fields.
"""

import logging
from functools import cache
from typing import Any, Final

from countersign.api.crds import build_crds, build_log_segment_crd
from countersign.kube.api import Api, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, get_list, get_mapping, get_name, get_string

_COLLECTION: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_RECHECK_INTERVAL: Final = 60.0  # seconds between checks of the CRDs
_MERGED_METADATA: Final = ("labels", "annotations")

_log = logging.getLogger(__name__)


@cache
def _build_wanted_crds() -> tuple[dict[str, Any], ...]:
    """The result is cached, because pydantic is slow to generate the schemas."""
    return (*build_crds(), build_log_segment_crd())


class CrdReconciler:
    """Makes the cluster's CRDs match those in this image, and checks them every minute."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._wanted = _build_wanted_crds()
        self._in_sync_until = 0.0

    async def ensure_crds(self) -> None:
        """Create or update each CRD that differs. Raises ApiError."""
        now = self._clock.monotonic()
        if now >= self._in_sync_until and all(
            [await self._sync_crd(manifest) for manifest in self._wanted]
        ):
            self._in_sync_until = now + _RECHECK_INTERVAL

    async def _sync_crd(self, desired_crd: dict[str, Any]) -> bool:
        """Creates or updates one CRD.

        Returns False if the caller must check it again, because it was just updated or somebody
        else wrote it at the same time.
        """
        name = str(desired_crd["metadata"]["name"])
        try:
            live = await self._api.get(f"{_COLLECTION}/{name}")
        except NotFoundError:
            await self._api.create(_COLLECTION, desired_crd)
            return True
        if live.get("spec") == desired_crd["spec"]:
            return await self._release_managed_fields(live)
        own = desired_crd["metadata"]
        metadata = {
            key: {**get_mapping(live, "metadata", key), **own[key]} for key in _MERGED_METADATA
        }
        try:
            await self._api.replace(
                f"{_COLLECTION}/{name}",
                {
                    **desired_crd,
                    "metadata": {
                        **metadata,
                        "name": name,
                        "resourceVersion": get_string(live, "metadata", "resourceVersion"),
                    },
                },
            )
        except ConflictError:
            return False
        _log.warning("updated the CustomResourceDefinition %s to this version", name)
        return False

    async def _release_managed_fields(self, live_crd: JsonObject) -> bool:
        """Removes the managedFields entries that came from updates.

        They would make Helm's apply conflict. Returns False if the caller must check the CRD again:
        after a write conflict, or if no entry would remain, in which case nothing is removed.
        """
        owners = get_list(live_crd, "metadata", "managedFields")
        remaining = [
            owner
            for owner in owners
            if get_string(owner, "operation") == "Apply" or get_string(owner, "subresource")
        ]
        if len(remaining) == len(owners):
            return True
        if remaining:  # the API server ignores an empty managedFields list
            try:
                name = get_name(live_crd)
                await self._api.replace(
                    f"{_COLLECTION}/{name}",
                    {**live_crd, "metadata": {**live_crd["metadata"], "managedFields": remaining}},
                )
            except ConflictError:
                return False
        return bool(remaining)
