"""Who may write ChangeRequests, Approvals and the status of our kinds (docs/rules.md, "Who may
write what"), and who may break the glass.

Only a human with the verb `break-glass` may break the glass. Cluster administrators have this verb,
editors of environments do not. The webhook checks the rest (decision/emergency.py).
"""

from typing import Final

from countersign.api.names import (
    ANNOTATION_MEANWHILE,
    ANNOTATION_REASON,
    ANNOTATION_SPONSORS,
    ANNOTATION_WITHDRAWN,
    DEFAULT_ENVIRONMENT,
    GROUP,
    LABEL_AGENT,
)
from countersign.kube.cel import every, literal, negated, some
from countersign.policies.matching import USERNAME, is_human
from countersign.policies.objects import (
    OWN_KINDS,
    RECORDS,
    Guard,
    Rule,
    Site,
    constraints,
    has_subresource,
    operation,
    policy,
    refusal,
    resource_in,
    variable,
)
from countersign.policies.suspension_access import SUSPENDS, SUSPENSION_STAYS

NAME: Final = "countersign-records"
VERB: Final = "break-glass"
_REASON_LENGTH: Final = 500


def record_policies(site: Site) -> list[Guard]:
    statuses = [f"{kind}/status" for kind in sorted([*OWN_KINDS, *RECORDS])]
    by_operator, by_webhook = (
        f"{USERNAME} == {literal(site.operator)}",
        f"{USERNAME} == {literal(site.webhook)}",
    )
    request, approval, environment = (
        resource_in([kind]) for kind in ("changerequests", "approvals", "protectedenvironments")
    )
    updated = every(operation("UPDATE"), has_subresource())
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": constraints(
            Rule(GROUP, sorted(RECORDS), ["CREATE", "UPDATE", "DELETE"]),
            Rule(GROUP, ["protectedenvironments", *statuses], ["CREATE", "UPDATE"]),
        ),
        "variables": [
            variable(
                "oldLabels", "oldObject == null ? {} : oldObject.metadata.?labels.orValue({})"
            ),
            variable("newLabels", "object == null ? {} : object.metadata.?labels.orValue({})"),
            variable(
                "oldNotes", "oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})"
            ),
            variable("newNotes", "object == null ? {} : object.metadata.?annotations.orValue({})"),
            variable("free", f'{request} ? ({_free_note(by_webhook)}) : ""'),
            variable("same", _same()),
        ],
        "validations": [
            refusal(
                some(negated(request), negated(operation("CREATE")), by_webhook),
                "Only Countersign's webhook creates ChangeRequests, when it denies a change that requires approval. To request approval, run the command that makes the change.",
            ),
            refusal(
                some(negated(every(request, updated)), "variables.same"),
                f"In a ChangeRequest, only the annotation {ANNOTATION_REASON} may change. Only the requester may write it, with at most {_REASON_LENGTH} characters. "
                "To withdraw a pending request, its requester or a sponsor runs `kubectl countersign withdraw`.",
            ),
            refusal(
                some(negated(every(approval, updated)), "variables.same"),
                "Nobody may change an Approval. To revoke it, reject its change request.",
            ),
            refusal(
                some(negated(has_subresource("status")), by_operator, SUSPENDS),
                "Only Countersign's operator writes the status of its objects. Change the spec instead.",
            ),
            SUSPENSION_STAYS,
            refusal(
                some(
                    negated(every(environment, has_subresource("status"), operation("UPDATE"))),
                    _lockdown_stays(),
                ),
                "A lockdown ends only when spec.lockdownLifted names its incident. If you did not change the status, a mutating policy or webhook did: "
                "remove that policy or webhook.",
            ),
            refusal(
                some(negated(operation("DELETE")), by_operator),
                "Only Countersign's operator deletes ChangeRequests and Approvals, some time after the change request has ended. To end a pending one, withdraw or reject it.",
            ),
            refusal(
                some(
                    negated(every(environment, has_subresource())),
                    _no_new_glass(),
                    every(is_human(), _may_break_glass()),
                ),
                f"Only a human with the verb {VERB} on protectedenvironments.{GROUP} may use break-glass. Cluster administrators have that verb; for others, bind the ClusterRole countersign-break-glass.",
            ),
        ],
    }
    return policy(site, NAME, spec)


def _no_new_glass() -> str:
    """CEL: whether the request announces no broken glass that was not there before."""
    new = "object.?spec.glass.orValue({})"
    return some(
        f"{new} == {{}}",
        f"{new} == (oldObject == null ? {{}} : oldObject.?spec.glass.orValue({{}}))",
    )


def _may_break_glass() -> str:
    """CEL: the decision of the API server's authorizers."""
    about = f"authorizer.group({literal(GROUP)}).resource('protectedenvironments').name({literal(DEFAULT_ENVIRONMENT)})"
    return f"{about}.check({literal(VERB)}).allowed()"


def _lockdown_stays() -> str:
    """CEL: whether a lockdown stays in the status, where the webhook reads it.

    A mutating policy could remove it even from the operator's own writes.

    Only the stored spec counts as proof that people have lifted the lockdown: a mutating policy may
    have changed the spec in this request.
    """
    old, new = (f'{tree}.?status.lockdown.incident.orValue("")' for tree in ("oldObject", "object"))
    return some(
        f'{old} == ""', f"{new} == {old}", f'oldObject.?spec.lockdownLifted.orValue("") == {old}'
    )


def _same() -> str:
    """CEL: whether the spec and the metadata are unchanged, apart from the annotation `free` and
    the label that we put on agents' writes.
    """
    return every(
        "object.?spec == oldObject.?spec",
        "object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])",
        "object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])",
        same_members("variables.oldLabels", "variables.newLabels", literal(LABEL_AGENT)),
        same_members("variables.oldNotes", "variables.newNotes", "variables.free"),
    )


def same_members(old: str, new: str, free: str) -> str:
    return every(
        f"{new}.all(key, key == {free} || (key in {old} && {old}[key] == {new}[key]))",
        f"{old}.all(key, key == {free} || key in {new})",
    )


def _free_note(by_webhook: str) -> str:
    """CEL: the one annotation of a ChangeRequest that this update may change, or ""."""
    reason, withdrawn = literal(ANNOTATION_REASON), literal(ANNOTATION_WITHDRAWN)
    asked = f"oldObject.?spec.requester.username == optional.of({USERNAME})"
    is_sponsor = f'{USERNAME} in variables.oldNotes[?{literal(ANNOTATION_SPONSORS)}].orValue("").split("\\n")'
    withdraws = every(
        f"variables.newNotes[?{withdrawn}] == optional.of({USERNAME})",
        some(
            every(
                f"!({withdrawn} in variables.oldNotes)",
                'oldObject.?status.outcome.orValue("Pending") == "Pending"',
                some(asked, is_sponsor),
            ),
            # A sponsor who takes over the agent's withdrawal ends its follow-up denials.
            every(
                f"{withdrawn} in variables.oldNotes",
                f"variables.oldNotes[?{withdrawn}] == oldObject.?spec.requester.username",
                negated(asked),
                is_sponsor,
            ),
        ),
    )
    explains = every(asked, f'variables.newNotes[?{reason}].orValue("").size() <= {_REASON_LENGTH}')
    return f'{by_webhook} ? {literal(ANNOTATION_MEANWHILE)} : {withdraws} ? {withdrawn} : {explains} ? {reason} : ""'
