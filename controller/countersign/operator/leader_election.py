"""Leader election with a coordination.k8s.io Lease, modelled on client-go's tools/leaderelection.

Only the leader acts.

It never compares the clocks of two machines: a holder counts as dead if its record has not changed
for `DURATION` seconds on our own clock. We do not use the election of the `kubernetes` package,
since it has no deadline for its calls, uses the wall clock, and never releases the Lease.

Somebody's admission policy may deny or rewrite our renewals. The leader then keeps leading: nobody
else can take the Lease either, and without a leader nobody would restore our admission objects.
"""

import asyncio
import logging
from typing import Any, Final, NamedTuple

from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, get_mapping, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.owner import ChartRole

DURATION: Final = 15.0
RENEW_DEADLINE: Final = 10.0
RETRY: Final = 2.0
# appears in the API server's error when an admission policy denies a request
_POLICY_DENIAL_MARKER: Final = "AdmissionPolicy"

_log = logging.getLogger(__name__)


class LeaseLostError(CountersignError):
    """Another process may be the leader now, so this process must exit at once."""


class _LeaseRecord(NamedTuple):
    holder: str
    renewed: str


def _parse_lease_record(lease: JsonObject) -> _LeaseRecord:
    return _LeaseRecord(
        get_string(lease, "spec", "holderIdentity"), get_string(lease, "spec", "renewTime")
    )


