"""Records in the history the writes that the webhook allows (docs/reference/change-history.md).

The route /history passes on most writes. /validate passes on the deletions that it allows, and
/rules each `exec` and `attach` (routing.py). Any pod can post to those two, so nothing that their
reviews say about an object's contents is stored.
"""

import asyncio
from contextlib import suppress
from dataclasses import replace
from typing import Final, TypeGuard

from countersign.api.history import get_history_namespace
from countersign.api.names import API_VERSION
from countersign.api.outcomes import Outcome
from countersign.api.protected_kinds import NAMESPACES, PVCS
from countersign.api.retention import HISTORY_WRITABLE, NEVER_PROMISED
from countersign.api.status import (
    read_change_request_progress,
    read_conditions,
    read_retention_from_status,
)
from countersign.api.types import ChangeRequest, Mode, ProtectFrom, Target
from countersign.config.settings import Settings
from countersign.decision.classify import PODS
from countersign.decision.identify import BUILTIN_CONTROLLERS, Agent, Human
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import has_cascading_deletions
from countersign.features.undo.history.copy_rule import CopyRule
from countersign.features.undo.history.crd_objects import CrdObjectCopier
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.destruction import (
    find_environments,
    gains_owner,
    locate_object,
)
from countersign.features.undo.history.drafts import Draft, draft_entry, is_recordable
from countersign.features.undo.history.entry_writer import EntryWriter
from countersign.features.undo.history.storage import name_deletion_entry, probe_history_store
from countersign.kube.api import Api, ApiError
from countersign.kube.document import JsonObject, get_mapping, get_string, get_string_map, get_uid
from countersign.kube.errors import ForbiddenKindError
from countersign.webhook.allows import BY_APPROVAL
from countersign.webhook.dependencies import StoreUnwritableError, WebhookDependencies

_API_TIMEOUT: Final = 4.0
# Seconds. The API server waits longer for /validate (approved deletions) than for /history.
_WAIT_FOR_CRD_OBJECTS: Final = 1.5
_WAIT_FOR_APPROVED_CRD_OBJECTS: Final = 3.0
_POLL_INTERVAL: Final = 0.2
_READY_OUTCOMES: Final = (Outcome.APPROVED, Outcome.EXECUTED)


