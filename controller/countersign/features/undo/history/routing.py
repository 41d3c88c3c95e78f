"""Says which writes the API server sends to /validate or /rules, besides /history.

It calls all validating webhooks in parallel, so /history cannot see the other answers. And any pod
can post a review to those routes, so they may store nothing that a review contains.

- /history leaves such a deletion to /validate, which reads the object from the API server.
- Only the review shows what a creation or an update writes. So /history decides on it too, and
  records it only if that decision allows it.

A write counts only if the operator has reported as `InForce` the webhook entry that sends it there.
/history records every other write. At worst, an entry then exists twice, or for a write that was
denied. `undo` detects both (evidence.py), but it could not detect a missing entry.
"""

from typing import Final

from countersign.agent_rules.deployer_suspensions import build_sync_suspension_history_name
from countersign.agent_rules.table import RULES
from countersign.api.pod_kinds import POD_CREATING_KINDS
from countersign.api.protected_kinds import KINDS
from countersign.api.types import Mode, Profile
from countersign.decision.classify import (
    parse_protected_change,
)
from countersign.decision.decide import find_environments_requiring_approval
from countersign.decision.identify import Actor, Agent
from countersign.decision.request import Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.errors import CannotDecideError

# The API server selects a request for these rules by the request alone. The others also depend on
# what the operator last knew of the cluster, such as its privileged ServiceAccounts.
_STATIC_RULES: Final = tuple(rule for rule in RULES if not rule.narrow and not rule.cloud)
# The rules about other kinds, such as Secrets, apply only in some namespaces or with some settings.
_STATIC_KINDS: Final = frozenset({*KINDS, *POD_CREATING_KINDS})


def is_sent_to_validate(request: Request, snapshot: Snapshot, profile: Profile) -> bool:
    """Whether the API server certainly also sends this write to /validate."""
    who = snapshot.identify(request.user)
    change = parse_protected_change(request)
    if change is None or not _is_in_force(who, snapshot):
        return False
    try:
        applicable = find_environments_requiring_approval(
            change, who, request.user, snapshot, profile
        )
    except CannotDecideError:
        return False
    return any(each.mode is Mode.ENFORCE and each.in_force for each in applicable.environments)


def is_sent_to_rules(request: Request, snapshot: Snapshot) -> bool:
    """Whether the API server also sends this write to /rules, or else no rule would deny it."""
    who = snapshot.identify(request.user)
    if not isinstance(who, Agent) or not _is_in_force(who, snapshot):
        return False
    if not any(each.mode is Mode.ENFORCE for each in snapshot.environments.values()):
        return False
    if build_sync_suspension_history_name(request):
        # This entry later lets the agent resume the object, so no denied write may get it.
        return any(rule.matches_request(request) for rule in RULES)
    return request.kind in _STATIC_KINDS and any(
        rule.matches_request(request) for rule in _STATIC_RULES
    )


def _is_in_force(who: Actor, snapshot: Snapshot) -> bool:
    """False for an agent whom the webhook entries may not select yet."""
    if not isinstance(who, Agent):
        return True
    return any(snapshot.identities[name].in_force for name in who.identities)
