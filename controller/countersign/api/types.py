"""The types with which the decision core sees our custom resources, and namespaces.

api/v1alpha1 parses JSON into them. docs/reference/decision-rules.md says how they are used.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final, override

from countersign.api.cloud import CloudAccount
from countersign.api.dependents import Dependents
from countersign.api.helm import Uninstallation
from countersign.api.names import WRITE_ACCESS_RESOURCE
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.overlap import Reach, find_reach
from countersign.api.usernames import casefold_username


@dataclass(frozen=True, slots=True)
class GroupResource:
    group: str
    resource: str

    @override
    def __str__(self) -> str:
        return f"{self.resource}.{self.group}" if self.group else self.resource


class ProtectFrom(StrEnum):
    AGENTS = "Agents"
    PEOPLE = "People"
    EVERYONE = "Everyone"

    @property
    def strictness(self) -> int:
        return (ProtectFrom.AGENTS, ProtectFrom.PEOPLE, ProtectFrom.EVERYONE).index(self)


class Protect(StrEnum):
    """Whether an environment protects only data, or also workloads, Services, routes and nodes."""

    EVERYTHING = "Everything"
    DATA = "Data"


class RetainVolumes(StrEnum):
    """When the disks of an environment are retained."""

    ON_APPROVAL = "OnApproval"
    ALWAYS = "Always"


class RecordDeletions(StrEnum):
    """When the history records deletions by requesters who need no approval."""

    ON_APPROVAL = "OnApproval"
    ALWAYS = "Always"


class AgentWrites(StrEnum):
    """When agents may write in the namespaces of an environment, if not at any time."""

    ON_APPROVAL = "OnApproval"


class Profile(StrEnum):
    """`HARDENED` denies agents more than `STANDARD` (docs/security/hardened-profile.md)."""

    STANDARD = "standard"
    HARDENED = "hardened"


class Mode(StrEnum):
    AUDIT = "Audit"
    ENFORCE = "Enforce"


class Registration(StrEnum):
    # Once it is closed, registering a Reviewer requires approval (decision/registration.py).
    OPEN = "Open"
    CLOSED = "Closed"


class SubjectKind(StrEnum):
    SERVICE_ACCOUNT = "ServiceAccount"
    USER = "User"
    GROUP = "Group"


@dataclass(frozen=True, slots=True)
class Meta:
    """The metadata that decisions need. `created` is the API server's time, UTC."""

    name: str
    uid: str = ""
    resource_version: str = ""
    generation: int = 0
    created: datetime | None = None
    deleting: bool = False


