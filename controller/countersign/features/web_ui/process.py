"""Builds and runs the page's process."""

import asyncio
import logging
import socket

import uvloop

from countersign.cache.informer import Informer, path_of
from countersign.config.client import build_api
from countersign.config.settings import Settings
from countersign.features.web_ui.app import application
from countersign.features.web_ui.cache import Book
from countersign.features.web_ui.signing import Desk
from countersign.http.server import Server
from countersign.kube.clock import SystemClock
from countersign.kube.errors import UnableError

_log = logging.getLogger(__name__)


def run_page(settings: Settings) -> int:
    """Serve until SIGTERM. Exit status 0 after a clean end."""
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return runner.run(_serve(settings))


async def _serve(settings: Settings) -> int:
    clock, api = SystemClock(), build_api(settings, "page")
    book = Book(settings.page_host, settings.cluster_name)
    watches = Informer(api, clock, stale_after=settings.stale_after.total_seconds())
    followed = {
        path_of("changerequests"): book.take_request,
        path_of("reviewers"): book.take_reviewer,
    }
    for path, listener in followed.items():
        watches.follow(path, listener)

    def ready() -> str:
        try:
            watches.check(followed)
        except UnableError as error:
            return str(error)
        return ""

    app = application(
        book,
        Desk(api, book, clock),
        clock,
        host=settings.page_host,
        local=settings.page_local[1],
        ready=ready,
    )
    web = Server(app, None, drain=settings.drain.total_seconds())
    family = socket.AF_INET6 if ":" in settings.listen_host else socket.AF_INET
    listening = [socket.create_server((settings.listen_host, settings.listen_port), family=family)]
    listening.append(socket.create_server(settings.page_local))
    watching = asyncio.create_task(watches.run(), name="watches")
    serving = asyncio.create_task(web.serve(sockets=listening), name="server")
    try:
        done, _ = await asyncio.wait([serving, watching], return_when=asyncio.FIRST_COMPLETED)
        if watching in done:
            _log.critical("the watches ended: stopping the page", exc_info=watching.exception())
        web.should_exit = True
        await serving
        return 0 if serving in done else 1
    finally:
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)
        await api.close()
