"""ProtectedEnvironment: what is protected, from whom, by how many signatures."""

from datetime import timedelta
from typing import Annotated, Final, Literal

from pydantic import Field, StrictBool, StrictInt, ValidationError

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.api.types import (
    KEEP_DELETED,
    ApprovalRules,
    Glass,
    GroupResource,
    Lockdown,
    Mode,
    Protect,
    ProtectedEnvironment,
    ProtectFrom,
    Registration,
    Requirement,
    Selector,
)
from countersign.api.v1alpha1.agent_identity import SubjectItem
from countersign.api.v1alpha1.base import (
    AGE,
    API_GROUP,
    ATOMIC,
    DNS_LABEL,
    LABEL_KEY,
    LABEL_VALUE,
    PLURAL,
    SET,
    Closed,
    Column,
    Duration,
    DurationOrNone,
    Kind,
    NamespaceName,
    Status,
    Team,
    Time,
    Username,
    list_map,
    read,
    rule,
)
from countersign.api.v1alpha1.cloud import CloudAccountModel
from countersign.kube.document import JsonObject, mapping
from countersign.kube.durations import render_duration
from countersign.kube.errors import WireError

_USE_WITHIN: Final = timedelta(hours=1)
_LabelValue = Annotated[str, Field(max_length=63, pattern=LABEL_VALUE)]
_LabelKey = Annotated[str, Field(min_length=1, max_length=317, pattern=LABEL_KEY)]


class RequirementModel(Closed):
    """One condition on a label."""

    key: Annotated[_LabelKey, Field(description="The label.")]
    operator: Annotated[
        Literal["In", "NotIn", "Exists", "DoesNotExist"],
        Field(description="How its value is compared."),
    ]
    values: Annotated[
        tuple[_LabelValue, ...],
        Field(max_length=64, description="For In and NotIn: the values.", json_schema_extra=ATOMIC),
    ] = ()


_REQUIREMENT_RULES = {
    "x-kubernetes-validations": [
        rule(
            "(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)",
            "In and NotIn need values; Exists and DoesNotExist have none",
        )
    ]
}


class SelectorModel(Closed):
    """A label selector; empty selects every namespace."""

    match_labels: Annotated[
        dict[str, _LabelValue],
        Field(
            default_factory=dict,
            max_length=32,
            description="Labels that a namespace must have, with these values.",
        ),
    ]
    match_expressions: Annotated[
        tuple[Annotated[RequirementModel, Field(json_schema_extra=_REQUIREMENT_RULES)], ...],
        Field(
            max_length=32,
            description="Further conditions on labels; all must hold.",
            json_schema_extra=ATOMIC,
        ),
    ] = ()

    def selector(self) -> Selector:
        expressions = tuple(
            Requirement(each.key, each.operator, each.values) for each in self.match_expressions
        )
        return Selector(self.match_labels, expressions)


class NamespacesModel(Closed):
    """The namespaces of the environment."""

    selector: Annotated[
        SelectorModel,
        Field(
            description="By their labels; left out: every namespace.",
            json_schema_extra={"x-kubernetes-map-type": "atomic"},
        ),
    ] = SelectorModel()
    exclude: Annotated[
        tuple[NamespaceName, ...],
        Field(max_length=256, description="Names of excluded namespaces.", json_schema_extra=SET),
    ] = ()


class ApprovalRulesModel(Closed):
    """Who must sign, and how long that holds."""

    required: Annotated[StrictInt, Field(ge=1, le=20, description="How many people must sign.")] = 1
    teams: Annotated[
        tuple[Team, ...],
        Field(
            max_length=64,
            description="Only members of one of these teams count; left out: every Reviewer.",
            json_schema_extra=SET,
        ),
    ] = ()
    hardware_keys_only: Annotated[
        StrictBool,
        Field(description="Only accept signatures by hardware keys (sk-) that somebody touched."),
    ] = False
    use_within: Annotated[
        Duration,
        Field(
            description="How long an approved change can be made, counted from the last required signature.",
            json_schema_extra={"default": render_duration(_USE_WITHIN)},
        ),
    ] = _USE_WITHIN

    def rules(self) -> ApprovalRules:
        return ApprovalRules(self.required, self.teams, self.hardware_keys_only, self.use_within)


class ResourceModel(Closed):
    """A kind of resource, by API group and plural name."""

    group: Annotated[
        str,
        Field(
            max_length=253, pattern=API_GROUP, description='The API group; "" is the core group.'
        ),
    ]
    resource: Annotated[
        str,
        Field(
            min_length=1, max_length=63, pattern=PLURAL, description="Plural name; no subresource."
        ),
    ]


Incident = Annotated[str, Field(min_length=1, max_length=32, pattern=DNS_LABEL)]