class HistoryRecorder:
    """Decides whether a write gets an entry, and stores it. Implements `DeletionRecorder`.

    Without `crd_objects`, it copies no objects of a deleted CRD.
    """

    def __init__(
        self,
        api: Api,
        dependencies: WebhookDependencies,
        settings: Settings,
        writer: EntryWriter,
        rule: CopyRule,
        *,
        crd_objects: CrdObjectCopier | None,
        creations: CreationLookup,
    ) -> None:
        self._api = api
        self._state = dependencies.state
        self._live = dependencies.live
        self._clock = dependencies.clock
        self._store = get_history_namespace(settings.namespace)
        self._own_namespaces = (settings.namespace, self._store)
        self._with_secrets = settings.history_secrets
        self._writer = writer
        self._rule = rule
        self._crd_objects = crd_objects
        self._creations = creations

    async def record_or_deny(self, request: Request, allow: AdmissionAnswer) -> AdmissionAnswer:
        """Record a write, or deny it if it needs a copy and gets none.

        Return the denial, or `allow` with a warning added if the write cannot be undone. Raises
        CannotDecideError.
        """
        snapshot = self._state.snapshot()
        is_approved_or_own = allow.reason in BY_APPROVAL or allow.reason is Reason.OWN_WORK
        if (
            not is_approved_or_own
            and await self.needs_copy(request, snapshot)
            and (draft := self._draft_entry(request, snapshot))
        ):
            result = await self._rule.copy_or_deny(
                request, snapshot, await self._complete_draft(request, snapshot, draft)
            )
        else:
            result = await self._record_without_denying(request)
        if isinstance(result, AdmissionAnswer):
            return result
        return _warn_if_lost(allow, result)

    async def needs_copy(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether the write, unless it is approved, may proceed only with a copy (copy_rule.py)."""
        if not is_recordable(request, self._own_namespaces):
            return False
        return await self._rule.applies_to(request, snapshot)

    async def record_decided_write(
        self, request: Request, allow: AdmissionAnswer
    ) -> AdmissionAnswer:
        """Record a deletion that /validate allows, or an `exec` or `attach` that /rules allows.

        Raises CannotDecideError.
        """
        if not _is_requester_recorded(request, self._state.snapshot()):
            return allow
        if _is_exec_or_attach(request):
            return await self.record_or_deny(replace(request, object=None, old_object=None), allow)
        if request.operation is not Operation.DELETE:
            return allow
        if allow.reason in BY_APPROVAL:
            return allow  # `record_approved_deletion` has recorded it, if it is to be kept.
        deletion = await self.read_live_deletion(request)
        return await self.record_or_deny(deletion, allow) if deletion else allow

    async def read_live_deletion(self, request: Request) -> Request | None:
        """Return the deletion of the request's object as the API server has it.

        Return None if no such object has the request's UID, or if we may not read its kind. Raises
        CannotDecideError.
        """
        place = locate_object(request)
        target = Target(place.group, place.version, place.resource, place.name, place.namespace)
        try:
            live = await self._live.read_partial(target, timeout=_API_TIMEOUT)
        except ForbiddenKindError:
            return None
        if not request.target_uid or get_uid(live) != request.target_uid:
            return None
        return replace(request, operation=Operation.DELETE, object=None, old_object=live)

    async def wait_until_deletion_can_be_recorded(
        self, request: Request, approved_request: ChangeRequest | None, max_seconds: float
    ) -> bool:
        """Wait up to `max_seconds` until the operator has prepared an approved deletion.

        The operator writes the deletion record only while the target exists. A deletion without a
        cascade waits only half as long, since it may go on without the operator. One with a cascade
        may not, which `record_approved_deletion` checks afterwards.

        Return whether it has waited, even if the time ran out.
        """
        if not _is_approved_non_dry_run_deletion(approved_request, request):
            return False
        if await self._is_prepared(approved_request):
            return False
        if not has_cascading_deletions(approved_request):
            max_seconds /= 2
        with suppress(TimeoutError):
            async with asyncio.timeout(max_seconds):
                while not await self._is_prepared(approved_request):  # noqa: ASYNC110  # polling is needed, since the operator writes the status from another process
                    await asyncio.sleep(_POLL_INTERVAL)
        return True

    async def record_approved_deletion(
        self, request: Request, approved_request: ChangeRequest | None, allow: AdmissionAnswer
    ) -> AdmissionAnswer | None:
        """Record a deletion that /validate is about to allow.

        Return `allow`, with a warning added if the deletion cannot be undone. Return None if the
        API servers do not yet send the cascading deletions to the history webhook. Raises
        StoreUnwritableError if reviewers were promised a history that cannot be written now.
        """
        if not _is_approved_non_dry_run_deletion(approved_request, request):
            return allow
        status = await self._fetch_change_request_status(approved_request)
        if not _will_cascade_be_recorded(approved_request, status):
            return None
        is_promised = _were_reviewers_told_undo_is_possible(status)
        # The cascading deletion may include Secrets, so test that the history can store Secrets
        # too, although the deleted object itself is recorded in a ConfigMap.
        if (
            is_promised
            and has_cascading_deletions(approved_request)
            and (
                fault := await probe_history_store(
                    self._api, self._store, self._clock.now(), timeout=_API_TIMEOUT / 2
                )
            )
        ):
            raise StoreUnwritableError(str(fault))
        # An approved update of a Namespace can make another tool, such as Argo CD, delete it. The
        # history webhook will not see that deletion, so record it now. The entry only counts once
        # the namespace is gone.
        if request.operation is not Operation.DELETE and request.kind != NAMESPACES:
            return allow
        deletion = await self.read_live_deletion(request)
        if deletion is None:
            return allow
        why_lost = await self._record_change(
            deletion, is_approved=True, reviewers_expect_restore=is_promised
        )
        # `undo` restores a PVC from the deletion record, and needs no entry for it.
        return allow if request.kind == PVCS else _warn_if_lost(allow, why_lost)

    async def _is_prepared(self, approved_request: ChangeRequest) -> bool:
        status = await self._fetch_change_request_status(approved_request)
        return read_change_request_progress(status).outcome in _READY_OUTCOMES

    async def _fetch_change_request_status(self, approved_request: ChangeRequest) -> JsonObject:
        path = f"/apis/{API_VERSION}/changerequests/{approved_request.meta.name}"
        try:
            return get_mapping(await self._api.get(path, timeout=_API_TIMEOUT), "status")
        except ApiError:
            return {}

    def _draft_entry(self, request: Request, snapshot: Snapshot) -> Draft | None:
        return draft_entry(request, snapshot, self._clock.now(), with_secrets=self._with_secrets)

    async def _complete_draft(
        self, request: Request, snapshot: Snapshot, draft: Draft, *, is_approved: bool = False
    ) -> Draft:
        """Add what the request alone does not show. For a CRD, this also copies its objects."""
        terminating = await self._is_in_terminating_namespace(request, snapshot)
        entry = draft.entry._replace(terminating=terminating, is_approved=is_approved)
        # An approved deletion keeps its random name. Otherwise an entry that /history has written
        # for the same attempt could take its place, which does not say that it was approved.
        if request.operation is Operation.DELETE and not is_approved:
            entry = entry._replace(name=name_deletion_entry(entry))
        draft = draft._replace(entry=entry)
        if self._crd_objects is None:
            return draft
        timeout = _WAIT_FOR_APPROVED_CRD_OBJECTS if is_approved else _WAIT_FOR_CRD_OBJECTS
        return await self._crd_objects.copy_objects(request, snapshot, draft, timeout=timeout)

    async def _is_in_terminating_namespace(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether somebody other than Kubernetes deletes in a namespace that is being deleted."""
        namespace = snapshot.namespaces.get(request.namespace)
        if request.operation is not Operation.DELETE or not namespace or request.kind == NAMESPACES:
            return False
        if request.user.username in BUILTIN_CONTROLLERS:
            return False
        if namespace.meta.deleting or isinstance(snapshot.identify(request.user), Agent):
            return namespace.meta.deleting
        # Read the namespace live, since a controller such as Flux may react faster than the watch
        # cache.
        try:
            live = await self._api.get(
                f"/api/v1/namespaces/{request.namespace}", timeout=_API_TIMEOUT
            )
        except ApiError:
            return False
        return bool(get_string(live, "metadata", "deletionTimestamp"))

    async def _record_without_denying(self, request: Request) -> str:
        """Record a write that may proceed without a copy. Return the reason to warn, or ""."""
        if request.dry_run:
            return ""
        if gains_owner(request):
            # The garbage collector may now delete the object without the history webhook being
            # called. So record that deletion; its entry only counts once the object is gone.
            await self._record_change(replace(request, operation=Operation.DELETE, object=None))
        return await self._record_change(request)

    async def _record_change(
        self, request: Request, *, is_approved: bool = False, reviewers_expect_restore: bool = False
    ) -> str:
        """Write the history entry, if the history keeps such a change.

        A deletion waits until its entry is stored. Any other entry is written in the background.

        Return why the change was not recorded if the requester should be warned, or else "". Raises
        CannotDecideError.
        """
        snapshot = self._state.snapshot()
        if not await self._is_object_recorded(request, snapshot):
            return ""
        is_controller = request.user.username in BUILTIN_CONTROLLERS
        if not (_has_retention_period(request, snapshot) or is_approved or is_controller):
            return ""
        draft = self._draft_entry(request, snapshot)
        if draft is None:
            return ""
        draft = await self._complete_draft(request, snapshot, draft, is_approved=is_approved)

        if request.operation is not Operation.DELETE:
            await self._writer.write_in_background(draft)
            return "" if request.operation is Operation.CREATE else draft.entry.lost
        return await self._write_and_wait(
            request, snapshot, draft, reviewers_expect_restore=reviewers_expect_restore
        )

    async def _is_object_recorded(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether the history records this request's object.

        An object that seems to belong to a controller is recorded only for the requester that
        created it. Without that, an agent could hide its pod by naming any object as its
        controller.
        """
        if is_recordable(request, self._own_namespaces):
            return True
        if not is_recordable(request, self._own_namespaces, even_if_ephemeral=True):
            return False
        if not _is_requester_recorded(request, snapshot):
            return False
        if request.operation is Operation.CREATE:
            return True
        with suppress(ApiError):
            return await self._creations.has_created(request.user.username, request.target_uid)
        return False

    async def _write_and_wait(
        self, request: Request, snapshot: Snapshot, draft: Draft, *, reviewers_expect_restore: bool
    ) -> str:
        """Store the entry now. Return why the change cannot be undone, or "" for no warning.

        Raises StoreUnwritableError if the write fails, and the deletion must wait for the history.
        """
        failure = await self._writer.write(draft)
        if not failure:
            return draft.entry.lost
        # Fail the deletion, so that the controller retries it until the history can be written.
        # After an hour, the operator unblocks the deletion by changing the webhook's failurePolicy.
        is_cascade = request.user.username in BUILTIN_CONTROLLERS or draft.entry.terminating
        if reviewers_expect_restore or (is_cascade and not failure.is_permanent):
            raise StoreUnwritableError(str(failure))
        # An uninstallation removes our permissions first, and then the rest of the chart.
        if _is_person_deleting_the_chart(request, snapshot):
            return ""
        return failure.description


def _warn_if_lost(allow: AdmissionAnswer, why_lost: str) -> AdmissionAnswer:
    if not why_lost:
        return allow
    warning = f"countersign: this change cannot be undone: {why_lost}"
    return replace(allow, warnings=(*allow.warnings, warning))


def _is_exec_or_attach(request: Request) -> bool:
    is_connection = request.operation is Operation.CONNECT and request.kind == PODS
    return is_connection and request.subresource in ("attach", "exec")


def _has_retention_period(request: Request, snapshot: Snapshot) -> bool:
    """Whether any of the object's environments has a `keepDeleted` other than zero."""
    environments = find_environments(locate_object(request), snapshot)
    return any(environment.keep_deleted for environment in environments)


def _is_requester_recorded(request: Request, snapshot: Snapshot) -> bool:
    """Whether the history records this requester's ordinary work here."""
    who = snapshot.identify(request.user)
    if not isinstance(who, Human):
        return isinstance(who, Agent)
    return any(
        each.mode is Mode.ENFORCE and each.protect_from is not ProtectFrom.AGENTS
        for each in find_environments(locate_object(request), snapshot)
    )


def _is_person_deleting_the_chart(request: Request, snapshot: Snapshot) -> bool:
    labels = get_string_map(request.old_object, "metadata", "labels")
    return labels.get("app.kubernetes.io/part-of") == "countersign" and not isinstance(
        snapshot.identify(request.user), Agent
    )


def _will_cascade_be_recorded(
    approved_request: ChangeRequest, change_request_status: JsonObject
) -> bool:
    """Whether the history webhook will see the cascading deletions.

    The operator sets the outcome `Approved` only once it does.
    """
    return (
        not has_cascading_deletions(approved_request)
        or read_change_request_progress(change_request_status).outcome in _READY_OUTCOMES
    )


def _were_reviewers_told_undo_is_possible(change_request_status: JsonObject) -> bool:
    """Whether reviewers were told that the objects can be restored.

    It is True if the status is unknown.
    """
    if condition := read_conditions(change_request_status).get(HISTORY_WRITABLE):
        return condition.reason != NEVER_PROMISED
    return not change_request_status or bool(
        read_retention_from_status(change_request_status).objects
    )


def _is_approved_non_dry_run_deletion(
    approved_request: ChangeRequest | None, request: Request
) -> TypeGuard[ChangeRequest]:
    return (
        approved_request is not None
        and not request.dry_run
        and (request.operation is Operation.DELETE or approved_request.is_triggered_deletion)
    )
