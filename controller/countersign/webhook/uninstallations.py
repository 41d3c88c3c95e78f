"""Makes an agent's `helm uninstall` all or nothing (docs/reference/decision-rules.md).

1. Helm updates the release's record to `uninstalling` (decision/helm.py). That is judged like the
   deletion of each object in the manifest. This opens the change requests, which are marked with the
   release.
2. The verdict is stored (uninstallation_verdicts.py). After a denial, the record stays as it was.
3. Helm goes on either way, and its hooks and deletions get the stored verdict.

An allow here only lifts the follow-up denials. /validate still decides on each protected object.
"""

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.helm import Uninstallation, build_release_annotations, get_release_namespace
from countersign.api.helm_storage import (
    Reference,
    ReleaseTooLargeError,
    SizeLimits,
    UninstallPlan,
    read_uninstall_plan,
)
from countersign.api.names import ANNOTATION_UNINSTALLATION, API_ROOT
from countersign.api.protected_kinds import KINDS, get_affected_namespace
from countersign.api.types import GroupResource, Target
from countersign.cache.owners import OwnerResolver
from countersign.decision import denial, helm
from countersign.decision.classify import Deletion, parse_deletion
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.stop import find_open_uninstallation
from countersign.decision.verdict import DenyVerdict
from countersign.kube.api import ApiError, NotFoundError
from countersign.kube.document import JsonObject, get_string
from countersign.kube.errors import CountersignError, ForbiddenKindError
from countersign.kube.owner_references import OwnerReference
from countersign.webhook.admission import Admission
from countersign.webhook.agent_rules import deny_by_unconditional_rule
from countersign.webhook.annotations import annotate_answer
from countersign.webhook.denials import annotate_if_possible
from countersign.webhook.evaluate import ProtectedRequest
from countersign.webhook.extension import WebhookContext
from countersign.webhook.follow_up import FollowUpDenier, build_context
from countersign.webhook.uninstallation_verdicts import (
    LIFETIME,
    UninstallationVerdict,
    VerdictStore,
)

_log: Final = logging.getLogger(__name__)

_ALLOW: Final = AdmissionAnswer(allowed=True, reason=Reason.NOT_GUARDED)
_SECONDS_TO_JUDGE: Final = 6.0  # After ten, the API server would allow the update.
_OBJECTS_AT_ONCE: Final = 8
_RECORD_LIMITS: Final = SizeLimits(max_bytes=8 * 2**20, max_values=250_000)
"""An agent can forge a record, and reading it must not exhaust the webhook's memory."""
_MAX_HOOKS: Final = 20
_MAX_NAME_LENGTH: Final = 253


