"""Tells reviewers what an agent had already done in the namespace when it asked."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

from countersign.api.overlap import merge_reaches
from countersign.api.types import ChangeRequest
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import Json
from countersign.kube.words import truncate_list
from countersign.operator.change_request.labels import AgentChange
from countersign.presentation.titles import format_qualified_resource

_PERIOD: Final = timedelta(hours=1)
_MAX_NAMED: Final = 4


def describe_recent_changes(
    request: ChangeRequest, changes: Sequence[AgentChange] | None, snapshot: Snapshot
) -> Json:
    """The fields `recentChanges` and `alreadyDeleted`, for an agent whose changes are recorded."""
    if not request.requester.agents or changes is None or request.meta.created is None:
        return {}
    agent = request.requester.agents[0]
    since = request.meta.created - _PERIOD
    recent = [change for change in changes if change.agent == agent and change.at >= since]

    # The history may also have an attempt that was denied, which has left a change request.
    asked = snapshot.queues.list_unexpired(build_requester_queue_key(request.requester.key), since)
    denied = merge_reaches(each.reach for each in (request, *asked) if not each.executed)
    deleted = {change.deleted for change in recent if change.deleted} - denied.targets
    secrets_first = sorted(deleted, key=lambda name: (name.kind != "secrets", name))
    names = [f"{format_qualified_resource(each.kind)} {each.name}" for each in secrets_first]
    return {"recentChanges": len(recent), "alreadyDeleted": truncate_list(names, _MAX_NAMED)}
