"""Checks that the API server can reach the webhook, including name, certificate and network.

A dry run on the environment `default` changes nothing, and an entry of the webhook configuration
sends it to the webhook (policies/webhooks/). The result is the webhook's answer, or the API
server's reason why there is none.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Collection
from typing import Final, Protocol

from countersign.api.log_segment import NOT_STORED_WARNING
from countersign.api.names import (
    API_ROOT,
    DEFAULT_ENVIRONMENT,
    GROUP,
    HEARTBEAT,
    HEARTBEAT_RESPONSE,
    STOPPED_WATCHES_WARNING,
)
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError, Clock, NotFoundError
from countersign.kube.times import format_time
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, build_environment_event

PROBE_INTERVAL: Final = 5.0
RETRY_INTERVAL: Final = 1.0
"""Seconds until the next probe after one that failed."""
FAILURE_THRESHOLD: Final = 2
"""The number of consecutive failed probes that count as an outage.

A single one may be a replica that just stopped.
"""

_REMEMBERED_ANSWERS: Final = 6  # Each comes from one replica, and the next may be a healthy one's.
_PATH: Final = f"{API_ROOT}/protectedenvironments/{DEFAULT_ENVIRONMENT}/status"
_TIMEOUT: Final = 5.0  # this timeout is longer than the API server waits for the webhook
_WEBHOOK_FAILURE_MARKER: Final = f'failed calling webhook "{HEARTBEAT}.{GROUP}"'
_WEBHOOK_NOT_CALLED_MESSAGE: Final = (
    "the API server does not call the webhook. Check that its admission plugin ValidatingAdmissionWebhook is enabled, and that nothing keeps changing "
    "the webhook configuration countersign."
)


class DryRunApi(Protocol):
    async def collect_dry_run_warnings(self, path: str, *, timeout: float = 10) -> Collection[str]:
        """Send an empty patch as a dry run, and return the response's warnings. Raises ApiError."""


def _build_not_enforcing_condition(reason: str, message: str) -> Condition:
    return Condition("InForce", holds=False, reason=reason, message=message)


def _find_failure(warnings: Collection[str], prefix: str) -> str:
    """What the webhook says in the warning that begins with `prefix`; or "".

    `warnings` are HTTP headers, in which the text is quoted.
    """
    for warning in warnings:
        if failure := warning.partition(prefix)[2]:
            return failure.removesuffix('"').replace('\\"', '"')
    return ""


class WebhookHealthReconciler:
    """Monitors whether the webhook is reachable.

    `run` probes forever, and `reconcile` reports changes. `namespace` is Countersign's own. `wake`
    starts a reconcile pass.
    """

    def __init__(
        self,
        api: DryRunApi,
        clock: Clock,
        event_recorder: ApiEventRecorder,
        metrics: OperatorMetrics,
        *,
        namespace: str,
        wake: Callable[[], None],
    ) -> None:
        self._api = api
        self._clock = clock
        self._event_recorder = event_recorder
        self._metrics = metrics
        self._pods = f"kubectl -n {namespace} get pods"
        self._wake = wake
        self._failures = 0
        self._since = ""
        self._first_failure = 0.0
        self.outages = 0
        """How many have begun since this process started."""
        self._was_in_force: bool | None = None
        self._stopped_watches = deque[str](maxlen=_REMEMBERED_ANSWERS)
        self.log_failure = ""
        """Why the replica that answered last cannot store its decision log, or ""."""
        self.condition = _build_not_enforcing_condition(
            "NotAnsweredYet",
            "The webhook has not answered yet. If this lasts for minutes, check the pods of the Deployment countersign-webhook.",
        )
        """The `InForce` condition for each environment whose admission objects have been written.
        """

    @property
    def is_in_outage(self) -> bool:
        return self._failures >= FAILURE_THRESHOLD

    def get_unanswered_seconds(self) -> float:
        return self._clock.monotonic() - self._first_failure if self.is_in_outage else 0

    def describe_stopped_watches(self) -> str:
        """The watches that a replica has recently reported as stopped, or ""."""
        return next(filter(None, self._stopped_watches), "")

    async def run(self) -> None:
        while True:
            await asyncio.sleep(
                RETRY_INTERVAL if self._failures or not self.condition.holds else PROBE_INTERVAL
            )
            await self.probe_webhook()

    async def probe_webhook(self) -> None:
        """Probes the webhook once.

        A failure of the API server itself is ignored, since it says nothing about the webhook.
        """
        try:
            warnings = await self._api.collect_dry_run_warnings(_PATH, timeout=_TIMEOUT)
            self.log_failure = _find_failure(warnings, NOT_STORED_WARNING)
            self._stopped_watches.appendleft(_find_failure(warnings, STOPPED_WATCHES_WARNING))
            fault = (
                ""
                if any(HEARTBEAT_RESPONSE in warning for warning in warnings)
                else _WEBHOOK_NOT_CALLED_MESSAGE
            )
        except NotFoundError:
            # the probe is a dry run on the ProtectedEnvironment `default`, so without it there is
            # nothing to probe
            fault = ""
        except ApiError as error:
            fault = str(error)
            if _WEBHOOK_FAILURE_MARKER not in fault:
                return
        self._failures = self._failures + 1 if fault else 0
        if self._failures == 1:
            self._since = format_time(self._clock.now())
            self._first_failure = self._clock.monotonic()
        if self._failures == FAILURE_THRESHOLD:
            self.outages += 1
        if not fault or self.is_in_outage:
            found = self._build_webhook_reachable_condition(fault)
            # Compare only the condition's reason, since the API server's error text contains a port
            # that changes each time.
            if found.reason != self.condition.reason:
                self.condition = found
                self._wake()

    def _build_webhook_reachable_condition(self, error: str) -> Condition:
        if not error:
            message = "The API server sends this environment's protected changes to the webhook, and the webhook answers."
            return Condition("InForce", holds=True, reason="WebhookAnswers", message=message)
        if error == _WEBHOOK_NOT_CALLED_MESSAGE:
            return _build_not_enforcing_condition(
                "WebhookNotAsked", f"AGENTS ARE NOT RESTRICTED since {self._since}: {error}"
            )
        return _build_not_enforcing_condition(
            "WebhookUnreachable",
            f"Since {self._since} the webhook does not answer the API server, so all protected changes are denied, even approved ones. "
            f"No data is lost, and all other requests work. Check the pods: {self._pods}. The API server says: {error}"[
                :4000
            ],
        )

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Reports when the webhook becomes unreachable or reachable.

        The first result after a restart does not count as a change.
        """
        now, default = self.condition, snapshot.default_environment
        self._metrics.set_webhook_unreachable(not now.holds)
        before, self._was_in_force = self._was_in_force, now.holds
        if default is not None and before is not None and now.holds != before:
            reason = "WebhookReachable" if now.holds else now.reason
            await self._event_recorder.record_event(
                build_environment_event(
                    DEFAULT_ENVIRONMENT,
                    default.meta.uid,
                    reason,
                    now.message,
                    warning=not now.holds,
                )
            )
