"""The service behind /history: it keeps what is deleted or changed (docs/undo.md).

It decides nothing.
"""

import asyncio
import base64
import logging
import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from http import HTTPStatus
from typing import Final, TypeGuard

from prometheus_client import CollectorRegistry, Counter

from countersign.cluster_state.views import State
from countersign.decision.answer import Answer, Reason
from countersign.decision.classify import Deletion, classify
from countersign.decision.decide import Withhold
from countersign.decision.identify import BUILTIN_CONTROLLERS, Agent
from countersign.decision.kept_data import takes_others_along
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.history.entry import (
    BODY,
    HEAD,
    LABEL_ASIDE,
    MOST_BYTES,
    Entry,
    Place,
    name_of_creation,
    pack,
    store_of,
)
from countersign.history.fields import changed, digest, substance
from countersign.history.kinds import is_passing, is_sealed
from countersign.http.admission_review import ReviewRefused, decode, encode
from countersign.http.posts import Reply
from countersign.kube.api import Api, ApiError, Clock, ConflictError
from countersign.kube.document import Json, JsonObject, items, mapping, strings, text, uid_of
from countersign.kube.errors import CountersignError, UnableError
from countersign.policies.history import path_for
from countersign.resources.guarded_kinds import KINDS
from countersign.resources.names import ANNOTATION_ENVIRONMENTS, API_VERSION
from countersign.resources.outcomes import Outcome
from countersign.resources.types import ChangeRequest, ProtectedEnvironment
from countersign.rules import suspensions
from countersign.rules.table import UNKEPT_SECRET
from countersign.webhook.evaluate import Judge

_log: Final = logging.getLogger(__name__)

_SECONDS: Final = 4.0
_PAUSE: Final = 0.2
_READY: Final = (Outcome.APPROVED, Outcome.EXECUTED)
# Writes after their answers; further updates wait for theirs, so memory stays flat.
_MOST_BEHIND: Final = 16
# Where no environment keeps anything; the record of a signed deletion may say more.
_AT_LEAST: Final = timedelta(days=1)


