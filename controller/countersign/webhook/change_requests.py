"""Creates the change request for a denied change.

Several replicas may try at once, but each act gets only one change request per round
(docs/reference/decision-rules.md, Rounds). No lock is needed: the name is derived from the act and
the round, so the API server accepts the first attempt, and the others read what it created.
"""

import asyncio
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Final, Protocol

from countersign.api.helm import KEEP_ANNOTATION, Uninstallation, read_release
from countersign.api.protected_kinds import FOLLOWED_KINDS, KINDS
from countersign.api.types import (
    NOT_A_DELETION,
    ChangeRequest,
    Losses,
    Meta,
    Requester,
    Target,
)
from countersign.cache.views import LiveReader
from countersign.decision.blocks import find_open_uninstallation
from countersign.decision.classify import Deletion
from countersign.decision.decide import DecisionFacts
from countersign.decision.identify import Actor, Agent, Human, Machine
from countersign.decision.limits import (
    PendingRequestLimits,
    ReachedLimit,
    find_reached_pending_request_limit,
)
from countersign.decision.quorum import explain_extra_approval
from countersign.decision.scale_to_zero import is_target_gone
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import NeedsChangeRequest, Unapproved
from countersign.kube.errors import CannotDecideError
from countersign.signatures.change_lines import format_owned_object_lines
from countersign.signatures.statement import (
    compute_act_digest,
    list_request_names,
    render_text_to_sign,
)
from countersign.webhook.dependencies import RejectionNotes


class ChangeRequestStore(RejectionNotes, Protocol):
    async def create(self, request: ChangeRequest, *, timeout: float) -> bool:
        """Create the change request, or return False if its name is taken.

        Raises CannotDecideError, or another CountersignError if it can never be created.
        """

    async def get(self, name: str, *, timeout: float) -> ChangeRequest | None:
        """Return the change request with this name, or None. Raises CannotDecideError."""


# the maximum number of targets that one call of `note_deleted_targets` reads
_MAX_TARGET_READS: Final = 20

# the shortest time between two reads of the same target
_TARGET_READ_INTERVAL: Final = timedelta(seconds=15)

_NEVER: Final = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class OpenedRequest:
    """The result of opening a change request. `created` is False if it already existed."""

    request: ChangeRequest
    created: bool