class UninstallationJudge:
    def __init__(
        self, context: WebhookContext, follow_ups: FollowUpDenier, verdicts: VerdictStore
    ) -> None:
        self._context = context
        self._follow_ups = follow_ups
        self._verdicts = verdicts
        self._one_record_at_a_time = asyncio.Lock()

    async def find_answer(self, request: Request) -> AdmissionAnswer | None:
        """The answer to a part of an agent's uninstallation, or None for any other request.

        Raises CannotDecideError until the cache has synced.
        """
        who = self._context.dependencies.state.snapshot().identify(request.user)
        if not isinstance(who, Agent) or request.dry_run:
            return None
        if helm.is_uninstallation(request):
            return await self._judge(request, who)
        if request.operation is Operation.CREATE and helm.find_recorded_release(request):
            # Another Helm command begins, and its deletions are no part of an uninstallation.
            await self._verdicts.forget(who.username, helm.find_release(request))
            return None
        verdict = await self._find_verdict(request)
        return self._repeat_verdict(request, verdict) if verdict else None

    async def _judge(self, request: Request, agent: Agent) -> AdmissionAnswer:
        """Steps 1 and 2. What has not been checked when the time is up counts as allowed."""
        dependencies = self._context.dependencies
        release = helm.find_release(request)
        snapshot = dependencies.state.snapshot()
        mark = find_open_uninstallation(release, agent, snapshot, dependencies.clock.now())
        # This deadline is later than the timeout, so that running out of time is no error.
        deadline = dependencies.clock.monotonic() + 2 * _SECONDS_TO_JUDGE
        check = _ReleaseCheck(
            self._context,
            self._follow_ups,
            Admission(request, deadline, dependencies),
            mark or Uninstallation(release, secrets.token_hex(4)),
        )
        plan = UninstallPlan()
        with suppress(TimeoutError):
            async with asyncio.timeout(_SECONDS_TO_JUDGE):
                plan = await self._read_plan(request)
                await check.check_deletions(plan.deleted)

        status = get_string(request.old_object, "metadata", "labels", "status")
        obstacles = check.list_own_denials()
        # Helm repeats the update after its hooks. This replica's cache must not overrule the first.
        if not obstacles and not (status == "uninstalling" and await self._has_begun(request)):
            obstacles = await check.list_follow_up_denials()
        answer = _ALLOW
        if obstacles:
            answer = denial.deny_uninstallation(release, status, obstacles)
        verdict = UninstallationVerdict(
            username=agent.username,
            release=release,
            until=self._context.server_clock.now() + LIFETIME,
            hooks=tuple(name[:_MAX_NAME_LENGTH] for name in plan.hooks[:_MAX_HOOKS]),
            denial=answer.message,
            causes=answer.causes,
        )
        await self._verdicts.put(verdict)
        return answer

    async def _has_begun(self, request: Request) -> bool:
        release = helm.find_release(request)
        verdicts = await self._verdicts.list_verdicts(request.user.username)
        return any(each.release == release and not each.denial for each in verdicts)

    async def _read_plan(self, request: Request) -> UninstallPlan:
        place = request.target
        try:
            async with self._one_record_at_a_time:
                return await asyncio.to_thread(
                    read_uninstall_plan, place, request.old_object or {}, _RECORD_LIMITS
                )
        except ReleaseTooLargeError:
            _log.warning("%s is too large to check its uninstallation as a whole", place.name)
            return UninstallPlan()

    async def _find_verdict(self, request: Request) -> UninstallationVerdict | None:
        """The verdict on the uninstallation that may have sent this request."""
        username = request.user.username
        events = helm.get_hook_events(request)
        if "pre-delete" in events or "post-delete" in events:
            name = "" if request.has_generated_name else request.target_name
            verdicts = await self._verdicts.list_verdicts(username)
            found = [each for each in verdicts if name in each.hooks]
            # Releases of one chart in several namespaces may have hooks of the same name.
            found.sort(key=lambda each: get_release_namespace(each.release) != request.namespace)
        elif request.operation is Operation.DELETE and (release := helm.find_release(request)):
            verdicts = await self._verdicts.list_verdicts(username)
            found = [each for each in verdicts if each.release == release]
        else:
            return None
        return found[0] if found else None

    def _repeat_verdict(
        self, request: Request, verdict: UninstallationVerdict
    ) -> AdmissionAnswer | None:
        """Step 3."""
        if not verdict.denial:
            return _ALLOW
        is_hook_or_record = helm.get_hook_events(request) or helm.find_recorded_release(request)
        if request.operation is Operation.DELETE and is_hook_or_record:
            return None  # Helm's next command may delete old ones before it writes its record.
        snapshot = self._context.dependencies.state.snapshot()
        context = build_context(request, snapshot)
        answer = denial.deny_rest_of_uninstallation(
            context, verdict.denial, verdict.causes, verdict.until
        )
        named = snapshot.requests.get(denial.get_change_request_name(answer))
        logged = DenyVerdict(answer.reason, change_request=named)
        return annotate_answer(request, snapshot, logged, answer)


