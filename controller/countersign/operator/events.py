"""Writes Events (core/v1). People see them at the end of `kubectl describe`."""

import logging
from typing import Final
from uuid import uuid4

from countersign.api.types import Target
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.times import render_time
from countersign.operator.reports import Notice

_log = logging.getLogger(__name__)

_CLUSTER_NAMESPACE: Final = "default"  # for Events on cluster-scoped objects
_LONGEST: Final = 1024  # of a message (Kubernetes: validation of core/v1 Event)


class ApiNotices:
    """Best effort: a failure to write an Event is only logged."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock

    async def tell(self, notice: Notice) -> None:
        _log.log(
            logging.WARNING if notice.warning else logging.INFO,
            "%s %s: %s: %s",
            notice.kind,
            notice.about.name,
            notice.reason,
            notice.message,
        )
        now = render_time(self._clock.now())
        namespace = notice.about.namespace or _CLUSTER_NAMESPACE
        event = {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {
                "name": f"{notice.about.name[:200]}.{uuid4().hex[:16]}",
                "namespace": namespace,
            },
            "involvedObject": _reference(notice.kind, notice.about),
            "type": "Warning" if notice.warning else "Normal",
            "reason": notice.reason,
            "message": notice.message[:_LONGEST],
            "source": {"component": "countersign-operator"},
            "firstTimestamp": now,
            "lastTimestamp": now,
        }
        try:
            await self._api.create(f"/api/v1/namespaces/{namespace}/events", event)
        except ApiError as error:
            _log.warning(
                "writing the event %s on %s %s failed: %s",
                notice.reason,
                notice.kind,
                notice.about.name,
                error,
            )


def _reference(kind: str, about: Target) -> dict[str, str]:
    version = f"{about.group}/{about.version}" if about.group else about.version
    reference = {
        "apiVersion": version,
        "kind": kind,
        "name": about.name,
        "namespace": about.namespace,
        "uid": about.uid,
    }
    return {key: value for key, value in reference.items() if value}
