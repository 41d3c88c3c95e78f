"""ProtectedEnvironment: what is protected, from whom, and how many approvals a change needs."""

from datetime import timedelta
from typing import Annotated, Final, Literal

from pydantic import Field, StrictBool, StrictInt, ValidationError

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.api.types import (
    DEFAULT_KEEP_DELETED,
    AgentWrites,
    ApprovalRules,
    BreakGlass,
    GroupResource,
    Lockdown,
    Mode,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    RecordDeletions,
    Registration,
    RetainVolumes,
    Selector,
    SelectorRequirement,
)
from countersign.api.v1alpha1.agent_identity import SubjectItem
from countersign.api.v1alpha1.base import (
    AGE,
    API_GROUP,
    ATOMIC,
    DNS_LABEL,
    DNS_SUBDOMAIN,
    LABEL_KEY,
    LABEL_VALUE,
    PLURAL,
    SET,
    Closed,
    Duration,
    DurationOrZero,
    Kind,
    NamespaceName,
    PrinterColumn,
    Status,
    Team,
    Time,
    Username,
    build_validation_rule,
    choose_remedy,
    declare_list_type_map,
    is_in_force,
    parse_meta_and_spec,
)
from countersign.api.v1alpha1.cloud import CloudAccountModel
from countersign.kube.document import JsonObject, get_mapping
from countersign.kube.durations import render_duration
from countersign.kube.errors import MalformedObjectError

_DEFAULT_USE_WITHIN: Final = timedelta(hours=1)
_LabelValue = Annotated[str, Field(max_length=63, pattern=LABEL_VALUE)]
_StorageClassName = Annotated[str, Field(min_length=1, max_length=253, pattern=DNS_SUBDOMAIN)]
_LabelKey = Annotated[str, Field(min_length=1, max_length=317, pattern=LABEL_KEY)]


class RequirementModel(Closed):
    """One condition on a label."""

    key: _LabelKey
    """The label."""
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"]
    """How its value is compared."""
    values: Annotated[tuple[_LabelValue, ...], Field(max_length=64, json_schema_extra=ATOMIC)] = ()
    """For In and NotIn: the values."""


_REQUIREMENT_RULES = {
    "x-kubernetes-validations": [
        build_validation_rule(
            "(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)",
            "In and NotIn need values; Exists and DoesNotExist have none",
        )
    ]
}


class SelectorModel(Closed):
    """A label selector; empty selects every namespace."""

    match_labels: Annotated[dict[str, _LabelValue], Field(default_factory=dict, max_length=32)]
    """Labels that a namespace must have, with these values."""
    match_expressions: Annotated[
        tuple[Annotated[RequirementModel, Field(json_schema_extra=_REQUIREMENT_RULES)], ...],
        Field(max_length=32, json_schema_extra=ATOMIC),
    ] = ()
    """Further conditions on labels; all must hold."""

    def to_selector(self) -> Selector:
        expressions = tuple(
            SelectorRequirement(each.key, each.operator, each.values)
            for each in self.match_expressions
        )
        return Selector(self.match_labels, expressions)


class NamespacesModel(Closed):
    """The namespaces of the environment."""

    selector: Annotated[
        SelectorModel, Field(json_schema_extra={"x-kubernetes-map-type": "atomic"})
    ] = SelectorModel()
    """Selects namespaces by label. Default: all namespaces."""
    exclude: Annotated[tuple[NamespaceName, ...], Field(max_length=256, json_schema_extra=SET)] = ()
    """Names of excluded namespaces."""


class ApprovalRulesModel(Closed):
    """Who must approve, and for how long an approval is valid."""

    required: Annotated[StrictInt, Field(ge=1, le=20)] = 1
    """How many reviewers must approve."""
    teams: Annotated[tuple[Team, ...], Field(max_length=64, json_schema_extra=SET)] = ()
    """Only members of these teams may approve. Default: all Reviewers."""
    hardware_keys_only: StrictBool = False
    """Only accept signatures by hardware keys (sk-) that somebody touched."""
    use_within: Annotated[
        Duration, Field(json_schema_extra={"default": render_duration(_DEFAULT_USE_WITHIN)})
    ] = _DEFAULT_USE_WITHIN
    """How long an approved change can be made, counted from the last required approval."""

    def to_approval_rules(self) -> ApprovalRules:
        return ApprovalRules(self.required, self.teams, self.hardware_keys_only, self.use_within)


