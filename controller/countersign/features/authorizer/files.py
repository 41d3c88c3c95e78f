"""Keeps the ConfigMap with the API server's files up to date with the identities
(docs/authorizer.md).

The chart creates the ConfigMap empty, so that uninstalling removes it. Agents may not write in our
namespace.
"""

import logging
from collections.abc import Sequence
from typing import Final

from countersign.api.types import AgentIdentity
from countersign.features.authorizer.configuration import AuthorizerSite, Endpoint, files
from countersign.kube.api import Api, Clock, NotFoundError
from countersign.kube.document import mapping, text
from countersign.policies.objects import WEBHOOK_SERVICE

CONFIG_MAP: Final = "countersign-authorizer"
INSPECTION: Final = 10.0  # seconds between two checks of the ConfigMap

_log = logging.getLogger(__name__)


class ConfigMapFiles:
    """`webhook_url` is "" if the API server calls the Service; `shows_certificate` as in
    `AuthorizerSite`.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        namespace: str,
        webhook_url: str,
        folder: str,
        shows_certificate: bool = False,
    ) -> None:
        self._api = api
        self._clock = clock
        self._namespace = namespace
        self._webhook_url = webhook_url
        self._folder = folder
        self._shows_certificate = shows_certificate
        self._kept: tuple[object, float] | None = None

    async def maintain(self, identities: Sequence[AgentIdentity], ca_bundle: bytes) -> None:
        """Write the files if they changed. Raises ApiError."""
        known, now = (tuple(identities), ca_bundle), self._clock.monotonic()
        if self._kept is not None and self._kept[0] == known and now - self._kept[1] < INSPECTION:
            return
        endpoint = await self._endpoint()
        if endpoint is None:
            _log.warning(
                "the Service %s has no address yet, so no authorizer files are written",
                WEBHOOK_SERVICE,
            )
            return
        wanted = files(
            AuthorizerSite(
                self._namespace, self._folder, endpoint, ca_bundle, self._shows_certificate
            ),
            identities,
        )
        await self._write(wanted)
        self._kept = (known, now)

    async def _endpoint(self) -> Endpoint | None:
        if self._webhook_url:
            return Endpoint.beside(self._webhook_url)
        service = await self._api.get(
            f"/api/v1/namespaces/{self._namespace}/services/{WEBHOOK_SERVICE}"
        )
        address = text(service, "spec", "clusterIP")
        return (
            Endpoint.of_service(address, self._namespace) if address not in {"", "None"} else None
        )

    async def _write(self, wanted: dict[str, str]) -> None:
        path = f"/api/v1/namespaces/{self._namespace}/configmaps/{CONFIG_MAP}"
        try:
            if mapping(await self._api.get(path), "data") == wanted:
                return
            await self._api.patch(path, {"data": wanted})
        except NotFoundError:
            _log.warning(
                "the ConfigMap %s is gone: `helm upgrade` with authorizer.enabled=true recreates it",
                CONFIG_MAP,
            )
            return
        _log.info(
            "updated the API server's authorizer files in the ConfigMap %s/%s",
            self._namespace,
            CONFIG_MAP,
        )
