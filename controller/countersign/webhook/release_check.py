"""Finds what stands in the way of one `helm uninstall`, and opens its change requests.

It asks what Helm's requests will meet, in this order:

1. RBAC. An agent can forge a record, so nothing is read or opened for what it may not delete.
2. The cool-off of a rejection. A release cools off as a whole, so no request opens for any part.
3. For each object: /rules, /validate, write access, the share of the history, and follow-up denials.
"""

import asyncio
import logging
import secrets
from collections import Counter
from collections.abc import Awaitable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.helm import Uninstallation, build_release_annotations, read_release
from countersign.api.helm_storage import Reference, UninstallPlan
from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    ANNOTATION_UNINSTALLATION,
    API_ROOT,
    LABEL_AGENT,
)
from countersign.api.overlap import find_reach, merge_reaches
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, KINDS, get_affected_namespace
from countersign.api.types import GroupResource, Target
from countersign.cache.owners import OwnerResolver
from countersign.decision import denial, helm
from countersign.decision.blocks import find_open_uninstallation
from countersign.decision.coverage import is_enforced_in
from countersign.decision.identify import Agent
from countersign.decision.own_work import names_requester_as_creator
from countersign.decision.rejections import find_rejection_in_cool_off
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError, NotFoundError
from countersign.kube.document import Json, JsonObject, get_string, get_string_map
from countersign.kube.errors import CountersignError, ForbiddenKindError
from countersign.kube.owner_references import OwnerReference
from countersign.policies.self_protection.agents import is_deletion_denied_to_agents
from countersign.rbac.access_review import AccessReviewClient
from countersign.rbac.evaluate import RbacRequest
from countersign.webhook.admission import Admission
from countersign.webhook.allows import BY_APPROVAL
from countersign.webhook.denials import annotate_if_possible
from countersign.webhook.dependencies import WriteHistory
from countersign.webhook.extension import WebhookContext
from countersign.webhook.follow_up import FollowUpDenier

_log: Final = logging.getLogger(__name__)

_OBJECTS_AT_ONCE: Final = 8
_SHARE_FULL: Final = "Your share of the history is full, so nobody could undo it"