@dataclass(frozen=True, slots=True)
class Subject:
    """One way to recognise a requester. All fields given must match."""

    kind: SubjectKind
    name: str
    """A ServiceAccount's name or `*`, a glob with `*` and `?` for a User, or a Group's name."""
    namespace: str = ""
    groups: tuple[str, ...] = ()
    """The requester must be a member of all these groups."""
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For each key, one of these globs must match."""


@dataclass(frozen=True, slots=True)
class Suspension:
    """The record that somebody has suspended an agent (api/suspension.py)."""

    id: str
    by: str
    """The username of the person who suspended the agent."""
    since: datetime
    reason: str = ""


@dataclass(frozen=True, slots=True)
class AgentIdentity:
    meta: Meta
    subjects: tuple[Subject, ...]
    sponsors: tuple[str, ...] = ()
    sponsor_from_username: bool = False
    shared: bool = False
    """Whether people other than its sponsors can prompt it."""
    suspension: Suspension | None = None
    """Set while the agent is suspended."""
    ended_suspension: Suspension | None = None
    """Set after the agent was resumed, until the operator has removed it from the status."""
    in_force: bool = field(default=False, compare=False)
    """Whether the operator has reported that the API server applies the current spec."""


@dataclass(frozen=True, slots=True)
class ReviewerKey:
    name: str
    public_key: str
    """One line as OpenSSH writes it: type, base64, and perhaps a comment."""
    not_after: datetime | None = None


@dataclass(frozen=True, slots=True)
class Reviewer:
    meta: Meta
    usernames: tuple[str, ...]
    teams: tuple[str, ...] = ()
    keys: tuple[ReviewerKey, ...] = ()
    confirming_keys: tuple[ReviewerKey, ...] = ()
    """Keys with which this person confirms their own requests. They approve nobody else's."""
    is_unreadable: bool = False
    """Whether the object could not be parsed, so that its keys and teams are left out."""
    known_as: frozenset[str] = field(init=False, repr=False, compare=False)
    """The casefolded usernames (usernames.py), for checks that restrict this person."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "known_as", frozenset(map(casefold_username, self.usernames)))


@dataclass(frozen=True, slots=True)
class SelectorRequirement:
    """One matchExpressions entry of a LabelSelector: operator In, NotIn, Exists or DoesNotExist."""

    key: str
    operator: str
    values: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Selector:
    """A metav1.LabelSelector. Empty matches every namespace."""

    match_labels: Mapping[str, str] = field(default_factory=dict)
    match_expressions: tuple[SelectorRequirement, ...] = ()

    @property
    def is_empty(self) -> bool:
        return not self.match_labels and not self.match_expressions

    def matches(self, labels: Mapping[str, str]) -> bool:
        # A loop is faster than all(), which matters in a cluster with many environments and
        # namespaces.
        for key, value in self.match_labels.items():
            if labels.get(key) != value:
                return False
        return not self.match_expressions or all(
            _matches_requirement(requirement, labels) for requirement in self.match_expressions
        )


def _matches_requirement(requirement: SelectorRequirement, labels: Mapping[str, str]) -> bool:
    value = labels.get(requirement.key)
    match requirement.operator:
        case "In":
            return value is not None and value in requirement.values
        case "NotIn":
            return value is None or value not in requirement.values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case operator:
            raise ValueError(f"unknown selector operator {operator!r}")


@dataclass(frozen=True, slots=True)
class ApprovalRules:
    required: int = 1
    teams: tuple[str, ...] = ()
    hardware_keys_only: bool = False
    use_within: timedelta = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Lockdown:
    """The state after somebody tampered with an admission policy or the webhook configuration.

    It begins only if the Helm value `lockdownAfterTampering` is set. Agents are then denied every
    change that an environment in Enforce mode protects.
    """

    incident: str
    """The incident ID, which people must name to lift the lockdown."""
    since: datetime
    guard: str
    """The admission policy or webhook configuration that was tampered with."""
    what: str
    """A sentence that describes the tampering."""


@dataclass(frozen=True, slots=True)
class BreakGlass:
    """A person's announcement of break-glass access."""

    since: datetime
    by: str
    """The username of the person who announced it."""
    why: str


DEFAULT_KEEP_DELETED: Final = timedelta(days=7)


@dataclass(frozen=True, slots=True)
class ProtectedEnvironment:
    """A set of namespaces, and the kinds that are protected in them."""

    meta: Meta
    protect_from: ProtectFrom
    selector: Selector = Selector()
    exclude: tuple[str, ...] = ()
    """Namespaces that are left out, although the selector matches them."""
    exceptions: tuple[Subject, ...] = ()
    """The people and machines in `spec.except`, whom this environment exempts.

    A few changes to our custom resources need approval all the same (decision/config_changes.py).
    """
    own_work: timedelta | None = None
    """How long a requester may delete what they created without approval. None for never."""
    protect: Protect = Protect.EVERYTHING
    mode: Mode = Mode.ENFORCE
    approvals: ApprovalRules = ApprovalRules()
    registration: Registration | None = None
    resources: tuple[GroupResource, ...] = ()
    """Kinds that the environment protects in addition to the built-in ones."""
    lockdown_lifted: str = ""
    """The ID of the incident whose lockdown is lifted.

    Only the environment `default` has this field, `lockdown` and `glass`.
    """
    lockdown: Lockdown | None = None
    """From the status, which only the operator writes."""
    glass: BreakGlass | None = None
    keep_deleted: timedelta = DEFAULT_KEEP_DELETED
    """How long data can be restored after an approved deletion.

    If several environments apply, the longest time counts. If that is zero, nothing is retained.
    """
    people_confirm: bool = False
    """Whether people may confirm their own requests by touching a hardware key or passkey."""
    cloud_accounts: tuple[CloudAccount, ...] = ()
    retain_volumes: RetainVolumes = RetainVolumes.ON_APPROVAL
    excluded_storage_classes: tuple[str, ...] = ()
    """The StorageClasses whose volumes are not retained in advance."""
    record_deletions: RecordDeletions = RecordDeletions.ON_APPROVAL
    agent_writes: AgentWrites | None = None
    in_force: bool = field(default=False, compare=False)
    """Whether the operator has reported that the API server applies the current spec."""

    @property
    def retains_in_advance(self) -> bool:
        """Whether bound volumes are retained, whoever deletes them. The mode does not matter."""
        return self.retain_volumes is RetainVolumes.ALWAYS and bool(self.keep_deleted)

    @property
    def records_every_deletion(self) -> bool:
        """Whether the history also records deletions that need no approval, even in Audit mode."""
        return self.record_deletions is RecordDeletions.ALWAYS and bool(self.keep_deleted)

    @property
    def requires_write_access(self) -> bool:
        """Whether `agent_writes` has an effect."""
        return bool(self.agent_writes) and self.mode is Mode.ENFORCE and not self.selector.is_empty

    @property
    def protected_cloud_accounts(self) -> tuple[CloudAccount, ...]:
        """The cloud accounts whose use requires approval."""
        return tuple(each for each in self.cloud_accounts if not each.unsigned)

    def covers_namespace(self, namespace: str, labels: Mapping[str, str]) -> bool:
        return namespace not in self.exclude and self.selector.matches(labels)


