"""Postpones the deadlines of the disks that an earlier installation has retained.

Without an installation, nobody can run `undo`. So that time must not count towards a deadline.
Nothing says when it began, so each of those disks gets a whole retention period from this
installation on.
"""

from datetime import datetime
from functools import partial

from countersign.api.retained_volumes import Volume
from countersign.api.types import DEFAULT_KEEP_DELETED
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.volumes.store import Installation, RetentionStore, run_in_batches


def find_installation(snapshot: Snapshot) -> Installation | None:
    """The chart creates the environment `default`, and an uninstallation deletes it."""
    default = snapshot.default_environment
    if default is None or default.meta.created is None:
        return None
    periods = [environment.keep_deleted for environment in snapshot.environments.values()]
    longest = max(DEFAULT_KEEP_DELETED, *periods)
    return Installation(default.meta.created, default.meta.created + longest)


async def postpone_deadlines(store: RetentionStore) -> None:
    """Writes the later deadlines, so that `undo` offers these disks. Raises ApiError.

    reclaim.py does not rely on these writes.
    """
    if store.installation is None:
        return
    began, until = store.installation
    records = [
        record
        for record in store.records.values()
        if record.volumes and record.approved < began and record.until < until
    ]
    await run_in_batches(records, partial(store.postpone_record, until=until))
    await run_in_batches(list(store.volumes.values()), partial(_postpone, store, began, until))


async def _postpone(
    store: RetentionStore, began: datetime, until: datetime, volume: Volume
) -> None:
    advance = volume.advance
    if advance is None or advance.released is None:
        return
    if advance.released < began and (advance.not_before or began) < until:
        await store.annotate_volume(volume, advance._replace(not_before=until))
