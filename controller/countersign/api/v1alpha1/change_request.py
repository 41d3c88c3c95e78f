"""The ChangeRequest schema: the record of a denied change, which reviewers approve.

The spec's fields are in the same order as in the signed statement, so that order must never change
(docs/reference/signature-format.md).
"""

import re
from typing import Annotated, Literal

from pydantic import Field, StrictInt

from countersign.api.dependents import parse_dependents, render_dependents
from countersign.api.helm import parse_uninstallation
from countersign.api.names import (
    ANNOTATION_DEPENDENTS,
    ANNOTATION_REASON,
    ANNOTATION_REJECTION,
    ANNOTATION_REPLICAS,
    ANNOTATION_SPONSORS,
    ANNOTATION_UNINSTALLATION,
    ANNOTATION_WITHDRAWN,
    API_VERSION,
    MAX_REQUEST_REASON,
    UNDONE,
)
from countersign.api.outcomes import Outcome, UsageState
from countersign.api.status import read_conditions
from countersign.api.types import Change, ChangeRequest, Cluster, Losses, Requester, Target
from countersign.api.v1alpha1.base import (
    AGE,
    API_GROUP,
    ATOMIC,
    DIGEST,
    IMMUTABLE,
    Closed,
    Count,
    Kind,
    PrinterColumn,
    Status,
    Team,
    Time,
    declare_list_type_map,
    parse_meta_and_spec,
)
from countersign.api.v1alpha1.deletion_status import LossDetailsModel, RetentionModel
from countersign.kube.document import Json, JsonObject, get_mapping, get_string, get_string_map
from countersign.kube.times import parse_optional_time, render_time

_Uid = Annotated[str, Field(max_length=128)]
_Digest = Annotated[str, Field(max_length=71, pattern=DIGEST)]
_Name = Annotated[str, Field(min_length=1, max_length=253)]
_LabelValue = Annotated[str, Field(max_length=63)]
_Username = Annotated[str, Field(min_length=1, max_length=1024)]


class ClusterModel(Closed):
    """The cluster that this is about."""

    name: Annotated[str, Field(min_length=1, max_length=253)]
    """The cluster's display name (the chart's value clusterName)."""
    uid: Annotated[str, Field(min_length=1, max_length=128)]
    """The UID of its namespace kube-system, which identifies the cluster."""


class TargetModel(Closed):
    """The one object that would be changed."""

    group: Annotated[str, Field(max_length=253, pattern=API_GROUP)]
    """Its API group; "" is the core group."""
    version: Annotated[str, Field(min_length=1, max_length=63)]
    """The API version of the request."""
    resource: Annotated[str, Field(min_length=1, max_length=128)]
    """Its resource, in the plural."""
    namespace: Annotated[str, Field(max_length=63)] = ""
    """Its namespace; omitted for a cluster-scoped object."""
    name: Annotated[str, Field(min_length=1, max_length=512)]
    """Its name."""
    uid: _Uid = ""
    """Its UID: an object created later under the same name is not covered. Omitted if the object
    does not exist yet."""


class ChangeModel(Closed):
    """What would change."""

    old: _Digest = ""
    """Digest of what the object must contain before the change (UPDATE, DELETE)."""
    new: _Digest = ""
    """Digest of what is written or of the access that is requested (UPDATE, CREATE), or of the
    labels and annotations that make a tool delete it (DELETE)."""
    lines: Annotated[
        tuple[Annotated[str, Field(max_length=512)], ...],
        Field(max_length=128, json_schema_extra=ATOMIC),
    ] = ()
    """The change in human-readable form, one difference per line."""


class LossesModel(Closed):
    """What the deletion destroys that manifests cannot recreate.

    An omitted field is unknown, or does not apply. The webhook counts again before it allows the change.
    """

    volumes: Count | None = None
    """The number of PersistentVolumeClaims that would be deleted."""
    load_balancers: Count | None = None
    """The number of LoadBalancer Services that would lose their address."""


class RequesterModel(Closed):
    """Who requested the change, and who sponsors that requester."""

    username: _Username
    """The requester's name as the API server authenticated it."""
    key: Annotated[str, Field(min_length=1, max_length=16_384)]
    """Identifies the requester. An approval is valid only for a requester with this key."""
    agents: Annotated[tuple[_Name, ...], Field(max_length=64, json_schema_extra=ATOMIC)] = ()
    """The AgentIdentities that matched."""
    sponsors: Annotated[tuple[_Username, ...], Field(max_length=256, json_schema_extra=ATOMIC)] = ()
    """The people who run these agents; they cannot approve this request."""


