"""The AgentIdentity schema: which requesters are an agent, and who sponsors it.

Also defines the subjects, which an environment's `except` list uses too.
"""

from typing import Annotated, Literal

from pydantic import Field, StrictBool, ValidationError

from countersign.api.suspension import ANNOTATION_RESUMED, MAX_REASON, is_suspended
from countersign.api.types import AgentIdentity, Subject, SubjectKind, Suspension
from countersign.api.v1alpha1.base import (
    AGE,
    ATOMIC,
    SET,
    WORD,
    Closed,
    Kind,
    NamespaceName,
    PrinterColumn,
    Status,
    Time,
    Username,
    build_validation_rule,
    choose_remedy,
    is_in_force,
    parse_meta_and_spec,
)
from countersign.kube.document import JsonObject, get_mapping
from countersign.kube.errors import MalformedObjectError

_Glob = Annotated[str, Field(min_length=1, max_length=1024)]


class SubjectModel(Closed):
    """One way to recognise a requester, in the shape of RBAC subjects.

    All of its fields must match.
    """

    kind: SubjectKind
    """The kind of subject, as in a RoleBinding."""
    name: _Glob
    """ServiceAccount: its name, or * for all ServiceAccounts of the namespace. User: the username,
    in which * and ? are wildcards; for an agent, case is ignored. Group: its exact name."""
    namespace: NamespaceName | None = None
    """The ServiceAccount's namespace; only for ServiceAccounts."""
    groups: Annotated[
        tuple[Annotated[str, Field(min_length=1, max_length=256)], ...],
        Field(max_length=16, json_schema_extra=SET),
    ] = ()
    """The subject matches only a requester who is also in all of these groups."""
    extra: Annotated[
        dict[
            str,
            Annotated[
                tuple[_Glob, ...], Field(min_length=1, max_length=16, json_schema_extra=ATOMIC)
            ],
        ],
        Field(default_factory=dict, max_length=16),
    ]
    """The subject matches only if, for each key, a value in the requester's userInfo.extra matches
    one of these globs."""

    def to_subject(self) -> Subject:
        return Subject(self.kind, self.name, self.namespace or "", self.groups, self.extra)


# These CEL validation rules are on the list items and not on the subject model, so that the fields
# `subjects` and `except` share one error message.
SUBJECT_RULES = {
    "x-kubernetes-validations": [
        build_validation_rule(
            "(self.kind == 'ServiceAccount') == has(self.__namespace__)",
            "set namespace for a ServiceAccount, and omit it for a User or Group",
        ),
        build_validation_rule(
            "self.kind != 'ServiceAccount' || self.name == '*' || "
            "(size(self.name) <= 253 && self.name.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'))",
            "write the ServiceAccount's exact name, or * alone for all ServiceAccounts of its namespace",
        ),
    ]
}
SubjectItem = Annotated[SubjectModel, Field(json_schema_extra=SUBJECT_RULES)]


class AgentIdentitySpec(Closed):
    """Which requesters are this agent, and which people run it."""

    sponsors: Annotated[tuple[Username, ...], Field(max_length=64, json_schema_extra=SET)] = ()
    """The people who run the agent: names of Reviewers, or usernames. They cannot approve its
    change requests."""
    sponsor_from: Literal["Username"] | None = None
    """Set to Username if the agent authenticates with the username of the person who runs it. That
    person is then its sponsor."""
    # No CRD default: it would alter stored AgentIdentities, and so invalidate approvals of changes
    # to them.
    shared: StrictBool | None = None
    """Set to true if people other than its sponsors can prompt the agent. Its requests then need
    one extra approval, and it needs approval even to delete a workload or PVC that it created."""
    subjects: Annotated[
        tuple[SubjectItem, ...], Field(min_length=1, max_length=256, json_schema_extra=ATOMIC)
    ]
    """The agent's identities. A request that matches any of them comes from this agent."""


class SuspensionModel(Closed):
    """Who has suspended the agent, and why. `kubectl countersign suspend` writes it."""

    id: Annotated[
        str,
        Field(
            min_length=1,
            max_length=32,
            pattern=WORD,
            description=f"A random ID. The agent is resumed once the annotation {ANNOTATION_RESUMED} has this value.",
        ),
    ]
    by: Username
    """Who suspended the agent. The API server checks the name."""
    since: Time
    """When the agent was suspended, by the clock of the person who did it."""
    reason: Annotated[str, Field(max_length=MAX_REASON)] = ""
    """Why the agent was suspended. The agent sees this in each denial."""


