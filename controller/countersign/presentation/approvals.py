"""Builds the Approval objects that the CLI and the web UI create from a signature."""

import re
from collections.abc import Sequence
from typing import Final

from countersign.api.names import API_VERSION, GROUP
from countersign.api.outcomes import ReviewerVerdict
from countersign.kube.document import Json, JsonObject, get_name, get_string
from countersign.kube.errors import CountersignError, MalformedObjectError

_MAX_NAME_LENGTH: Final = 253
_NAME_SUFFIXES: Final = {
    ReviewerVerdict.APPROVE: "",
    ReviewerVerdict.REJECT: "-rejects",
    ReviewerVerdict.CONFIRM: "-confirms",
}
_WEBHOOK_DENIAL: Final = rf'admission webhook "[^"]*{re.escape(GROUP)}" denied the request'
_POLICY_DENIAL: Final = (
    r"ValidatingAdmissionPolicy 'countersign-[^']*' with binding '[^']*' denied request"
)
_COUNTERSIGN_DENIAL: Final = re.compile(
    rf"(?:{_WEBHOOK_DENIAL}|{_POLICY_DENIAL}): (?!COUNTERSIGN COULD NOT)(.*)", re.DOTALL
)
"""Captures our own message from an API error, unless it reports an internal error.

For example, MESSAGE in `admission webhook "NAME" denied the request: MESSAGE`.
"""


def explain_approval_denial(api_error: str) -> str:
    """Returns the message for a reviewer whose Approval the API server denied.

    It is Countersign's own wording, never a raw technical error.
    """
    ours = _COUNTERSIGN_DENIAL.search(api_error)
    return (
        ours[1]
        if ours
        else "Countersign cannot accept approvals or rejections at the moment, so yours was not recorded. Tell your platform team."
    )


def build_approval(
    request_name: str,
    reviewer: str,
    verdict: ReviewerVerdict,
    comment: str,
    signature: str,
    lines: Sequence[str] = (),
) -> Json:
    """Returns an Approval manifest.

    `lines` are the lines of the signed list, if the signature covers several change requests.
    """
    return {
        "apiVersion": API_VERSION,
        "kind": "Approval",
        "metadata": {"name": _truncate_name(f"{request_name}-{reviewer}{_NAME_SUFFIXES[verdict]}")},
        "spec": {
            "changeRequest": request_name,
            "reviewer": reviewer,
            "decision": verdict.value,
            "comment": comment,
            "signature": signature,
            **({"statements": list(lines)} if lines else {}),
        },
    }


def add_name_suffix(approval: Json) -> Json:
    """Returns the Approval with a hash appended to its name.

    Use it when another Approval already has the usual name.
    """
    name = f"{approval['metadata']['name']}-{_compute_short_hash(approval['spec']['signature'])}"
    return {**approval, "metadata": {"name": _truncate_name(name)}}


def render_verified_text_to_sign(change_request: JsonObject) -> str:
    """Renders the statement from the change request's fields.

    This way, reviewers sign exactly what they were shown. Raises CountersignError if the result
    differs from `spec.statement`, or a field is unknown.
    """
    from countersign.api.v1alpha1 import parse_change_request  # noqa: PLC0415  # imported lazily: this import takes longer than most commands
    from countersign.signatures.statement import render_text_to_sign  # noqa: PLC0415  # imported lazily: this import takes longer than most commands

    try:
        statement = render_text_to_sign(parse_change_request(change_request))
    except MalformedObjectError as error:
        raise CountersignError(
            f"This version of Countersign does not know all fields of ChangeRequest {get_name(change_request)}. Update it, then retry. ({error})"
        ) from None
    if statement != get_string(change_request, "spec", "statement"):
        raise CountersignError(
            f"The statement of {get_name(change_request)} contradicts its other fields. Do not approve it, and tell your platform team: "
            "somebody forged it, or this program is older than the cluster's."
        )
    return statement


def _truncate_name(name: str) -> str:
    """The name, shortened to the 253 characters that Kubernetes allows.

    A shortened name ends with 9 characters that keep it distinct: a hyphen and a short hash.
    """
    return (
        name
        if len(name) <= _MAX_NAME_LENGTH
        else f"{name[: _MAX_NAME_LENGTH - 9].rstrip('-.')}-{_compute_short_hash(name)}"
    )


def _compute_short_hash(value: str) -> str:
    import hashlib  # noqa: PLC0415  # imported lazily, since few names need a hash

    return hashlib.sha256(value.encode()).hexdigest()[:8]
