"""A typed, read-only view of a ChangeRequest, for the plugin, the web UI and notifications.

It uses named tuples, because importing the pydantic schemas takes longer than most commands run.
It validates nothing, because the plugin and the cluster may run different releases: an absent field
is empty, and an unknown field is ignored. What a reviewer signs is built from the validated schema
instead (approvals.py).
"""

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Final, NamedTuple

from countersign.api.dependents import Dependents, parse_dependents
from countersign.api.helm import Uninstallation, parse_uninstallation
from countersign.api.names import (
    ANNOTATION_MEANWHILE,
    ANNOTATION_REASON,
    ANNOTATION_WITHDRAWN,
    GROUP,
    WRITE_ACCESS_RESOURCE,
)
from countersign.api.outcomes import ExtraApproval, Outcome, UsageState
from countersign.api.overlap import Reach, find_reach
from countersign.api.retention import Retention
from countersign.api.shortfalls import Shortfall, read_shortfalls
from countersign.api.status import (
    read_change_request_status_cause,
    read_conditions,
    read_losses_from_status,
    read_retention_from_status,
)
from countersign.api.status_types import Cause, LossList, StatusCondition
from countersign.api.suspension import REQUEST_CONDITION
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_string,
    get_string_map,
    render_canonical_json,
)
from countersign.kube.times import parse_optional_time

WITHDRAWN: Final = "Withdrawn"
"""The displayed state of a withdrawn request. Its `status.outcome` is Expired."""

_EXTRA_APPROVALS: Final = {reason.value: reason for reason in ExtraApproval}
_USES: Final = {use.value: use for use in UsageState}
_EMPTY_KEY_LIST: Final = re.compile(r"spec\.(keys|confirmingKeys): (\{} -> absent|absent -> \{})")
_LONG_AGO: Final = datetime.fromtimestamp(0, UTC)


class TargetView(NamedTuple):
    group: str
    resource: str
    subresource: str
    """What the requester wants to do with the object, such as `exec`; "" for an ordinary write."""
    namespace: str
    name: str

    @property
    def kind(self) -> str:
        """The resource in the form that kubectl accepts, such as `statefulsets.apps`."""
        return f"{self.resource}.{self.group}".rstrip(".")

    @property
    def is_namespace(self) -> bool:
        return self.kind == "namespaces"

    @property
    def affected_namespace(self) -> str:
        """The namespace that the target is, or that it is in."""
        return self.name if self.is_namespace else self.namespace

    @property
    def is_countersign_resource(self) -> bool:
        return self.group == GROUP

    @property
    def full_name(self) -> str:
        if self.is_namespace or not self.namespace:
            return self.name
        return f"{self.namespace}/{self.name}"


class RequesterView(NamedTuple):
    username: str
    key: str
    agents: tuple[str, ...]
    sponsors: tuple[str, ...]

    @property
    def short_name(self) -> str:
        """The agents, or the username of a requester who is no agent."""
        return ", ".join(self.agents) or self.username


class ApprovalView(NamedTuple):
    """An Approval that counts, as the request's status lists it."""

    reviewer: str
    at: datetime | None
    comment: str


class LabelChangeView(NamedTuple):
    """An agent's change of a label. Without `key`, the changed fields could not be read."""

    agent: str
    at: datetime | None
    on_namespace: bool
    key: str
    old: str | None
    new: str | None


class ContentsView(NamedTuple):
    """The objects of one resource in a namespace, and the names of a few."""

    resource: str
    total: int
    names: tuple[str, ...]


class ReviewView(NamedTuple):
    """What the operator has read about the target."""

    at: datetime | None
    is_protected_from_people: bool
    use: UsageState
    usage: str
    created_at: datetime | None
    created_by: str
    modified_by: str
    secrets: tuple[str, ...]
    labels: Mapping[str, str] | None
    """None if they were not read."""
    namespace_labels: Mapping[str, str] | None
    label_changes: tuple[LabelChangeView, ...]
    already_deleted: tuple[str, ...]
    """A few names, such as `Secret shop`, and then perhaps `and 3 more`."""