class ChangeRequestSpec(Closed):
    """The change that was denied. It is immutable, because approvals cover it."""

    cluster: ClusterModel
    operation: Literal["CREATE", "UPDATE", "DELETE"]
    """The requested operation."""
    target: TargetModel
    change: ChangeModel = ChangeModel()
    losses: LossesModel = LossesModel()
    requester: RequesterModel
    environments: Annotated[tuple[_Name, ...], Field(max_length=256, json_schema_extra=ATOMIC)] = ()
    """The ProtectedEnvironments that require approval for this change."""
    required: Annotated[StrictInt, Field(ge=1, le=21)]
    """How many reviewers must approve."""
    round: Annotated[StrictInt, Field(ge=1, le=2_147_483_647)]
    """1 for the first request for this change, 2 for the next, and so on."""
    expires_at: Time
    """When the request expires, even if it has been approved."""
    statement: Annotated[str, Field(min_length=1, max_length=131_072)]
    """The text that a reviewer signs, made from the fields above; signatures are verified over the
    fields."""


class SignatureModel(Closed):
    """One reviewer's approval that counts."""

    reviewer: _Name
    """The Reviewer."""
    key: Annotated[str, Field(max_length=63)] = ""
    """The name of the key."""
    at: Time | None = None
    """When the Approval was created."""
    comment: Annotated[str, Field(max_length=1000)] = ""
    """The Approval's comment, if it has one. The signature does not cover it."""


class LabelChangeModel(Closed):
    """A label that an agent has changed, according to the history."""

    agent: _Name
    """The AgentIdentity that made the update."""
    at: Time
    """When the update was recorded."""
    on_namespace: bool = False
    """Whether the label is on the target's namespace."""
    key: Annotated[str, Field(max_length=317)] = ""
    """The label's key. Empty if the operator could not read what the update changed."""
    old: _LabelValue | None = None
    """The previous value. Absent if the label was added."""
    new: _LabelValue | None = None
    """The current value. Absent if the label was removed."""


class QuorumModel(Closed):
    """Progress towards the required number of approvals."""

    approved: Count
    """How many approvals count now."""
    required: Count
    """How many approvals are required now."""
    shared_agent: bool | None = None
    """True if one of them is required because the agent is shared."""
    extra_approval: Annotated[str | None, Field(max_length=63)] = None
    """Machine, UnknownUsername or SharedAgent if one of them is required because of who the
    requester is. Otherwise empty."""
    too_few_reviewers: bool | None = None
    """True if the approvals of all eligible reviewers would not be enough."""


class ShortfallModel(Closed):
    """The approvals that one environment still lacks."""

    environment: _Name
    """The ProtectedEnvironment."""
    missing: Count
    """How many more approvals it needs."""
    teams: Annotated[tuple[Team, ...], Field(max_length=64, json_schema_extra=ATOMIC)] = ()
    """The teams whose approvals count for it. Empty if all Reviewers' do."""
    hardware_keys_only: bool = False
    """Whether only approvals with a hardware key count for it."""


class ReviewModel(Closed):
    """What reviewers read about the target.

    The operator reads it once, when the request is new. Approvals do not cover it.
    """

    at: Time | None = None
    """When the operator read it."""
    protected_from_people: bool = False
    """Whether one of the request's environments also requires approval for people's changes."""
    use: UsageState = UsageState.UNKNOWN
    """The most significant way in which the target of a deletion is in use."""
    in_use: Annotated[str, Field(max_length=1024)] = ""
    """What uses the target: pods, Services, hosts, mounts."""
    made_at: Time | None = None
    """When the target was created."""
    made_by: Annotated[str, Field(max_length=1024)] = ""
    """Who created it, if that was recorded."""
    secrets: Annotated[tuple[_Name, ...], Field(max_length=8, json_schema_extra=ATOMIC)] = ()
    """Some Secrets that the workloads of a namespace name."""
    modified_by: Annotated[str, Field(max_length=63)] = ""
    """The agent that last wrote the target, if one has."""
    labels: Annotated[dict[str, _LabelValue], Field(default_factory=dict, max_length=16)]
    """Up to 16 labels of the target, preferring those that look like production. Absent if they
    could not be read."""
    namespace_labels: Annotated[dict[str, _LabelValue], Field(default_factory=dict, max_length=16)]
    """Up to 16 labels of the namespace that contains the target."""
    label_changes: Annotated[
        tuple[LabelChangeModel, ...], Field(max_length=8, json_schema_extra=ATOMIC)
    ] = ()
    """Labels of the target or its namespace that agents have changed, as far back as the history
    reaches."""
    recent_changes: Annotated[int | None, Field(ge=0)] = None
    """How many changes the agent made in the namespace, from an hour before its request. Absent if
    no history could be read."""
    already_deleted: Annotated[
        tuple[Annotated[str, Field(max_length=1024)], ...],
        Field(max_length=8, json_schema_extra=ATOMIC),
    ] = ()
    """What those changes deleted of other people's objects: a few names, Secrets first, and then
    the number of the rest."""
    object_names: Annotated[
        dict[str, Annotated[tuple[_Name, ...], Field(max_length=5, json_schema_extra=ATOMIC)]],
        Field(default_factory=dict, max_length=64),
    ]
    """For a namespace: the names of up to five objects of each resource, except
    PersistentVolumeClaims."""