class Recorder:
    """`contents`: whether those of Secrets are kept.

    `road`: the refusal of an agent that was refused before (road.py).
    """

    def __init__(
        self,
        api: Api,
        state: State,
        clock: Clock,
        registry: CollectorRegistry,
        *,
        namespace: str,
        judge: Judge,
        road: Callable[[Request], Awaitable[Answer | None]],
        contents: bool = True,
    ) -> None:
        self._api = api
        self._state = state
        self._clock = clock
        self._ours = (namespace, store_of(namespace))
        self._root = f"/api/v1/namespaces/{store_of(namespace)}"
        self._judge = judge
        self._road = road
        self._contents = contents
        self._behind: set[asyncio.Task[ApiError | None]] = set()
        self._counted = Counter(
            "countersign_history_changes_total",
            "Changes for the history, by whether they were kept.",
            ["kept"],
            registry=registry,
        )
        self._counted.labels("false")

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
            if request.subresource == "eviction":  # it contains no pod to record
                allowed = Answer(allowed=True, reason=Reason.NOT_GUARDED)
                return Reply(HTTPStatus.OK, encode(request.uid, allowed))
            if (
                request.operation is Operation.UPDATE
                and not request.dry_run
                and {*_owners(request.object)} - {*_owners(request.old_object)}
            ):
                # The garbage collector may now delete it unseen. This entry counts only once the
                # object is gone.
                await self._keep(replace(request, operation=Operation.DELETE, object=None))
            lost = (
                ""
                if request.dry_run or self._needs_signatures(request)
                else await self._keep(request)
            )
        except UnableError as error:
            raise ReviewRefused(
                f"Countersign cannot keep it now: {error}", HTTPStatus.SERVICE_UNAVAILABLE
            ) from error
        warnings = (f"countersign: nobody can undo this: {lost}",) if lost else ()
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

    def _needs_signatures(self, request: Request) -> bool:
        """Whether /validate, which the API server asks at the same time, either refuses this
        deletion or calls `keep_signed`.
        """
        is_deletion = (
            request.operation is Operation.DELETE
            and request.user.username not in BUILTIN_CONTROLLERS
        )
        change = classify(request) if is_deletion and request.kind in KINDS else None
        if not isinstance(change, Deletion):
            return False
        try:
            verdict = self._judge.judge(
                request, change, self._state.snapshot(), self._clock.now(), {}
            ).verdict
        except CountersignError:
            return False  # in doubt it is kept: `undo` sees whether the object is still there
        return isinstance(verdict, Withhold) or verdict.request is not None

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
        """Keep a deletion that /validate is about to allow. Raises UnableError.

        False if the API servers would not show us yet what goes with it.
        """
        if not _is_made(signed, request):
            return True
        if follows := await self._follows(request, signed):
            await self._keep(request, signed=True)
        return follows

    async def _follows(self, request: Request, signed: ChangeRequest) -> bool:
        """The operator says `Approved` only once the API servers show us what goes."""
        if not takes_others_along(request.kind):
            return True
        path = f"/apis/{API_VERSION}/changerequests/{signed.meta.name}"
        try:
            return text(await self._api.get(path, timeout=_SECONDS), "status", "outcome") in _READY
        except ApiError:
            return False

    async def _keep(self, request: Request, *, signed: bool = False) -> str:
        """Returns why it is not kept, if the requester should hear of that. Raises UnableError."""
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
        if not (span or signed or is_controller or is_aside):
            return ""
        if (body := _body(request, place)) is None:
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
            else suspensions.entry_name(request) or f"change-{secrets.token_hex(6)}",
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
        )
        # A task, so that it is also written if the API server stops waiting.
        writing = asyncio.create_task(
            self._write(entry, packed, ",".join(each.meta.name for each in environments))
        )
        self._behind.add(writing)
        writing.add_done_callback(self._behind.discard)
        waits = (
            request.operation is Operation.DELETE or is_aside or len(self._behind) > _MOST_BEHIND
        )
        if waits and (error := await asyncio.shield(writing)):
            if (is_controller or signed) and _may_pass(error):
                raise UnableError(str(error))
            lost = "the history could not be written"
        if lost and is_aside:
            raise UnableError(lost)
        return "" if request.operation is Operation.CREATE else lost

    async def finish(self) -> None:
        """Wait for what is written after its answer."""
        await asyncio.gather(*self._behind)

    async def _write(self, entry: Entry, packed: bytes, environments: str) -> ApiError | None:
        data = {BODY: base64.b64encode(packed).decode("ascii")} if packed else {}
        metadata = entry.metadata()
        metadata["annotations"][ANNOTATION_ENVIRONMENTS] = environments
        listed = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata,
            "binaryData": {} if entry.sealed else data,
        }
        try:
            made = await self._api.create(f"{self._root}/configmaps", listed, timeout=_SECONDS)
            if entry.sealed:
                await self._api.create(
                    f"{self._root}/secrets", _seal(entry, made, data), timeout=_SECONDS
                )
        except ApiError as error:
            if isinstance(error, ConflictError) and entry.operation == Operation.UPDATE:
                # An earlier attempt at the same suspension has the name (rules/suspensions.py).
                again = entry._replace(name=f"change-{secrets.token_hex(6)}")
                return await self._write(again, packed, environments)
            # Not the message: a policy that refuses a Secret may quote it.
            _log.error(
                "not kept: %s of %a by %a: HTTP status %d",
                entry.operation,
                entry.place.words,
                entry.username,
                error.status,
            )
            self._counted.labels("false").inc()
            return ApiError(
                error.status, f"writing the history failed with HTTP status {error.status}"
            )
        self._counted.labels("false" if entry.lost else "true").inc()
        return None


def _is_made(signed: ChangeRequest | None, request: Request) -> TypeGuard[ChangeRequest]:
    return signed is not None and not request.dry_run and request.operation is Operation.DELETE


def _owners(document: JsonObject | None) -> tuple[str, ...]:
    return tuple(text(each, "uid") for each in items(document, "metadata", "ownerReferences"))


def _seal(entry: Entry, listed: JsonObject, data: JsonObject) -> Json:
    """The garbage collector deletes it with its entry."""
    owner = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": entry.name,
        "uid": uid_of(listed),
    }
    metadata = {"name": entry.name, "labels": {HEAD: entry.name}, "ownerReferences": [owner]}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": HEAD,
        "immutable": True,
        "metadata": metadata,
        "data": data,
    }


def _may_pass(error: ApiError) -> bool:
    """Whether the same write may work in a moment.

    A quota or a full etcd must not hold a deletion up.
    """
    return error.status in (
        0,
        HTTPStatus.TOO_MANY_REQUESTS,
        HTTPStatus.SERVICE_UNAVAILABLE,
        HTTPStatus.GATEWAY_TIMEOUT,
    )


def _environments(place: Place, snapshot: Snapshot) -> tuple[ProtectedEnvironment, ...]:
    if namespace := snapshot.namespaces.get(place.home):
        return snapshot.covering.of(place.home, namespace.labels)
    return (snapshot.default,) if snapshot.default else ()


def _body(request: Request, place: Place) -> JsonObject | None:
    """None for an update that changes nothing."""
    old, new = request.old_object or {}, request.object or {}
    if request.operation is Operation.DELETE:
        return {"object": old}
    if request.operation is Operation.CREATE:
        return {"digest": digest(substance(new))}
    if request.subresource == "scale":  # it leaves zero out
        old, new = (
            {"spec": {"replicas": mapping(each, "spec").get("replicas", 0)}} for each in (old, new)
        )
    fields = changed(old, new, secret=place.kind == "secrets")
    return {"fields": fields} if fields else None
