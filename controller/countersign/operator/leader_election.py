"""Leader election by a coordination.k8s.io Lease, modelled on client-go's tools/leaderelection.

Only the holder acts.

It never compares the clocks of two machines: a holder counts as dead if its record has not changed
for `DURATION` seconds on our own clock. We do not use the election of the `kubernetes` package,
since it has no deadline for its calls, uses the wall clock, and never releases the Lease.

Somebody's admission policy may refuse or rewrite our renewals. The holder then goes on: nobody else
can take the lease either, and without a holder nobody restores the guards.
"""

import asyncio
import logging
from typing import Any, Final, NamedTuple

from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, mapping, text
from countersign.kube.errors import CountersignError
from countersign.kube.owner import ChartRole

DURATION: Final = 15.0
RENEW_DEADLINE: Final = 10.0
RETRY: Final = 2.0
_BY_A_POLICY: Final = "AdmissionPolicy"  # in the API server's error when a policy refuses a request

_log = logging.getLogger(__name__)


class LeaseLost(CountersignError):
    """Another process may lead now, so this process must end at once."""


class _Record(NamedTuple):
    holder: str
    renewed: str


def _record_of(lease: JsonObject) -> _Record:
    return _Record(text(lease, "spec", "holderIdentity"), text(lease, "spec", "renewTime"))


class Lease:
    """Call `acquire`, then run `hold` together with the work, then `release`.

    `identity`: POD_PROCESS, different for each process.
    """

    def __init__(
        self, api: Api, clock: Clock, owner: ChartRole, *, namespace: str, name: str, identity: str
    ) -> None:
        self._api = api
        self._clock = clock
        self._owner = owner
        self._collection = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
        self._path = f"{self._collection}/{name}"
        self._name = name
        self._identity = identity
        self._record: _Record | None = None  # as last read
        self._written_last: _Record | None = None  # as the API server stored it
        self._record_seen = 0.0
        self.leads = False

    async def acquire(self) -> None:
        """Return once this process holds the lease."""
        while not self.leads:
            self.leads = await self._try()
            if not self.leads:
                await asyncio.sleep(RETRY)
        _log.info("holding the lease %s as %s", self._name, self._identity)

    async def hold(self) -> None:
        """Renew forever. Raises LeaseLost after RENEW_DEADLINE seconds without success, or when
        another process holds it.
        """
        renewed = self._clock.monotonic()
        while True:
            await asyncio.sleep(RETRY)
            left = RENEW_DEADLINE - (self._clock.monotonic() - renewed)
            if left <= 0:
                self.leads = False
                raise LeaseLost(
                    f"The lease {self._name} could not be renewed for {RENEW_DEADLINE:.0f} s."
                )
            if await self._try(timeout=left):
                # The record was written at most 4 s ago (see _try). This process gives up 10 s from
                # now. Others may take the lease 15 s after the record.
                renewed = self._clock.monotonic()
            elif self._record is not None and self._record.holder not in ("", self._identity):
                self.leads = False
                raise LeaseLost(f"The lease {self._name} is held by {self._record.holder} now.")

    async def release(self) -> None:
        """Release it, so that the next process can lead at once."""
        if not self.leads:
            return
        self.leads = False
        try:
            lease = await self._api.get(self._path)
            if text(lease, "spec", "holderIdentity") == self._identity:
                await self._api.replace(self._path, self._written(lease, holder="", seconds=1))
        except ApiError as error:
            _log.warning("the lease %s was not released: %s", self._name, error)

    async def _try(self, timeout: float = 2 * RETRY) -> bool:
        """Take or renew the lease once, within `timeout` seconds.

        False if another process holds it, or if the API server does not answer.

        A renewal may use all the time that is left until RENEW_DEADLINE. With a shorter timeout, a
        slow API server would lose its operator, and would have to start a new one.
        """
        each = timeout / 2  # for reading, and for writing
        try:
            try:
                lease = await self._api.get(self._path, timeout=each)
            except NotFoundError:
                return await self._create(each)
            if not self._may_take(lease):
                return False
            return await self._renew(lease, each)
        except ConflictError:
            return False
        except ApiError as error:
            _log.warning("the lease %s: %s", self._name, error)
            return False

    async def _renew(self, lease: JsonObject, timeout: float) -> bool:
        try:
            self._written_last = _record_of(
                await self._api.replace(self._path, self._written(lease), timeout=timeout)
            )
        except ApiError as error:
            if _BY_A_POLICY not in str(error) or not self._is_ours(_record_of(lease)):
                raise
            _log.error(
                "the lease %s cannot be renewed, and is kept all the same: remove the policy that refuses it. %s",
                self._name,
                error,
            )
        return True

    async def _create(self, timeout: float) -> bool:
        """Create the lease.

        False while Countersign is being uninstalled, since nobody would remove the lease.
        """
        references = await self._owner.references()
        if not references:
            return False
        new = self._written({"metadata": {"ownerReferences": references}})
        self._written_last = _record_of(
            await self._api.create(self._collection, new, timeout=timeout)
        )
        return True

    def _may_take(self, lease: JsonObject) -> bool:
        record = _record_of(lease)
        now = self._clock.monotonic()
        if record != self._record:
            self._record, self._record_seen = record, now
        duration = mapping(lease, "spec").get("leaseDurationSeconds")
        has_expired = now - self._record_seen > (
            duration if isinstance(duration, int) else DURATION
        )
        return not record.holder or self._is_ours(record) or has_expired

    def _is_ours(self, record: _Record) -> bool:
        """A pod starts a new process only after the previous one has ended.

        So after a crash, the new process need not wait for its own pod's lease.
        """
        return (
            record == self._written_last
            or record.holder.partition("_")[0] == self._identity.partition("_")[0]
        )

    def _written(
        self, lease: JsonObject, *, holder: str | None = None, seconds: int = int(DURATION)
    ) -> JsonObject:
        now = self._clock.now().strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec: dict[str, Any] = {**mapping(lease, "spec")}
        holder = self._identity if holder is None else holder
        if text(spec, "holderIdentity") != holder:
            transitions = spec.get("leaseTransitions")
            spec |= {
                "acquireTime": now,
                "leaseTransitions": transitions + 1 if isinstance(transitions, int) else 0,
            }
        spec |= {"holderIdentity": holder, "leaseDurationSeconds": seconds, "renewTime": now}
        kept = mapping(lease, "metadata")
        metadata = {
            "name": self._name,
            **{
                key: kept[key]
                for key in ("labels", "ownerReferences", "resourceVersion")
                if key in kept
            },
        }
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": metadata,
            "spec": spec,
        }
