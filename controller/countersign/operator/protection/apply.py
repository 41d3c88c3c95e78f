"""Writes our guards, and restores them at once when somebody changes them.

The API server's answer to our write is the guard's normal form, with defaults. An event that shows
anything else is an attack or an accident. We first restore the guard, then report. If the owner is
gone, Countersign is being uninstalled, and we restore nothing.

The guards in force accept the webhook configuration only in its frame (policies/self_protection/webhook_shape.py). So we
retry a new frame until the API server has loaded the new guards. The policies with the frame are
written last: once they accept it, the others are loaded too.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from countersign.cache.views import Watches
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, items, mapping, name_of, text, uid_of
from countersign.kube.owner import OWNER
from countersign.operator.protection.diff import Repair, What, differences, lacking, last_writer
from countersign.policies.objects import COLLECTIONS, Guard, root_of
from countersign.policies.self_protection.fallback import stand_ins
from countersign.policies.self_protection.webhook_shape import NOT_AS_WRITTEN, as_written

_OWNER_PATH: Final = f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{OWNER}"
_ATTEMPTS: Final = 5
_AT_ONCE: Final = 4  # more would take the API server's processors from everybody else
_PAUSE: Final = 0.1  # seconds
_FORBIDDEN: Final = 403
_TRIES: Final = 50
# pauses: the API server loads policies about once a second (k8s.io/apiserver
# policy/generic/policy_source.go).
_LOADED: Final = 12

_log = logging.getLogger(__name__)

_OURS: Final = "countersign-operator"  # how our own writes begin the name of their field manager

Told = Callable[[Repair], None]


@dataclass(frozen=True, slots=True)
class _Kept:
    """A guard as we wrote it last: what of it matters, and the version that the write made.

    `before`: as it was until then; `judged`: the newest version before ours that we have looked at.
    """

    guard: Guard
    form: JsonObject
    version: int
    before: JsonObject
    judged: int

    @classmethod
    def of(cls, guard: Guard, answer: JsonObject, last: "_Kept | None", judged: int) -> "_Kept":
        return cls(guard, form(answer), _version(answer), last.form if last else {}, judged)

    def overwrote(self, document: JsonObject) -> bool:
        """Whether our last write took the place of what somebody else had written a moment
        before.
        """
        return self.judged < _version(document) < self.version and form(document) not in (
            self.form,
            self.before,
        )

    def agrees(self, event: str, document: JsonObject) -> bool:
        """Whether an event shows the guard as it should be, or as it was before our last write."""
        return event != "DELETED" and (
            form(document) == self.form or 0 < _version(document) <= self.version
        )


class GuardWriter:
    """`told` hears of each repair, `wake` brings the next `put_in_force`.

    `pause`: seconds between two attempts at a write that the guards do not let through yet.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        watches: Watches,
        *,
        told: Told,
        wake: Callable[[], None],
        pause: float = _PAUSE,
    ) -> None:
        self._api = api
        self._clock = clock
        self._told = told
        self._wake = wake
        self._pause = pause
        self._loaded = 0.0
        self._kept: dict[str, _Kept] = {}
        self._known: set[str] = set()
        self._existing: set[str] = set()
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._tasks: set[asyncio.Task[None]] = set()
        self._watches = watches
        for kind in COLLECTIONS:
            watches.follow(root_of(kind), partial(self._hear, root_of(kind)))

    async def put_in_force(self, wanted: Sequence[Guard]) -> None:
        """Write the guards, of which the webhook configuration is the last, and remove those that
        are no longer wanted.

        Raises the first ApiError, once all has been tried; UnableError while the guards are not
        watched.
        """
        *policies, configuration = wanted
        room, before = asyncio.Semaphore(_AT_ONCE), self._kept.get(configuration.path)
        await self._bring_in_same_frame(configuration, room)
        changed = [guard for guard in policies if self._is_new(guard)]
        # A webhook is in force at once. The policies must accept what a new one sets by then.
        late = [
            guard
            for guard in changed
            if guard.kind == "MutatingWebhookConfiguration" and guard.path not in self._kept
        ]
        changed = [guard for guard in changed if guard not in late]
        frames = [guard for guard in changed if NOT_AS_WRITTEN in str(guard.body)]
        answers = await asyncio.gather(
            *(self._bring(guard, room) for guard in changed if guard not in frames)
        )
        answers += await asyncio.gather(*(self._bring(guard, room) for guard in frames))
        if answers and not any(answers):
            self._loaded = self._clock.monotonic() + _LOADED * self._pause
        answers = [*answers, await self._bring(configuration, room)]
        if answers[-1] is not None and not await self._still_asks(configuration):
            instead = list(stand_ins(configuration))
            wanted = [*wanted, *instead]
            answers += await asyncio.gather(*(self._bring(guard, room) for guard in instead))
        unwanted = (self._existing | self._kept.keys()) - {guard.path for guard in wanted}
        # Old guards go, and a new operator is ready, only once the new guards hold. Otherwise the
        # next change must not wait for this one.
        if unwanted or ((late or before is None) and not any(answers)):
            await asyncio.sleep(self.loading())
        answers += [await self._bring(guard, room) for guard in late]
        failed = next(filter(None, answers), None)
        for path in unwanted:
            async with self._locks[path]:
                self._kept.pop(path, None)
                await self._drop(path)
        if failed is not None:
            raise failed
        self._watches.check({root_of(guard.kind) for guard in wanted})

    async def store_first(self, guards: Sequence[Guard], configuration: Guard) -> None:
        """Write guards on which the webhook configuration will rely, in their order.

        If one did not exist, this waits until the API server has loaded it. Raises ApiError.
        """
        room, changed = asyncio.Semaphore(), [each for each in guards if self._is_new(each)]
        if changed and all(each.path in self._kept for each in guards):
            await self._bring_in_same_frame(configuration, room)  # a new agent must not wait
        absent = [
            each
            for each in changed
            if each.path not in self._kept and not await self._read(each.path)
        ]
        for guard in changed:
            if error := await self._bring(guard, room):
                raise error
            self._loaded = self._clock.monotonic() + _LOADED * self._pause
        if absent and await self._read(configuration.path):
            await asyncio.sleep(self.loading())  # at installation, nothing is in force yet anyway

    def loading(self) -> float:
        """Seconds until the API server has loaded all policies that were written."""
        return max(0.0, self._loaded - self._clock.monotonic())

    async def _bring_in_same_frame(self, configuration: Guard, room: asyncio.Semaphore) -> None:
        """Write the webhook configuration if the policies accept it already.

        It is then in force at once. If this fails, `put_in_force` tries again.
        """
        before = self._kept.get(configuration.path)
        if (
            before
            and self._is_new(configuration)
            and as_written(before.guard) == as_written(configuration)
        ):
            await self._bring(configuration, room)

    def _is_new(self, guard: Guard) -> bool:
        return guard.path not in self._kept or self._kept[guard.path].guard.body != guard.body

    async def _bring(self, guard: Guard, room: asyncio.Semaphore) -> ApiError | None:
        """Write it if it is new. A guard that is blocked does not block the others."""
        async with room, self._locks[guard.path]:
            if self._is_new(guard):
                try:
                    await self._put(guard)
                except ApiError as error:
                    return error
        return None

    def _hear(self, root: str, event: str, document: JsonObject) -> None:
        """Take an event on one object of ours or anybody's.

        Ours is put back in a task of its own: the next event does not wait for it.
        """
        path = f"{root}/{name_of(document)}"
        if event != "DELETED" and _is_owned(document):
            self._existing.add(path)
        else:
            self._existing.discard(path)
        is_being_written = path in self._locks and self._locks[path].locked()
        known = self._kept.get(path)
        if is_being_written or (
            known is not None and (not known.agrees(event, document) or known.overwrote(document))
        ):
            task = asyncio.create_task(self._put_back(path, event, document))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _put_back(self, path: str, event: str, document: JsonObject) -> None:
        try:
            await self._compare(path, event, document)
        except ApiError as error:
            _log.error("restoring a guard failed, will retry: %s", error)
            self._kept.pop(path, None)  # so that the next `keep` writes it whatever it finds
            self._wake()

    async def _compare(self, path: str, event: str, document: JsonObject) -> None:
        began = self._clock.monotonic()
        async with self._locks[path]:
            known = self._kept.get(path)
            if known is None:
                return
            # Our own write, whose answer came after its event; or what it has undone already.
            if known.agrees(event, document):
                if known.overwrote(document):
                    self._told(self._repair(known, What.CHANGED, document, began))
                    self._kept[path] = replace(known, judged=_version(document))
                return
            # Put back first: whether it was taken by uninstalling is asked in the same moment.
            answer, owner = await asyncio.gather(
                self._write(known.guard, exists=event != "DELETED"), self.owner()
            )
            if not owner:
                await self._remove(path)
                return
            # Else the event was old, and the guard stood as it should.
            if _version(answer) != known.version:
                self._told(
                    self._repair(
                        known, What.DELETED if event == "DELETED" else What.CHANGED, document, began
                    )
                )
            self._took(known.guard, answer, known, _version(document))

    def _repair(self, known: _Kept, what: What, found: JsonObject, began: float) -> Repair:
        gone = what is What.DELETED
        return Repair(
            kind=known.guard.kind,
            name=known.guard.name,
            collection=known.guard.collection,
            what=what,
            lines=() if gone else differences(known.form, form(found)),
            by="" if gone else last_writer(found, _OURS),
            seconds=self._clock.monotonic() - began,
        )

    def let_go(self) -> None:
        """Stop restoring guards, since another process is about to lead."""
        self._kept.clear()

    def _took(self, guard: Guard, answer: JsonObject, last: _Kept | None, judged: int) -> None:
        """Note a write of ours.

        Raises ApiError where it came out otherwise: the next round tries again.
        """
        if missing := lacking(guard.body, answer):
            self._kept.pop(guard.path, None)
            raise ApiError(
                0,
                f"A mutating policy or webhook changes {guard.kind} {guard.name}. Remove that policy or webhook. {'; '.join(missing[:3])}",
            )
        self._kept[guard.path] = _Kept.of(guard, answer, last, judged)

    async def _put(self, guard: Guard) -> None:
        """Write a changed guard. Raises ApiError."""
        for attempt in range(1, _TRIES + 1):
            try:
                await self._put_once(guard)
            except ApiError as error:
                if NOT_AS_WRITTEN not in str(error) or attempt == _TRIES:
                    raise
                await asyncio.sleep(self._pause)
            else:
                return

    async def _put_once(self, guard: Guard) -> None:
        """Whatever stands there.

        At the first time, what somebody did while nobody looked is told.
        """
        live, last = await self._read(guard.path), self._kept.get(guard.path)
        answer = await self._write(guard, exists=live is not None)
        judged = last.version if last else _version(live or answer)
        if (
            live is not None
            and guard.path not in self._known
            and last_writer(live, _OURS)
            and lacking(guard.body, live)
        ):
            self._told(
                self._repair(
                    _Kept.of(guard, answer, last, judged),
                    What.CHANGED,
                    live,
                    self._clock.monotonic(),
                )
            )
        self._known.add(guard.path)
        self._took(guard, answer, last, judged)

    async def _write(self, guard: Guard, *, exists: bool) -> JsonObject:
        """Whatever stands there: by a patch without a version, since controllers write status at
        the same moment.
        """
        for _ in range(_ATTEMPTS):
            try:
                if exists:
                    return await self._api.patch(
                        guard.path, _restoring(guard), content_type="application/json-patch+json"
                    )
                return await self._api.create(guard.path.rpartition("/")[0], guard.body)
            except (NotFoundError, ConflictError) as error:
                exists = isinstance(error, ConflictError)
        raise ConflictError(
            409,
            f"Something changes {guard.kind} {guard.name} faster than the operator can restore it. Find it in the API server's audit log.",
        )

    async def _read(self, path: str) -> JsonObject | None:
        try:
            return await self._api.get(path)
        except NotFoundError:
            return None

    async def _still_asks(self, configuration: Guard) -> bool:
        """Whether the API server asks the webhook about as much as it should, though we could not
        write this configuration.
        """
        live = await self._read(configuration.path)
        return live is not None and not lacking(
            configuration.body["webhooks"], live.get("webhooks") or []
        )

    async def _drop(self, path: str) -> None:
        """The chart may give no right to delete a guard of another release.

        That does not stop the other guards.
        """
        try:
            await self._remove(path)
        except ApiError as error:
            if error.status != _FORBIDDEN:
                raise
            _log.warning(
                "%s is a guard from another release and is not updated: upgrade to that release, or delete it (%s)",
                path,
                error,
            )
        self._existing.discard(path)

    async def _remove(self, path: str) -> None:
        try:
            await self._api.delete(path)
        except NotFoundError:
            return

    async def owner(self) -> str:
        """The UID of the chart's ClusterRole.

        Without it ("") nothing is kept: Countersign is being uninstalled.
        """
        role = await self._read(_OWNER_PATH)
        if role is None or text(role, "metadata", "deletionTimestamp"):
            if self._kept:
                _log.warning(
                    "the ClusterRole %s is gone: Countersign is being uninstalled, so its guards are no longer restored",
                    OWNER,
                )
            self._kept.clear()
            return ""
        return uid_of(role)


