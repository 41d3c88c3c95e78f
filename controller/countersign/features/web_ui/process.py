"""Builds and runs the web UI's process."""

import asyncio
import logging
import socket

import uvloop

from countersign.cache.informer import Informer, get_collection_path
from countersign.config.client import build_api_client
from countersign.config.settings import Settings
from countersign.features.web_ui.app import create_web_ui_app
from countersign.features.web_ui.cache import WebUiCache
from countersign.features.web_ui.signing import ApprovalSubmitter
from countersign.http.server import HttpServer
from countersign.kube.clock import SystemClock
from countersign.kube.errors import CannotDecideError

_log = logging.getLogger(__name__)


def run_web_ui(settings: Settings) -> int:
    """Serve until SIGTERM. Return exit status 0 after a clean shutdown."""
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return runner.run(_serve_web_ui(settings))


async def _serve_web_ui(settings: Settings) -> int:
    clock, api = SystemClock(), build_api_client(settings, "page")
    cache = WebUiCache(settings.page_host, settings.cluster_name)
    watches = Informer(api, clock, stale_after=settings.stale_after.total_seconds())
    followed = {
        get_collection_path("changerequests"): cache.handle_request_event,
        get_collection_path("reviewers"): cache.handle_reviewer_event,
    }
    for path, listener in followed.items():
        watches.add_listener(path, listener)

    def explain_not_ready() -> str:
        if stopped := watches.list_stopped_watches():
            return f"these watches have stopped: {', '.join(stopped)}"
        try:
            watches.check(followed)
        except CannotDecideError as error:
            return str(error)
        return ""

    app = create_web_ui_app(
        cache,
        ApprovalSubmitter(api, cache, clock),
        clock,
        host=settings.page_host,
        local=settings.page_local[1],
        ready=explain_not_ready,
        cool_off=settings.cool_off,
    )
    web = HttpServer(app, None, drain=settings.drain.total_seconds())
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
