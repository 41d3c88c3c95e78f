"""Runs kopf with the operator's handlers (operator/handlers.py), and connects them to the informer.

kopf does not report objects that were deleted while a watch was down, so the informer also lists
these kinds periodically.
"""

import asyncio
import logging
import ssl
import threading
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

import kopf

from countersign.api.names import GROUP
from countersign.cache.informer import Informer, path_of
from countersign.kube.trust import with_older_authorities

_SOON: Final = 0.05  # seconds


class _Login(kopf.ConnectionInfo):
    def as_ssl_context(self) -> ssl.SSLContext:
        return with_older_authorities(super().as_ssl_context())


class KopfEvents:
    """`run` until cancelled. `identity` names this process in kopf's log."""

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
        """Run kopf in its own thread.

        It would handle the signals in the main thread, and it cancels every task of its loop when
        it ends.
        """
        while not set(self._watches.brought) <= set(self._watches.listed):  # noqa: ASYNC110  # kopf only finds the kinds that exist when it starts
            await asyncio.sleep(_SOON)
        stop = threading.Event()
        try:
            await asyncio.to_thread(
                kopf.run,
                registry=self._registry,
                memo=kopf.Memo(
                    read_credentials=self._read_credentials,
                    update_cache=partial(self._update_cache, asyncio.get_running_loop()),
                ),
                settings=settings(),
                standalone=True,
                clusterwide=True,
                # Otherwise kopf needs the name of the system's user, which a pod may not have.
                identity=cast("Any", self._identity),
                stop_flag=stop,
            )
        finally:
            stop.set()

    def _read_credentials(self) -> kopf.ConnectionInfo:
        return _Login(
            server=self._api_server,
            ca_path=str(self._ca_file),
            scheme="Bearer",
            # Read it for each login, since the kubelet renews it.
            token=self._token_file.read_text().strip(),
            # Never use a proxy for the API server, even if notifications need one.
            trust_env=False,
        )

    def _update_cache(
        self, loop: asyncio.AbstractEventLoop, plural: str, event: kopf.RawEvent
    ) -> None:
        """Called in kopf's thread. The events of its initial list have no type."""
        loop.call_soon_threadsafe(
            self._watches.heard, path_of(plural), event["type"] or "MODIFIED", event["object"]
        )


def settings() -> kopf.OperatorSettings:
    logging.getLogger("kopf").setLevel(logging.WARNING)  # otherwise it logs every event
    # It warns that a thread receives no signals. That is intended.
    logging.getLogger("kopf._core.reactor.running").setLevel(logging.ERROR)
    made = kopf.OperatorSettings()
    # kopf removes this finalizer from all objects that it watches; the default one belongs to all
    # operators that use kopf.
    made.persistence.finalizer = f"{GROUP}/unused"
    # seconds; by default it waits for minutes after an outage of the API server.
    made.networking.error_backoffs = [1.0] * 600
    made.posting.enabled = False
    made.queueing.exit_timeout = 0.2
    made.queueing.idle_timeout = 0.5
    made.scanning.disabled = True  # otherwise it watches all CRDs and namespaces
    made.watching.connect_timeout = 10
    # Seconds before it lists again after 410 Gone; by default it lists ten times a second.
    made.watching.reconnect_backoff = 5
    made.watching.server_timeout = 300
    return made
