"""Runs the operator's process. One replica is the leader, and the others stand by."""

import asyncio
import logging
import signal
from typing import Any, Final

from aiohttp import web

from countersign.app.features import list_feature_hook_functions
from countersign.app.operator_wiring import (
    OperatorComponents,
    build_operator,
    create_operator_context,
)
from countersign.config.client import build_api_client
from countersign.config.settings import Settings
from countersign.kube.clock import SystemClock

_log = logging.getLogger(__name__)

_WRITE_TIMEOUT: Final = 35.0
"""A busy API server gives a write 34 seconds, but drops it if the client hangs up earlier."""


def run_operator(settings: Settings) -> int:
    """Runs the operator until SIGTERM, and returns the exit status.

    The status is 0 after a clean shutdown. It is 1 if the Lease was lost, a component failed, or
    Countersign is being uninstalled.
    """
    return asyncio.run(_run_and_clean_up(settings))


async def _run_and_clean_up(settings: Settings) -> int:
    api = build_api_client(settings, "operator", write_timeout=_WRITE_TIMEOUT)
    context = create_operator_context(settings, api, SystemClock())
    operator = build_operator(context, list_feature_hook_functions("operator"))
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    site = await _start_probe_server(operator)
    storing = asyncio.create_task(context.stored_log.run(), name="stored log")
    try:
        return await _run_as_leader_until_stopped(stop, operator)
    finally:
        for extension in operator.extensions:
            if extension.close:
                extension.close()
        await operator.lease.release()
        await _cancel_tasks_and_wait(storing)
        await context.stored_log.stop()
        await site.cleanup()
        await operator.api.close()


async def _run_as_leader_until_stopped(
    stop_event: asyncio.Event, operator: OperatorComponents
) -> int:
    """Become the leader, and run until told to stop, or until a component ends by itself."""
    stopping = asyncio.create_task(stop_event.wait(), name="stop")
    acquiring = asyncio.create_task(operator.lease.acquire(), name="lease")
    await asyncio.wait([stopping, acquiring], return_when=asyncio.FIRST_COMPLETED)
    if not acquiring.done():
        await _cancel_tasks_and_wait(acquiring)
        return 0
    # raises if leader election failed, so that this process does not act as the leader
    acquiring.result()
    operator.metrics.set_leader(True)
    parallel = {
        "lease": operator.lease.keep_renewing(),
        "watches": operator.watches.run(),
        "events": operator.events.run(),
        "watch health": operator.watch_health.run(),
        "upkeep": _run_reconcile_loops(operator),
        "farewell": operator.uninstall_handler.run(),
    }
    working = [asyncio.create_task(part, name=name) for name, part in parallel.items()]
    done, _ = await asyncio.wait([stopping, *working], return_when=asyncio.FIRST_COMPLETED)
    for task in done - {stopping}:
        _log.critical("%s ended: stopping the operator", task.get_name(), exc_info=task.exception())
    operator.admission_writer.stop_restoring()
    await _cancel_tasks_and_wait(stopping, *working)
    return 0 if done == {stopping} else 1


async def _run_reconcile_loops(operator: OperatorComponents) -> None:
    await operator.watches.wait_for_first_sync()
    # First find the objects that own data or workloads. Otherwise the regenerated admission
    # policies and webhook configuration would omit owners that the existing ones protect.
    for owners in operator.owners:
        await owners.resolve_new_owners()
    # probe the webhook before any status reports on its health
    await operator.outage.probe_webhook()
    async with asyncio.TaskGroup() as tasks:
        for owners in operator.owners:
            tasks.create_task(owners.run())
        for loop in operator.loops:
            tasks.create_task(loop.run())
        for extension in operator.extensions:
            if extension.task:
                tasks.create_task(extension.task())
        tasks.create_task(operator.outage.run())


async def _cancel_tasks_and_wait(*tasks: asyncio.Task[Any]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def _start_probe_server(operator: OperatorComponents) -> web.AppRunner:
    """Serve health probes and metrics over plain HTTP, for the kubelet and Prometheus.

    A process that waits for the Lease is ready too; otherwise no rollout could finish.
    """

    async def livez(_: web.Request) -> web.Response:
        return web.Response(text="ok\n")

    async def readyz(_: web.Request) -> web.Response:
        if operator.lease.is_leader and not all(loop.done_once for loop in operator.loops):
            return web.Response(
                status=503, text="leading, but the first reconcile round has not finished\n"
            )
        return web.Response(text="leading\n" if operator.lease.is_leader else "standing by\n")

    async def serve_metrics(_: web.Request) -> web.Response:
        body, content_type = operator.metrics.render_metrics()
        return web.Response(body=body, headers={"Content-Type": content_type})

    app = web.Application()
    app.add_routes(
        [web.get("/livez", livez), web.get("/readyz", readyz), web.get("/metrics", serve_metrics)]
    )
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    await web.TCPSite(runner, operator.settings.listen_host, operator.settings.listen_port).start()
    return runner
