"""Approval: one reviewer's signed verdict on one change request."""

from typing import Annotated, Final

from pydantic import Field

from countersign.api.names import GROUP, MAX_REQUESTS_PER_SIGNATURE
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.status import read_condition
from countersign.api.types import Approval
from countersign.api.v1alpha1.base import (
    AGE,
    ATOMIC,
    IMMUTABLE,
    LIST_LINE,
    Closed,
    Kind,
    ObjectName,
    PrinterColumn,
    Status,
    parse_meta_and_spec,
)
from countersign.kube.document import JsonObject, get_mapping

# a checksum line: the SHA-256 digest, two spaces, and the change request's name
_LONGEST_LINE: Final = 64 + 2 + 253


class ApprovalSpec(Closed):
    """A verdict and its signature. Immutable: to withdraw an approval, reject the request."""

    change_request: ObjectName
    """The name of the ChangeRequest."""
    reviewer: ObjectName
    """The name of the Reviewer who approves, rejects or confirms."""
    decision: ReviewerVerdict
    """Approve or Reject; one rejection ends the change request. Confirm approves your own request
    with a confirming key, if the environment sets peopleConfirm."""
    comment: Annotated[str, Field(max_length=1000)] = ""
    """The reviewer's reason. The signature does not cover it. If the Approval counts, the requester
    and other reviewers see it in the status of the ChangeRequest."""
    signature: Annotated[
        str,
        Field(
            min_length=1,
            max_length=16_384,
            description="The output of ssh-keygen -Y sign for the ChangeRequest's spec.statement, with the signature namespace "
            f"approve@{GROUP}, reject@{GROUP} or confirm@{GROUP}.",
        ),
    ]
    statements: Annotated[
        tuple[
            Annotated[str, Field(min_length=1, max_length=_LONGEST_LINE, pattern=LIST_LINE)], ...
        ],
        Field(
            max_length=MAX_REQUESTS_PER_SIGNATURE,
            description="If one signature covers several change requests: the lines of the signed list, each a statement's SHA-256 and "
            f"its change request's name. The signature namespace then ends in -list, as in approve-list@{GROUP}.",
            json_schema_extra=ATOMIC,
        ),
    ] = ()


class ApprovalStatus(Status):
    """Whether this Approval counts, as the operator has observed."""


APPROVAL = Kind(
    kind="Approval",
    plural="approvals",
    short="appr",
    description="One reviewer's signed verdict on one change request. The reviewer creates it, with kubectl, with kubectl countersign or in the web UI.",
    spec=ApprovalSpec,
    status=ApprovalStatus,
    spec_extra=IMMUTABLE,
    selectable=(".spec.changeRequest", ".spec.reviewer", ".spec.decision"),
    columns=(
        PrinterColumn("Decision", ".spec.decision", "The verdict."),
        PrinterColumn("Reviewer", ".spec.reviewer", "Who signed."),
        PrinterColumn(
            "Change-Request", ".spec.changeRequest", "The ChangeRequest that this verdict is for."
        ),
        PrinterColumn("Comment", ".spec.comment", "Why.", wide=True),
        AGE,
    ),
)


def parse_approval(obj: JsonObject) -> Approval:
    """Parses a stored Approval. Raises MalformedObjectError if the object is invalid."""
    meta, spec = parse_meta_and_spec(APPROVAL, ApprovalSpec, obj)
    return Approval(
        meta,
        spec.change_request,
        spec.reviewer,
        spec.decision,
        spec.comment,
        spec.signature,
        spec.statements,
        counted=read_condition(get_mapping(obj, "status"), "Counted").status == "True",
    )