def _restoring(guard: Guard) -> list[JsonObject]:
    """A JSON patch to the guard as it should be; `add` takes the place of what is there."""
    metadata = {
        "labels": guard.body["metadata"]["labels"],
        "ownerReferences": guard.body["metadata"]["ownerReferences"],
    }
    parts = {
        f"/metadata/{key}": value
        for key, value in {**metadata, "annotations": {}, "finalizers": []}.items()
    }
    parts |= {f"/{key}": guard.body[key] for key in ("spec", "webhooks") if key in guard.body}
    return [{"op": "add", "path": path, "value": value} for path, value in parts.items()]


def form(document: JsonObject) -> JsonObject:
    """The guard without the fields that the API server maintains."""
    metadata = mapping(document, "metadata")
    keys = ("labels", "annotations", "ownerReferences", "finalizers", "deletionTimestamp")
    kept = {key: metadata[key] for key in keys if metadata.get(key)}
    return {"metadata": kept, "spec": document.get("spec"), "webhooks": document.get("webhooks")}


def _version(document: JsonObject) -> int:
    """Versions of one kind of object are numbers that grow (KEP-5504); 0 for what is none, which
    says nothing.
    """
    written = text(document, "metadata", "resourceVersion")
    return int(written) if written.isdecimal() else 0


def _is_owned(document: JsonObject) -> bool:
    references = items(document, "metadata", "ownerReferences")
    return any(
        (text(reference, "kind"), text(reference, "name")) == ("ClusterRole", OWNER)
        for reference in references
    )