class RequestView(NamedTuple):
    name: str
    uid: str
    resource_version: str
    created_at: datetime | None
    reason: str
    """The requester's own words."""
    also_tried: tuple[str, ...]
    withdrawn_by: str
    uninstallation: Uninstallation | None

    cluster: str
    operation: str
    target: TargetView
    target_uid: str
    act: str
    """Equal for all rounds of the same change by the same requester."""
    change_lines: tuple[str, ...]
    is_triggered_deletion: bool
    """Whether it asks for a label or annotation that makes another tool delete the target."""
    volumes: int
    load_balancers: int
    dependents: Dependents
    requester: RequesterView
    environments: tuple[str, ...]
    round: int
    expires_at: datetime
    statement: str

    outcome: str
    message: str
    cause: Cause | None
    settled_at: datetime | None
    outcome_at: datetime | None
    """Since when it has had its outcome. For Executed, it is when it was approved."""
    approved: int
    required: int
    """The quorum now, which may differ from the one at the request's creation."""
    is_from_shared_agent: bool
    why_extra_approval: ExtraApproval | None
    has_too_few_reviewers: bool
    approvals: tuple[ApprovalView, ...]
    eligible_reviewers: tuple[str, ...] | None
    """None until the operator has written the status."""
    remaining_reviewers: tuple[str, ...]
    """The eligible reviewers whose approval would help."""
    shortfalls: tuple[Shortfall, ...]
    confirmer: str
    suspension: str
    rejections: tuple[str, ...]
    """Sentences about the requester's latest rejections in the same namespace."""
    is_counted: bool
    """Whether the operator has counted what the deletion destroys."""
    contents: tuple[ContentsView, ...]
    losses: LossList
    retention: Retention
    review: ReviewView

    @property
    def state(self) -> str:
        """The outcome as it is displayed."""
        if self.is_ended_access:
            return "Access ended"
        is_withdrawn = self.withdrawn_by or self.cause is Cause.WITHDRAWN
        return WITHDRAWN if self.outcome == Outcome.EXPIRED and is_withdrawn else self.outcome

    @property
    def is_pending(self) -> bool:
        return self.outcome == Outcome.PENDING

    @property
    def is_open(self) -> bool:
        return self.outcome in (Outcome.PENDING, Outcome.APPROVED)

    @property
    def reach(self) -> Reach:
        resource = f"{self.target.resource}/{self.target.subresource}".removesuffix("/")
        target = self.target._replace(resource=resource)
        return find_reach(self.operation, target, self.dependents, self.uninstallation)

    @property
    def is_deletion(self) -> bool:
        """Whether the request deletes something other than one of our custom resources.

        Deleting one of those is displayed like an update, by the lines of its change.
        """
        return self.operation == "DELETE" and not self.target.is_countersign_resource

    @property
    def volume_pvc(self) -> str:
        """`NAMESPACE/NAME` of the PVC that the target, a PersistentVolume, is or was bound to."""
        return next((loss.claim for loss in self.losses.items if loss.claim), "")

    @property
    def is_scale_to_zero(self) -> bool:
        return (
            self.operation == "UPDATE"
            and self.target.group == "apps"
            and not self.target.subresource
        )

    @property
    def is_subresource_access(self) -> bool:
        """Whether the request asks for an `AccessAction` (api/names.py), such as `exec`.

        The first line of such a change says what the agent could do with the approval.
        """
        return bool(self.target.subresource)

    @property
    def is_write_access(self) -> bool:
        return f"{self.target.kind}/{self.target.subresource}" == WRITE_ACCESS_RESOURCE

    @property
    def is_open_access(self) -> bool:
        """If so, `message` says who has write access to which namespace, and until when."""
        return self.is_write_access and self.outcome == Outcome.APPROVED and not self.withdrawn_by

    @property
    def was_access_granted(self) -> bool:
        """Whether it is access of any kind that has reached its quorum. It may have ended since."""
        return self.is_subresource_access and self.approved >= self.required

    @property
    def is_ended_access(self) -> bool:
        """Whether it is write access that was granted, and has ended."""
        has_ended = self.outcome in (Outcome.EXPIRED, Outcome.REJECTED)
        return self.is_write_access and self.was_access_granted and has_ended

    @property
    def approvers(self) -> list[str]:
        return [approval.reviewer for approval in self.approvals]

    def is_eligible(self, reviewer: str) -> bool:
        """Returns whether this Reviewer may approve the request, as far as is known.

        Until the operator has written the status, only those are ruled out whom the request names
        as its requester or sponsors.
        """
        if self.eligible_reviewers is None:
            involved = (self.requester.username, *self.requester.sponsors)
            return bool(reviewer) and reviewer not in involved
        return _may_include(self.eligible_reviewers, reviewer)

    def awaits_approval_by(self, reviewer: str) -> bool:
        if self.eligible_reviewers is None:
            return self.is_eligible(reviewer)
        return _may_include(self.remaining_reviewers, reviewer) and reviewer not in self.approvers

    def awaits_self_confirmation_by(self, reviewer: str) -> bool:
        """Returns whether this Reviewer is the requester, and can confirm with a hardware key."""
        return bool(reviewer) and self.confirmer == reviewer