class ChangeRequestOpener:
    """Opens change requests within the limits on pending ones.

    A new change request counts towards the limits before it appears in the cache. So this object
    tracks it until then, at most for the time `remember`. It does not know those that other
    replicas have just opened, so several replicas together can exceed a limit a little.
    """

    def __init__(
        self,
        store: ChangeRequestStore,
        *,
        ttl: timedelta,
        limits: PendingRequestLimits,
        remember: timedelta,
    ) -> None:
        self._store = store
        self._ttl = ttl
        self._limits = limits
        self._remember = remember
        # Recently opened change requests, including those that are still being written, with the
        # time of their opening. The key is the act's digest and the round.
        self._recent: dict[tuple[str, int], tuple[datetime, ChangeRequest]] = {}
        self._last_read_at: dict[str, datetime] = {}  # when each target was last read, by UID
        self._deleted_uids: set[str] = set()  # UIDs of deleted targets; a UID is never reused

    def find_reached_limit(
        self, facts: DecisionFacts, verdict: NeedsChangeRequest
    ) -> ReachedLimit | None:
        """Return the limit that one more change request would exceed, if any."""
        self._prune_recent_requests(facts)
        own_key = (facts.act.digest, verdict.next_round)
        if _is_round_cached(own_key, facts.snapshot):
            # Another call has opened this change request since the decision was made, and the cache
            # has it now. So the number of pending requests does not grow.
            return None
        uncached = [request for key, (_, request) in self._recent.items() if key != own_key]
        return find_reached_pending_request_limit(
            _build_requester(facts.who),
            self._limits,
            facts.snapshot,
            uncached,
            facts.now,
            deleted_uids=self._deleted_uids,
        )

    async def note_deleted_targets(
        self, limit: ReachedLimit, facts: DecisionFacts, live: LiveReader, *, timeout: float
    ) -> None:
        """Find out which of the change requests that fill a limit are for deleted targets.

        Nobody has to review those, so `find_reached_limit` then counts them only towards a higher
        limit (decision/limits.py). One call reads only some of the targets.
        """
        known = {request.target.uid for request in facts.snapshot.requests.values()}
        self._last_read_at = {uid: at for uid, at in self._last_read_at.items() if uid in known}
        self._deleted_uids &= known
        due = self._select_targets_to_read(limit, facts.now)
        # Mark the targets as read first, so that concurrent admission requests skip them.
        self._last_read_at |= {target.uid: facts.now for target in due}
        gone = await asyncio.gather(*(_is_target_deleted(target, live, timeout) for target in due))
        self._deleted_uids |= {
            target.uid for target, is_gone in zip(due, gone, strict=True) if is_gone
        }

    def _select_targets_to_read(self, limit: ReachedLimit, now: datetime) -> list[Target]:
        """The targets of the waiting requests that have not been read for the longest time.

        A target without a UID, or access such as `pods/exec`, is not a stored object to read.
        """
        read_at = {
            request.target: self._last_read_at.get(request.target.uid, _NEVER)
            for request in limit.waiting
            if request.target.uid and not request.target.is_access
        }
        due = [target for target, at in read_at.items() if abs(now - at) >= _TARGET_READ_INTERVAL]
        due.sort(key=lambda target: read_at[target])
        return due[:_MAX_TARGET_READS]

    async def read_existing_request(
        self, facts: DecisionFacts, verdict: NeedsChangeRequest, *, timeout: float
    ) -> ChangeRequest | None:
        """Read the next round's change request, which another replica may have just opened.

        Raises CannotDecideError.
        """
        # The name depends only on the act and the round, so the losses do not matter here.
        draft = draft_change_request(facts, verdict, Losses(), self._ttl)
        for name in list_request_names(draft):
            existing = await self._store.get(name, timeout=timeout)
            if existing is None or _is_same_round(existing, draft):
                return existing
        return None

    async def open_request(
        self,
        facts: DecisionFacts,
        verdict: NeedsChangeRequest,
        losses: Losses,
        *,
        timeout: float,
    ) -> OpenedRequest | ReachedLimit:
        """Create the change request for the verdict's next round, unless a limit is reached.

        Raises the errors of `ChangeRequestStore.create`.
        """
        # Check the limit on pending change requests again just before writing, since others may
        # have been opened meanwhile.
        if limit := self.find_reached_limit(facts, verdict):
            return limit
        draft = draft_change_request(facts, verdict, losses, self._ttl)
        key = (facts.act.digest, draft.round)
        ours = (facts.now, draft)
        self._recent.setdefault(key, ours)
        try:
            opened = await self._create_request_with_unused_name(draft, timeout)
        # BaseException includes cancellation at the deadline: a change request that was not written
        # must not count towards the limit on pending requests.
        except BaseException:
            # Remove only the entry that this call added. Any other is from a concurrent
            # admission request that is writing the same change request, or has written it.
            if self._recent.get(key) is ours:
                self._recent.pop(key)
            raise
        self._recent[key] = (facts.now, opened.request)
        return opened

    async def _create_request_with_unused_name(
        self, draft: ChangeRequest, timeout: float
    ) -> OpenedRequest:
        """Create the draft under its first free name, or return the same round if that exists.

        Names are shortened digests, so another act's change request may have the first one.
        """
        for name in list_request_names(draft):
            named = replace(draft, meta=Meta(name=name))
            if await self._store.create(named, timeout=timeout):
                return OpenedRequest(named, created=True)
            existing = await self._store.get(name, timeout=timeout)
            if existing is not None and _is_same_round(existing, draft):
                return OpenedRequest(existing, created=False)
        raise CannotDecideError("All possible names for the change request are in use.")

    def _prune_recent_requests(self, facts: DecisionFacts) -> None:
        """Stop tracking change requests that are now in the cache, or are too old.

        An entry's time can be a little after `facts.now`, if a concurrent call has added it. A much
        later time means that the clock was set back, so that entry is dropped too.
        """
        self._recent = {
            key: (at, request)
            for key, (at, request) in self._recent.items()
            if abs(facts.now - at) <= self._remember and not _is_round_cached(key, facts.snapshot)
        }


