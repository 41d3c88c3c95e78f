"""Keeps a sponsor from approving after their Reviewer has been removed and added again.

Only the Reviewer connects a sponsor's name with their usernames. So an AgentIdentity should list
these usernames itself.
"""

import json
import shlex
from collections.abc import Iterable, Iterator, Sequence

from countersign.api.names import GROUP
from countersign.api.usernames import casefold_username
from countersign.api.views import AgentView, ReviewerView


def list_missing_usernames(sponsors: Sequence[str], reviewers: Iterable[ReviewerView]) -> list[str]:
    """The usernames that the sponsors have as Reviewers, and that are not among `sponsors`."""
    listed = set(map(casefold_username, sponsors))
    missing: dict[str, str] = {}
    for reviewer in reviewers:
        if listed.isdisjoint(map(casefold_username, reviewer.aliases)):
            continue
        for username in reviewer.usernames:
            if casefold_username(username) not in listed:
                missing.setdefault(casefold_username(username), username)
    return list(missing.values())


def build_sponsor_patches(
    agents: Iterable[AgentView], reviewers: Sequence[ReviewerView]
) -> Iterator[str]:
    """Yields a command for each agent that lacks a username of one of these reviewers."""
    for agent in agents:
        if missing := list_missing_usernames(agent.sponsors, reviewers):
            patch = json.dumps({"spec": {"sponsors": [*agent.sponsors, *missing]}})
            yield f"kubectl patch agentidentities.{GROUP} {agent.name} --type=merge -p {shlex.quote(patch)}"
