"""Makes an agent's `helm uninstall` all or nothing (docs/reference/decision-rules.md).

1. Helm updates the release's record to `uninstalling` (decision/helm.py). That is judged by all
   that Helm will meet afterwards (release_check.py).
2. The verdict is stored (uninstallation_verdicts.py). After a denial, the record stays as it was.
3. Helm goes on either way, and its hooks and deletions get the stored verdict.

Helm repeats step 1 before each hook. Once it was allowed, the uninstallation has *begun*, and only
a rejection ends it.

An allow here only lifts follow-up denials. /validate still decides on each protected object.
"""

import asyncio
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

from countersign.api.digests import hash_canonical_json
from countersign.api.helm import DELETE_EVENTS, Uninstallation, get_release_namespace
from countersign.api.helm_storage import (
    MAX_OBJECTS,
    ReleaseTooLargeError,
    SizeLimits,
    UninstallPlan,
    read_uninstall_plan,
)
from countersign.decision import denial, helm
from countersign.decision.coverage import is_enforced_in
from countersign.decision.identify import Agent
from countersign.decision.rejections import find_overlapping_rejection
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer
from countersign.decision.verdict import DenyVerdict
from countersign.kube.api import ApiError
from countersign.kube.document import get_string
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.webhook.admission import Admission
from countersign.webhook.annotations import annotate_answer
from countersign.webhook.dependencies import WriteHistory
from countersign.webhook.extension import WebhookContext
from countersign.webhook.follow_up import FollowUpDenier, build_context
from countersign.webhook.release_check import ReleaseCheck
from countersign.webhook.uninstallation_verdicts import UninstallationVerdict, VerdictStore

# Seconds. After ten, the API server stops waiting.
_SECONDS_TO_JUDGE: Final = 6.0
_SECONDS_TO_WAIT: Final = 8.0
_FIRST_PAUSE: Final = 0.01
_MAX_PAUSE: Final = 0.25

_RECORD_LIMITS: Final = SizeLimits(max_bytes=8 * 2**20, max_values=250_000)
"""An agent can forge a record, and reading it must not exhaust the webhook's memory."""
_ALLOW_LIFETIME: Final = timedelta(hours=1)
_DELETIONS_PER_MINUTE: Final = 250
"""A denial lasts as long as Helm may need to try all its deletions, and at least a minute."""
_TOO_SLOW: Final = (
    "the release was not checked in time. If it is very large, a person must uninstall it."
)


class Ruling(NamedTuple):
    """What an uninstallation's verdict means for one request. Most belong to no uninstallation."""

    denial: AdmissionAnswer | None = None
    begun_release: str = ""