def _is_round_cached(key: tuple[str, int], snapshot: Snapshot) -> bool:
    """Whether the cache has the change request for this act's digest and round."""
    digest, number = key
    return any(each.round == number for each in snapshot.rounds.get(digest, ()))


async def _is_target_deleted(target: Target, live: LiveReader, timeout: float) -> bool:
    """Whether the target no longer exists, or is being deleted. False if the read fails."""
    try:
        found = await live.read_target(target, timeout=timeout)
    except CannotDecideError:
        return False
    return is_target_gone(target, found)


def _is_same_round(existing: ChangeRequest, draft: ChangeRequest) -> bool:
    is_same_act = compute_act_digest(existing) == compute_act_digest(draft)
    return is_same_act and existing.round == draft.round


def draft_change_request(
    facts: DecisionFacts, verdict: NeedsChangeRequest, losses: Losses, ttl: timedelta
) -> ChangeRequest:
    """Build the change request for the verdict's next round, without a name.

    Its statement is rendered from the fields that reviewers sign (signatures/statement.py).
    """
    if facts.is_scale_to_zero:
        losses = NOT_A_DELETION
    act = facts.act
    lines = act.change.lines or _format_signed_dependents(act.target, losses)
    draft = ChangeRequest(
        meta=Meta(name=""),
        cluster=facts.snapshot.cluster,
        operation=act.operation,
        target=act.target,
        change=replace(act.change, lines=lines),
        losses=losses,
        requester=_build_requester(facts.who),
        environments=tuple(sorted(environment.meta.name for environment in verdict.environments)),
        required=count_required_approvals(facts, verdict),
        round=verdict.next_round,
        expires_at=(facts.now + ttl).replace(microsecond=0),
        uninstallation=_find_uninstallation_to_join(facts),
        sponsor_usernames=_resolve_sponsor_usernames(facts),
    )
    return replace(draft, statement=render_text_to_sign(draft))


def _find_uninstallation_to_join(facts: DecisionFacts) -> Uninstallation | None:
    """The open uninstallation of the target's Helm release, which needs this request too."""
    if not isinstance(facts.change, Deletion) or not isinstance(facts.who, Agent):
        return None
    release = read_release(facts.change.annotations)
    is_kept = KEEP_ANNOTATION in facts.change.annotations
    is_triggered = bool(facts.change.digests.new)
    if not release or is_kept or is_triggered or facts.is_scale_to_zero:
        return None  # `helm uninstall` makes no such change.
    return find_open_uninstallation(release, facts.who, facts.snapshot, facts.now)


def _format_signed_dependents(target: Target, losses: Losses) -> tuple[str, ...]:
    """The lines of the statement that name what is deleted with the target.

    They name its PVCs. If the target's kind is not protected in itself, as a ConfigMap is not, they
    also name the workloads that it owns, since those are the reason why it requires approval.

    Statements never change, so the whole list is outside them (api/dependents.py).
    """
    workloads = [
        each
        for each in losses.workloads
        if target.kind not in KINDS and each.kind in FOLLOWED_KINDS and not each.is_nested
    ]
    return format_owned_object_lines(losses.pvcs, workloads)


def count_required_approvals(facts: DecisionFacts, verdict: Unapproved) -> int:
    """The most approvals that any environment requires, plus one if `explain_extra_approval` says so."""
    most = max((environment.approvals.required for environment in verdict.environments), default=1)
    if explain_extra_approval(_build_requester(facts.who), facts.snapshot, facts.who):
        return most + 1
    return most


def _resolve_sponsor_usernames(facts: DecisionFacts) -> tuple[str, ...]:
    """An AgentIdentity names each sponsor by username, or by the name of their Reviewer."""
    if not isinstance(facts.who, Agent):
        return ()
    usernames: list[str] = []
    for sponsor in facts.who.sponsors:
        if reviewer := facts.snapshot.reviewers.get(sponsor):
            usernames += reviewer.usernames
        else:
            usernames.append(sponsor)
    return tuple(usernames)


def _build_requester(who: Actor) -> Requester:
    match who:
        case Agent():
            return Requester(who.username, who.key, who.identities, who.sponsors)
        case Human() | Machine():
            return Requester(who.username, who.key)