class BypassModel(Closed):
    """One way in which the agent's permissions bypass Countersign."""

    name: Annotated[str, Field(max_length=63)]
    """The kind of bypass, such as CanImpersonate."""
    description: Annotated[str, Field(max_length=1024)] = ""
    """What the agent may do, and which bindings grant it."""
    remedy: Annotated[str, Field(max_length=1024)] = ""
    """How to close the bypass."""
    cluster_wide: bool = False
    """Whether the agent has the permissions in the whole cluster."""
    namespaces: Annotated[
        tuple[Annotated[str, Field(max_length=63)], ...],
        Field(max_length=32, json_schema_extra=ATOMIC),
    ] = ()
    """The namespaces in which RoleBindings grant the permissions."""
    granted_by_rbac: bool | None = None
    """False if another authorizer, such as a cloud's own, grants them."""


class AgentIdentityStatus(Status):
    """The observed state of this agent. `kubectl countersign doctor` explains it."""

    bypasses: Annotated[
        tuple[Annotated[str, Field(min_length=1, max_length=1024)], ...],
        Field(max_length=16, json_schema_extra=ATOMIC),
    ] = ()
    """One sentence for each way in which the agent's permissions bypass Countersign, the most
    severe first. Programs should read bypassDetails."""
    bypass_details: Annotated[
        tuple[BypassModel, ...], Field(max_length=16, json_schema_extra=ATOMIC)
    ] = ()
    """The ways in which the agent's permissions bypass Countersign, the most severe first."""
    enforced_suspension: Annotated[str, Field(max_length=32)] = ""
    """The ID of the suspension, once the operator has verified that the API server enforces it."""
    suspension: SuspensionModel | None = None
    """Set while the agent is suspended: the API server denies its writes."""


AGENT_IDENTITY = Kind(
    kind="AgentIdentity",
    plural="agentidentities",
    short="agid",
    description="Registers identities as an AI agent, and names the people who run it. The agent's destructive changes in a ProtectedEnvironment then require a reviewer's approval.",
    spec=AgentIdentitySpec,
    status=AgentIdentityStatus,
    spec_extra={
        "x-kubernetes-validations": [
            build_validation_rule(
                "(has(self.sponsors) && size(self.sponsors) > 0) || has(self.sponsorFrom)",
                "an agent needs a sponsor, the person who runs it: name one in sponsors, or set sponsorFrom: Username",
            )
        ]
    },
    columns=(
        PrinterColumn("Sponsors", ".spec.sponsors", "The people who run the agent."),
        PrinterColumn(
            "Sponsor-From",
            ".spec.sponsorFrom",
            "Where the sponsor comes from, if not from the list.",
            wide=True,
        ),
        PrinterColumn("Kind", ".spec.subjects[0].kind", "Kind of the first subject."),
        PrinterColumn(
            "Namespace", ".spec.subjects[0].namespace", "Namespace of the first subject."
        ),
        PrinterColumn("Subject", ".spec.subjects[0].name", "Name of the first subject."),
        PrinterColumn(
            "Held",
            '.status.conditions[?(@.type=="Held")].status',
            "Whether this agent has no direct bypass of Countersign.",
        ),
        PrinterColumn(
            "Why",
            '.status.conditions[?(@.type=="Held")].reason',
            "The most severe bypass that the agent's permissions allow.",
        ),
        PrinterColumn(
            "Suspended",
            '.status.conditions[?(@.type=="Suspended")].status',
            "True once the API server denies all writes of this agent.",
        ),
        PrinterColumn(
            "Suspended-By", ".status.suspension.by", "Who suspended the agent.", wide=True
        ),
        AGE,
    ),
)


def parse_agent_identity(obj: JsonObject) -> AgentIdentity:
    """Parses a stored AgentIdentity. Raises MalformedObjectError if the object is invalid."""
    meta, spec = parse_meta_and_spec(AGENT_IDENTITY, AgentIdentitySpec, obj)
    suspension, is_active = _parse_suspension(obj, meta.name), is_suspended(obj)
    return AgentIdentity(
        meta=meta,
        subjects=tuple(subject.to_subject() for subject in spec.subjects),
        sponsors=spec.sponsors,
        sponsor_from_username=spec.sponsor_from == "Username",
        shared=bool(spec.shared),
        suspension=suspension if is_active else None,
        ended_suspension=None if is_active else suspension,
        in_force=is_in_force(obj),
    )


def _parse_suspension(obj: JsonObject, name: str) -> Suspension | None:
    """Raises MalformedObjectError if `status.suspension` is invalid."""
    written = get_mapping(obj, "status", "suspension")
    if not written:
        return None
    try:
        model = SuspensionModel.model_validate(written)
    except ValidationError as error:
        remedy = choose_remedy(obj, error, "write it with `kubectl countersign suspend`")
        raise MalformedObjectError(
            f"{AGENT_IDENTITY.crd_name}/{name}: status.suspension is not valid; {remedy}"
        ) from error
    return Suspension(model.id, model.by, model.since, model.reason)