class GlassModel(Closed):
    """An announcement that people need no signatures for an hour."""

    since: Annotated[
        Time, Field(alias="from", description="When it begins. It ends after one hour.")
    ]
    by: Annotated[Username, Field(description="Your own username.")]
    why: Annotated[
        str, Field(min_length=10, max_length=500, description="Why, for everybody to read.")
    ]

    def glass(self) -> Glass:
        return Glass(self.since, self.by, self.why)


class LockdownModel(Closed):
    """Somebody tampered with a guard.

    Agents are refused every guarded change until spec.lockdownLifted names the incident.
    """

    incident: Annotated[
        Incident,
        Field(
            description="To end the lockdown, people write this into spec.lockdownLifted after they have investigated."
        ),
    ]
    since: Annotated[Time, Field(description="When the tampering was noticed.")]
    guard: Annotated[str, Field(max_length=300, description="Which guard.")]
    what: Annotated[str, Field(max_length=1000, description="What happened to the guard.")]

    def lockdown(self) -> Lockdown:
        return Lockdown(self.incident, self.since, self.guard, self.what)


class ProtectedEnvironmentSpec(Closed):
    """What is protected, from whom, by how many signatures."""

    namespaces: Annotated[
        NamespacesModel,
        Field(description="The namespaces of the environment; left out: every namespace."),
    ] = NamespacesModel()
    protect_from: Annotated[
        ProtectFrom,
        Field(
            description="Agents: only agents are held back. People: humans too. "
            "Everyone: ServiceAccounts too, but never the cluster's own controllers."
        ),
    ]
    exceptions: Annotated[
        tuple[SubjectItem, ...],
        Field(
            alias="except",
            max_length=64,
            description="Requesters that are let through; never agents.",
            json_schema_extra=ATOMIC,
        ),
    ] = ()
    own_work: Annotated[
        Duration | None,
        Field(
            description="How long people and agents may delete what they created themselves, if nobody else's work goes with it; omitted: never."
        ),
    ] = None
    protect: Annotated[
        Protect | None,
        Field(
            description="Everything (or left out): also what runs in the namespaces (Deployments, StatefulSets, DaemonSets, CronJobs) and what makes it reachable "
            "(Services, Ingresses, Gateways and their routes). Data: only namespaces, and what holds or owns data."
        ),
    ] = None  # no default: it would change stored environments, and so the acts that people have signed for
    mode: Annotated[
        Mode,
        Field(
            description="Audit allows everything and records what it would refuse. Going back from Enforce is a guarded change."
        ),
    ] = Mode.ENFORCE
    approvals: Annotated[
        ApprovalRulesModel, Field(description="Who must sign, and how long that holds.")
    ] = ApprovalRulesModel()
    people_confirm: Annotated[
        StrictBool | None,
        Field(
            description="Whether people let their own changes through by touching a key, in place of other people's signatures. "
            "Agents need signatures as before."
        ),
    ] = None  # no default, as above
    registration: Annotated[
        Registration | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}. Open (or left out): Reviewers may be registered freely. "
            "Closed, for good: registering one is a guarded change. The operator closes it."
        ),
    ] = None
    lockdown_lifted: Annotated[
        Incident | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}. The incident (status.lockdown.incident) that people have looked into: "
            "its lockdown ends. A guarded change for everybody: a second human signs for it."
        ),
    ] = None
    glass: Annotated[
        GlassModel | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}, set by a human: for one hour people (never agents) need no "
            "signatures. It has to be announced ahead, and everybody is told. To end it, remove this field."
        ),
    ] = None
    keep_deleted: Annotated[
        DurationOrNone | None,
        Field(
            description="How long volumes and copies of what people sign away are kept, so that `kubectl countersign undo` can bring them back. "
            f"Left out: {render_duration(KEEP_DELETED)}. 0s keeps nothing."
        ),
    ] = None  # no default, as above
    resources: Annotated[
        tuple[ResourceModel, ...],
        Field(
            max_length=64,
            description="Further kinds whose deletion is held back: in the environment's namespaces, or everywhere when cluster-scoped.",
            json_schema_extra=list_map("group", "resource"),
        ),
    ] = ()
    cloud_accounts: Annotated[
        tuple[CloudAccountModel, ...],
        Field(
            max_length=256,
            description="ServiceAccounts that a cloud trusts. Their tokens, workloads, pods and annotations need signatures: "
            "for agents, and for people whom this environment holds back.",
            json_schema_extra=list_map("namespace", "name"),
        ),
    ] = ()
    when_agents_can_impersonate: Annotated[
        Literal["Report", "Widen"] | None,
        Field(
            description="Has no effect. Set protectFrom to also hold back the people and accounts that an agent could impersonate."
        ),
    ] = None