@dataclass(frozen=True, slots=True)
class Cluster:
    name: str
    uid: str


@dataclass(frozen=True, slots=True)
class Target:
    group: str
    version: str
    resource: str
    name: str
    namespace: str = ""
    uid: str = ""

    @property
    def is_access(self) -> bool:
        """Whether it is the target of an `AccessRequest`, and not a stored object.

        Most are uses of a ServiceAccount, like `pods/exec`. Some are not, like `secrets/erase`.
        """
        return "/" in self.resource

    @property
    def is_write_access(self) -> bool:
        """Whether it stands for all writes in its namespace (decision/write_access.py)."""
        return self.resource == WRITE_ACCESS_RESOURCE

    @property
    def kind(self) -> GroupResource:
        return GroupResource(self.group, self.resource)


@dataclass(frozen=True, slots=True)
class Change:
    """The digests that bind an approval to what a change does, and the lines that describe that.

    This is `spec.change` of a ChangeRequest. The classes of decision/classify.py call it `digests`.
    """

    old: str = ""
    """A digest of what must be there before the change, `sha256:<hex>`. Empty for a CREATE."""
    new: str = ""
    """A digest of what is written, or of the access that is requested.

    A deletion has one only if a label or annotation causes it.
    """
    lines: tuple[str, ...] = ()
    """The human-readable description of the change."""
    replicas: int | None = None
    """For the deletion of a Deployment or StatefulSet: the replica count that `old` was made with.

    The signature does not cover it (decision/scale_to_zero.py).
    """


@dataclass(frozen=True, slots=True)
class OwnedWorkload:
    """A workload, route or owner of data that is deleted with its owner."""

    kind: GroupResource
    namespace: str
    name: str
    uid: str
    creator: str
    """Empty if unknown."""
    created: datetime | None
    is_nested: bool = False
    """Whether another protected object stands between it and the target."""


@dataclass(frozen=True, slots=True)
class Losses:
    """What a deletion destroys that cannot be rebuilt.

    The number of volumes is in one of three states:

    - Not counted yet. There is no `Losses` then, but None in its place. A verdict that allows is
      provisional, until the live read has counted.
    - A number.
    - Unknown: `volumes` is None. The target may hold data that is not in PVCs, as a CRD may. So it
      is protected like data.

    A change request stores only the two counts and `dependents`, so the other fields do not take
    part in `==`.
    """

    volumes: int | None = None
    load_balancers: int | None = None
    pvcs: tuple[str, ...] = field(default=(), compare=False)
    """The names of the PVCs that the target owns. NAMESPACE/NAME if it is cluster-scoped."""
    namespaces: tuple[str, ...] = field(default=(), compare=False)
    """The namespaces that the target may own, or in which it may own PVCs."""
    creators: frozenset[str] | None = field(default=None, compare=False)
    """The creators of the objects that would be lost, or None if they were not looked up.

    "" stands for an unknown creator.
    """
    data_creators: frozenset[str] | None = field(default=None, compare=False)
    """For a namespace: the creators of its objects whose kind owns data, such as Kafka topics."""
    is_confirmed_owner: bool = field(default=False, compare=False)
    """Whether the ownerReferences of at least one PVC or namespace lead to the target.

    `pvcs` also has PVCs that only a label links to the target, or whose owners could not be read.
    """
    examples: tuple[tuple[str, str], ...] = field(default=(), compare=False)
    """Each creator, with the name of one object that they created."""
    unlistable_kinds: tuple[str, ...] = field(default=(), compare=False)
    """The kinds that could not be listed, if that is why the creators are unknown."""
    workloads: tuple[OwnedWorkload, ...] = field(default=(), compare=False)
    """The `dependents` besides PVCs, with what decides whether they are own work."""
    dependents: Dependents | None = None
    """The protected objects that the target owns. None if they were not looked up.

    For a namespace, they are its PVCs except temporary ones. Its approval includes all the rest.
    """
    creator_sources: frozenset[Target] = field(default=frozenset(), compare=False)
    """The lost objects, and the owners and StatefulSets from which they have their `creators`."""
    is_uncertain: bool = field(default=False, compare=False)
    """Whether an owner could not be read, so that `volumes` may be too high."""

    def exceed(self, approved: Losses) -> bool:
        """Whether there is a new dependent, or a higher count. Unknown volumes count as zero."""
        # A change request without a list covers no dependent, since a webhook may have dropped it.
        if self.dependents and self.dependents.exceed(approved.dependents or Dependents()):
            return True
        if (self.volumes or 0) > (approved.volumes or 0):
            return True
        # Only namespaces and Services have this count. A Service's change request lacks
        # `spec.losses.loadBalancers` if it was opened before Services got the count.
        if approved.load_balancers is None:
            return False
        return (self.load_balancers or 0) > approved.load_balancers


