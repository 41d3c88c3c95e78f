"""The parts of a ChangeRequest's status that say what a deletion removes and retains.

api/status.py reads and writes them.
"""

from typing import Annotated

from pydantic import Field

from countersign.api.status_types import LossKind
from countersign.api.v1alpha1.base import ATOMIC, Closed, Count

_Short = Annotated[str, Field(max_length=63)]
_Line = Annotated[str, Field(max_length=1024)]


class LossModel(Closed):
    """One PVC, PersistentVolume or LoadBalancer Service that would be deleted."""

    kind: LossKind
    """The kind of object."""
    name: _Line
    """NAMESPACE/NAME, or NAME for a PersistentVolume."""
    size: _Short = ""
    """Its capacity. Empty for a PVC that is not bound."""
    claim: _Line = ""
    """The PVC of a PersistentVolume."""
    disk_retained: bool | None = None
    """Whether the volume's own reclaim policy is Retain, so that its disk stays even without
    Countersign. If false, Countersign can still retain it for undo: see status.kept."""
    addresses: Annotated[tuple[_Line, ...], Field(max_length=2, json_schema_extra=ATOMIC)] = ()
    """The load balancer's addresses."""
    may_survive: bool | None = None
    """Whether the target's workloads use this PVC, but the target does not own it. The target's
    operator may delete it. spec.losses does not count it."""


class LossDetailsModel(Closed):
    """The PVCs, volumes and load balancers that would be deleted, as of the request's creation.

    Approvals cover spec.losses, not this list.
    """

    items: Annotated[tuple[LossModel, ...], Field(max_length=64, json_schema_extra=ATOMIC)] = ()
    """The largest of each kind."""
    more_claims: Count | None = None
    """How many PVCs are not listed."""
    more_load_balancers: Count | None = None
    """How many load balancers are not listed."""


class RetentionModel(Closed):
    """What can be restored after the deletion, and what is permanently lost."""

    duration: _Short = ""
    """Before approval: for how long after the deletion, such as 7d."""
    until: _Short = ""
    """After approval: the last day, as YYYY-MM-DD."""
    volume_count: Count | None = None
    """How many volumes are deleted. Without duration and until, they are lost."""
    volume_size: _Short = ""
    """Their total size, such as 100 GiB."""
    objects: _Line = ""
    """The objects that the history records."""
    lost: Annotated[tuple[_Line, ...], Field(max_length=64, json_schema_extra=ATOMIC)] = ()
    """What is permanently lost."""
    covers_all_objects: bool | None = None
    """Whether objects and lost account for all that is deleted with the target."""
    restored_at: _Short = ""
    """When an undo began. It may have failed."""
    released_at: _Short = ""
    """When the retention ended without a restore."""