def _may_include(names: Sequence[str], reviewer: str) -> bool:
    """Returns whether a list of Reviewers in the status has this name, or may have had it.

    A truncated list has 1,023 names in alphabetical order, then an entry such as "and 7 more",
    which may include any later name.
    """
    return reviewer in names or (len(names) > 1 and " " in names[-1] and reviewer > names[-2])


def parse_change_request_view(document: JsonObject) -> RequestView:
    spec, status = get_mapping(document, "spec"), get_mapping(document, "status")
    annotations = get_string_map(document, "metadata", "annotations")
    conditions = read_conditions(status)
    quorum = get_mapping(status, "quorum")
    outcome = get_string(status, "outcome") or Outcome.PENDING.value
    approvals = tuple(
        ApprovalView(
            get_string(each, "reviewer"), _read_time(each, "at"), get_string(each, "comment")
        )
        for each in get_list(status, "approvals")
    )
    settled = None if outcome == Outcome.PENDING else conditions.get("Settled")
    transitions = [
        conditions[name].last_transition_time
        for name in conditions.keys() & {"Approved", "Settled"}
    ]
    return RequestView(
        name=get_string(document, "metadata", "name"),
        uid=get_string(document, "metadata", "uid"),
        resource_version=get_string(document, "metadata", "resourceVersion"),
        created_at=_read_time(document, "metadata", "creationTimestamp"),
        reason=annotations.get(ANNOTATION_REASON, ""),
        also_tried=tuple(annotations.get(ANNOTATION_MEANWHILE, "").splitlines()),
        withdrawn_by=annotations.get(ANNOTATION_WITHDRAWN, ""),
        uninstallation=parse_uninstallation(annotations),
        cluster=get_string(spec, "cluster", "name"),
        operation=get_string(spec, "operation"),
        target=_read_target(get_mapping(spec, "target")),
        target_uid=get_string(spec, "target", "uid"),
        act=identify_requested_change(document),
        change_lines=_read_change_lines(spec),
        is_triggered_deletion=get_string(spec, "operation") == "DELETE"
        and bool(get_string(spec, "change", "new")),
        volumes=get_mapping(spec, "losses").get("volumes", 0),
        load_balancers=get_mapping(spec, "losses").get("loadBalancers", 0),
        dependents=parse_dependents(annotations) or Dependents(),
        requester=_read_requester(get_mapping(spec, "requester")),
        environments=tuple(get_list(spec, "environments")),
        round=spec.get("round", 1),
        expires_at=_read_time(spec, "expiresAt") or _LONG_AGO,
        statement=get_string(spec, "statement"),
        outcome=outcome,
        message=get_string(status, "message"),
        cause=read_change_request_status_cause(status),
        settled_at=parse_optional_time(settled.last_transition_time) if settled else None,
        outcome_at=parse_optional_time(max(transitions, default="")),
        approved=quorum.get("approved", len(approvals)),
        required=quorum.get("required", spec.get("required", 1)),
        is_from_shared_agent=quorum.get("sharedAgent") is True,
        why_extra_approval=_EXTRA_APPROVALS.get(get_string(quorum, "extraApproval")),
        has_too_few_reviewers=quorum.get("tooFewReviewers") is True,
        approvals=approvals,
        eligible_reviewers=(
            tuple(get_list(status, "eligibleReviewers")) if "eligibleReviewers" in status else None
        ),
        remaining_reviewers=tuple(get_list(status, "remainingReviewers")),
        shortfalls=read_shortfalls(status),
        confirmer=get_string(status, "confirmer"),
        suspension=conditions.get(REQUEST_CONDITION, StatusCondition()).message,
        rejections=tuple(get_list(status, "rejections")),
        is_counted="losses" in status,
        contents=tuple(
            ContentsView(
                resource, total, tuple(get_list(status, "review", "objectNames", resource))
            )
            for resource, total in get_mapping(status, "impact").items()
        ),
        losses=read_losses_from_status(status),
        retention=read_retention_from_status(status),
        review=_parse_review_status(get_mapping(status, "review")),
    )


