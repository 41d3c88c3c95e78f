"""Runs the operator's process: one leads, the others wait."""

import asyncio
import logging
import signal
from typing import Any

from aiohttp import web

from countersign.app.features import list_hooks
from countersign.app.operator_wiring import Operator, build_operator, create_operator_context
from countersign.config.client import build_api
from countersign.config.settings import Settings
from countersign.kube.clock import SystemClock

_log = logging.getLogger(__name__)


def run_operator(settings: Settings) -> int:
    """Run until SIGTERM. Exit status 0 after a clean end, 1 where the lease was lost or a part
    broke.
    """
    return asyncio.run(_run(settings))


async def _run(settings: Settings) -> int:
    context = create_operator_context(settings, build_api(settings, "operator"), SystemClock())
    parts = build_operator(context, list_hooks("operator"))
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    site = await _listen(parts)
    try:
        return await _until(stop, parts)
    finally:
        for extension in parts.extensions:
            if extension.close:
                extension.close()
        await parts.lease.release()
        await site.cleanup()
        await parts.api.close()


async def _until(stop: asyncio.Event, parts: Operator) -> int:
    """Lead until told to stop, or until a part ends by itself."""
    stopping = asyncio.create_task(stop.wait(), name="stop")
    acquiring = asyncio.create_task(parts.lease.acquire(), name="lease")
    await asyncio.wait([stopping, acquiring], return_when=asyncio.FIRST_COMPLETED)
    if not acquiring.done():
        await _cancel(acquiring)
        return 0
    acquiring.result()  # a broken election means that this process must not lead
    parts.metrics.leading(True)
    parallel = {
        "lease": parts.lease.hold(),
        "watches": parts.watches.run(),
        "events": parts.events.run(),
        "upkeep": _work(parts),
        "farewell": parts.farewell.run(),
    }
    working = [asyncio.create_task(part, name=name) for name, part in parallel.items()]
    done, _ = await asyncio.wait([stopping, *working], return_when=asyncio.FIRST_COMPLETED)
    for task in done - {stopping}:
        _log.critical("%s ended: stopping the operator", task.get_name(), exc_info=task.exception())
    parts.guards.let_go()
    await _cancel(stopping, *working)
    return 0 if done == {stopping} else 1


async def _work(parts: Operator) -> None:
    await parts.watches.tried()
    # Find the owners of data first. Otherwise the new guards would lack owners that the old have.
    await parts.owners.look()
    await parts.outage.look()  # before any status describes the webhook
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(parts.owners.run())
        for loop in parts.loops:
            tasks.create_task(loop.run())
        for extension in parts.extensions:
            if extension.task:
                tasks.create_task(extension.task())
        tasks.create_task(parts.outage.run())


async def _cancel(*tasks: asyncio.Task[Any]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def _listen(parts: Operator) -> web.AppRunner:
    """Plain HTTP for the kubelet and Prometheus.

    A process that waits for the lease is ready too; otherwise no rollout could finish.
    """

    async def livez(_: web.Request) -> web.Response:
        return web.Response(text="ok\n")

    async def readyz(_: web.Request) -> web.Response:
        if parts.lease.leads and not all(loop.done_once for loop in parts.loops):
            return web.Response(
                status=503, text="leading, but the first reconcile round has not finished\n"
            )
        return web.Response(text="leading\n" if parts.lease.leads else "standing by\n")

    async def metrics(_: web.Request) -> web.Response:
        body, content_type = parts.metrics.exposition()
        return web.Response(body=body, headers={"Content-Type": content_type})

    app = web.Application()
    app.add_routes(
        [web.get("/livez", livez), web.get("/readyz", readyz), web.get("/metrics", metrics)]
    )
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    await web.TCPSite(runner, parts.settings.listen_host, parts.settings.listen_port).start()
    return runner
