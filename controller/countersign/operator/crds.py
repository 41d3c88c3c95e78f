"""Updates our CRDs to the version in this image, since Helm never upgrades CRDs.

Only the leading operator does it.

Helm 4 applies the CRDs at each installation, and fails if it changes a field that somebody else
owns. CRDs stay after an uninstallation, so the operator gives up its ownership of all fields.

After a rollback, the operator replaces newer CRDs by older ones. A second API version will need the
first one's schema, or old clients lose fields.
"""

import logging
from typing import Any, Final

from countersign.api.crds import manifests
from countersign.kube.api import Api, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, items, mapping, name_of, text

_COLLECTION: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_GOOD_FOR: Final = 10.0  # seconds
_KEPT: Final = ("labels", "annotations")

_log = logging.getLogger(__name__)


class PackagedDefinitions:
    """The `Definitions` port. It checks again every ten seconds."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._wanted = manifests()  # pydantic takes a while to make them
        self._agreed_until = 0.0

    async def ensure(self) -> None:
        """Raises ApiError."""
        now = self._clock.monotonic()
        if now >= self._agreed_until and all(
            [await self._bring(manifest) for manifest in self._wanted]
        ):
            self._agreed_until = now + _GOOD_FOR

    async def _bring(self, wanted: dict[str, Any]) -> bool:
        """Update one CRD. False if the caller must check it again, since somebody else wrote it at
        the same time.
        """
        name = str(wanted["metadata"]["name"])
        try:
            live = await self._api.get(f"{_COLLECTION}/{name}")
        except NotFoundError:
            await self._api.create(_COLLECTION, wanted)
            return True
        if live.get("spec") == wanted["spec"]:
            return await self._disown(live)
        own = wanted["metadata"]
        metadata = {key: {**mapping(live, "metadata", key), **own[key]} for key in _KEPT}
        try:
            await self._api.replace(
                f"{_COLLECTION}/{name}",
                {
                    **wanted,
                    "metadata": {
                        **metadata,
                        "name": name,
                        "resourceVersion": text(live, "metadata", "resourceVersion"),
                    },
                },
            )
        except ConflictError:
            return False
        _log.warning("updated the CustomResourceDefinition %s to this version", name)
        return False

    async def _disown(self, live: JsonObject) -> bool:
        """Remove owners of fields that came from updates, since Helm would fail for them.

        False if the caller must check the CRD again.
        """
        owners = items(live, "metadata", "managedFields")
        kept = [
            owner
            for owner in owners
            if text(owner, "operation") == "Apply" or text(owner, "subresource")
        ]
        if len(kept) == len(owners):
            return True
        if kept:  # an empty list changes nothing
            try:
                name = name_of(live)
                await self._api.replace(
                    f"{_COLLECTION}/{name}",
                    {**live, "metadata": {**live["metadata"], "managedFields": kept}},
                )
            except ConflictError:
                return False
        return bool(kept)
