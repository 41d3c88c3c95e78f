"""The operator's kopf handlers. cache/kopf_events.py runs kopf with them.

They only pass events to the cache, which wakes the reconcile loops (operator/manager.py). They use
`on.event` alone: kopf's handlers for changes write annotations on the objects, and its deletion
handlers, daemons and timers add finalizers, which would block uninstalling.

kopf keeps complete objects in memory. So ChangeRequests and Approvals, which can be very many, are
watched by our own informer.
"""

from typing import Any, Final

import kopf

from countersign.api.names import GROUP, VERSION

registry: Final = kopf.OperatorRegistry()


@kopf.on.login(registry=registry)
def log_in(memo: kopf.Memo, **_: Any) -> kopf.ConnectionInfo:
    credentials: kopf.ConnectionInfo = memo.read_credentials()
    return credentials


@kopf.on.event(GROUP, VERSION, "agentidentities", registry=registry)
async def cache_agent_identity(event: kopf.RawEvent, memo: kopf.Memo, **_: Any) -> None:
    memo.update_cache("agentidentities", event)


@kopf.on.event(GROUP, VERSION, "reviewers", registry=registry)
async def cache_reviewer(event: kopf.RawEvent, memo: kopf.Memo, **_: Any) -> None:
    memo.update_cache("reviewers", event)


@kopf.on.event(GROUP, VERSION, "protectedenvironments", registry=registry)
async def cache_protected_environment(event: kopf.RawEvent, memo: kopf.Memo, **_: Any) -> None:
    memo.update_cache("protectedenvironments", event)
