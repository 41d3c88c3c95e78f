"""Runs kopf with the operator's handlers (operator/handlers.py), and connects them to the informer.

kopf does not report objects that were deleted while a watch was down, so the informer also lists
these kinds periodically.
"""

import asyncio
import logging
import ssl
import threading
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from typing import Any, Final, cast, override

import kopf
from kopf._cogs.clients import api as kopf_api

from countersign.api.names import GROUP
from countersign.cache.informer import Informer, get_collection_path
from countersign.kube.decoder import parse_api_json
from countersign.kube.document import render_canonical_json
from countersign.kube.trust import allow_legacy_ca_certificates

_POLL_SECONDS: Final = 0.05  # How often to check whether kopf can start
_read_kopf_lines: Final = kopf_api.iter_jsonlines


class _KopfConnectionInfo(kopf.ConnectionInfo):
    @override
    def as_ssl_context(self) -> ssl.SSLContext:
        return allow_legacy_ca_certificates(super().as_ssl_context())


class KopfWatcher:
    """Forwards kopf's watch events to the informer; `run` it until cancelled.

    `identity` names this process in kopf's log.
    """

    def __init__(
        self,
        watches: Informer,
        registry: kopf.OperatorRegistry,
        *,
        api_server: str,
        ca_file: Path,
        token_file: Path,
        identity: str,
    ) -> None:
        self._watches = watches
        self._registry = registry
        self._api_server = api_server
        self._ca_file = ca_file
        self._token_file = token_file
        self._identity = identity

    async def run(self) -> None:
        """Runs kopf in its own thread.

        In the main thread it would take over signal handling, and it cancels every task of its
        event loop when it ends.
        """
        while not set(self._watches.kopf_paths) <= set(self._watches.synced_paths):  # noqa: ASYNC110  # kopf discovers only the kinds that exist when it starts
            await asyncio.sleep(_POLL_SECONDS)
        # kopf has no setting for its decoder, and one deeply nested object would end it.
        vars(kopf_api).update(get=_get_leniently, iter_jsonlines=_read_lines_leniently)
        stop = threading.Event()
        try:
            await asyncio.to_thread(
                kopf.run,
                registry=self._registry,
                memo=kopf.Memo(
                    read_credentials=self._read_credentials,
                    update_cache=partial(self._update_cache, asyncio.get_running_loop()),
                ),
                settings=build_kopf_settings(),
                standalone=True,
                clusterwide=True,
                # Otherwise kopf looks up the operating system's username, which a pod may not have.
                identity=cast("Any", self._identity),
                stop_flag=stop,
            )
        finally:
            stop.set()

    def _read_credentials(self) -> kopf.ConnectionInfo:
        return _KopfConnectionInfo(
            server=self._api_server,
            ca_path=str(self._ca_file),
            scheme="Bearer",
            # Read the token each time, because the kubelet rotates it.
            token=self._token_file.read_text().strip(),
            # Never use a proxy for the API server, even if notifications need one.
            trust_env=False,
        )

    def _update_cache(
        self, loop: asyncio.AbstractEventLoop, plural: str, event: kopf.RawEvent
    ) -> None:
        """Called in kopf's thread. The events of its initial list have no type."""
        loop.call_soon_threadsafe(
            self._watches.handle_kopf_event,
            get_collection_path(plural),
            event["type"] or "MODIFIED",
            event["object"],
        )


async def _get_leniently(url: str, **options: Any) -> Any:
    async with await kopf_api.request("get", url, **options) as response:
        return parse_api_json(await response.read())


async def _read_lines_leniently(content: Any) -> AsyncIterator[bytes]:
    async for line in _read_kopf_lines(content):
        yield render_canonical_json(parse_api_json(line)).encode()


def build_kopf_settings() -> kopf.OperatorSettings:
    logging.getLogger("kopf").setLevel(logging.WARNING)  # Otherwise kopf logs every event
    # This logger warns that a thread receives no signals, which is intended here.
    logging.getLogger("kopf._core.reactor.running").setLevel(logging.ERROR)
    made = kopf.OperatorSettings()
    # kopf removes its finalizer from all objects that it watches. Use an unused name, because all
    # kopf-based operators share the default one.
    made.persistence.finalizer = f"{GROUP}/unused"
    # Retry every second; by default kopf waits for minutes after an outage of the API server.
    made.networking.error_backoffs = [1.0] * 600
    made.posting.enabled = False
    made.queueing.exit_timeout = 0.2
    made.queueing.idle_timeout = 0.5
    made.scanning.disabled = True  # Otherwise kopf watches all CRDs and namespaces
    made.watching.connect_timeout = 10
    # Seconds before kopf relists after a 410 Gone; by default it relists ten times a second.
    made.watching.reconnect_backoff = 5
    made.watching.server_timeout = 300
    return made
