"""Our five resources as types (docs/rules.md). `schema` parses JSON into them."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final

from countersign.api.cloud import CloudAccount
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.usernames import folded


@dataclass(frozen=True, slots=True)
class GroupResource:
    group: str
    resource: str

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
    """What an environment protects: all that it is made of, or only what holds data."""

    EVERYTHING = "Everything"
    DATA = "Data"


class Profile(StrEnum):
    """`HARDENED` refuses agents more than `STANDARD`. Teams choose it (docs/profiles.md)."""

    STANDARD = "standard"
    HARDENED = "hardened"


class Mode(StrEnum):
    AUDIT = "Audit"
    ENFORCE = "Enforce"


class Registration(StrEnum):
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
    """ServiceAccount: * is each in the namespace. User: a glob with * and ?. Group: exact."""
    namespace: str = ""
    groups: tuple[str, ...] = ()
    """The requester must have all of them."""
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For each key, one of these globs must match."""


@dataclass(frozen=True, slots=True)
class Suspension:
    """Somebody has stopped an agent (api/suspension.py)."""

    id: str
    by: str
    """A username."""
    since: datetime
    reason: str = ""


@dataclass(frozen=True, slots=True)
class AgentIdentity:
    meta: Meta
    subjects: tuple[Subject, ...]
    sponsors: tuple[str, ...] = ()
    sponsor_from_username: bool = False
    suspension: Suspension | None = None
    """Set while the agent is suspended."""
    ended_suspension: Suspension | None = None
    """Set after the agent was resumed, until the operator has removed it from the status."""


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
    """They let this person's own requests through, and sign for nobody else."""
    known_as: frozenset[str] = field(init=False, repr=False, compare=False)
    """The folded usernames (usernames.py). They decide whether this person may not sign."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "known_as", frozenset(map(folded, self.usernames)))


@dataclass(frozen=True, slots=True)
class Requirement:
    """One matchExpressions entry of a LabelSelector: operator In, NotIn, Exists or DoesNotExist."""

    key: str
    operator: str
    values: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Selector:
    """A metav1.LabelSelector. Empty matches every namespace."""

    match_labels: Mapping[str, str] = field(default_factory=dict)
    match_expressions: tuple[Requirement, ...] = ()

    @property
    def is_empty(self) -> bool:
        return not self.match_labels and not self.match_expressions

    def matches(self, labels: Mapping[str, str]) -> bool:
        # A loop is faster than all(), and each decision asks every environment.
        for key, value in self.match_labels.items():
            if labels.get(key) != value:
                return False
        return not self.match_expressions or all(
            _holds(requirement, labels) for requirement in self.match_expressions
        )


def _holds(requirement: Requirement, labels: Mapping[str, str]) -> bool:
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
    """Somebody tampered with a guard. All guarded changes by agents are refused."""

    incident: str
    """People lift the lockdown by this name."""
    since: datetime
    guard: str
    what: str
    """A sentence."""


@dataclass(frozen=True, slots=True)
class Glass:
    """A human announces that they will break the glass."""

    since: datetime
    by: str
    """A username."""
    why: str


KEEP_DELETED: Final = timedelta(days=7)


@dataclass(frozen=True, slots=True)
class ProtectedEnvironment:
    """A set of namespaces, and the guarded kinds in them."""

    meta: Meta
    protect_from: ProtectFrom
    selector: Selector = Selector()
    exclude: tuple[str, ...] = ()
    """Namespaces that are left out, although the selector matches them."""
    exceptions: tuple[Subject, ...] = ()
    own_work: timedelta | None = None
    protect: Protect = Protect.EVERYTHING
    mode: Mode = Mode.ENFORCE
    approvals: ApprovalRules = ApprovalRules()
    registration: Registration | None = None
    resources: tuple[GroupResource, ...] = ()
    """Kinds that it guards besides the built-in ones."""
    lockdown_lifted: str = ""
    """An incident. Only `default` has this field and the next two."""
    lockdown: Lockdown | None = None
    """From the status, which only the operator writes."""
    glass: Glass | None = None
    keep_deleted: timedelta = KEEP_DELETED
    """How long people can bring back what they signed away. Zero: not at all."""
    people_confirm: bool = False
    """Whether people may let their own requests through by a touch."""
    cloud_accounts: tuple[CloudAccount, ...] = ()

    @property
    def signed_accounts(self) -> tuple[CloudAccount, ...]:
        """The cloud accounts whose use needs signatures."""
        return tuple(each for each in self.cloud_accounts if not each.unsigned)

    def covers(self, namespace: str, labels: Mapping[str, str]) -> bool:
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
        """Whether it is the use of a ServiceAccount, such as `pods/exec`, and no stored object."""
        return "/" in self.resource

    @property
    def kind(self) -> GroupResource:
        return GroupResource(self.group, self.resource)


@dataclass(frozen=True, slots=True)
class Change:
    old: str = ""
    """A digest, `sha256:<hex>`, or empty. The same holds for `new`."""
    new: str = ""
    lines: tuple[str, ...] = ()
    """For people."""
    replicas: int | None = None
    """How many replicas `old` contains. This is not signed."""


@dataclass(frozen=True, slots=True)
class Losses:
    """What cannot be rebuilt. A number is None if nobody counts it for this kind of target."""

    volumes: int | None = None
    load_balancers: int | None = None
    claims: tuple[str, ...] = field(default=(), compare=False)
    """The names of the claims that would be deleted with their owner."""
    namespaces: tuple[str, ...] = field(default=(), compare=False)
    """The namespaces of these claims."""
    makers: frozenset[str] | None = field(default=None, compare=False)
    """Who created the lost objects; "" is an unknown person. None: nobody has looked."""
    data_makers: frozenset[str] | None = field(default=None, compare=False)
    """The makers of objects in a namespace that always own data, such as Kafka topics."""
    owns_surely: bool = field(default=False, compare=False)
    """Whether the target is known to own one of the claims.

    The others have owners that could not be read.
    """
    examples: tuple[tuple[str, str], ...] = field(default=(), compare=False)
    """Each maker, with the name of one object of theirs."""

    def exceed(self, signed: "Losses") -> bool:
        """Whether more would be lost than was signed for.

        Older requests for a Service did not count its load balancer.
        """
        balancers = (
            signed.load_balancers is not None and (self.load_balancers or 0) > signed.load_balancers
        )
        return (self.volumes or 0) > (signed.volumes or 0) or balancers


@dataclass(frozen=True, slots=True)
class Requester:
    username: str
    key: str
    """Names the requester in the act (docs/signed-text.md, The act)."""
    agents: tuple[str, ...] = ()
    """Sorted, like `sponsors`."""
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
    expires_at: datetime
    statement: str | None = ""
    """None saves memory: the statement follows from the other fields (signatures/statement.py)."""
    executed: bool = False
    """Whether the status says `Executed`. This can only end a round, and never allows a request."""
    undone: bool = False
    """Whether the status says that people have undone the change. That ends the round."""
    expired_as: str = ""
    """The reason in the status, if that says `Expired`; and since when."""
    expired_at: datetime | None = None
    withdrawn_by: str = ""
    sponsor_logins: tuple[str, ...] = field(default=(), compare=False)
    """The usernames of the sponsors, who may withdraw it. Only policies read them."""

    @property
    def is_stop(self) -> bool:
        return self.operation == "UPDATE" and self.target.group == "apps"


@dataclass(frozen=True, slots=True)
class Approval:
    meta: Meta
    change_request: str
    reviewer: str
    verdict: ReviewerVerdict
    comment: str
    signature: str
    statements: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Namespace:
    """A namespace, as decisions need it.

    Our view has only the labels that environments select by, and our own annotations. People may
    write megabytes of others.
    """

    meta: Meta
    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    digest: str
    """What a deletion of it binds (docs/signed-text.md, Digests)."""
    owners: frozenset[str] = frozenset()
    """UIDs."""
