"""What can be restored after a deletion, and what is permanently lost.

A ChangeRequest stores it in `status.retention` (api/status.py).
"""

from datetime import date
from typing import Final, NamedTuple

from countersign.kube.times import format_stored_time
from countersign.kube.words import format_count

HISTORY_WRITABLE: Final = "HistoryWritable"
"""The type of the condition that says whether the history can be written.

The `default` environment has it. A deletion's change request gets it if a test write to the history
failed.
"""
REASON_METADATA_DROPPED: Final = "MetadataDropped"
"""Its reason on that environment if the test write has lost one of our labels or annotations."""
NEVER_PROMISED: Final = "NeverPromised"
"""A reason of the HistoryWritable condition on a change request.

It means that the reviewers were never told that the objects can be restored.
"""


# a NamedTuple, because importing dataclasses would slow the kubectl plugin by 20 ms
class Retention(NamedTuple):
    span: str = ""
    """Before the approval: for how long data is retained after the deletion, such as `7d`."""
    until: date | None = None
    """After the approval: the last day on which the data is retained."""
    volume_count: int = 0
    """The volumes that the deletion removes. Without `span` and `until`, they are lost."""
    volume_size: str = ""
    """Their total size, such as `100 GiB`."""
    objects: str = ""
    """A description of the objects that the history records."""
    lost: tuple[str, ...] = ()
    covers_all_objects: bool = False
    """Whether `objects` or `lost` accounts for everything that is deleted with the target.

    An operator without a history copied only workloads, and named other objects in neither field.
    """
    restored_at: str = ""
    """When an undo got the volumes, if any. The operator does not see whether objects returned."""
    released_at: str = ""
    """When the retention ended without a restore."""

    @property
    def volume_count_and_size(self) -> str:
        """Such as `2 volumes, 100 GiB`; "" for none."""
        count = format_count(self.volume_count, "volume")
        return f"{count}, {self.volume_size}" if self.volume_count else ""

    @property
    def restorable_items(self) -> tuple[str, ...]:
        if not (self.span or self.until):
            return ()
        return tuple(filter(None, (self.volume_count_and_size, *self.objects.split("; "))))

    @property
    def is_restored(self) -> bool:
        return bool(self.restored_at)

    @property
    def restored_or_released_text(self) -> str:
        """What became of the retained data, for display; "" until it is restored or released."""
        if self.restored_at:
            return f"An undo began at {format_stored_time(self.restored_at)}."
        if self.released_at:
            return f"No longer restorable since {format_stored_time(self.released_at)}."
        return ""
