"""Writes Countersign's admission objects, and restores them at once when somebody changes them.

The admission objects are the policies, their bindings and the webhook configurations.

The API server's response to a write is the object's expected state, including defaults. A watch
event that shows anything else is an attack or an accident, so the writer first restores the object
and then reports it. If the owning ClusterRole is gone, Countersign is being uninstalled, and
nothing is restored.

A write that fails does not stop the others. If it is the webhook configuration, fallback.py decides
whether policies take its place.

The loaded policies accept the webhook configuration only with the expected structure
(policies/self_protection/webhook_shape.py). So a write with a new structure is retried until the
API server has loaded the new policies. The policies that check the structure are written last: once
they accept the configuration, the others are loaded too.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from countersign.cache.views import Watches
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_name,
    get_string,
    get_uid,
)
from countersign.kube.owner import OWNER_CLUSTER_ROLE
from countersign.operator.protection.diff import (
    OWN_FIELD_MANAGER_PREFIX,
    Repair,
    TamperingKind,
    find_last_foreign_field_manager,
    list_missing_fields,
)
from countersign.operator.protection.fallback import FallbackSwitch, has_same_webhooks
from countersign.operator.protection.last_write import LastWrite, parse_resource_version
from countersign.operator.protection.overwrite import create_or_patch
from countersign.operator.protection.unconfirmed import UnconfirmedWrites
from countersign.policies.objects import (
    COLLECTIONS,
    CONFIGURATION,
    AdmissionObject,
    get_collection_path,
)
from countersign.policies.self_protection.fallback import build_fallback_policies_for_webhooks
from countersign.policies.self_protection.policies import SELF_PROTECTION_POLICIES
from countersign.policies.self_protection.webhook_shape import build_same_webhook_structure_cel

_OWNER_PATH: Final = f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{OWNER_CLUSTER_ROLE}"
_CONFIGURATION_PATH: Final = (
    f"{get_collection_path('ValidatingWebhookConfiguration')}/{CONFIGURATION}"
)
# more concurrent writes would take the API server's CPU away from other clients
_MAX_CONCURRENT_WRITES: Final = 4
_RETRY_PAUSE: Final = 0.1  # seconds between retries of a write
_FORBIDDEN: Final = 403
_UNPROCESSABLE: Final = 422
_POLICY_LOAD_ATTEMPTS: Final = 50
# How many retry pauses to wait until a new policy is loaded. The API server reloads policies about
# once a second (k8s.io/apiserver policy/generic/policy_source.go).
_PAUSES_UNTIL_LOADED: Final = 12

_log = logging.getLogger(__name__)

type RepairCallback = Callable[[Repair], None]


class _Coverage(NamedTuple):
    """What covers the requests that the desired webhook configuration matches."""

    is_complete: bool
    """Whether the cluster has that configuration, or else all of its fallback policies."""
    fallbacks: Sequence[AdmissionObject] = ()


class AdmissionObjectWriter:
    """Applies and restores admission objects.

    `on_repair` is called for each repair, and `wake` triggers the next `apply_admission_objects`.
    `pause` is the number of seconds between attempts at a write that the loaded policies do not
    allow yet.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        watches: Watches,
        *,
        on_repair: RepairCallback,
        wake: Callable[[], None],
        pause: float = _RETRY_PAUSE,
    ) -> None:
        self._api = api
        self._clock = clock
        self._on_repair = on_repair
        self._wake = wake
        self._pause = pause
        self._loaded_at = 0.0
        self._last_writes: dict[str, LastWrite] = {}
        self._known: set[str] = set()  # paths that `_apply_once` has checked for earlier tampering
        self._existing: set[str] = set()  # paths of our objects in the cluster, from watch events
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._tasks: set[asyncio.Task[None]] = set()
        self._watches = watches
        self._watched_configuration: JsonObject | None = None
        self._unconfirmed = UnconfirmedWrites(clock)
        self._fallback = FallbackSwitch(clock, self._unconfirmed)
        self.labelling_error: ApiError | None = None
        """Why the last pass could not write the mutating webhook configuration."""
        for kind in COLLECTIONS:
            watches.add_listener(
                get_collection_path(kind),
                partial(self._handle_watch_event, get_collection_path(kind)),
            )

    async def apply_admission_objects(self, admission_objects: Sequence[AdmissionObject]) -> None:
        """Writes the desired admission objects, and deletes obsolete ones.

        The last of `admission_objects` must be the ValidatingWebhookConfiguration, as in the result
        of `build_admission_objects`: this method finds it by its position, and not by its kind.

        It tries every object, and then raises the first ApiError. The mutating webhook
        configuration is optional, so its error only goes into `labelling_error`. Raises
        CannotDecideError while the objects are not being watched.
        """
        *others, configuration = admission_objects
        semaphore = asyncio.Semaphore(_MAX_CONCURRENT_WRITES)
        mutating_webhooks = []
        policies = []
        for admission_object in others:
            if admission_object.kind == "MutatingWebhookConfiguration":
                mutating_webhooks.append(admission_object)
            else:
                policies.append(admission_object)
        # True in a process's first pass, for example. Step 3 then waits: a new mutating webhook
        # takes effect immediately, so the policies must already accept the labels that it sets.
        has_new_webhook = any(
            webhook.path not in self._last_writes for webhook in (*mutating_webhooks, configuration)
        )

        # 1. Write the policies and the webhook configuration, or fallback policies in its place.
        await self._apply_webhooks_if_policies_accept(configuration, semaphore)
        errors = await self._apply_policies(policies, semaphore)
        coverage = _Coverage(is_complete=True)
        if error := await self._apply_if_changed(configuration, semaphore):
            errors.append(error)
            coverage = await self._fall_back_if_needed(configuration, error, semaphore)
        else:
            self._fallback.note_stored(configuration)

        # 2. Find the obsolete objects. An obsolete policy may be all that restricts agents until
        # its replacement is stored.
        obsolete: set[str] = set()
        if coverage.is_complete:
            wanted_paths = {wanted.path for wanted in (*admission_objects, *coverage.fallbacks)}
            obsolete = (self._existing | self._last_writes.keys()) - wanted_paths

        # 3. Wait for the new policies to load before deleting obsolete objects, or before a new
        # operator becomes ready. In other cases, do not delay the next change.
        if obsolete or (has_new_webhook and not errors):
            await asyncio.sleep(self.get_seconds_until_policies_loaded())

        # 4. Write the mutating webhook configuration, and delete the obsolete objects.
        labelling_errors = await self._apply_all(mutating_webhooks, semaphore)
        self.labelling_error = next(iter(labelling_errors), None)
        for path in obsolete:
            if error := await self._delete_obsolete_object(path):
                errors.append(error)
        if errors:
            raise errors[0]
        required_objects = (*policies, configuration)
        self._watches.check({get_collection_path(required.kind) for required in required_objects})

    async def _fall_back_if_needed(
        self, configuration: AdmissionObject, error: ApiError, semaphore: asyncio.Semaphore
    ) -> _Coverage:
        """Handle a failed write of the webhook configuration: write fallback policies if due."""
        live = await self._read_configuration(configuration.path)
        if has_same_webhooks(configuration, live):  # The cluster has it despite the error.
            self._fallback.note_stored(configuration)
            return _Coverage(is_complete=True)
        if not self._fallback.should_fall_back(configuration, error, live):
            return _Coverage(is_complete=False)
        fallbacks = list(build_fallback_policies_for_webhooks(configuration))
        fallback_errors = await self._apply_policies(fallbacks, semaphore)
        return _Coverage(is_complete=not fallback_errors, fallbacks=fallbacks)

    async def _apply_policies(
        self, policies: Sequence[AdmissionObject], semaphore: asyncio.Semaphore
    ) -> list[ApiError]:
        changed = [each for each in policies if self._needs_write(each)]
        # The policies that check the webhook configuration's structure are written last. This
        # module's docstring says why.
        frames = [each for each in changed if _is_self_protection_policy(each)]
        errors = await self._apply_all([each for each in changed if each not in frames], semaphore)
        errors += await self._apply_all(frames, semaphore)
        if len(errors) < len(changed):
            self._loaded_at = self._clock.monotonic() + _PAUSES_UNTIL_LOADED * self._pause
        return errors

    async def _apply_all(
        self, objects: Sequence[AdmissionObject], semaphore: asyncio.Semaphore
    ) -> list[ApiError]:
        answers = await asyncio.gather(
            *(self._apply_if_changed(each, semaphore) for each in objects)
        )
        return [error for error in answers if error is not None]

    def exists(self, admission_object: AdmissionObject) -> bool:
        """Whether the cluster has this object, as far as is known. It may be outdated."""
        return admission_object.path in self._existing or admission_object.path in self._last_writes

    async def apply_in_advance(
        self, objects: Sequence[AdmissionObject], configuration: AdmissionObject
    ) -> None:
        """Write, in order, objects whose rejection would change the others. Raises ApiError."""
        semaphore = asyncio.Semaphore()
        changed = [each for each in objects if self._needs_write(each)]
        if changed and all(each.path in self._last_writes for each in objects):
            # Write the webhook configuration early, so that a newly registered agent is restricted
            # without delay.
            await self._apply_webhooks_if_policies_accept(configuration, semaphore)
        for admission_object in changed:
            if error := await self._apply_if_changed(admission_object, semaphore):
                raise error
            self._loaded_at = self._clock.monotonic() + _PAUSES_UNTIL_LOADED * self._pause

    def get_seconds_until_policies_loaded(self) -> float:
        """Seconds until the API server has loaded all policies that were written."""
        return max(0.0, self._loaded_at - self._clock.monotonic())

    async def _apply_webhooks_if_policies_accept(
        self, configuration: AdmissionObject, semaphore: asyncio.Semaphore
    ) -> None:
        """Write the webhook configuration before the policies, if its structure has not changed.

        It then takes effect immediately. If this fails, `apply_admission_objects` tries again.

        There is only one attempt, because the policies may expect a structure that was never
        stored. They would deny every retry, and are not updated until this method has returned.
        """
        before = self._last_writes.get(configuration.path)
        if (
            before
            and self._needs_write(configuration)
            and build_same_webhook_structure_cel(before.guard)
            == build_same_webhook_structure_cel(configuration)
        ):
            await self._apply_if_changed(configuration, semaphore, attempts=1)

    def _needs_write(self, desired_object: AdmissionObject) -> bool:
        return (
            desired_object.path not in self._last_writes
            or self._last_writes[desired_object.path].guard.body != desired_object.body
        )

    async def _apply_if_changed(
        self,
        desired_object: AdmissionObject,
        semaphore: asyncio.Semaphore,
        attempts: int = _POLICY_LOAD_ATTEMPTS,
    ) -> ApiError | None:
        """Writes the object if it has changed.

        An error is returned rather than raised, so that one blocked object does not block the
        others.
        """
        async with semaphore, self._locks[desired_object.path]:
            if self._needs_write(desired_object):
                try:
                    await self._apply_with_retry(desired_object, attempts)
                except ApiError as error:
                    if error.is_transient:
                        # The write may be stored, so the previous one must not be restored.
                        self._last_writes.pop(desired_object.path, None)
                        self._unconfirmed.add(desired_object)
                    return error
        return None

    def _handle_watch_event(self, root: str, event: str, document: JsonObject) -> None:
        """Handle a watch event for any admission object, whether or not it is Countersign's.

        One of Countersign's is restored in a separate task, so that the next event is not delayed.
        """
        path = f"{root}/{get_name(document)}"
        if event != "DELETED" and _is_owned_by_countersign(document):
            self._existing.add(path)
        else:
            self._existing.discard(path)
        if path == _CONFIGURATION_PATH:
            self._watched_configuration = None if event == "DELETED" else document
            if self._fallback.is_retrying():
                self._wake()  # If this is tampering, the next pass falls back.
        is_being_written = path in self._locks and self._locks[path].locked()
        known = self._last_writes.get(path)
        if is_being_written or (
            known is not None
            and (
                not known.is_expected_watch_event(event, document)
                or known.overwrote_foreign_change(document)
            )
        ):
            task = asyncio.create_task(self._restore_or_requeue(path, event, document))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _restore_or_requeue(self, path: str, event: str, document: JsonObject) -> None:
        try:
            await self._restore_if_tampered(path, event, document)
        except ApiError as error:
            _log.error("restoring a guard failed, will retry: %s", error)
            # Forget our last write, so that the next reconcile writes the object regardless of its
            # state.
            self._last_writes.pop(path, None)
            self._known.discard(path)  # That write then reports the tampering.
            self._wake()

    async def _restore_if_tampered(self, path: str, event: str, document: JsonObject) -> None:
        began = self._clock.monotonic()
        async with self._locks[path]:
            known = self._last_writes.get(path)
            if known is None:
                return
            is_own_write = event != "DELETED" and self._unconfirmed.explains(path, document)
            # The watch event is from the operator's own write and arrived before the response, or
            # it shows a change that this write has already overwritten.
            if known.is_expected_watch_event(event, document):
                if known.overwrote_foreign_change(document) and not is_own_write:
                    seconds = self._clock.monotonic() - began
                    self._on_repair(known.describe_repair(TamperingKind.CHANGED, document, seconds))
                    self._last_writes[path] = replace(
                        known, checked_version=parse_resource_version(document)
                    )
                return
            # Restore the object without delay, and check concurrently whether Countersign is being
            # uninstalled.
            answer, owner = await asyncio.gather(
                create_or_patch(self._api, known.guard, exists=event != "DELETED"),
                self.fetch_owner_cluster_role_uid(),
            )
            if not owner:
                if _is_owned_by_countersign(known.guard.body):  # The hold outlives Countersign.
                    await self._delete_if_exists(path)
                return
            # If the version is unchanged, the event was stale, and the object was already correct.
            if parse_resource_version(answer) != known.version and not is_own_write:
                what = TamperingKind.DELETED if event == "DELETED" else TamperingKind.CHANGED
                seconds = self._clock.monotonic() - began
                self._on_repair(known.describe_repair(what, document, seconds))
            self._remember_last_write(known.guard, answer, known, parse_resource_version(document))

    def stop_restoring(self) -> None:
        """Stop restoring admission objects, since another process is about to become the leader."""
        self._last_writes.clear()

    def _remember_last_write(
        self,
        desired_object: AdmissionObject,
        response: JsonObject,
        previous_write: LastWrite | None,
        checked_resource_version: int,
    ) -> None:
        """Remember the result of a write.

        Raises ApiError if the stored object differs from what was sent, so that the next reconcile
        tries again.
        """
        if missing := list_missing_fields(desired_object.body, response):
            self._last_writes.pop(desired_object.path, None)
            raise ApiError(
                _UNPROCESSABLE,
                f"A mutating policy or webhook changes {desired_object.kind} {desired_object.name}. Remove that policy or webhook. {'; '.join(missing[:3])}",
            )
        self._last_writes[desired_object.path] = LastWrite.from_response(
            desired_object, response, previous_write, checked_resource_version
        )

    async def _apply_with_retry(self, desired_object: AdmissionObject, attempts: int) -> None:
        """Writes a changed object, and retries while the loaded policies reject its structure.

        Raises ApiError.
        """
        for attempt in range(1, attempts + 1):
            try:
                await self._apply_once(desired_object)
            except ApiError as error:
                if error.denying_policy not in SELF_PROTECTION_POLICIES or attempt == attempts:
                    raise
                await asyncio.sleep(self._pause)
            else:
                return

    async def _apply_once(self, desired_object: AdmissionObject) -> None:
        """Write the object regardless of its current state.

        On this process's first write, report any tampering that happened while no operator was
        watching.
        """
        began = self._clock.monotonic()
        live, last = (
            await self._get_if_exists(desired_object.path),
            self._last_writes.get(desired_object.path),
        )
        answer = await create_or_patch(self._api, desired_object, exists=live is not None)
        checked_version = last.version if last else parse_resource_version(live or answer)
        if (
            live is not None
            and desired_object.path not in self._known
            and find_last_foreign_field_manager(live, OWN_FIELD_MANAGER_PREFIX)
            and list_missing_fields(desired_object.body, live)
        ):
            written = LastWrite.from_response(desired_object, answer, last, checked_version)
            seconds = self._clock.monotonic() - began
            self._on_repair(written.describe_repair(TamperingKind.CHANGED, live, seconds))
        self._known.add(desired_object.path)
        self._remember_last_write(desired_object, answer, last, checked_version)

    async def _get_if_exists(self, path: str) -> JsonObject | None:
        try:
            return await self._api.get(path)
        except NotFoundError:
            return None

    async def _read_configuration(self, path: str) -> JsonObject | None:
        try:
            return await self._get_if_exists(path)
        except ApiError:
            return self._watched_configuration

    async def _delete_obsolete_object(self, path: str) -> ApiError | None:
        """Delete an admission object that is no longer wanted.

        The chart's RBAC may not allow deleting one from another release. That only logs a warning,
        and does not block the other objects.
        """
        try:
            async with self._locks[path]:
                self._last_writes.pop(path, None)
                await self._delete_if_exists(path)
        except ApiError as error:
            if error.status != _FORBIDDEN:
                return error
            _log.warning(
                "%s is obsolete, but the operator may not delete it, so delete it yourself (%s)",
                path,
                error,
            )
        self._existing.discard(path)
        return None

    async def _delete_if_exists(self, path: str) -> None:
        try:
            await self._api.delete(path)
        except NotFoundError:
            return

    async def fetch_owner_cluster_role_uid(self) -> str:
        """Return the UID of the chart's ClusterRole, which owns the admission objects.

        If it is gone, Countersign is being uninstalled: return "", and stop restoring them.
        """
        role = await self._get_if_exists(_OWNER_PATH)
        if role is None or get_string(role, "metadata", "deletionTimestamp"):
            if self._last_writes:
                _log.warning(
                    "the ClusterRole %s is gone: Countersign is being uninstalled, so its guards are no longer restored",
                    OWNER_CLUSTER_ROLE,
                )
            self._last_writes.clear()
            return ""
        return get_uid(role)


def _is_self_protection_policy(admission_object: AdmissionObject) -> bool:
    is_policy = admission_object.kind == "ValidatingAdmissionPolicy"
    return is_policy and admission_object.name in SELF_PROTECTION_POLICIES


def _is_owned_by_countersign(document: JsonObject) -> bool:
    references = get_list(document, "metadata", "ownerReferences")
    return any(
        (get_string(reference, "kind"), get_string(reference, "name"))
        == ("ClusterRole", OWNER_CLUSTER_ROLE)
        for reference in references
    )