class LeaderElector:
    """Call `acquire`, then run `keep_renewing` alongside the leader's work, then call `release`.

    `identity` has the form POD_PROCESS, and is different for each process.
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
        self._record: _LeaseRecord | None = None  # the Lease's holder and renew time as last read
        # our last write, as the API server stored it
        self._written_last: _LeaseRecord | None = None
        # the answer to our last renewal, which saves the next one a read; None after a failure
        self._renewed_lease: JsonObject | None = None
        self._record_seen = 0.0
        self.is_leader = False

    async def acquire(self) -> None:
        """Return once this process holds the lease."""
        while not self.is_leader:
            self.is_leader = await self._try_acquire_or_renew()
            if not self.is_leader:
                await asyncio.sleep(RETRY)
        _log.info("holding the lease %s as %s", self._name, self._identity)

    async def keep_renewing(self) -> None:
        """Renews the Lease forever.

        Raises LeaseLostError after RENEW_DEADLINE seconds without success, or when another process
        holds the Lease.
        """
        renewed = self._clock.monotonic()
        while True:
            await asyncio.sleep(RETRY)
            left = RENEW_DEADLINE - (self._clock.monotonic() - renewed)
            if left <= 0:
                self.is_leader = False
                raise LeaseLostError(
                    f"The lease {self._name} could not be renewed for {RENEW_DEADLINE:.0f} s."
                )
            if await self._try_acquire_or_renew(timeout=left):
                # The Lease was written at most 4 s ago (see _try_acquire_or_renew), and this
                # process gives up 10 s from now. That is before others may take the Lease, 15 s
                # after the write.
                renewed = self._clock.monotonic()
            elif self._record is not None and self._record.holder not in ("", self._identity):
                self.is_leader = False
                raise LeaseLostError(
                    f"The lease {self._name} is held by {self._record.holder} now."
                )

    async def release(self) -> None:
        """Release the Lease, so that the next process can become leader at once."""
        if not self.is_leader:
            return
        self.is_leader = False
        try:
            lease = await self._api.get(self._path)
            if get_string(lease, "spec", "holderIdentity") == self._identity:
                await self._api.replace(self._path, self._build_lease(lease, holder="", seconds=1))
        except ApiError as error:
            _log.warning("the lease %s was not released: %s", self._name, error)

    async def _try_acquire_or_renew(self, timeout: float = 2 * RETRY) -> bool:
        """Try once to acquire or renew the Lease, within `timeout` seconds.

        Return False if another process holds it, or if the API server does not answer.

        A renewal may use all the time that is left until RENEW_DEADLINE. With a shorter timeout, a
        slow API server would make the operator exit, and would then have to start a new one.
        """
        # half of the timeout is for reading the Lease, and half for writing it
        call_timeout = timeout / 2
        try:
            if lease := self._renewed_lease:
                try:
                    await self._write_lease(lease, call_timeout)
                except ApiError as error:
                    if not error.status:
                        raise
                    # Only a read shows who holds the Lease now. Half of the time may be gone.
                    call_timeout /= 2
                else:
                    return True
            try:
                lease = await self._api.get(self._path, timeout=call_timeout)
            except NotFoundError:
                return await self._create_lease(call_timeout)
            if not self._can_acquire(lease):
                return False
            return await self._renew_lease(lease, call_timeout)
        except ConflictError:
            return False
        except ApiError as error:
            _log.warning("the lease %s: %s", self._name, error)
            return False

    async def _renew_lease(self, lease: JsonObject, timeout: float) -> bool:
        """Write the Lease. A policy's denial counts as success if this pod already holds it."""
        try:
            await self._write_lease(lease, timeout)
        except ApiError as error:
            if _POLICY_DENIAL_MARKER not in str(error) or not self._is_held_by_this_pod(
                _parse_lease_record(lease)
            ):
                raise
            _log.error(
                "the lease %s cannot be renewed, and is kept all the same: remove the policy that refuses it. %s",
                self._name,
                error,
            )
        return True

    async def _write_lease(self, lease: JsonObject, timeout: float) -> None:
        self._renewed_lease = None
        stored = await self._api.replace(self._path, self._build_lease(lease), timeout=timeout)
        self._renewed_lease = stored
        self._written_last = _parse_lease_record(stored)
        self._record = None  # it may name the previous leader

    async def _create_lease(self, timeout: float) -> bool:
        """Create the Lease.

        Return False while Countersign is being uninstalled, since nothing would then remove the
        Lease.
        """
        references = await self._owner.fetch_owner_references()
        if not references:
            return False
        new = self._build_lease({"metadata": {"ownerReferences": references}})
        self._written_last = _parse_lease_record(
            await self._api.create(self._collection, new, timeout=timeout)
        )
        return True

    def _can_acquire(self, lease: JsonObject) -> bool:
        record = _parse_lease_record(lease)
        now = self._clock.monotonic()
        if record != self._record:
            self._record, self._record_seen = record, now
        duration = get_mapping(lease, "spec").get("leaseDurationSeconds")
        has_expired = now - self._record_seen > (
            duration if isinstance(duration, int) else DURATION
        )
        return not record.holder or self._is_held_by_this_pod(record) or has_expired

    def _is_held_by_this_pod(self, record: _LeaseRecord) -> bool:
        """Whether this pod holds the Lease.

        A pod starts a new process only after the previous one has ended, so after a crash the new
        process need not wait for the Lease to expire.
        """
        return (
            # A mutating policy may have rewritten the holder in our own last write.
            record == self._written_last
            or record.holder.partition("_")[0] == self._identity.partition("_")[0]
        )

    def _build_lease(
        self, lease: JsonObject, *, holder: str | None = None, seconds: int = int(DURATION)
    ) -> JsonObject:
        now = self._clock.now().strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec: dict[str, Any] = {**get_mapping(lease, "spec")}
        holder = self._identity if holder is None else holder
        if get_string(spec, "holderIdentity") != holder:
            transitions = spec.get("leaseTransitions")
            spec |= {
                "acquireTime": now,
                "leaseTransitions": transitions + 1 if isinstance(transitions, int) else 0,
            }
        spec |= {"holderIdentity": holder, "leaseDurationSeconds": seconds, "renewTime": now}
        previous_metadata = get_mapping(lease, "metadata")
        metadata = {
            "name": self._name,
            **{
                key: previous_metadata[key]
                # Without the UID, an update would recreate a deleted Lease.
                for key in ("labels", "ownerReferences", "resourceVersion", "uid")
                if key in previous_metadata
            },
        }
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": metadata,
            "spec": spec,
        }
