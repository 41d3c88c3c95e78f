"""The service behind /history: it keeps what is deleted or changed (docs/undo.md).

It decides nothing.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from http import HTTPStatus
from typing import Final, TypeGuard

from prometheus_client import CollectorRegistry

from countersign.agent_rules import deployer_suspensions
from countersign.agent_rules.table import UNKEPT_SECRET
from countersign.api.history import name_of_creation, store_of
from countersign.api.names import API_VERSION
from countersign.api.outcomes import Outcome
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retention import HISTORY_WRITABLE, NEVER_PROMISED
from countersign.api.status import read_conditions, read_progress, read_retention
from countersign.api.types import ChangeRequest, ProtectedEnvironment
from countersign.cache.views import State
from countersign.decision.identify import BUILTIN_CONTROLLERS, Agent
from countersign.decision.request import Operation, Request
from countersign.decision.response import Answer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import takes_others_along
from countersign.features.undo.history.bodies import body_of
from countersign.features.undo.history.entry import LABEL_ASIDE, MOST_BYTES, Entry, Place, pack
from countersign.features.undo.history.entry_writer import EntryWriter, Failure
from countersign.features.undo.history.kinds import is_passing, is_sealed
from countersign.features.undo.history.storage import HELM, new_name, trial_write
from countersign.features.undo.history.webhook_configuration import path_for
from countersign.http.admission_review import ReviewRefused, decode, encode
from countersign.http.review_route import Reply
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.document import JsonObject, items, mapping, strings, text, uid_of
from countersign.kube.errors import UnableError
from countersign.webhook.dependencies import StoreUnwritableError

_SECONDS: Final = 4.0
_PAUSE: Final = 0.2
_WRITES: Final = (Operation.CREATE, Operation.UPDATE, Operation.DELETE)
_READY: Final = (Outcome.APPROVED, Outcome.EXECUTED)
# Writes after their answers; further updates wait for theirs, so memory stays flat.
_MOST_BEHIND: Final = 16
# Where no environment keeps anything; the record of a signed deletion may say more.
_AT_LEAST: Final = timedelta(days=1)


class Recorder:
    """`contents`: whether those of Secrets are kept.

    `road`: the refusal of an agent that was refused before (road.py).

    `is_decided`: whether we deny a request, or record it when we allow it (foresight.py).
    """

    def __init__(
        self,
        api: Api,
        state: State,
        clock: Clock,
        registry: CollectorRegistry,
        *,
        namespace: str,
        is_decided: Callable[[Request], Awaitable[bool]],
        road: Callable[[Request], Awaitable[Answer | None]],
        contents: bool = True,
    ) -> None:
        self._api = api
        self._state = state
        self._clock = clock
        self._ours = (namespace, store_of(namespace))
        self._store = store_of(namespace)
        self._is_decided = is_decided
        self._road = road
        self._contents = contents
        self._behind: set[asyncio.Task[Failure | None]] = set()
        self._writer = EntryWriter(api, registry, store=self._store)

    async def answer(self, body: bytes) -> Reply:
        """Raises ReviewRefused.

        The API server then lets ordinary work pass, and controllers try again.
        """
        request = decode(body)
        try:
            # People can sign for it, so the road must not stay closed to it.
            has_own_rule = not self._contents and UNKEPT_SECRET.meets(request)
            if not has_own_rule and (refused := await self._road(request)):
                return Reply(HTTPStatus.OK, encode(request.uid, refused))
            is_eviction = request.subresource == "eviction"  # it contains no pod to record
            lost = "" if request.dry_run or is_eviction else await self._record(request)
        except UnableError as error:
            raise ReviewRefused(
                f"Countersign cannot record this change for undo now: {error}",
                HTTPStatus.SERVICE_UNAVAILABLE,
            ) from error
        warnings = (f"countersign: this change cannot be undone: {lost}",) if lost else ()
        return Reply(
            HTTPStatus.OK,
            encode(request.uid, Answer(allowed=True, reason=Reason.NOT_GUARDED, warnings=warnings)),
        )

    def path(self) -> str:
        """Where the API server posts; "" while that is unknown."""
        try:
            return path_for(self._state.snapshot(), self._ours[0])
        except UnableError:
            return ""

    async def _record(self, request: Request) -> str:
        """Returns why the change is not recorded, if the requester should hear of that."""
        if _gains_owner(request) or request.operation is Operation.DELETE:
            return "" if await self._is_decided(request) else await self._keep_all(request)
        return await self._keep(request, unless=self._is_decided)

    async def _keep_all(self, request: Request) -> str:
        if _gains_owner(request):
            # The garbage collector may now delete it unseen. This entry counts only once the
            # object is gone.
            await self._keep(replace(request, operation=Operation.DELETE, object=None))
        return await self._keep(request)

    async def keep_allowed(self, request: Request) -> None:
        """Record a write that /validate or /rules has allowed. A failure does not stop it."""
        if (
            not request.dry_run
            and request.operation in _WRITES
            and request.subresource in ("", "scale")
        ):
            with suppress(UnableError):
                await self._keep_all(request)

    async def waited(self, request: Request, signed: ChangeRequest | None, seconds: float) -> bool:
        """Wait until `keep_signed` would work, for `seconds` at most. False if it would at once."""
        if not _is_made(signed, request) or await self._follows(request, signed):
            return False
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not await self._follows(request, signed):  # noqa: ASYNC110  # another process writes it
                    await asyncio.sleep(_PAUSE)
        return True

    async def keep_signed(self, request: Request, signed: ChangeRequest | None) -> bool:
        """Keep a deletion that /validate is about to allow.

        False if the API servers would not show us yet what goes with it. Raises
        StoreUnwritableError if reviewers were promised a history that cannot be written now.
        """
        if not _is_made(signed, request):
            return True
        status = await self._status(signed)
        if not _is_followed(request, status):
            return False
        is_promised = _is_promised(status)
        # What goes with it may be Secrets, although its own entry is only a ConfigMap.
        if (
            is_promised
            and takes_others_along(request.kind)
            and (
                fault := await trial_write(
                    self._api, self._store, self._clock.now(), timeout=_SECONDS / 2
                )
            )
        ):
            raise StoreUnwritableError(fault)
        await self._keep(request, signed=True, promised=is_promised)
        return True

    async def _follows(self, request: Request, signed: ChangeRequest) -> bool:
        return not takes_others_along(request.kind) or _is_followed(
            request, await self._status(signed)
        )

    async def _status(self, signed: ChangeRequest) -> JsonObject:
        path = f"/apis/{API_VERSION}/changerequests/{signed.meta.name}"
        try:
            return mapping(await self._api.get(path, timeout=_SECONDS), "status")
        except ApiError:
            return {}

    async def _is_terminating(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether this is a deletion in a namespace that is being deleted."""
        namespace = snapshot.namespaces.get(request.namespace)
        if request.operation is not Operation.DELETE or not namespace or request.kind == NAMESPACES:
            return False
        if namespace.meta.deleting or isinstance(snapshot.directory.identify(request.user), Agent):
            return namespace.meta.deleting
        # A controller such as Flux may be quicker than our watch.
        try:
            live = await self._api.get(f"/api/v1/namespaces/{request.namespace}", timeout=_SECONDS)
        except ApiError:
            return False
        return bool(text(live, "metadata", "deletionTimestamp"))

    async def _keep(
        self,
        request: Request,
        *,
        signed: bool = False,
        promised: bool = False,
        unless: Callable[[Request], Awaitable[bool]] | None = None,
    ) -> str:
        """Returns why it is not kept, if the requester should hear of that. Raises UnableError.

        `unless` is asked just before the write, so that an update does not wait for it.
        """
        snapshot, subject = self._state.snapshot(), request.old_object or request.object or {}
        within = (
            "" if (request.group, request.resource) == ("", "namespaces") else request.namespace
        )
        place = Place(request.group, request.version, request.resource, within, request.target_name)
        if (
            place.home in self._ours
            or is_passing(place, subject)
            or text(subject, "metadata", "deletionTimestamp")
        ):
            return ""
        is_controller = request.user.username in BUILTIN_CONTROLLERS
        is_aside = LABEL_ASIDE in strings(request.object or subject, "metadata", "labels")
        environments = _environments(place, snapshot)
        span = max((each.keep_deleted for each in environments), default=timedelta())
        is_terminating = not is_controller and await self._is_terminating(request, snapshot)
        if not (span or signed or is_controller or is_aside):
            return ""
        body = body_of(
            request.operation.value,
            place,
            request.old_object or {},
            request.object or {},
            subresource=request.subresource,
        )
        if body is None:
            return ""
        packed, lost = pack(body), ""
        if place.kind == "secrets" and not self._contents:
            packed, lost = b"", "the contents of Secrets are not kept"
        elif len(packed) > MOST_BYTES:
            packed, lost = b"", "it is too large to keep"
        who, now, namespace = (
            snapshot.directory.identify(request.user),
            self._clock.now(),
            snapshot.namespaces.get(within),
        )
        created = (
            uid_of(subject)
            if request.operation is Operation.CREATE and isinstance(who, Agent)
            else ""
        )
        entry = Entry(
            name=name_of_creation(created, who.username)
            if created
            else deployer_suspensions.entry_name(request) or new_name(),
            at=now,
            until=now + (span or _AT_LEAST),
            operation=request.operation.value,
            place=place,
            uid=uid_of(subject),
            agents=who.identities if isinstance(who, Agent) else (),
            username=request.user.username,
            based_on=text(request.old_object, "metadata", "resourceVersion"),
            namespace_uid=namespace.meta.uid if namespace else "",
            owners=_owners(subject),
            size=len(packed),
            sealed=bool(packed) and is_sealed(place),
            lost=lost,
            terminating=is_terminating,
        )
        is_helms = HELM.items() <= strings(subject, "metadata", "labels").items()

        async def write() -> Failure | None:
            if unless and await unless(request):
                return None
            names = ",".join(each.meta.name for each in environments)
            return await self._writer.write(entry, packed, names, HELM if is_helms else {})

        # A task, so that it is also written if the API server stops waiting.
        writing = asyncio.create_task(write())
        self._behind.add(writing)
        writing.add_done_callback(self._behind.discard)
        waits = (
            request.operation is Operation.DELETE or is_aside or len(self._behind) > _MOST_BEHIND
        )
        if waits and (failure := await asyncio.shield(writing)):
            # The operator ends the wait after an hour, by the entry's failurePolicy.
            if promised or ((is_controller or is_terminating) and not failure.is_permanent):
                raise StoreUnwritableError(str(failure))
            lost = "the history could not be written"
        if lost and is_aside:
            raise UnableError(lost)
        return "" if request.operation is Operation.CREATE else lost

    async def finish(self) -> None:
        """Wait for what is written after its answer."""
        await asyncio.gather(*self._behind)