class ResourceModel(Closed):
    """A kind of resource, by API group and plural name."""

    group: Annotated[str, Field(max_length=253, pattern=API_GROUP)]
    """The API group; "" is the core group."""
    resource: Annotated[str, Field(min_length=1, max_length=63, pattern=PLURAL)]
    """Plural name; no subresource."""


Incident = Annotated[str, Field(min_length=1, max_length=32, pattern=DNS_LABEL)]


class GlassModel(Closed):
    """Break-glass: an announcement that people need no approval for one hour."""

    since: Annotated[Time, Field(alias="from")]
    """When break-glass begins. It ends after one hour."""
    by: Username
    """Your own username."""
    why: Annotated[str, Field(min_length=10, max_length=500)]
    """Why you need break-glass. Everybody can read this."""

    def to_break_glass(self) -> BreakGlass:
        return BreakGlass(self.since, self.by, self.why)


class LockdownModel(Closed):
    """Somebody tampered with Countersign's admission policies or webhook configuration.

    All protected changes by agents are denied until spec.lockdownLifted names the incident.
    """

    incident: Incident
    """The incident's ID. To end the lockdown after you have investigated, copy it into
    spec.lockdownLifted."""
    since: Time
    """When the tampering was noticed."""
    guard: Annotated[str, Field(max_length=300)]
    """The admission policy or webhook configuration that was tampered with."""
    what: Annotated[str, Field(max_length=1000)]
    """What was done to it."""

    def to_lockdown(self) -> Lockdown:
        return Lockdown(self.incident, self.since, self.guard, self.what)