@dataclass(frozen=True, slots=True)
class _ReleaseCheck:
    """Finds what stands in the way of one uninstallation, and opens its change requests.

    It keeps each denial as soon as it is known, so it can be cancelled at any time.
    """

    context: WebhookContext
    follow_ups: FollowUpDenier
    update: Admission
    """The update of the release's record."""
    mark: Uninstallation
    denials: list[AdmissionAnswer] = field(default_factory=list)

    async def check_deletions(self, references: Sequence[Reference]) -> None:
        targets = await self._resolve(references)
        targets.sort(key=lambda target: target.kind not in KINDS)  # These may need approval.
        waiting = iter(targets)

        async def work() -> None:
            for target in waiting:
                await self._check(self._find_denial_of_deletion(target))

        await self._check(self.context.write_access.find_denial(self.update))
        await asyncio.gather(*(work() for _ in range(_OBJECTS_AT_ONCE)))

    def list_own_denials(self) -> list[AdmissionAnswer]:
        """All but the follow-up denials. Those that no approval lifts come first."""
        own = [each for each in self.denials if each.reason is not Reason.AFTER_REFUSAL]
        return sorted(own, key=lambda each: each.reason is Reason.PENDING)

    async def list_follow_up_denials(self) -> list[AdmissionAnswer]:
        """A stop in the release's namespace applies even if no object was checked."""
        stopped = await self.follow_ups.find_denial(self.update.request)
        return [stopped] if stopped else self.denials

    async def _resolve(self, references: Sequence[Reference]) -> list[Target]:
        """Omits the kinds that are not served. Helm then fails before it deletes anything."""
        resolver = OwnerResolver(self.context.api, self.update.read_target)
        targets = []
        for reference in references:
            group, _, version = reference.api_version.rpartition("/")
            named = OwnerReference(group, version, reference.kind, reference.name, "")
            namespace = reference.namespace or self.mark.namespace
            try:
                targets.append(await resolver.resolve_reference(named, namespace))
            except NotFoundError:
                continue
            except ApiError as error:
                self.denials.append(self._deny_after_error(error))
                break
        return targets

    def _deny_after_error(self, error: Exception) -> AdmissionAnswer:
        return annotate_if_possible(self.update, denial.deny_on_internal_error(str(error)))

    async def _check(self, finding: Awaitable[AdmissionAnswer | None]) -> None:
        try:
            answer = await finding
        except CountersignError as error:
            answer = self._deny_after_error(error)
        if answer is None:
            return
        self.denials.append(answer)
        if answer.reason in (Reason.PENDING, Reason.REJECTED):
            await self._mark_request(denial.get_change_request_name(answer))

    async def _find_denial_of_deletion(self, target: Target) -> AdmissionAnswer | None:
        """Asks what /validate and /history will ask when Helm deletes the object."""
        if not _is_worth_reading(target.kind, self.update.dependencies.state.snapshot()):
            return await self._find_denial_without_reading(target)
        try:
            live = await self.update.read_target(target)
        except ForbiddenKindError:
            return await self._find_denial_without_reading(target)
        if live is None:
            return None
        admission = self._build_deletion(target, live)
        snapshot = admission.dependencies.state.snapshot()
        if forbidden := deny_by_unconditional_rule(admission.request, snapshot):
            return forbidden
        change = parse_deletion(admission.request)
        decider = self.context.decider
        if isinstance(change, Deletion) and await decider.evaluate_if_protected(admission, change):
            protected = ProtectedRequest(admission.request, change, snapshot)
            answer = await decider.answer(admission, protected)
            if not answer.allowed:
                return answer
        return await self._find_denial_if_unprotected(admission)

    async def _find_denial_without_reading(self, target: Target) -> AdmissionAnswer | None:
        """Assumes that the object exists, and that it has the same creator as the record."""
        annotations = build_release_annotations(self.mark.release)
        metadata = {"uid": self.update.request.target_uid, "annotations": annotations}
        assumed = self._build_deletion(target, {"metadata": metadata})
        return await self._find_denial_if_unprotected(assumed)

    async def _find_denial_if_unprotected(self, deletion: Admission) -> AdmissionAnswer | None:
        if without_access := await self.context.write_access.find_denial(deletion):
            return without_access
        return await self.follow_ups.find_denial(deletion.request, notes_attempt=False)

    def _build_deletion(self, target: Target, live: JsonObject) -> Admission:
        """The admission request that Helm's deletion of the object will cause."""
        request = replace(
            self.update.request,
            operation=Operation.DELETE,
            group=target.group,
            version=target.version,
            resource=target.resource,
            namespace=get_affected_namespace(target),
            name=target.name,
            object=None,
            old_object=live,
        )
        return replace(self.update, request=request)

    async def _mark_request(self, name: str) -> None:
        """Marks the change request, which may be older than this command, unless it has a mark."""
        known = self.update.dependencies.state.snapshot().requests.get(name)
        if known and known.uninstallation:
            return
        patch = {"metadata": {"annotations": {ANNOTATION_UNINSTALLATION: self.mark.render()}}}
        try:
            await self.context.api.patch(f"{API_ROOT}/changerequests/{name}", patch)
        except ApiError as error:
            _log.warning("marking %s with its Helm release failed: %s", name, error)


def _is_worth_reading(kind: GroupResource, snapshot: Snapshot) -> bool:
    """False for the built-in kinds that nothing protects, such as Secrets, except ConfigMaps.

    The webhook may read few of those, and an audit log would show each attempt as a violation.
    """
    if kind.group not in BUILT_IN_GROUPS or kind in KINDS or str(kind) == "configmaps":
        return True
    return any(kind in environment.resources for environment in snapshot.environments.values())