def _is_followed(request: Request, status: JsonObject) -> bool:
    """The operator says `Approved` only once the API servers show us what goes."""
    return not takes_others_along(request.kind) or read_progress(status).outcome in _READY


def _is_promised(status: JsonObject) -> bool:
    """Whether reviewers could read that objects can be restored. True if the status is unknown."""
    if condition := read_conditions(status).get(HISTORY_WRITABLE):
        return condition.reason != NEVER_PROMISED
    return not status or bool(read_retention(status).objects)


def _gains_owner(request: Request) -> bool:
    return request.operation is Operation.UPDATE and bool(
        {*_owners(request.object)} - {*_owners(request.old_object)}
    )


def _is_made(signed: ChangeRequest | None, request: Request) -> TypeGuard[ChangeRequest]:
    return signed is not None and not request.dry_run and request.operation is Operation.DELETE


def _owners(document: JsonObject | None) -> tuple[str, ...]:
    return tuple(text(each, "uid") for each in items(document, "metadata", "ownerReferences"))


def _environments(place: Place, snapshot: Snapshot) -> tuple[ProtectedEnvironment, ...]:
    if namespace := snapshot.namespaces.get(place.home):
        return snapshot.covering.of(place.home, namespace.labels)
    return (snapshot.default,) if snapshot.default else ()
