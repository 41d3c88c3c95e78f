"""The Approval that carries a signature, as the terminal and the page create it."""

import re
from collections.abc import Sequence
from typing import Final

from countersign.api.names import API_VERSION, GROUP
from countersign.api.outcomes import ReviewerVerdict
from countersign.kube.document import Json, JsonObject, name_of, text
from countersign.kube.errors import CountersignError, WireError

_LONGEST_NAME: Final = 253
_ENDINGS: Final = {
    ReviewerVerdict.APPROVE: "",
    ReviewerVerdict.REJECT: "-rejects",
    ReviewerVerdict.CONFIRM: "-confirms",
}
_WEBHOOK: Final = rf'admission webhook "[^"]*{re.escape(GROUP)}" denied the request'
_POLICY: Final = (
    r"ValidatingAdmissionPolicy 'countersign-[^']*' with binding '[^']*' denied request"
)
_OUR_REFUSAL: Final = re.compile(
    rf"(?:{_WEBHOOK}|{_POLICY}): (?!COUNTERSIGN COULD NOT)(.*)", re.DOTALL
)


def why_refused(answer: str) -> str:
    """What a reviewer reads when the API server has refused their Approval: Countersign's own
    sentence, never a machine's error.
    """
    ours = _OUR_REFUSAL.search(answer)
    return (
        ours[1]
        if ours
        else "Countersign cannot accept approvals or rejections at the moment, so yours was not recorded. Tell your platform team."
    )


def approval_of(
    request: str,
    reviewer: str,
    verdict: ReviewerVerdict,
    comment: str,
    signature: str,
    lines: Sequence[str] = (),
) -> Json:
    """`lines`: those of the signed list, if the signature covers several requests."""
    return {
        "apiVersion": API_VERSION,
        "kind": "Approval",
        "metadata": {"name": _fitting(f"{request}-{reviewer}{_ENDINGS[verdict]}")},
        "spec": {
            "changeRequest": request,
            "reviewer": reviewer,
            "decision": verdict.value,
            "comment": comment,
            "signature": signature,
            **({"statements": list(lines)} if lines else {}),
        },
    }


def under_another_name(approval: Json) -> Json:
    """The same with a longer name, for when another Approval has the usual one."""
    name = f"{approval['metadata']['name']}-{_digest(approval['spec']['signature'])}"
    return {**approval, "metadata": {"name": _fitting(name)}}


def statement_of(request: JsonObject) -> str:
    """The statement, made from the fields: what people read here is what they sign.

    Raises CountersignError.
    """
    from countersign.api.v1alpha1 import parse_change_request  # noqa: PLC0415  # they take longer than most commands
    from countersign.signatures.statement import render  # noqa: PLC0415  # they take longer than most commands

    try:
        statement = render(parse_change_request(request))
    except WireError as error:
        raise CountersignError(
            f"This version of Countersign does not know all fields of ChangeRequest {name_of(request)}. Update it, then retry. ({error})"
        ) from None
    if statement != text(request, "spec", "statement"):
        raise CountersignError(
            f"The statement of {name_of(request)} contradicts its other fields. Do not approve it, and tell your platform team: "
            "somebody forged it, or this program is older than the cluster's."
        )
    return statement


def _fitting(name: str) -> str:
    """The name, shortened to the 253 characters that Kubernetes allows."""
    return (
        name
        if len(name) <= _LONGEST_NAME
        else f"{name[: _LONGEST_NAME - 9].rstrip('-.')}-{_digest(name)}"
    )


def _digest(words: str) -> str:
    import hashlib  # noqa: PLC0415  # few names need it

    return hashlib.sha256(words.encode()).hexdigest()[:8]
