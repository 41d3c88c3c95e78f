"""Who may approve a change request: a second person (invariant "people, not usernames").

A Reviewer may approve unless they are the requester, one of its sponsors, an agent or a machine.
Their vote then counts for each environment whose teams and key types it satisfies.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime

from countersign.api.types import Approval, ChangeRequest, ProtectedEnvironment, Reviewer
from countersign.api.usernames import casefold_username
from countersign.decision.coverage import Environments
from countersign.decision.identify import Actor, Agent, is_machine_username
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import (
    ApprovalFault,
    ApprovalRefused,
    Vote,
    rebuild_statement,
    try_parse_public_key,
    verify_approval_signature,
)
from countersign.kube.times import format_time


@dataclass(frozen=True, slots=True)
class Approvers:
    """Who may approve one change request, as `find_approvers` works it out."""

    request: ChangeRequest
    snapshot: Snapshot
    environments: Environments
    """The environments whose quorum the request needs, sorted by name."""
    barred: frozenset[str]
    """The casefolded usernames of the sponsors and the requester.

    If an AgentIdentity names a sponsor by their Reviewer, that name is among them.
    """

    def verify(self, approval: Approval, now: datetime) -> tuple[Vote, bytes]:
        """Return the vote of a stored approval or rejection, and the public key that signed it.

        Raises ApprovalRefused if it does not count.
        """
        created = approval.meta.created
        if created is None or created > self.request.expires_at:
            raise ApprovalRefused(
                ApprovalFault.LATE,
                f"The Approval was created after the change request expired ({format_time(self.request.expires_at)}). The requester must run the command again to create a new one.",
            )
        statement = rebuild_statement(self.request, self.snapshot)
        reviewer = self.check_reviewer(approval.reviewer)
        key, public = verify_approval_signature(
            approval, reviewer, statement, now, self.snapshot.web_ui
        )
        vote = Vote(
            approval.meta.name,
            reviewer.meta.name,
            key.name,
            public.hardware,
            created,
            approval.comment,
        )
        self.check_vote_counts(vote)
        return vote, public.blob

    def check_reviewer(self, name: str) -> Reviewer:
        """Return the Reviewer with this name. Raises ApprovalRefused if they may not approve.

        Teams and key types are left to `check_vote_counts`.
        """
        requester = self.request.requester
        reviewer = self.snapshot.reviewers.get(name)
        if reviewer is None:
            raise ApprovalRefused(
                ApprovalFault.NO_REVIEWER,
                f"There is no Reviewer {name!r}. Find your Reviewer's name with: kubectl get reviewers",
            )
        if casefold_username(requester.username) in reviewer.known_as:
            raise ApprovalRefused(
                ApprovalFault.REQUESTER,
                f"{name} requested this change, and so cannot approve it. Ask another reviewer.",
            )
        if name in self.barred or reviewer.known_as & self.barred:
            raise ApprovalRefused(
                ApprovalFault.SPONSOR,
                f"{name} is a sponsor of the requesting agent ({requester.username}), and so cannot approve its changes. Ask another reviewer. A sponsor is a person who runs the agent.",
            )
        for username in reviewer.usernames:
            if isinstance(self.snapshot.directory.identify_username(username), Agent):
                raise ApprovalRefused(
                    ApprovalFault.AGENT,
                    f"{name} has the username {username}, which belongs to an agent. Agents cannot be reviewers: use a person's username.",
                )
            if is_machine_username(username) or is_machine_username(casefold_username(username)):
                raise ApprovalRefused(
                    ApprovalFault.SERVICE_ACCOUNT,
                    f"{name} has the username {username}, which does not belong to a person. Remove it from that Reviewer.",
                )
        return reviewer

    def check_vote_counts(self, vote: Vote) -> None:
        """Raises ApprovalRefused if there are environments, and the vote counts for none."""
        if not self.environments:
            return
        if any(self.counts_for(vote, each) for each in self.environments):
            return
        if self._is_in_any_team(vote.reviewer):
            raise build_hardware_key_error(vote)
        teams = sorted({team for each in self.environments for team in each.approvals.teams})
        raise ApprovalRefused(
            ApprovalFault.WRONG_TEAM,
            f"{vote.reviewer} is in none of the teams that may approve this change: {', '.join(teams)}. Ask a member of one of them.",
        )

    def counts_for(self, vote: Vote, environment: ProtectedEnvironment) -> bool:
        if environment.approvals.hardware_keys_only and not vote.hardware:
            return False
        return self._is_in_team(vote.reviewer, environment)

    def list_eligible(self) -> tuple[str, ...]:
        """The sorted names of the Reviewers who may approve and have a key, usable or not."""
        names = []
        for name in sorted(self.snapshot.reviewers):
            try:
                reviewer = self.check_reviewer(name)
            except ApprovalRefused:
                continue
            if reviewer.keys and (not self.environments or self._is_in_any_team(name)):
                names.append(name)
        return tuple(names)

    def can_count_for(self, name: str, environment: ProtectedEnvironment, now: datetime) -> bool:
        """Whether this eligible Reviewer has the team and an unexpired key that the environment needs."""
        if not self._is_in_team(name, environment):
            return False
        registered = self.snapshot.reviewers[name].keys
        unexpired = [key for key in registered if key.not_after is None or now < key.not_after]
        if not environment.approvals.hardware_keys_only:
            return bool(unexpired)
        keys = (try_parse_public_key(key.public_key) for key in unexpired)
        return any(key is not None and key.hardware for key in keys)

    def get_usernames(self, name: str) -> frozenset[str]:
        """The casefolded usernames of a Reviewer. Two Reviewers that share one are one person."""
        reviewer = self.snapshot.reviewers.get(name)
        if reviewer is None:
            return frozenset()
        return reviewer.known_as

    def _is_in_any_team(self, name: str) -> bool:
        return any(self._is_in_team(name, each) for each in self.environments)

    def _is_in_team(self, name: str, environment: ProtectedEnvironment) -> bool:
        """An environment that names no teams accepts every reviewer."""
        teams = environment.approvals.teams
        if not teams:
            return True
        return any(team in teams for team in self.snapshot.reviewers[name].teams)


def find_approvers(
    request: ChangeRequest,
    snapshot: Snapshot,
    environments: Iterable[ProtectedEnvironment],
    who: Actor | None = None,
) -> Approvers:
    """Combine what the change request has recorded with what is true now.

    `environments` are those that apply now. Those that the request names are added, if they still
    exist. `who` sends the admission request now, and is None outside of a decision.
    """
    by_name = {each.meta.name: each for each in environments}
    for name in request.environments:
        if name in snapshot.environments:
            by_name.setdefault(name, snapshot.environments[name])
    in_order = tuple(by_name[name] for name in sorted(by_name))
    return Approvers(request, snapshot, in_order, _find_barred(request, snapshot, who))


def build_hardware_key_error(vote: Vote) -> ApprovalRefused:
    return ApprovalRefused(
        ApprovalFault.SOFTWARE_KEY,
        f"This environment accepts only SSH hardware keys (sk-…), and the key {vote.key} is not one. Approve in a terminal, with a hardware key.",
    )


def _find_barred(request: ChangeRequest, snapshot: Snapshot, who: Actor | None) -> frozenset[str]:
    """The sponsors at request time and now, and the current requester, under all their names."""
    names = {*request.requester.sponsors, *_find_current_sponsors(request, snapshot)}
    # Agents that match by a glob or a group can share an act, so `who` may be somebody other than
    # the first requester.
    if who is not None:
        names.add(who.username)
    if isinstance(who, Agent):
        names.update(who.sponsors)
    barred = frozenset(casefold_username(name) for name in names)
    return barred | _find_aliases(barred, request.requester.username, snapshot)


def _find_aliases(barred: frozenset[str], first_requester: str, snapshot: Snapshot) -> set[str]:
    """All usernames of these people, as their Reviewers list them.

    One person may have several usernames, and two Reviewers. `barred` has usernames and the names
    of Reviewers, since a sponsor can be given as either.
    """
    people = barred | {casefold_username(first_requester)}
    aliases: set[str] = set()
    for reviewer in snapshot.reviewers.values():
        if reviewer.meta.name in barred or not people.isdisjoint(reviewer.known_as):
            aliases.update(reviewer.known_as)
    return aliases


def _find_current_sponsors(request: ChangeRequest, snapshot: Snapshot) -> set[str]:
    """The sponsors of every AgentIdentity that the request names or that its username matches."""
    sponsors: set[str] = set()
    for name in request.requester.agents:
        if identity := snapshot.identities.get(name):
            sponsors.update(identity.sponsors)
    who = snapshot.directory.identify_username(request.requester.username)
    if isinstance(who, Agent):
        sponsors.update(who.sponsors)
    return sponsors