class ProtectedEnvironmentStatus(Status):
    """What the operator has seen of this environment.

    Decisions read only `lockdown`, which can refuse requests but never allow one.
    """

    lockdown: Annotated[
        LockdownModel | None,
        Field(
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}: the last one, lifted or not."
        ),
    ] = None
    stronger_accounts: Annotated[
        tuple[Annotated[str, Field(max_length=1000)], ...],
        Field(
            max_length=21,
            description=f"Only in the environment {DEFAULT_ENVIRONMENT!r}: ServiceAccounts that are no agents and may do what agents may not, "
            "the gravest first. Agents are kept from using them.",
            json_schema_extra=ATOMIC,
        ),
    ] = ()


PROTECTED_ENVIRONMENT = Kind(
    kind="ProtectedEnvironment",
    plural="protectedenvironments",
    short="penv",
    description="A set of namespaces that nobody deletes until enough people have signed. "
    "If several environments cover a namespace, all must be satisfied.",
    spec=ProtectedEnvironmentSpec,
    status=ProtectedEnvironmentStatus,
    rules=(
        rule(
            f"!has(self.spec.registration) || self.metadata.name == '{DEFAULT_ENVIRONMENT}'",
            f"registration is a setting of the environment '{DEFAULT_ENVIRONMENT}' alone; leave it out here",
            ".spec.registration",
        ),
        rule(
            f"self.metadata.name == '{DEFAULT_ENVIRONMENT}' || !(has(self.spec.lockdownLifted) || has(self.spec.glass))",
            f"lockdownLifted and glass are settings of the environment '{DEFAULT_ENVIRONMENT}' alone; leave them out here",
            ".spec",
        ),
        rule(
            "!has(oldSelf.spec.registration) || oldSelf.spec.registration != 'Closed' || "
            "(has(self.spec.registration) && self.spec.registration == 'Closed')",
            "registration is closed for good; leave registration: Closed in place (chart value default.registration=Closed)",
            ".spec.registration",
        ),
    ),
    columns=(
        Column("Protect-From", ".spec.protectFrom", "Who is held back."),
        Column("Mode", ".spec.mode", "Whether requests are refused, or only recorded."),
        Column(
            "Required", ".spec.approvals.required", "How many people must sign.", type="integer"
        ),
        Column("Teams", ".spec.approvals.teams", "Whose signatures count."),
        Column(
            "In-Force",
            '.status.conditions[?(@.type=="InForce")].status',
            "Whether the API server asks the webhook, and gets answers.",
        ),
        Column(
            "Use-Within", ".spec.approvals.useWithin", "How long signatures may be used.", wide=True
        ),
        Column(
            "Own-Work",
            ".spec.ownWork",
            "How long people and agents may delete what they created themselves.",
            wide=True,
        ),
        Column(
            "Registration",
            ".spec.registration",
            "Whether Reviewers may still register freely.",
            wide=True,
        ),
        Column(
            "Satisfiable",
            '.status.conditions[?(@.type=="Satisfiable")].status',
            "Whether enough people are registered who could sign.",
        ),
        AGE,
    ),
)


def parse_environment(obj: JsonObject) -> ProtectedEnvironment:
    """Raises WireError."""
    meta, spec = read(PROTECTED_ENVIRONMENT, ProtectedEnvironmentSpec, obj)
    return ProtectedEnvironment(
        meta=meta,
        protect_from=spec.protect_from,
        selector=spec.namespaces.selector.selector(),
        exclude=spec.namespaces.exclude,
        exceptions=tuple(subject.subject() for subject in spec.exceptions),
        own_work=spec.own_work,
        protect=spec.protect or Protect.EVERYTHING,
        mode=spec.mode,
        approvals=spec.approvals.rules(),
        registration=spec.registration,
        resources=tuple(GroupResource(each.group, each.resource) for each in spec.resources),
        cloud_accounts=tuple(each.account() for each in spec.cloud_accounts),
        lockdown_lifted=spec.lockdown_lifted or "",
        lockdown=_lockdown(obj),
        glass=spec.glass.glass() if spec.glass else None,
        keep_deleted=KEEP_DELETED if spec.keep_deleted is None else spec.keep_deleted,
        people_confirm=bool(spec.people_confirm),
    )


def _lockdown(obj: JsonObject) -> Lockdown | None:
    """Decisions read the lockdown from the status, which only the operator writes (policy
    `countersign-records`). Raises WireError.
    """
    written = mapping(obj, "status").get("lockdown")
    if written is None:
        return None
    try:
        return LockdownModel.model_validate(written).lockdown()
    except ValidationError as error:
        raise WireError(
            f"{PROTECTED_ENVIRONMENT.resource}: status.lockdown cannot be read; remove it, and the operator writes it again"
        ) from error
