"""Checks that the API server can reach the webhook, including name, certificate and network.

A dry run on the environment `default` changes nothing, and an entry of the webhook configuration
sends it to the webhook (policies/webhooks/). The result is the webhook's answer, or the API
server's reason why there is none.
"""

import asyncio
from collections.abc import Callable, Collection
from typing import Final, Protocol

from countersign.api.names import (
    API_ROOT,
    DEFAULT_ENVIRONMENT,
    GROUP,
    HEARD,
    HEARTBEAT,
)
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError, Clock, NotFoundError
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, environment_notice

EVERY: Final = 5.0
AGAIN: Final = 1.0
"""Seconds until the next look, after one that failed."""
FAILURES: Final = 2
"""The number of failures in a row that count as an outage.

A single one may be a replica that just stopped.
"""

_PATH: Final = f"{API_ROOT}/protectedenvironments/{DEFAULT_ENVIRONMENT}/status"
_TIMEOUT: Final = 5.0  # longer than the API server waits for the webhook
_UNANSWERED: Final = f'failed calling webhook "{HEARTBEAT}.{GROUP}"'
_NOT_ASKED: Final = (
    "the API server does not call the webhook. Check that its admission plugin ValidatingAdmissionWebhook is enabled, and that nothing keeps changing "
    "the webhook configuration countersign."
)


class Rehearsing(Protocol):
    async def dry_patch(self, path: str, *, timeout: float = 10) -> Collection[str]:
        """The warnings on a dry run that changes nothing. Raises ApiError."""


def _not_in_force(reason: str, message: str) -> Condition:
    return Condition("InForce", holds=False, reason=reason, message=message)


class Outage:
    """`run` checks forever, and `reconcile` reports changes.

    `namespace`: Countersign's own. `wake` starts a round.
    """

    def __init__(
        self,
        api: Rehearsing,
        clock: Clock,
        notices: ApiNotices,
        meter: OperatorMetrics,
        *,
        namespace: str,
        wake: Callable[[], None],
    ) -> None:
        self._api = api
        self._clock = clock
        self._notices = notices
        self._meter = meter
        self._pods = f"kubectl -n {namespace} get pods"
        self._wake = wake
        self._failures = 0
        self._since = ""
        self._was: bool | None = None
        self.condition = _not_in_force("NotAnsweredYet", "The webhook has not answered yet.")
        """`InForce` of each environment whose guards are written."""

    async def run(self) -> None:
        while True:
            await asyncio.sleep(AGAIN if self._failures or not self.condition.holds else EVERY)
            await self.look()

    async def look(self) -> None:
        """Ask once. A failure of the API server itself says nothing about the webhook."""
        try:
            warnings = await self._api.dry_patch(_PATH, timeout=_TIMEOUT)
            fault = "" if any(HEARD in warning for warning in warnings) else _NOT_ASKED
        except NotFoundError:
            fault = ""  # without the environment `default`, there is no object for the dry run
        except ApiError as error:
            fault = str(error)
            if _UNANSWERED not in fault:
                return
        self._failures = self._failures + 1 if fault else 0
        if self._failures == 1:
            self._since = f"{self._clock.now():%Y-%m-%dT%H:%M:%SZ}"
        if not fault or self._failures >= FAILURES:
            found = self._condition(fault)
            # The API server's error text contains a port that changes each time.
            if found.reason != self.condition.reason:
                self.condition = found
                self._wake()

    def _condition(self, fault: str) -> Condition:
        if not fault:
            message = "The API server sends this environment's protected changes to the webhook, and the webhook answers."
            return Condition("InForce", holds=True, reason="WebhookAnswers", message=message)
        if fault == _NOT_ASKED:
            return _not_in_force(
                "WebhookNotAsked", f"AGENTS ARE NOT HELD since {self._since}: {fault}"
            )
        return _not_in_force(
            "WebhookUnreachable",
            f"Since {self._since} the webhook does not answer the API server, so all protected changes are denied, even approved ones. "
            f"No data is lost, and all other requests work. Check the pods: {self._pods}. The API server says: {fault}"[
                :4000
            ],
        )

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Report changes. The first result of a new process is not a change."""
        now, default = self.condition, snapshot.default
        self._meter.unreachable(not now.holds)
        before, self._was = self._was, now.holds
        if default is not None and before is not None and now.holds != before:
            reason = "WebhookReachable" if now.holds else now.reason
            await self._notices.tell(
                environment_notice(
                    DEFAULT_ENVIRONMENT,
                    default.meta.uid,
                    reason,
                    now.message,
                    warning=not now.holds,
                )
            )