def identify_requested_change(document: JsonObject) -> str:
    """Returns a key that is equal for all rounds of the same change by the same requester.

    `signatures.statement.Act` has the same fields, but is slow to import.
    """
    spec = get_mapping(document, "spec")
    change, target = get_mapping(spec, "change"), {**get_mapping(spec, "target"), "version": ""}
    key = get_string(spec, "requester", "key")
    return render_canonical_json(
        [spec.get("operation"), target, change.get("old"), change.get("new"), key]
    )


def _read_change_lines(spec: JsonObject) -> tuple[str, ...]:
    """The signed lines, except those about a Reviewer's empty list of keys, which only confuse."""
    lines = get_list(spec, "change", "lines")
    if _read_target(get_mapping(spec, "target")).kind != f"reviewers.{GROUP}":
        return tuple(lines)
    return tuple(line for line in lines if not _EMPTY_KEY_LIST.fullmatch(line))


def _read_target(target: JsonObject) -> TargetView:
    resource, _, subresource = get_string(target, "resource").partition("/")
    # collapse whitespace, since some kinds allow any characters in a name
    name = " ".join(get_string(target, "name").split())
    return TargetView(
        get_string(target, "group"), resource, subresource, get_string(target, "namespace"), name
    )


def _read_requester(requester: JsonObject) -> RequesterView:
    return RequesterView(
        get_string(requester, "username"),
        get_string(requester, "key"),
        tuple(get_list(requester, "agents")),
        tuple(get_list(requester, "sponsors")),
    )


def _parse_review_status(review_status: JsonObject) -> ReviewView:
    return ReviewView(
        at=_read_time(review_status, "at"),
        is_protected_from_people=review_status.get("protectedFromPeople") is True,
        use=_USES.get(get_string(review_status, "use"), UsageState.UNKNOWN),
        usage=get_string(review_status, "inUse"),
        created_at=_read_time(review_status, "madeAt"),
        created_by=get_string(review_status, "madeBy"),
        modified_by=get_string(review_status, "modifiedBy"),
        secrets=tuple(get_list(review_status, "secrets")),
        labels=get_string_map(review_status, "labels") if "labels" in review_status else None,
        namespace_labels=(
            get_string_map(review_status, "namespaceLabels")
            if "namespaceLabels" in review_status
            else None
        ),
        label_changes=tuple(
            LabelChangeView(
                agent=get_string(each, "agent"),
                at=_read_time(each, "at"),
                on_namespace=each.get("onNamespace") is True,
                key=get_string(each, "key"),
                old=each.get("old"),
                new=each.get("new"),
            )
            for each in get_list(review_status, "labelChanges")
        ),
        already_deleted=tuple(get_list(review_status, "alreadyDeleted")),
    )


def _read_time(tree: JsonObject, *path: str) -> datetime | None:
    return parse_optional_time(get_string(tree, *path))