UNCOUNTABLE_LOSSES: Final = Losses()
"""The losses of a deletion for which nothing can be counted, as for a CRD."""

NOT_A_DELETION: Final = Losses()
"""What the change request of any other change has in place of losses: no counts."""


@dataclass(frozen=True, slots=True)
class Requester:
    username: str
    key: str
    """Identifies the requester in the signed act (docs/reference/signature-format.md, The act)."""
    agents: tuple[str, ...] = ()
    """The sorted names of the matching AgentIdentities. Empty for people and machines."""
    sponsors: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ChangeRequest:
    meta: Meta
    cluster: Cluster
    operation: str
    target: Target
    change: Change
    losses: Losses
    requester: Requester
    environments: tuple[str, ...]
    required: int
    round: int
    """1 for an act's first change request. Asking again after it has ended opens the next round."""
    expires_at: datetime
    statement: str | None = ""
    """The stored statement. The cache sets it to None if the other fields give the same text."""
    approved: bool = False
    """Whether the status says `Approved`. That never allows a change."""
    executed: bool = False
    """Whether the status says `Executed`."""
    rejected: bool = False
    """Whether the status says `Rejected`."""
    undone: bool = False
    """Whether the status says that people have undone the change. That ends the round."""
    expiry_reason: str = ""
    """If the outcome is `Expired`: the reason that the status gives, since `expired_at`."""
    expired_at: datetime | None = None
    withdrawn_by: str = ""
    reason: str = ""
    """Why the requester says that it needs the change. The statement does not cover it."""
    uninstallation: Uninstallation | None = None
    """Set if an agent's `helm uninstall` needs this request. The statement does not cover it."""
    verified_rejection: str = ""
    """The digest of the rejection that the webhook has verified, if any."""
    sponsor_usernames: tuple[str, ...] = field(default=(), compare=False)
    """The sponsors' usernames, so that admission policies can let them withdraw the request.

    They are written to an annotation, but not parsed from it. So a parsed request has none.
    """

    @property
    def dependents(self) -> Dependents:
        return self.losses.dependents or Dependents()

    @property
    def reach(self) -> Reach:
        return find_reach(self.operation, self.target, self.dependents, self.uninstallation)

    @property
    def deletes_namespace(self) -> bool:
        return self.operation == "DELETE" and self.target.kind == GroupResource("", "namespaces")

    @property
    def is_scale_to_zero(self) -> bool:
        """Among the change requests for workloads, only a scale to zero is an UPDATE."""
        return self.operation == "UPDATE" and self.target.group == "apps"

    @property
    def is_triggered_deletion(self) -> bool:
        """Whether it asks for a label or annotation that makes another tool delete the target."""
        return self.operation == "DELETE" and bool(self.change.new)


@dataclass(frozen=True, slots=True)
class Approval:
    meta: Meta
    change_request: str
    reviewer: str
    verdict: ReviewerVerdict
    comment: str
    signature: str
    statements: tuple[str, ...] = ()
    """If one signature covers several change requests: the lines of the signed list."""
    counted: bool = False
    """Whether the status says that the operator has counted it. Only a rejection relies on that."""


@dataclass(frozen=True, slots=True)
class Namespace:
    """The parts of a Namespace that decisions need.

    The cache holds only a few of its labels and annotations (cache/store.py), since the others can
    add up to megabytes.
    """

    meta: Meta
    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    digest: str
    """The digest that an approval to delete this namespace covers (api/digests.py)."""
    owners: frozenset[str] = frozenset()
    """The UIDs in the namespace's ownerReferences."""
