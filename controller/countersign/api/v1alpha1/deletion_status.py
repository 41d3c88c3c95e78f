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

    kind: Annotated[LossKind, Field(description="The kind of object.")]
    name: Annotated[_Line, Field(description="NAMESPACE/NAME, or NAME for a PersistentVolume.")]
    size: Annotated[
        _Short, Field(description="Its capacity. Empty for a PVC that is not bound.")
    ] = ""
    claim: Annotated[_Line, Field(description="The PVC of a PersistentVolume.")] = ""
    disk_retained: Annotated[
        bool | None,
        Field(
            description="Whether the volume's own reclaim policy is Retain, so that its disk stays even without Countersign. If false, Countersign can still retain it for undo: see status.kept."
        ),
    ] = None
    addresses: Annotated[
        tuple[_Line, ...],
        Field(max_length=2, description="The load balancer's addresses.", json_schema_extra=ATOMIC),
    ] = ()
    may_survive: Annotated[
        bool | None,
        Field(
            description="Whether the target's workloads use this PVC, but the target does not own it. The target's operator may delete it. spec.losses does not count it."
        ),
    ] = None


class LossDetailsModel(Closed):
    """The PVCs, volumes and load balancers that would be deleted, as of the request's creation.

    Approvals cover spec.losses, not this list.
    """

    items: Annotated[
        tuple[LossModel, ...],
        Field(max_length=64, description="The largest of each kind.", json_schema_extra=ATOMIC),
    ] = ()
    more_claims: Annotated[Count | None, Field(description="How many PVCs are not listed.")] = None
    more_load_balancers: Annotated[
        Count | None, Field(description="How many load balancers are not listed.")
    ] = None


class RetentionModel(Closed):
    """What can be restored after the deletion, and what is permanently lost."""

    duration: Annotated[
        _Short, Field(description="Before approval: for how long after the deletion, such as 7d.")
    ] = ""
    until: Annotated[_Short, Field(description="After approval: the last day, as YYYY-MM-DD.")] = ""
    volume_count: Annotated[
        Count | None,
        Field(
            description="How many volumes are deleted. Without duration and until, they are lost."
        ),
    ] = None
    volume_size: Annotated[_Short, Field(description="Their total size, such as 100 GiB.")] = ""
    objects: Annotated[_Line, Field(description="The objects that the history records.")] = ""
    lost: Annotated[
        tuple[_Line, ...],
        Field(max_length=64, description="What is permanently lost.", json_schema_extra=ATOMIC),
    ] = ()
    covers_all_objects: Annotated[
        bool | None,
        Field(
            description="Whether objects and lost account for all that is deleted with the target."
        ),
    ] = None
    restored_at: Annotated[_Short, Field(description="When an undo began. It may have failed.")] = (
        ""
    )
    released_at: Annotated[
        _Short, Field(description="When the retention ended without a restore.")
    ] = ""