class ProtectedEnvironmentSpec(Closed):
    """What is protected, from whom, and how many approvals a change needs."""

    namespaces: NamespacesModel = NamespacesModel()
    """The namespaces of the environment. Default: all namespaces."""
    protect_from: ProtectFrom
    """Whose changes require approval. Agents: only registered agents. People: also humans.
    Everyone: also ServiceAccounts, but never the cluster's own controllers."""
    exceptions: Annotated[
        tuple[SubjectItem, ...], Field(alias="except", max_length=64, json_schema_extra=ATOMIC)
    ] = ()
    """Identities that need no approval. Agents cannot be exempted."""
    own_work: Duration | None = None
    """For how long people and agents may delete what they created without approval, unless that
    also deletes somebody else's objects. Default: never."""
    # No CRD default: it would alter stored ProtectedEnvironments, and so invalidate approvals of
    # changes to them.
    protect: Protect | None = None
    """Which deletions require approval. Data: namespaces, and objects that hold or own data.
    Everything (the default): also Deployments, StatefulSets, DaemonSets, CronJobs, Services,
    Ingresses, Gateways and their routes."""
    mode: Mode = Mode.ENFORCE
    """Enforce denies protected changes until they are approved. Audit allows and records them. The
    agent rules that protect data and Countersign itself deny in both modes. Only those whom
    protectFrom covers need approval to change Enforce to Audit: by default, people need none."""
    approvals: ApprovalRulesModel = ApprovalRulesModel()
    """Who must approve, and for how long an approval is valid."""
    # No CRD default: it would alter stored ProtectedEnvironments, and so invalidate approvals of
    # changes to them.
    people_confirm: StrictBool | None = None
    """Whether people may confirm their own changes by touching a confirming key, instead of asking
    a reviewer. Agents still need approval."""
    registration: Annotated[
        Registration | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}. Open (the default): Reviewers can be registered without approval. "
            "Closed: that requires approval. The operator closes registration, and it cannot be reopened."
        ),
    ] = None
    lockdown_lifted: Annotated[
        Incident | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}. Set it to status.lockdown.incident to end that lockdown. "
            "This always requires approval."
        ),
    ] = None
    glass: Annotated[
        GlassModel | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}, set by a human. "
            "Break-glass: for one hour, people (never agents) need no approval. It must be announced ahead, and Countersign reports it. "
            "To end it, remove this field."
        ),
    ] = None
    keep_deleted: Annotated[
        DurationOrZero | None,
        Field(
            description="For how long `kubectl countersign undo` can restore retained volumes and recorded objects, whoever deleted or changed them. Default: "
            f"{render_duration(DEFAULT_KEEP_DELETED)}. With 0s, no volumes are retained, but the objects of an approved deletion can still be copied for a day."
        ),
    ] = None  # no CRD default: it would alter stored ProtectedEnvironments, and so invalidate approvals of changes to them
    # The next four fields have no CRD default either.
    agent_writes: AgentWrites | None = None
    """OnApproval: an agent can write or exec in one of these namespaces only after reviewers have
    approved its access, which lasts for approvals.useWithin, at most an hour. Protected deletions
    require only their own approval. This needs a selector, and has no effect in Audit mode.
    Default: agents' ordinary writes need no approval."""
    retain_volumes: RetainVolumes | None = None
    """OnApproval (the default): the volumes of approved deletions and of own work are retained.
    Always: the disk of every bound volume stays for keepDeleted, whoever deletes its PVC. This also
    applies in Audit mode. A disk that its creator deletes as own work goes at most twice ownWork
    after its creation."""
    excluded_storage_classes: Annotated[
        tuple[_StorageClassName, ...] | None, Field(max_length=64, json_schema_extra=SET)
    ] = None
    """StorageClasses whose volumes `retainVolumes: Always` leaves out. Approved deletions and own
    work still retain them."""
    record_deletions: RecordDeletions | None = None
    """OnApproval (the default): the history records approved deletions, and those of requesters who
    need approval. Always: it copies every deleted object, including Secrets, so that it can be
    restored for keepDeleted whoever deletes it. This also applies in Audit mode. In the environment
    default, it also covers most cluster-scoped kinds, and the objects of a deleted CRD that
    Countersign may read."""
    resources: Annotated[
        tuple[ResourceModel, ...],
        Field(max_length=64, json_schema_extra=declare_list_type_map("group", "resource")),
    ] = ()
    """Additional kinds whose deletion requires approval: in the environment's namespaces, or
    everywhere when cluster-scoped."""
    cloud_accounts: Annotated[
        tuple[CloudAccountModel, ...],
        Field(max_length=256, json_schema_extra=declare_list_type_map("namespace", "name")),
    ] = ()
    """ServiceAccounts with access to a cloud account. Getting their tokens, running or entering
    their pods, and changing their annotations require approval, for agents and for the people that
    protectFrom covers."""
    when_agents_can_impersonate: Literal["Report", "Widen"] | None = None
    """Has no effect. Set protectFrom to also require approval from the people and ServiceAccounts
    that an agent could impersonate."""


class ProtectedEnvironmentStatus(Status):
    """The observed state of this environment.

    Decisions read only `lockdown`, which can deny requests but never allow one.
    """

    lockdown: Annotated[
        LockdownModel | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}. The most recent lockdown, even if it has ended."
        ),
    ] = None
    stronger_accounts: Annotated[
        tuple[Annotated[str, Field(max_length=1000)], ...],
        Field(
            max_length=21,
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}. Privileged ServiceAccounts, which have permissions that agents may not have, the most privileged first. "
            "Agents may not use them without approval.",
            json_schema_extra=ATOMIC,
        ),
    ] = ()