class ChangeRequestStatus(Status):
    """The observed state of this request.

    Only the operator writes it. It can end a request, but never allows a change.
    """

    impact: Annotated[dict[str, Count], Field(default_factory=dict, max_length=64)]
    """The rebuildable objects that would be deleted with the target, by kind."""
    losses: Annotated[
        tuple[Annotated[str, Field(max_length=1024)], ...],
        Field(max_length=64, json_schema_extra=ATOMIC),
    ] = ()
    """One line for each PVC, volume and load balancer that would be deleted. Programs should read
    lossDetails."""
    kept: Annotated[str, Field(max_length=2048)] = ""
    """What can be restored after the deletion, and what is permanently lost, as a sentence.
    Programs should read retention."""
    review: ReviewModel | None = None
    rejections: Annotated[
        tuple[Annotated[str, Field(max_length=2048)], ...],
        Field(max_length=3, json_schema_extra=ATOMIC),
    ] = ()
    """While the request is pending: the last day's rejections of this requester in the same
    namespace, as sentences."""
    quorum: QuorumModel | None = None
    approvals: Annotated[
        tuple[SignatureModel, ...],
        Field(max_length=64, json_schema_extra=declare_list_type_map("reviewer")),
    ] = ()
    """The approvals that currently count."""
    # `signed` repeats the names in `approvals` as one string, because a printer column shows only
    # the first value that its path matches.
    signed: Annotated[str, Field(max_length=1024)] = ""
    """How many of the required reviewers have approved, and who."""
    eligible_reviewers: Annotated[
        tuple[_Name, ...], Field(max_length=1024, json_schema_extra=ATOMIC)
    ] = ()
    """The Reviewers who may approve this request."""
    remaining_reviewers: Annotated[
        tuple[_Name, ...], Field(max_length=1024, json_schema_extra=ATOMIC)
    ] = ()
    """The eligible Reviewers whose approval would help to reach the quorum."""
    shortfalls: Annotated[
        tuple[ShortfallModel, ...], Field(max_length=64, json_schema_extra=ATOMIC)
    ] = ()
    """The environments that still lack approvals. One approval can count for several."""
    confirmer: Annotated[str, Field(max_length=253)] = ""
    """The Reviewer who requested this change, if they may confirm it themselves with a confirming
    key."""
    message: Annotated[str, Field(max_length=4096)] = ""
    """The state in one sentence, with the reviewer's comment."""
    cause: Annotated[str, Field(max_length=63)] = ""
    """Why the request expired: TargetDeleted, TargetChanged, NotNeeded, LossesGrew, AgentRemoved,
    Withdrawn, Undone, Replaced, ApprovalLapsed or TimedOut. RetentionFailed if it is pending only
    because its data could not be retained. Otherwise empty."""
    loss_details: LossDetailsModel | None = None
    retention: RetentionModel | None = None
    # The outcome defaults to Pending until the operator has written a status.
    outcome: Outcome = Outcome.PENDING
    """The state."""


CHANGE_REQUEST = Kind(
    kind="ChangeRequest",
    plural="changerequests",
    short="chreq",
    description="A change that requires approval. Countersign's webhook creates the ChangeRequest when it denies the change. Once reviewers have approved it, the requester retries.",
    spec=ChangeRequestSpec,
    status=ChangeRequestStatus,
    spec_extra=IMMUTABLE,
    selectable=(".status.outcome", ".spec.target.name", ".spec.requester.username"),
    columns=(
        PrinterColumn("Outcome", ".status.outcome", "The state."),
        PrinterColumn(
            "Signed", ".status.signed", "How many of the required reviewers have approved, and who."
        ),
        PrinterColumn("Operation", ".spec.operation", "The requested operation.", wide=True),
        PrinterColumn("Resource", ".spec.target.resource", "The kind of its target."),
        PrinterColumn("Namespace", ".spec.target.namespace", "The target's namespace."),
        PrinterColumn("Target", ".spec.target.name", "The target's name."),
        PrinterColumn(
            "Volumes", ".spec.losses.volumes", "How many volumes would be deleted.", type="integer"
        ),
        PrinterColumn("Requester", ".spec.requester.username", "Who asked."),
        PrinterColumn(
            "Sponsors", ".spec.requester.sponsors", "Who runs the agent, and so cannot approve."
        ),
        PrinterColumn("Expires", ".spec.expiresAt", "When the request expires."),
        PrinterColumn(
            "Round",
            ".spec.round",
            "How often this change has been requested.",
            type="integer",
            wide=True,
        ),
        PrinterColumn("Message", ".status.message", "The state in one sentence.", wide=True),
        AGE,
    ),
)