class ReleaseCheck:
    """Keeps each denial as soon as it is known, so `check_parts` can be cancelled at any time.

    `update` is the update of the release's record. The caller sets `has_begun`.
    """

    def __init__(
        self,
        context: WebhookContext,
        follow_ups: FollowUpDenier,
        history: WriteHistory | None,
        update: Admission,
        agent: Agent,
    ) -> None:
        self._context = context
        self._follow_ups = follow_ups
        self._history = history
        self._update = update
        self._agent = agent
        release = helm.find_release(update.request)
        snapshot = update.dependencies.state.snapshot()
        mark = find_open_uninstallation(release, agent, snapshot, update.dependencies.clock.now())
        self._is_new_attempt = mark is None
        self._mark = mark or Uninstallation(release, secrets.token_hex(4))
        self._is_enforced = is_enforced_in(self._mark.namespace, snapshot)
        self.has_begun = False
        self._permissions: dict[RbacRequest, bool] = {}
        self._has_parts_of_others = agent.shared
        self._is_own_release = False
        self._denials: list[AdmissionAnswer] = []
        self._doubts: list[AdmissionAnswer] = []

    @property
    def attempt(self) -> str:
        return self._mark.attempt

    @property
    def _counts_doubts(self) -> bool:
        return self._is_enforced and not self.has_begun

    def add_doubt(self, answer: AdmissionAnswer) -> None:
        """Add a denial that counts only at the beginning, and not in Audit mode."""
        self._doubts.append(annotate_if_possible(self._update, answer))

    async def check_parts(self, plan: UninstallPlan) -> None:
        """Raises CountersignError."""
        targets = await self._resolve(plan.deleted)
        hooks = await self._resolve(plan.hooks)
        needed = [("delete", each) for each in (*targets, *hooks, self._update.request.target)]
        needed += [("create", each) for each in hooks]
        forbidden = set()
        for verb, target in needed:
            if await self._is_permitted(verb, target):
                continue
            if self._counts_doubts:
                self.add_doubt(denial.deny_uninstallation_without_permission(verb, target))
                return
            forbidden.add(target)
        targets = [each for each in targets if each not in forbidden]
        if self._counts_doubts and (rejected := self._deny_during_cool_off(targets)):
            self.add_doubt(rejected)
            return

        if self._is_new_attempt:
            counts = Counter(str(target.kind) for target in targets)
            self._mark = self._mark._replace(contents=tuple(sorted(counts.items())))
        await self._check(self._context.write_access.find_denial(self._update))
        await self._check_deletions([each for each in targets if each.kind in KINDS])
        if not self._has_parts_of_others:
            self._is_own_release = await self._follow_ups.is_requester_creator(self._update.request)
        await self._check_deletions([each for each in targets if each.kind not in KINDS])

    async def build_denial(self) -> AdmissionAnswer | None:
        """The denial of the whole uninstallation, or None. What no approval lifts comes first."""
        request = self._update.request
        obstacles = [each for each in self._denials if each.reason is not Reason.AFTER_REFUSAL]
        if self._counts_doubts:
            obstacles += self._doubts
        if not obstacles:
            # A stop in the release's namespace applies even if no object was checked.
            stopped = await self._find_follow_up_denial(request, notes_attempt=True)
            obstacles = [stopped] if stopped else self._denials
        if not obstacles:
            return None
        obstacles.sort(key=lambda each: each.reason is Reason.PENDING)
        status = get_string(request.old_object, "metadata", "labels", "status")
        return denial.deny_uninstallation(self._mark.release, status, obstacles)

    async def _resolve(self, references: Sequence[Reference]) -> list[Target]:
        """Omits the kinds that are not served. Helm then fails before it deletes anything."""
        resolver = OwnerResolver(self._context.api, self._update.read_target)
        targets = []
        for reference in references:
            group, _, version = reference.api_version.rpartition("/")
            named = OwnerReference(group, version, reference.kind, reference.name, "")
            namespace = reference.namespace or self._mark.namespace
            with suppress(NotFoundError):
                targets.append(await resolver.resolve_reference(named, namespace))
        return targets

    async def _is_permitted(self, verb: str, target: Target) -> bool:
        """Asks once for each kind and namespace, and only after a no for the name."""
        if verb == "delete" and is_deletion_denied_to_agents(target.kind):
            return False
        reviews = AccessReviewClient(self._context.api)
        for name in ("", target.name):
            namespace = get_affected_namespace(target)
            asked = RbacRequest(verb, target.group, target.resource, namespace, name)
            if asked not in self._permissions:
                user = self._update.request.user
                self._permissions[asked] = await reviews.is_allowed(user, asked)
            if self._permissions[asked]:
                return True
        return False

    def _deny_during_cool_off(self, targets: Sequence[Target]) -> AdmissionAnswer | None:
        snapshot = self._update.dependencies.state.snapshot()
        now = self._update.dependencies.clock.now()
        cool_off = self._context.settings.cool_off
        reach = merge_reaches(
            find_reach(Operation.DELETE, each, None, self._mark) for each in targets
        )
        rejection = find_rejection_in_cool_off(reach, self._agent.key, cool_off, snapshot, now)
        if rejection is None:
            return None
        return denial.deny_rejected_uninstallation(rejection, rejection.at + cool_off)

    async def _check_deletions(self, targets: Sequence[Target]) -> None:
        waiting = iter(targets)

        async def work() -> None:
            for target in waiting:
                await self._check(self._find_denial_of_deletion(target))

        await asyncio.gather(*(work() for _ in range(_OBJECTS_AT_ONCE)))

    async def _check(self, finding: Awaitable[AdmissionAnswer | None]) -> None:
        try:
            answer = await finding
        except CountersignError as error:
            answer = denial.deny_on_internal_error(str(error))
        if answer is None:
            return
        if answer.reason is Reason.UNABLE:
            self.add_doubt(answer)
            return
        self._denials.append(answer)
        if answer.reason is Reason.PENDING:
            await self._mark_request(denial.get_change_request_name(answer))

    async def _find_denial_of_deletion(self, target: Target) -> AdmissionAnswer | None:
        if not _is_worth_reading(target.kind, self._update.dependencies.state.snapshot()):
            return await self._ask_routes(self._assume_deletion(target), is_protected=False)
        try:
            live = await self._update.read_target(target)
        except ForbiddenKindError:
            return await self._ask_routes(self._assume_deletion(target), is_protected=False)
        owner = read_release(get_string_map(live, "metadata", "annotations"))
        if live is None or owner not in ("", self._mark.release):
            return None  # Helm skips an object that another release has taken over.
        deletion = self._build_deletion(target, live)
        if target.kind in CREATOR_TRACKED_KINDS and not names_requester_as_creator(
            deletion.request
        ):
            self._has_parts_of_others = True
        is_protected = await self._context.decider.preview(deletion) is not None
        return await self._ask_routes(deletion, is_protected=is_protected)

    async def _ask_routes(
        self, deletion: Admission, *, is_protected: bool
    ) -> AdmissionAnswer | None:
        """`is_protected` says whether /validate gets the deletion."""
        context = self._context
        if context.agent_rules.find_matching_rules(deletion.request):
            answer = await context.pipeline.decide(deletion, rules=True)
            if not answer.allowed:
                return answer
        needs_copy = True
        if is_protected:
            answer = await context.pipeline.decide(deletion, rules=False)
            if not answer.allowed:
                return answer
            needs_copy = answer.reason not in (*BY_APPROVAL, Reason.OWN_WORK)
        if without_access := await context.write_access.find_denial(deletion):
            return without_access
        if needs_copy and self._history and await self._history.exceeds_share(deletion.request):
            self.add_doubt(denial.deny_uninstallation_by_agent(_SHARE_FULL))
        return await self._find_follow_up_denial(deletion.request, notes_attempt=False)

    async def _find_follow_up_denial(
        self, request: Request, *, notes_attempt: bool
    ) -> AdmissionAnswer | None:
        begun_release = self._mark.release if self.has_begun else ""
        return await self._follow_ups.find_denial(
            request, begun_release=begun_release, notes_attempt=notes_attempt
        )

    def _assume_deletion(self, target: Target) -> Admission:
        """The deletion of an object that we do not read, such as a Secret.

        We assume that it exists, and has data. It counts as the agent's if the record and all
        protected objects are. Otherwise it has no UID (agent_rules/secrets.py).
        """
        annotations = build_release_annotations(self._mark.release)
        metadata: Json = {"annotations": annotations}
        if self._is_own_release:
            annotations[ANNOTATION_CREATED_BY] = self._agent.username
            metadata |= {"uid": self._update.request.target_uid, "labels": {LABEL_AGENT: ""}}
        return self._build_deletion(target, {"metadata": metadata, "data": {"unread": "unread"}})

    def _build_deletion(self, target: Target, live: JsonObject) -> Admission:
        """The admission request that Helm's deletion of the object will cause."""
        request = replace(
            self._update.request,
            operation=Operation.DELETE,
            group=target.group,
            version=target.version,
            resource=target.resource,
            namespace=get_affected_namespace(target),
            name=target.name,
            object=None,
            old_object=live,
            options={},
        )
        return replace(self._update, request=request)

    async def _mark_request(self, name: str) -> None:
        """Marks the change request, which may be older than this command, unless it has a mark."""
        known = self._update.dependencies.state.snapshot().requests.get(name)
        if known and known.uninstallation:
            return
        patch = {"metadata": {"annotations": {ANNOTATION_UNINSTALLATION: self._mark.render()}}}
        try:
            await self._context.api.patch(f"{API_ROOT}/changerequests/{name}", patch)
        except ApiError as error:
            _log.warning("marking %s with its Helm release failed: %s", name, error)


def _is_worth_reading(kind: GroupResource, snapshot: Snapshot) -> bool:
    """False for the built-in kinds that nothing protects, such as Secrets, except ConfigMaps.

    The webhook may read few of those, and an audit log would show each attempt as a violation.
    """
    if kind.group not in BUILT_IN_GROUPS or kind in KINDS or str(kind) == "configmaps":
        return True
    return any(kind in environment.resources for environment in snapshot.environments.values())
