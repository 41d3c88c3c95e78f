"""Reads what is needed to tell whether an update makes another tool delete data."""

from collections.abc import Sequence

from countersign.api.deletion_triggers import DeletionTrigger
from countersign.api.protected_kinds import DATA_KINDS
from countersign.api.types import Target
from countersign.cache.views import LiveReader, LiveReadQuery
from countersign.decision.classify import Deletion, UnrecognizedRequest, parse_deletion
from countersign.decision.deletion_triggers import (
    bind_deletion_to_triggers,
    drop_unknown_applications,
    find_triggers,
)
from countersign.decision.request import Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.errors import CannotDecideError


async def find_triggered_deletion(
    live: LiveReader,
    request: Request,
    table: Sequence[DeletionTrigger],
    snapshot: Snapshot,
    timeout: float,
) -> Deletion | None:
    """Returns the deletion that another tool, such as Argo CD, may make because of this update.

    Returns None if the update changes no label or annotation in `table` in a way that deletes, or
    if the object does not count as data. Raises CannotDecideError.
    """
    triggers = find_triggers(request, table)
    if any(row.names_application for row in triggers):
        applications = await live.list_application_labels(timeout=timeout)
        triggers = drop_unknown_applications(request, triggers, applications)
    if not triggers:
        return None
    deletion = parse_deletion(request)
    if isinstance(deletion, UnrecognizedRequest):
        raise CannotDecideError(deletion.why)
    if not await _counts_as_data(live, deletion.target, snapshot, timeout):
        return None
    return bind_deletion_to_triggers(deletion, request, triggers)


async def _counts_as_data(
    live: LiveReader, target: Target, snapshot: Snapshot, timeout: float
) -> bool:
    """Whether the target may hold or own data, or an environment lists its kind in `resources`.

    A listed kind need not hold data. It counts because the environment requires approval to delete
    it (docs/reference/decision-rules.md, Deletions by other tools).
    """
    is_listed = any(target.kind in each.resources for each in snapshot.environments.values())
    if is_listed or target.kind in DATA_KINDS:
        return True
    live_read = await live.read_live(LiveReadQuery(losses=(target,)), timeout=timeout)
    # None (unknown) counts too: the target may hold data that is not in PVCs (see `Losses`).
    return live_read.losses[target].volumes != 0