class UninstallationJudge:
    def __init__(
        self,
        context: WebhookContext,
        follow_ups: FollowUpDenier,
        verdicts: VerdictStore,
        history: WriteHistory | None,
    ) -> None:
        self._context = context
        self._follow_ups = follow_ups
        self._verdicts = verdicts
        self._history = history
        # Each agent has one thread, so that its records wait only for each other.
        self._readers = WeakValueDictionary[str, ThreadPoolExecutor]()

    async def check(self, request: Request, *, only_waits: bool) -> Ruling:
        """With `only_waits`, it stores nothing. Raises CannotDecideError until the cache has synced."""
        who = self._context.dependencies.state.snapshot().identify(request.user)
        if not isinstance(who, Agent) or request.dry_run:
            return Ruling()
        if helm.is_uninstallation(request) and not only_waits:
            return await self._judge(request, who)
        try:
            if helm.is_uninstallation(request):
                return await self._wait_for_verdict(request)
            if request.operation is Operation.CREATE and helm.find_recorded_release(request):
                # Another Helm command begins, and its deletions are no part of an uninstallation.
                if not only_waits:
                    await self._verdicts.forget(who.username, helm.find_release(request))
                return Ruling()
            return await self._follow_verdict(request)
        except ApiError as error:
            failure = denial.deny_on_internal_error(f"reading a Helm verdict failed ({error}).")
            return self._deny_if_enforced(request, failure)

    async def find_denial_of_deletion(self, request: Request) -> AdmissionAnswer | None:
        """Step 3 for the other routes, which get some of Helm's deletions too.

        Otherwise they would open requests for a release that is denied anyway, and Helm would print
        their warnings for each object.
        """
        if request.operation is not Operation.DELETE or not helm.find_release(request):
            return None
        with suppress(CannotDecideError):  # The route's own decision then reports that.
            return (await self.check(request, only_waits=True)).denial
        return None

    async def _judge(self, request: Request, agent: Agent) -> Ruling:
        """Steps 1 and 2."""
        dependencies = self._context.dependencies
        release = helm.find_release(request)
        # This deadline is later than the timeout, so that the timeout ends all checks at once.
        deadline = dependencies.clock.monotonic() + 2 * _SECONDS_TO_JUDGE
        update = Admission(request, deadline, dependencies)
        check = ReleaseCheck(self._context, self._follow_ups, self._history, update, agent)
        earlier = None
        plan = None
        try:
            async with asyncio.timeout(_SECONDS_TO_JUDGE):
                earlier = await self._find_allow_of_record(request)
                plan = await self._read_plan(request, agent)
                check.has_begun = earlier is not None and earlier.plan == hash_canonical_json(plan)
                await check.check_parts(plan)
        except ReleaseTooLargeError:
            check.add_doubt(denial.deny_uninstallation_by_agent("It is too large to check"))
        except TimeoutError:
            if earlier and not plan:  # Nothing shows other objects, so the earlier allow stands.
                update_only = {"update": _identify_update(request)}
                await self._verdicts.put(earlier.model_copy(update=update_only))
                return Ruling(begun_release=release)
            check.add_doubt(denial.deny_on_internal_error(_TOO_SLOW))
        except CountersignError as error:
            check.add_doubt(denial.deny_on_internal_error(str(error)))

        answer = await check.build_denial()
        deletions = len(plan.deleted) if plan else MAX_OBJECTS
        denial_lifetime = timedelta(minutes=1 + deletions // _DELETIONS_PER_MINUTE)
        now = self._context.server_clock.now()
        await self._verdicts.put(
            UninstallationVerdict(
                username=agent.username,
                release=release,
                attempt=check.attempt,
                update=_identify_update(request),
                record_uid=request.target_uid,
                plan=hash_canonical_json(plan),
                hooks=tuple(map(_hash_hook_name, plan.hook_names)) if plan else (),
                at=now,
                until=now + (denial_lifetime if answer else _ALLOW_LIFETIME),
                denial=answer.message if answer else "",
                causes=answer.causes if answer else (),
            )
        )
        return Ruling(answer) if answer else Ruling(begun_release=release)

    async def _find_allow_of_record(self, request: Request) -> UninstallationVerdict | None:
        verdicts = await self._verdicts.list_verdicts(request.user.username)
        allows = (each for each in verdicts if not each.denial)
        return next((each for each in allows if each.record_uid == request.target_uid), None)

    async def _read_plan(self, request: Request, agent: Agent) -> UninstallPlan:
        reader = self._readers.setdefault(agent.key, ThreadPoolExecutor(max_workers=1))
        return await asyncio.get_running_loop().run_in_executor(
            reader, read_uninstall_plan, request.target, request.old_object or {}, _RECORD_LIMITS
        )

    async def _wait_for_verdict(self, request: Request) -> Ruling:
        """Wait until the call to /history, on any replica, has judged this update."""
        update = _identify_update(request)
        pause = _FIRST_PAUSE
        with suppress(TimeoutError):
            async with asyncio.timeout(_SECONDS_TO_WAIT):
                while True:
                    await asyncio.sleep(pause)
                    for verdict in await self._verdicts.list_verdicts(request.user.username):
                        if verdict.update == update:
                            return self._repeat_verdict(request, verdict)
                    pause = min(2 * pause, _MAX_PAUSE)
        return self._deny_if_enforced(request, denial.deny_on_internal_error(_TOO_SLOW))

    async def _follow_verdict(self, request: Request) -> Ruling:
        """Step 3, for the uninstallation that may have sent this request."""
        is_deletion = request.operation is Operation.DELETE
        events = helm.get_hook_events(request)
        if not events.isdisjoint(DELETE_EVENTS):
            verdicts = await self._verdicts.list_verdicts(request.user.username)
            verdict = _select_verdict_on_hook(request, verdicts)
        elif is_deletion and (release := helm.find_release(request)):
            verdicts = await self._verdicts.list_verdicts(request.user.username)
            verdict = next((each for each in verdicts if each.release == release), None)
        else:
            return Ruling()

        if verdict is None:
            if request.operation is Operation.CREATE and events <= DELETE_EVENTS:
                context = build_context(request, self._context.dependencies.state.snapshot())
                return self._deny_if_enforced(request, denial.deny_hook_without_verdict(context))
            return Ruling()
        # Helm's next command may delete old hooks and records before it writes its own record.
        is_cleanup = is_deletion and (events or helm.find_recorded_release(request))
        if verdict.denial and (is_cleanup or helm.recreates_hook_in_use(request, verdict.release)):
            return Ruling()
        # /validate denies this too, and names its request, which is no part of the uninstallation.
        if helm.is_kept(request) and await self._follow_ups.lacks_own_approval(request):
            return Ruling()
        return self._repeat_verdict(request, verdict)

    def _repeat_verdict(self, request: Request, verdict: UninstallationVerdict) -> Ruling:
        snapshot = self._context.dependencies.state.snapshot()
        if not verdict.denial:
            mark = Uninstallation(verdict.release, verdict.attempt)
            requests = snapshot.queues.list_uninstallation(mark)
            now = self._context.dependencies.clock.now()
            if requests and find_overlapping_rejection(requests[0], snapshot, now):
                return Ruling()  # The rejection's stop applies.
            return Ruling(begun_release=verdict.release)
        context = build_context(request, snapshot)
        answer = denial.deny_rest_of_uninstallation(
            context, verdict.denial, verdict.causes, verdict.until
        )
        named = snapshot.requests.get(denial.get_change_request_name(answer))
        logged = DenyVerdict(answer.reason, change_request=named)
        return Ruling(annotate_answer(request, snapshot, logged, answer))

    def _deny_if_enforced(self, request: Request, answer: AdmissionAnswer) -> Ruling:
        snapshot = self._context.dependencies.state.snapshot()
        home = get_release_namespace(helm.find_release(request)) or request.namespace
        if not is_enforced_in(home, snapshot):
            return Ruling()
        return Ruling(annotate_answer(request, snapshot, DenyVerdict(answer.reason), answer))


def _select_verdict_on_hook(
    request: Request, verdicts: Sequence[UninstallationVerdict]
) -> UninstallationVerdict | None:
    """A hook does not name its release, and releases of one chart have hooks of the same name.

    If no verdict lists the hook, it may belong to a denied release whose record was not read.
    """
    name = _hash_hook_name("" if request.has_generated_name else request.target_name)
    here = [each for each in verdicts if get_release_namespace(each.release) == request.namespace]
    listing = [each for each in (*here, *verdicts) if name in each.hooks]
    denials = [each for each in here if each.denial]
    return next(iter(listing or denials), None)


def _hash_hook_name(name: str) -> str:
    return hash_canonical_json(name)[:8]


def _identify_update(request: Request) -> str:
    """Both calls for one update get the same objects, but reviews with different UIDs."""
    version = get_string(request.old_object, "metadata", "resourceVersion")
    return hash_canonical_json(
        [request.target_uid, version, get_string(request.object, "data", "release")]
    )
