"""Keeps the ConfigMap with the API server's authorizer files in sync with the AgentIdentities.

The chart creates the ConfigMap empty, so that uninstalling removes it. Agents may not write in our
namespace. See docs/security/authorizer.md.
"""

import logging
from collections.abc import Sequence
from typing import Final

from countersign.api.types import AgentIdentity
from countersign.features.authorizer.configuration import (
    AuthorizerEndpoint,
    AuthorizerInstallation,
    render_authorizer_files,
)
from countersign.kube.api import Api, Clock, NotFoundError
from countersign.kube.document import get_mapping, get_string
from countersign.policies.objects import WEBHOOK_SERVICE

CONFIG_MAP: Final = "countersign-authorizer"
RESYNC_INTERVAL: Final = 10.0  # seconds between two checks of the ConfigMap

_log = logging.getLogger(__name__)


class AuthorizerConfigReconciler:
    """Writes the authorizer files into the ConfigMap.

    `webhook_url` is "" if the API server calls the Service. `shows_certificate` says whether the
    API server must present a client certificate.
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
        self._last_written: tuple[object, float] | None = None

    async def update_authorizer_files(
        self, identities: Sequence[AgentIdentity], ca_bundle: bytes
    ) -> None:
        """Write the files if they changed. Raises ApiError."""
        inputs, now = (tuple(identities), ca_bundle), self._clock.monotonic()
        if (
            self._last_written is not None
            and self._last_written[0] == inputs
            and now - self._last_written[1] < RESYNC_INTERVAL
        ):
            return
        endpoint = await self._resolve_endpoint()
        if endpoint is None:
            _log.warning(
                "the Service %s has no address yet, so no authorizer files are written",
                WEBHOOK_SERVICE,
            )
            return
        wanted = render_authorizer_files(
            AuthorizerInstallation(
                self._namespace, self._folder, endpoint, ca_bundle, self._shows_certificate
            ),
            identities,
        )
        await self._update_config_map(wanted)
        self._last_written = (inputs, now)

    async def _resolve_endpoint(self) -> AuthorizerEndpoint | None:
        if self._webhook_url:
            return AuthorizerEndpoint.from_webhook_url(self._webhook_url)
        service = await self._api.get(
            f"/api/v1/namespaces/{self._namespace}/services/{WEBHOOK_SERVICE}"
        )
        address = get_string(service, "spec", "clusterIP")
        return (
            AuthorizerEndpoint.from_service(address, self._namespace)
            if address not in {"", "None"}
            else None
        )

    async def _update_config_map(self, desired_files: dict[str, str]) -> None:
        path = f"/api/v1/namespaces/{self._namespace}/configmaps/{CONFIG_MAP}"
        try:
            if get_mapping(await self._api.get(path), "data") == desired_files:
                return
            await self._api.patch(path, {"data": desired_files})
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