PROTECTED_ENVIRONMENT = Kind(
    kind="ProtectedEnvironment",
    plural="protectedenvironments",
    short="penv",
    description="A set of namespaces in which destructive changes require approval. "
    "By default this applies only to registered agents, and people delete freely; see spec.protectFrom. "
    "If several environments cover a namespace, the requirements of all apply.",
    spec=ProtectedEnvironmentSpec,
    status=ProtectedEnvironmentStatus,
    rules=(
        build_validation_rule(
            f"!has(self.spec.registration) || self.metadata.name == '{DEFAULT_ENVIRONMENT}'",
            f"only the environment '{DEFAULT_ENVIRONMENT}' may set registration; remove the field",
            ".spec.registration",
        ),
        build_validation_rule(
            f"self.metadata.name == '{DEFAULT_ENVIRONMENT}' || !(has(self.spec.lockdownLifted) || has(self.spec.glass))",
            f"only the environment '{DEFAULT_ENVIRONMENT}' may set lockdownLifted and glass; remove these fields",
            ".spec",
        ),
        build_validation_rule(
            "!has(oldSelf.spec.registration) || oldSelf.spec.registration != 'Closed' || "
            "(has(self.spec.registration) && self.spec.registration == 'Closed')",
            "registration cannot be reopened; keep registration: Closed (chart value default.registration=Closed)",
            ".spec.registration",
        ),
    ),
    columns=(
        PrinterColumn("Protect-From", ".spec.protectFrom", "Whose changes require approval."),
        PrinterColumn(
            "Mode", ".spec.mode", "Whether protected changes are denied, or only recorded."
        ),
        PrinterColumn(
            "Required",
            ".spec.approvals.required",
            "How many reviewers must approve.",
            type="integer",
        ),
        PrinterColumn("Teams", ".spec.approvals.teams", "The teams that may approve."),
        PrinterColumn(
            "In-Force",
            '.status.conditions[?(@.type=="InForce")].status',
            "Whether the API server calls the webhook, and gets answers.",
        ),
        PrinterColumn(
            "Use-Within",
            ".spec.approvals.useWithin",
            "For how long an approval is valid.",
            wide=True,
        ),
        PrinterColumn(
            "Own-Work",
            ".spec.ownWork",
            "How long people and agents may delete what they created themselves.",
            wide=True,
        ),
        PrinterColumn(
            "Registration",
            ".spec.registration",
            "Whether Reviewers can still be registered without approval.",
            wide=True,
        ),
        PrinterColumn(
            "Satisfiable",
            '.status.conditions[?(@.type=="Satisfiable")].status',
            "Whether enough eligible reviewers are registered.",
        ),
        AGE,
    ),
)


def parse_environment(obj: JsonObject) -> ProtectedEnvironment:
    """Parses a stored ProtectedEnvironment.

    Raises MalformedObjectError if the object is invalid.
    """
    meta, spec = parse_meta_and_spec(PROTECTED_ENVIRONMENT, ProtectedEnvironmentSpec, obj)
    return ProtectedEnvironment(
        meta=meta,
        protect_from=spec.protect_from,
        selector=spec.namespaces.selector.to_selector(),
        exclude=spec.namespaces.exclude,
        exceptions=tuple(subject.to_subject() for subject in spec.exceptions),
        own_work=spec.own_work,
        protect=spec.protect or Protect.EVERYTHING,
        mode=spec.mode,
        approvals=spec.approvals.to_approval_rules(),
        registration=spec.registration,
        resources=tuple(GroupResource(each.group, each.resource) for each in spec.resources),
        cloud_accounts=tuple(each.to_cloud_account() for each in spec.cloud_accounts),
        lockdown_lifted=spec.lockdown_lifted or "",
        lockdown=_parse_lockdown(obj),
        glass=spec.glass.to_break_glass() if spec.glass else None,
        keep_deleted=DEFAULT_KEEP_DELETED if spec.keep_deleted is None else spec.keep_deleted,
        people_confirm=bool(spec.people_confirm),
        retain_volumes=spec.retain_volumes or RetainVolumes.ON_APPROVAL,
        excluded_storage_classes=spec.excluded_storage_classes or (),
        record_deletions=spec.record_deletions or RecordDeletions.ON_APPROVAL,
        agent_writes=spec.agent_writes,
        in_force=is_in_force(obj),
    )


def _parse_lockdown(obj: JsonObject) -> Lockdown | None:
    """Parse `status.lockdown`. Raises MalformedObjectError.

    Decisions can rely on it, since only the operator may write the status (policy
    `countersign-records`).
    """
    written = get_mapping(obj, "status").get("lockdown")
    if written is None:
        return None
    try:
        return LockdownModel.model_validate(written).to_lockdown()
    except ValidationError as error:
        remedy = choose_remedy(obj, error, "remove it, and the operator writes it again")
        raise MalformedObjectError(
            f"{PROTECTED_ENVIRONMENT.crd_name}: status.lockdown cannot be read; {remedy}"
        ) from error
