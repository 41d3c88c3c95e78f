"""The handler for /history, which records deleted and changed objects for `undo` (docs/undo.md).

It makes no admission decisions of its own.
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
from countersign.agent_rules.table import UNRECORDED_SECRET_RULE
from countersign.api.history import build_history_name_for_creation, get_history_namespace
from countersign.api.names import API_VERSION
from countersign.api.outcomes import Outcome
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retention import HISTORY_WRITABLE, NEVER_PROMISED
from countersign.api.status import (
    read_change_request_progress,
    read_conditions,
    read_retention_from_status,
)
from countersign.api.types import ChangeRequest, ProtectedEnvironment
from countersign.cache.views import CachedState
from countersign.decision.identify import BUILTIN_CONTROLLERS, Agent
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import has_cascading_deletions
from countersign.features.undo.history.bodies import build_history_entry_body
from countersign.features.undo.history.entry import (
    LABEL_ASIDE,
    MAX_BODY_BYTES,
    HistoryEntry,
    ObjectLocation,
    compress_body,
)
from countersign.features.undo.history.entry_writer import HistoryEntryWriter, HistoryWriteFailure
from countersign.features.undo.history.kinds import (
    is_ephemeral_object,
    must_store_history_in_secret,
)
from countersign.features.undo.history.storage import (
    HELM_LABELS,
    generate_entry_name,
    probe_history_store,
)
from countersign.features.undo.history.webhook_configuration import build_history_webhook_url_path
from countersign.http.admission_review import (
    InvalidReviewError,
    decode_admission_review,
    encode_admission_response,
)
from countersign.http.review_route import HttpReply
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_string,
    get_string_map,
    get_uid,
)
from countersign.kube.errors import CannotDecideError
from countersign.webhook.dependencies import StoreUnwritableError

_API_TIMEOUT: Final = 4.0
_POLL_INTERVAL: Final = 0.2
_WRITES: Final = (Operation.CREATE, Operation.UPDATE, Operation.DELETE)
_READY_OUTCOMES: Final = (Outcome.APPROVED, Outcome.EXECUTED)
# The limit on history writes that continue after the admission response. Beyond that, updates
# wait for their write, which bounds memory use.
_MAX_BACKGROUND_WRITES: Final = 16
# How long history entries are stored if no ProtectedEnvironment sets a period. An approved deletion
# may extend this time.
_FALLBACK_RETENTION: Final = timedelta(days=1)


class HistoryRecorder:
    """Records changes in the history. `contents` says whether the contents of Secrets are recorded.

    `follow_up_denial` returns the follow-up denial for an agent that was denied before.

    `will_be_denied_or_use_approval` says whether the deciding webhook will deny a request, or record it
    itself when it allows it (decision_overlap.py).
    """

    def __init__(
        self,
        api: Api,
        state: CachedState,
        clock: Clock,
        registry: CollectorRegistry,
        *,
        namespace: str,
        is_decided: Callable[[Request], Awaitable[bool]],
        follow_up_denial: Callable[[Request], Awaitable[AdmissionAnswer | None]],
        records_secret_contents: bool = True,
    ) -> None:
        self._api = api
        self._state = state
        self._clock = clock
        self._own_namespaces = (namespace, get_history_namespace(namespace))
        self._store = get_history_namespace(namespace)
        self._is_decided = is_decided
        self._follow_up_denial = follow_up_denial
        self._records_secret_contents = records_secret_contents
        self._background_writes: set[asyncio.Task[HistoryWriteFailure | None]] = set()
        self._writer = HistoryEntryWriter(api, registry, store=self._store)

    async def handle_admission_review(self, body: bytes) -> HttpReply:
        """Record the change and answer the review.

        If this raises InvalidReviewError, the API server allows ordinary work anyway, and controllers
        retry.
        """
        request = decode_admission_review(body)
        try:
            # A write to a Secret that the history does not record has its own approval rule.
            # Reviewers can approve it, so do not deny it as a workaround for a pending change
            # request.
            has_own_rule = (
                not self._records_secret_contents
                and UNRECORDED_SECRET_RULE.matches_request(request)
            )
            if not has_own_rule and (denial := await self._follow_up_denial(request)):
                return HttpReply(HTTPStatus.OK, encode_admission_response(request.uid, denial))
            # an Eviction does not contain the pod, so there is nothing to record
            is_eviction = request.subresource == "eviction"
            lost = (
                ""
                if request.dry_run or is_eviction
                else await self._record_unless_other_webhook_will(request)
            )
        except CannotDecideError as error:
            raise InvalidReviewError(
                f"Countersign cannot record this change for undo now: {error} Retry; if it persists, tell your platform team.",
                HTTPStatus.SERVICE_UNAVAILABLE,
            ) from error
        warnings = (f"countersign: this change cannot be undone: {lost}",) if lost else ()
        return HttpReply(
            HTTPStatus.OK,
            encode_admission_response(
                request.uid,
                AdmissionAnswer(allowed=True, reason=Reason.NOT_GUARDED, warnings=warnings),
            ),
        )

    def get_webhook_path(self) -> str:
        """Return the URL path to which the API server posts history reviews, or "" while it is
        unknown.
        """
        try:
            return build_history_webhook_url_path(self._state.snapshot(), self._own_namespaces[0])
        except CannotDecideError:
            return ""

    async def _record_unless_other_webhook_will(self, request: Request) -> str:
        """Record the change unless the deciding webhook handles it. Return why it was not recorded
        if the requester should be warned, or "".
        """
        if _gains_owner_reference(request) or request.operation is Operation.DELETE:
            return (
                ""
                if await self._is_decided(request)
                else await self._record_change_and_possible_gc_deletion(request)
            )
        return await self._record_change(request, should_skip=self._is_decided)

    async def _record_change_and_possible_gc_deletion(self, request: Request) -> str:
        if _gains_owner_reference(request):
            # An object with a new ownerReference may be garbage-collected without the history
            # webhook being called. So record its deletion now; that history entry only counts once
            # the object is gone.
            await self._record_change(replace(request, operation=Operation.DELETE, object=None))
        return await self._record_change(request)

    async def record_allowed_write(self, request: Request) -> None:
        """Record a write that /validate or /rules has allowed. A failure to record does not block
        the write.
        """
        if (
            not request.dry_run
            and request.operation in _WRITES
            and request.subresource in ("", "scale")
        ):
            with suppress(CannotDecideError):
                await self._record_change_and_possible_gc_deletion(request)

    async def wait_until_deletion_can_be_recorded(
        self, request: Request, approved_request: ChangeRequest | None, max_seconds: float
    ) -> bool:
        """Wait up to `max_seconds` until `record_approved_deletion` would succeed. Return False if no
        wait was needed.
        """
        if not _is_approved_non_dry_run_deletion(
            approved_request, request
        ) or await self._check_cascade_will_be_recorded(request, approved_request):
            return False
        with suppress(TimeoutError):
            async with asyncio.timeout(max_seconds):
                while not await self._check_cascade_will_be_recorded(request, approved_request):  # noqa: ASYNC110  # polling is needed, since the operator writes the status from another process
                    await asyncio.sleep(_POLL_INTERVAL)
        return True

    async def record_approved_deletion(
        self, request: Request, approved_request: ChangeRequest | None
    ) -> bool:
        """Record a deletion that /validate is about to allow.

        Return False if the API servers do not yet send the cascading deletions to the history
        webhook. Raises StoreUnwritableError if reviewers were promised a history that cannot be
        written now.
        """
        if not _is_approved_non_dry_run_deletion(approved_request, request):
            return True
        status = await self._fetch_change_request_status(approved_request)
        if not _will_cascade_be_recorded(request, status):
            return False
        is_promised = _were_reviewers_told_undo_is_possible(status)
        # The cascading deletion may include Secrets, so test that the history can store Secrets
        # too, although the deleted object itself is recorded in a ConfigMap.
        if (
            is_promised
            and has_cascading_deletions(request.kind)
            and (
                fault := await probe_history_store(
                    self._api, self._store, self._clock.now(), timeout=_API_TIMEOUT / 2
                )
            )
        ):
            raise StoreUnwritableError(fault)
        if request.operation is Operation.DELETE:
            await self._record_change(
                request, is_approved=True, reviewers_expect_restore=is_promised
            )
        elif request.kind == NAMESPACES:
            # The history webhook does not see a tool delete the Namespace itself. So record that
            # now; the entry only counts once the namespace is gone.
            deletion = replace(request, operation=Operation.DELETE, object=None)
            await self._record_change(
                deletion, is_approved=True, reviewers_expect_restore=is_promised
            )
        return True

    async def _check_cascade_will_be_recorded(
        self, request: Request, approved_request: ChangeRequest
    ) -> bool:
        return not has_cascading_deletions(request.kind) or _will_cascade_be_recorded(
            request, await self._fetch_change_request_status(approved_request)
        )

    async def _fetch_change_request_status(self, approved_request: ChangeRequest) -> JsonObject:
        path = f"/apis/{API_VERSION}/changerequests/{approved_request.meta.name}"
        try:
            return get_mapping(await self._api.get(path, timeout=_API_TIMEOUT), "status")
        except ApiError:
            return {}

    async def _is_in_terminating_namespace(self, request: Request, cluster_state: Snapshot) -> bool:
        """Whether this is a deletion in a namespace that is being deleted."""
        namespace = cluster_state.namespaces.get(request.namespace)
        if request.operation is not Operation.DELETE or not namespace or request.kind == NAMESPACES:
            return False
        if namespace.meta.deleting or isinstance(
            cluster_state.directory.identify_user(request.user), Agent
        ):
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

    async def _record_change(
        self,
        request: Request,
        *,
        is_approved: bool = False,
        reviewers_expect_restore: bool = False,
        should_skip: Callable[[Request], Awaitable[bool]] | None = None,
    ) -> str:
        """Write the history entry. Return why the change was not recorded if the requester should
        be warned, or "". Raises CannotDecideError.

        `should_skip` is called just before the write, so that an update does not have to wait for it.
        """
        snapshot, subject = self._state.snapshot(), request.old_object or request.object or {}
        within = (
            "" if (request.group, request.resource) == ("", "namespaces") else request.namespace
        )
        place = ObjectLocation(
            request.group, request.version, request.resource, within, request.target_name
        )
        if (
            place.effective_namespace in self._own_namespaces
            or is_ephemeral_object(place, subject)
            or get_string(subject, "metadata", "deletionTimestamp")
        ):
            return ""
        is_controller = request.user.username in BUILTIN_CONTROLLERS
        is_aside = LABEL_ASIDE in get_string_map(request.object or subject, "metadata", "labels")
        environments = _find_environments_protecting_object(place, snapshot)
        span = max((each.keep_deleted for each in environments), default=timedelta())
        is_terminating = not is_controller and await self._is_in_terminating_namespace(
            request, snapshot
        )
        if not (span or is_approved or is_controller or is_aside):
            return ""
        body = build_history_entry_body(
            request.operation.value,
            place,
            request.old_object or {},
            request.object or {},
            subresource=request.subresource,
        )
        if body is None:
            return ""
        packed, lost = compress_body(body), ""
        if place.qualified_resource == "secrets" and not self._records_secret_contents:
            packed, lost = b"", "the contents of Secrets are not kept"
        elif len(packed) > MAX_BODY_BYTES:
            packed, lost = b"", "it is too large to keep"
        who, now, namespace = (
            snapshot.directory.identify_user(request.user),
            self._clock.now(),
            snapshot.namespaces.get(within),
        )
        created = (
            get_uid(subject)
            if request.operation is Operation.CREATE and isinstance(who, Agent)
            else ""
        )
        entry = HistoryEntry(
            name=build_history_name_for_creation(created, who.username)
            if created
            else deployer_suspensions.build_sync_suspension_history_name(request)
            or generate_entry_name(),
            at=now,
            until=now + (span or _FALLBACK_RETENTION),
            operation=request.operation.value,
            place=place,
            uid=get_uid(subject),
            agents=who.identities if isinstance(who, Agent) else (),
            username=request.user.username,
            based_on=get_string(request.old_object, "metadata", "resourceVersion"),
            namespace_uid=namespace.meta.uid if namespace else "",
            owners=_list_owner_uids(subject),
            size=len(packed),
            sealed=bool(packed) and must_store_history_in_secret(place),
            lost=lost,
            terminating=is_terminating,
        )
        is_helms = HELM_LABELS.items() <= get_string_map(subject, "metadata", "labels").items()

        async def write_history_entry_unless_skipped() -> HistoryWriteFailure | None:
            if should_skip and await should_skip(request):
                return None
            names = ",".join(each.meta.name for each in environments)
            return await self._writer.write_history_entry(
                entry, packed, names, HELM_LABELS if is_helms else {}
            )

        # Use a task, so that the history entry is written even if the API server stops waiting for
        # the webhook.
        writing = asyncio.create_task(write_history_entry_unless_skipped())
        self._background_writes.add(writing)
        writing.add_done_callback(self._background_writes.discard)
        waits = (
            request.operation is Operation.DELETE
            or is_aside
            or len(self._background_writes) > _MAX_BACKGROUND_WRITES
        )
        if waits and (failure := await asyncio.shield(writing)):
            # Fail the deletion, so that the controller retries it until the history can be written.
            # After an hour, the operator unblocks the deletion by changing the webhook's
            # failurePolicy.
            if reviewers_expect_restore or (
                (is_controller or is_terminating) and not failure.is_permanent
            ):
                raise StoreUnwritableError(str(failure))
            # An uninstallation removes our permissions first, and then the rest of the chart.
            if isinstance(who, Agent) or is_aside or not _is_part_of_chart(subject):
                lost = "the history could not be written"
        if lost and is_aside:
            raise CannotDecideError(lost)
        return "" if request.operation is Operation.CREATE else lost

    async def drain_background_writes(self) -> None:
        """Wait for the history writes that continue after their review was answered."""
        await asyncio.gather(*self._background_writes)


def _is_part_of_chart(subject: JsonObject) -> bool:
    labels = get_string_map(subject, "metadata", "labels")
    return labels.get("app.kubernetes.io/part-of") == "countersign"


def _will_cascade_be_recorded(request: Request, change_request_status: JsonObject) -> bool:
    """Whether the history webhook will see the cascading deletions. The operator only sets the
    outcome `Approved` once it does.
    """
    return (
        not has_cascading_deletions(request.kind)
        or read_change_request_progress(change_request_status).outcome in _READY_OUTCOMES
    )


def _were_reviewers_told_undo_is_possible(change_request_status: JsonObject) -> bool:
    """Whether reviewers were told that the objects can be restored. True if the status is unknown."""
    if condition := read_conditions(change_request_status).get(HISTORY_WRITABLE):
        return condition.reason != NEVER_PROMISED
    return not change_request_status or bool(
        read_retention_from_status(change_request_status).objects
    )


def _gains_owner_reference(request: Request) -> bool:
    return request.operation is Operation.UPDATE and bool(
        {*_list_owner_uids(request.object)} - {*_list_owner_uids(request.old_object)}
    )


def _is_approved_non_dry_run_deletion(
    approved_request: ChangeRequest | None, request: Request
) -> TypeGuard[ChangeRequest]:
    return (
        approved_request is not None
        and not request.dry_run
        and (request.operation is Operation.DELETE or approved_request.is_triggered_deletion)
    )


def _list_owner_uids(document: JsonObject | None) -> tuple[str, ...]:
    return tuple(
        get_string(each, "uid") for each in get_list(document, "metadata", "ownerReferences")
    )


def _find_environments_protecting_object(
    object_location: ObjectLocation, cluster_state: Snapshot
) -> tuple[ProtectedEnvironment, ...]:
    if namespace := cluster_state.namespaces.get(object_location.effective_namespace):
        return cluster_state.covering.find_for_namespace(
            object_location.effective_namespace, namespace.labels
        )
    return (cluster_state.default_environment,) if cluster_state.default_environment else ()
