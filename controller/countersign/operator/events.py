"""Records Kubernetes Events (core/v1), which users see at the end of `kubectl describe`."""

import logging
from typing import Final
from uuid import uuid4

from countersign.api.types import Target
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.times import render_time
from countersign.operator.reports import KubernetesEvent

_log = logging.getLogger(__name__)

_CLUSTER_NAMESPACE: Final = "default"  # the namespace for Events about cluster-scoped objects
_MAX_MESSAGE_LENGTH: Final = 1024  # The limit in Kubernetes' validation of core/v1 Events


class ApiEventRecorder:
    """Best effort: a failure to write an Event is only logged."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock

    async def record_event(self, new_event: KubernetesEvent) -> None:
        _log.log(
            logging.WARNING if new_event.warning else logging.INFO,
            "%s %s: %s: %s",
            new_event.kind,
            new_event.about.name,
            new_event.reason,
            new_event.message,
        )
        now = render_time(self._clock.now())
        namespace = new_event.about.namespace or _CLUSTER_NAMESPACE
        event = {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {
                "name": f"{new_event.about.name[:200]}.{uuid4().hex[:16]}",
                "namespace": namespace,
            },
            "involvedObject": _build_object_reference(new_event.kind, new_event.about),
            "type": "Warning" if new_event.warning else "Normal",
            "reason": new_event.reason,
            "message": new_event.message[:_MAX_MESSAGE_LENGTH],
            "source": {"component": "countersign-operator"},
            "firstTimestamp": now,
            "lastTimestamp": now,
        }
        try:
            await self._api.create(f"/api/v1/namespaces/{namespace}/events", event)
        except ApiError as error:
            _log.warning(
                "writing the event %s on %s %s failed: %s",
                new_event.reason,
                new_event.kind,
                new_event.about.name,
                error,
            )


def _build_object_reference(kind: str, target: Target) -> dict[str, str]:
    version = f"{target.group}/{target.version}" if target.group else target.version
    reference = {
        "apiVersion": version,
        "kind": kind,
        "name": target.name,
        "namespace": target.namespace,
        "uid": target.uid,
    }
    return {key: value for key, value in reference.items() if value}
