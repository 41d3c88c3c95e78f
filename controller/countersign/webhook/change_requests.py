"""Creates the change request for a denied change.

Several replicas may try at once, but each act gets only one change request per round
(docs/rules.md, Rounds).
"""

import asyncio
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Final, Protocol

from countersign.api.types import (
    ChangeRequest,
    Losses,
    Meta,
    Requester,
    Target,
)
from countersign.cache.views import LiveReader
from countersign.decision.decide import DecisionFacts, get_change_operation
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.limits import (
    PendingRequestLimits,
    ReachedLimit,
    find_reached_pending_request_limit,
)
from countersign.decision.verdict import NeedsChangeRequest, Unapproved
from countersign.decision.votes import uses_unregistered_human_username
from countersign.kube.document import get_string, get_uid
from countersign.kube.errors import CannotDecideError
from countersign.signatures.statement import (
    compute_act_digest,
    format_owned_object_lines,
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


# the maximum number of change requests' targets that are read concurrently
_MAX_TARGET_READS: Final = 20

_TARGET_READ_INTERVAL: Final = timedelta(
    seconds=15
)  # the shortest time between two reads of the same target

_NEVER: Final = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class OpenedRequest:
    """The result of opening a change request. `created` is False if it already existed."""

    request: ChangeRequest
    created: bool


class ChangeRequestOpener:
    """Opens change requests within the limits. `remember` is the longest time that a new one may
    take to appear in the watch cache.

    Until then, this object tracks it itself.
    """

    def __init__(
        self,
        requests: ChangeRequestStore,
        *,
        ttl: timedelta,
        bounds: PendingRequestLimits,
        remember: timedelta,
    ) -> None:
        self._requests = requests
        self._ttl = ttl
        self._bounds = bounds
        self._remember = remember
        # Recently opened change requests, including those that are still being written. The key is
        # the digest of the requested change, and a counter of how often it was requested.
        self._recent: dict[tuple[str, int], tuple[datetime, ChangeRequest]] = {}
        self._last_read_at: dict[str, datetime] = {}  # when each target was last read, by UID
        self._deleted_uids: set[str] = set()  # UIDs of deleted targets; a UID is never reused

    def find_exceeded_change_request_limit(
        self, decision_inputs: DecisionFacts, verdict: NeedsChangeRequest
    ) -> ReachedLimit | None:
        """Return the limit that one more ChangeRequest would exceed.

        Return None if there is none, or if another replica has already opened this change request.
        """
        self._prune_recent_requests(decision_inputs)
        own = decision_inputs.act.digest, verdict.next_round
        if _is_change_request_cached(own, decision_inputs):
            # Another replica has opened this change request meanwhile, so the number of pending
            # requests does not grow.
            return None
        unseen = [request for key, (_, request) in self._recent.items() if key != own]
        return find_reached_pending_request_limit(
            _convert_actor_to_requester(decision_inputs.who),
            self._bounds,
            decision_inputs.snapshot,
            unseen,
            decision_inputs.now,
            deleted_uids=self._deleted_uids,
        )

    async def recheck_limit_without_deleted_targets(
        self,
        exceeded_limit: ReachedLimit,
        decision_inputs: DecisionFacts,
        verdict: NeedsChangeRequest,
        live_reader: LiveReader,
        *,
        timeout: float,
    ) -> ReachedLimit | None:
        """Check the limit again without counting change requests whose targets were deleted, since
        nobody has to review those.
        """
        known = {request.target.uid for request in decision_inputs.snapshot.requests.values()}
        self._last_read_at = {uid: at for uid, at in self._last_read_at.items() if uid in known}
        self._deleted_uids &= known
        last = {
            request.target: self._last_read_at.get(request.target.uid, _NEVER)
            for request in exceeded_limit.waiting
            if request.target.uid
        }
        due = sorted(
            (
                target
                for target, at in last.items()
                if abs(decision_inputs.now - at) >= _TARGET_READ_INTERVAL
            ),
            key=last.__getitem__,
        )[:_MAX_TARGET_READS]
        # Mark the targets as read first, so that concurrent admission requests do not read the
        # same targets.
        self._last_read_at |= dict.fromkeys((target.uid for target in due), decision_inputs.now)
        gone = await asyncio.gather(
            *(_is_target_deleted(target, live_reader, timeout) for target in due)
        )
        self._deleted_uids |= {
            target.uid for target, is_gone in zip(due, gone, strict=True) if is_gone
        }
        return self.find_exceeded_change_request_limit(decision_inputs, verdict)

    async def find_request_opened_by_other_replica(
        self, decision_inputs: DecisionFacts, verdict: NeedsChangeRequest, *, timeout: float
    ) -> ChangeRequest | None:
        """Return the change request for the verdict's next round, if another replica has opened it
        and it is not in the cache yet. Raises CannotDecideError.
        """
        draft = draft_change_request(decision_inputs, verdict, Losses(), self._ttl)
        for name in list_request_names(draft):
            existing = await self._requests.get(name, timeout=timeout)
            if existing is None or _is_same_change_and_attempt(existing, draft):
                return existing
        return None

    async def open_new_change_request(
        self,
        decision_inputs: DecisionFacts,
        verdict: NeedsChangeRequest,
        losses: Losses,
        *,
        timeout: float,
    ) -> OpenedRequest | ReachedLimit:
        """Create the change request for the verdict's next round. Raises CannotDecideError."""
        # Check the limit on pending change requests again just before writing, since others may
        # have been opened meanwhile.
        if full := self.find_exceeded_change_request_limit(decision_inputs, verdict):
            return full
        draft = draft_change_request(decision_inputs, verdict, losses, self._ttl)
        key, ours = (
            (decision_inputs.act.digest, draft.round),
            (decision_inputs.now, draft),
        )
        self._recent.setdefault(key, ours)
        try:
            opened = await self._create_request_with_unused_name(draft, timeout)
        # BaseException includes cancellation at the deadline: a change request that was not written
        # must not count towards the limit on pending requests.
        except BaseException:
            # Remove only the cache entry that this call added. Any other is from a concurrent
            # admission request that is writing the same change request, or has written it.
            if self._recent.get(key) is ours:
                self._recent.pop(key)
            raise
        self._recent[key] = (decision_inputs.now, opened.request)
        return opened

    async def _create_request_with_unused_name(
        self, draft_request: ChangeRequest, timeout: float
    ) -> OpenedRequest:
        for name in list_request_names(draft_request):
            named = replace(draft_request, meta=Meta(name=name))
            if await self._requests.create(named, timeout=timeout):
                return OpenedRequest(named, created=True)
            existing = await self._requests.get(name, timeout=timeout)
            if existing is not None and _is_same_change_and_attempt(existing, draft_request):
                return OpenedRequest(existing, created=False)
        raise CannotDecideError("All possible names for the change request are in use.")

    def _prune_recent_requests(self, decision_inputs: DecisionFacts) -> None:
        """Stop tracking change requests that are now in the cache, or are too old.

        Also drop those with a time in the future, which means that the clock was set back.
        """
        self._recent = {
            key: (at, request)
            for key, (at, request) in self._recent.items()
            if timedelta() <= decision_inputs.now - at <= self._remember
            and not _is_change_request_cached(key, decision_inputs)
        }


def _is_change_request_cached(
    digest_and_attempt: tuple[str, int], decision_inputs: DecisionFacts
) -> bool:
    """Whether the cache has the change request for this act and round."""
    act, number = digest_and_attempt
    return any(each.round == number for each in decision_inputs.snapshot.rounds.get(act, ()))


async def _is_target_deleted(target: Target, live_reader: LiveReader, timeout: float) -> bool:
    """Whether the target no longer exists, or is being deleted."""
    try:
        found = await live_reader.read_target(target, timeout=timeout)
    except CannotDecideError:
        return False
    return get_uid(found) != target.uid or bool(get_string(found, "metadata", "deletionTimestamp"))


def _is_same_change_and_attempt(
    existing_request: ChangeRequest, draft_request: ChangeRequest
) -> bool:
    return (
        compute_act_digest(existing_request) == compute_act_digest(draft_request)
        and existing_request.round == draft_request.round
    )


def draft_change_request(
    decision_inputs: DecisionFacts, verdict: NeedsChangeRequest, losses: Losses, ttl: timedelta
) -> ChangeRequest:
    """Build the change request for the verdict's next round, without a name.

    Its statement is rendered from all the other fields.
    """
    who, change = decision_inputs.who, decision_inputs.act.change
    losses = Losses() if decision_inputs.scale_to_zero else losses
    if not change.lines:
        change = replace(change, lines=format_owned_object_lines(losses.claims, losses.workloads))
    draft = ChangeRequest(
        meta=Meta(name=""),
        cluster=decision_inputs.snapshot.cluster,
        operation=get_change_operation(decision_inputs.change),
        target=decision_inputs.change.target,
        change=change,
        losses=losses,
        requester=_convert_actor_to_requester(who),
        environments=tuple(sorted(environment.meta.name for environment in verdict.environments)),
        required=count_required_approvals(decision_inputs, verdict),
        round=verdict.next_round,
        expires_at=(decision_inputs.now + ttl).replace(microsecond=0),
        sponsor_usernames=_resolve_sponsor_usernames(decision_inputs),
    )
    return replace(draft, statement=render_text_to_sign(draft))


def count_required_approvals(decision_inputs: DecisionFacts, verdict: Unapproved) -> int:
    """Return the most approvals that any environment requires, plus one if the requester is a
    machine, an unregistered human, or an agent under such a human's username (invariant 3).
    """
    most = max((environment.approvals.required for environment in verdict.environments), default=1)
    match decision_inputs.who:
        case Human(reviewer="") | Machine():
            return most + 1
        case Human() | Agent():
            return most + uses_unregistered_human_username(
                _convert_actor_to_requester(decision_inputs.who), decision_inputs.snapshot
            )


def _resolve_sponsor_usernames(decision_inputs: DecisionFacts) -> tuple[str, ...]:
    """Return the sponsors' usernames. An AgentIdentity names each sponsor either by username or by
    the name of their Reviewer.
    """
    people, sponsors = (
        decision_inputs.snapshot.reviewers,
        decision_inputs.who.sponsors if isinstance(decision_inputs.who, Agent) else (),
    )
    return tuple(
        login
        for name in sponsors
        for login in (people[name].usernames if name in people else (name,))
    )


def _convert_actor_to_requester(actor: Agent | Human | Machine) -> Requester:
    match actor:
        case Agent(username=username, key=key, identities=identities, sponsors=sponsors):
            return Requester(username, key, identities, sponsors)
        case Human(username=username) | Machine(username=username):
            return Requester(username, actor.key)
