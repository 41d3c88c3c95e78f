"""The values in the status of our resources. api/status.py reads and writes them.

They are NamedTuples, because dataclasses would take the plugin 20 ms to load.
"""

from enum import StrEnum
from typing import NamedTuple


class StatusCondition(NamedTuple):
    """A metav1.Condition as it is stored. All fields are empty if the condition is absent."""

    status: str = ""
    reason: str = ""
    message: str = ""
    last_transition_time: str = ""


class Cause(StrEnum):
    """Why a change request has its outcome, where the outcome alone does not say it."""

    # The ends of a request, which decision/quorum.py decides.
    EXECUTED = "Executed"
    TARGET_DELETED = "TargetDeleted"
    TARGET_CHANGED = "TargetChanged"
    NOT_NEEDED = "NotNeeded"
    LOSSES_GREW = "LossesGrew"
    AGENT_REMOVED = "AgentRemoved"
    WITHDRAWN = "Withdrawn"
    UNDONE = "Undone"
    REPLACED = "Replaced"
    APPROVAL_LAPSED = "ApprovalLapsed"
    TIMED_OUT = "TimedOut"
    # Why a request is still pending.
    RETENTION_FAILED = "RetentionFailed"


class LossKind(StrEnum):
    CLAIM = "PersistentVolumeClaim"
    VOLUME = "PersistentVolume"
    LOAD_BALANCER = "LoadBalancer"


class Loss(NamedTuple):
    """One PVC, PersistentVolume or LoadBalancer Service that a deletion removes."""

    kind: LossKind
    name: str
    """NAMESPACE/NAME, or only NAME for a PersistentVolume."""
    size: str = ""
    """A quantity such as `500Gi`, or "unknown"; "" for a PVC that is not bound."""
    claim: str = ""
    """The PVC of a PersistentVolume, as NAMESPACE/NAME."""
    is_disk_retained: bool = False
    """Whether the volume's own reclaim policy is Retain."""
    addresses: tuple[str, ...] = ()
    may_survive: bool = False
    """Whether the target's workloads only use this PVC, so that its operator decides if it goes."""


class LossList(NamedTuple):
    """The largest losses of each kind, and how many more there are."""

    items: tuple[Loss, ...] = ()
    more_claims: int = 0
    more_load_balancers: int = 0


class ReportedBypass(NamedTuple):
    """A way in which an agent's permissions bypass Countersign, as the operator reported it."""

    name: str
    description: str
    remedy: str
    is_cluster_wide: bool = False
    namespaces: tuple[str, ...] = ()
    is_granted_by_rbac: bool = True
    """False if only another authorizer, such as a cloud's own, grants the permissions."""