def parse_change_request(obj: JsonObject) -> ChangeRequest:
    """Parses a stored ChangeRequest. Raises MalformedObjectError if the object is invalid."""
    meta, spec = parse_meta_and_spec(CHANGE_REQUEST, ChangeRequestSpec, obj)
    annotations = get_string_map(obj, "metadata", "annotations")
    replicas = _parse_replica_count(annotations.get(ANNOTATION_REPLICAS, ""))

    outcome = get_string(obj, "status", "outcome")
    conditions = read_conditions(get_mapping(obj, "status"))
    expiry_reason = ""
    expired_at = None
    if outcome == Outcome.EXPIRED and (settled := conditions.get("Settled")):
        expiry_reason = settled.reason
        # An approval has already settled the request, so its end changes only `Approved`.
        approved = conditions.get("Approved", settled)
        expired_at = parse_optional_time(
            max(settled.last_transition_time, approved.last_transition_time)
        )

    return ChangeRequest(
        meta=meta,
        cluster=Cluster(spec.cluster.name, spec.cluster.uid),
        operation=spec.operation,
        target=Target(
            group=spec.target.group,
            version=spec.target.version,
            resource=spec.target.resource,
            name=spec.target.name,
            namespace=spec.target.namespace,
            uid=spec.target.uid,
        ),
        change=Change(spec.change.old, spec.change.new, spec.change.lines, replicas),
        losses=Losses(
            spec.losses.volumes,
            spec.losses.load_balancers,
            dependents=parse_dependents(annotations),
        ),
        requester=Requester(
            username=spec.requester.username,
            key=spec.requester.key,
            agents=spec.requester.agents,
            sponsors=spec.requester.sponsors,
        ),
        environments=spec.environments,
        required=spec.required,
        round=spec.round,
        expires_at=spec.expires_at,
        statement=spec.statement,
        approved=outcome == Outcome.APPROVED,
        executed=outcome == Outcome.EXECUTED,
        rejected=outcome == Outcome.REJECTED,
        undone=UNDONE in conditions,
        expiry_reason=expiry_reason,
        expired_at=expired_at,
        withdrawn_by=annotations.get(ANNOTATION_WITHDRAWN, ""),
        reason=annotations.get(ANNOTATION_REASON, "")[:MAX_REQUEST_REASON],
        uninstallation=parse_uninstallation(annotations),
        verified_rejection=annotations.get(ANNOTATION_REJECTION, ""),
    )


def _parse_replica_count(annotation: str) -> int | None:
    if re.fullmatch("[0-9]{1,10}", annotation):
        return int(annotation)
    return None


def render_change_request(request: ChangeRequest) -> Json:
    """Return the manifest with which the ChangeRequest is created. Absent fields are omitted."""
    target = request.target
    change = request.change
    requester = request.requester
    annotations = {}
    if change.replicas is not None:
        annotations[ANNOTATION_REPLICAS] = str(change.replicas)
    if request.losses.dependents is not None:
        annotations[ANNOTATION_DEPENDENTS] = render_dependents(request.losses.dependents)
    if request.uninstallation:
        annotations[ANNOTATION_UNINSTALLATION] = request.uninstallation.render()
    if request.sponsor_usernames:
        annotations[ANNOTATION_SPONSORS] = "\n".join(request.sponsor_usernames)
    return {
        "apiVersion": API_VERSION,
        "kind": CHANGE_REQUEST.kind,
        "metadata": _omit_none(name=request.meta.name, annotations=annotations or None),
        "spec": {
            "cluster": {"name": request.cluster.name, "uid": request.cluster.uid},
            "operation": request.operation,
            "target": _omit_none(
                group=target.group,
                version=target.version,
                resource=target.resource,
                namespace=target.namespace or None,
                name=target.name,
                uid=target.uid or None,
            ),
            "change": _omit_none(
                old=change.old or None, new=change.new or None, lines=list(change.lines) or None
            ),
            "losses": _omit_none(
                volumes=request.losses.volumes, loadBalancers=request.losses.load_balancers
            ),
            "requester": {
                "username": requester.username,
                "key": requester.key,
                "agents": list(requester.agents),
                "sponsors": list(requester.sponsors),
            },
            "environments": list(request.environments),
            "required": request.required,
            "round": request.round,
            "expiresAt": render_time(request.expires_at),
            "statement": request.statement,
        },
    }


def _omit_none(**fields: object) -> Json:
    return {name: value for name, value in fields.items() if value is not None}
