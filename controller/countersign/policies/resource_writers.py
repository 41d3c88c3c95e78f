"""Builds the admission policy that limits who may write our records, and who may use break-glass.

The records are ChangeRequests, Approvals, the stored decision log and the status of our custom
resources (docs/reference/decision-rules.md, "Who may write what").

Only a human with the verb `break-glass` may use break-glass. Cluster administrators have this verb;
editors of environments do not. The webhook checks the rest (decision/emergency.py).
"""

from collections.abc import Sequence
from typing import Final

from countersign.api import log_segment
from countersign.api.names import (
    ANNOTATION_MEANWHILE,
    ANNOTATION_REASON,
    ANNOTATION_REJECTION,
    ANNOTATION_SPONSORS,
    ANNOTATION_UNINSTALLATION,
    ANNOTATION_WITHDRAWN,
    DEFAULT_ENVIRONMENT,
    GROUP,
    MANUAL,
    MAX_REQUEST_REASON,
    WRITE_ACCESS_RESOURCE,
)
from countersign.kube.cel import join_with_and, join_with_or, negate, quote_string
from countersign.policies.matching import USERNAME, build_is_human_cel
from countersign.policies.narrow_updates import (
    MAX_MANAGED_FIELDS,
    build_managed_fields_bounded_cel,
    build_unchanged_cel,
)
from countersign.policies.objects import (
    OWN_KINDS,
    RECORDS,
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_is_agent_cel_variables,
    build_match_constraints,
    build_operation_in_cel,
    build_resource_in_cel,
    build_subresource_is_cel,
    build_validating_policy,
    build_validation,
    build_variable,
)
from countersign.policies.shards import AgentShard
from countersign.policies.suspension_access import (
    ONLY_ADDS_SUSPENSION,
    SUSPENSION_IMMUTABLE_VALIDATION,
)

NAME: Final = "countersign-records"
VERB: Final = "break-glass"
_MANAGED_FIELDS_PER_WRITE: Final = 4_096


def build_request_and_approval_write_policies(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    statuses = [f"{kind}/status" for kind in sorted([*OWN_KINDS, *RECORDS])]
    by_operator, by_webhook = (
        f"{USERNAME} == {quote_string(cluster_config.operator_username)}",
        f"{USERNAME} == {quote_string(cluster_config.webhook_username)}",
    )
    request, approval, environment = (
        build_resource_in_cel([kind])
        for kind in ("changerequests", "approvals", "protectedenvironments")
    )
    updated = join_with_and(build_operation_in_cel("UPDATE"), build_subresource_is_cel())
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(
            ResourceRule(
                GROUP, sorted([*RECORDS, log_segment.PLURAL]), ["CREATE", "UPDATE", "DELETE"]
            ),
            ResourceRule(GROUP, ["protectedenvironments", *statuses], ["CREATE", "UPDATE"]),
        ),
        "variables": [
            *build_is_agent_cel_variables(agent_shards),
            build_variable(
                "oldNotes", "oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})"
            ),
            build_variable(
                "newNotes", "object == null ? {} : object.metadata.?annotations.orValue({})"
            ),
            build_variable(
                "free", f'{request} ? ({_build_writable_annotation_cel(by_webhook)}) : ""'
            ),
            build_variable("same", _build_spec_and_metadata_unchanged_cel()),
        ],
        "validations": [
            build_validation(
                join_with_or(
                    negate(build_resource_in_cel([log_segment.PLURAL])),
                    by_operator,
                    join_with_and(by_webhook, negate(build_operation_in_cel("DELETE"))),
                ),
                "Only Countersign writes and deletes the stored decision log. To read it, run `kubectl countersign log show --stored`.",
            ),
            build_validation(
                join_with_or(negate(request), negate(build_operation_in_cel("CREATE")), by_webhook),
                "Only Countersign's webhook creates ChangeRequests, when it denies a change that requires approval. To request approval, run the command that makes the change.",
            ),
            build_validation(
                join_with_or(negate(join_with_and(request, updated)), "variables.same"),
                f"In a ChangeRequest, only the annotation {ANNOTATION_REASON} may change. Only the requester may write it, with at most {MAX_REQUEST_REASON} characters. A stored reason may change only while the request is pending and has no approval. "
                "To withdraw a pending request or write access, its requester or a sponsor (a person who runs that agent) runs `kubectl countersign withdraw`.",
            ),
            build_validation(
                join_with_or(negate(join_with_and(approval, updated)), "variables.same"),
                "Nobody may change an Approval. To revoke it, reject its change request.",
            ),
            build_validation(
                join_with_or(
                    negate(build_subresource_is_cel("status")), by_operator, ONLY_ADDS_SUSPENSION
                ),
                "Only Countersign's operator writes the status of its objects. Change the spec instead.",
            ),
            SUSPENSION_IMMUTABLE_VALIDATION,
            build_validation(
                join_with_or(
                    negate(
                        join_with_and(
                            environment,
                            build_subresource_is_cel("status"),
                            build_operation_in_cel("UPDATE"),
                        )
                    ),
                    _build_lockdown_preserved_cel(),
                ),
                "A lockdown ends only when spec.lockdownLifted names its incident. A lockdown denies agents' protected changes after tampering. To end it, do not edit the status: in the ProtectedEnvironment named default, copy status.lockdown.incident to spec.lockdownLifted. If you did not change the status, a mutating policy or webhook did: "
                "remove that policy or webhook.",
            ),
            build_validation(
                join_with_or(negate(build_operation_in_cel("DELETE")), by_operator),
                "Only Countersign's operator deletes ChangeRequests and Approvals, some time after the change request has ended. To end a pending one, withdraw or reject it.",
            ),
            build_validation(
                join_with_or(
                    negate(join_with_and(environment, build_subresource_is_cel())),
                    _build_no_new_break_glass_cel(),
                    join_with_and(build_is_human_cel(), _build_may_break_glass_cel()),
                ),
                f"Only a human with the verb {VERB} on protectedenvironments.{GROUP} may use break-glass. Cluster administrators have that verb; for others, bind the ClusterRole countersign-break-glass. "
                f"A username that begins with system:, such as system:admin, counts as a machine: {MANUAL}operations/break-glass.md",
            ),
        ],
    }
    return build_validating_policy(cluster_config, NAME, spec)


def _build_no_new_break_glass_cel() -> str:
    """CEL: whether the request neither adds nor changes `spec.glass` (break-glass)."""
    new = "object.?spec.glass.orValue({})"
    return join_with_or(
        f"{new} == {{}}",
        f"{new} == (oldObject == null ? {{}} : oldObject.?spec.glass.orValue({{}}))",
    )


def _build_may_break_glass_cel() -> str:
    """CEL: whether the API server's authorizers grant the requester the verb `break-glass`."""
    about = f"authorizer.group({quote_string(GROUP)}).resource('protectedenvironments').name({quote_string(DEFAULT_ENVIRONMENT)})"
    return f"{about}.check({quote_string(VERB)}).allowed()"


def _build_lockdown_preserved_cel() -> str:
    """CEL: whether the request leaves a lockdown in the status, where the webhook reads it.

    A mutating policy could remove it even from the operator's own writes.

    Only the stored spec counts as proof that people have lifted the lockdown, since a mutating
    policy may have changed the spec in this request.
    """
    old, new = (f'{tree}.?status.lockdown.incident.orValue("")' for tree in ("oldObject", "object"))
    return join_with_or(
        f'{old} == ""', f"{new} == {old}", f'oldObject.?spec.lockdownLifted.orValue("") == {old}'
    )


def _build_spec_and_metadata_unchanged_cel() -> str:
    """CEL: whether the spec and the metadata are unchanged, apart from one annotation.

    The variable `free` names that annotation. Its record in `managedFields` may change too.

    The requester may change the annotation `reason` any number of times, so `managedFields` then
    has a fixed maximum size. That size must not block the webhook, or a withdrawal, which happens
    at most twice. So each of those writes may add `_MANAGED_FIELDS_PER_WRITE` characters instead.
    """
    reason = quote_string(ANNOTATION_REASON)
    return join_with_and(
        "object.?spec == oldObject.?spec",
        build_unchanged_cel("metadata", "annotations", "managedFields"),
        build_maps_equal_except_cel("variables.oldNotes", "variables.newNotes", "variables.free"),
        build_managed_fields_bounded_cel(
            max_size=f"variables.free == {reason} ? {MAX_MANAGED_FIELDS} : 0",
            max_growth=f'variables.free in ["", {reason}] ? 0 : {_MANAGED_FIELDS_PER_WRITE}',
        ),
    )


def build_maps_equal_except_cel(old: str, new: str, except_key: str) -> str:
    return join_with_and(
        f"{new}.all(key, key == {except_key} || (key in {old} && {old}[key] == {new}[key]))",
        f"{old}.all(key, key == {except_key} || key in {new})",
    )


def _build_writable_annotation_cel(is_webhook_user_cel: str) -> str:
    """CEL: the one annotation of a ChangeRequest that this update may change, or "".

    The webhook may write `rejection`, `uninstallation` or `meanwhile`, the requester or a sponsor
    `withdrawn-by`, and the requester `reason`, until a reviewer has relied on it. An agent that has
    a person's username never counts as that person.
    """
    reason, withdrawn = quote_string(ANNOTATION_REASON), quote_string(ANNOTATION_WITHDRAWN)
    asked = join_with_and(
        f"oldObject.?spec.requester.username == optional.of({USERNAME})",
        "oldObject.?spec.requester.agents.orValue([]).size() > 0 || !variables.agent",
    )
    is_sponsor = join_with_and(
        f'{USERNAME} in variables.oldNotes[?{quote_string(ANNOTATION_SPONSORS)}].orValue("").split("\\n")',
        "!variables.agent",
    )
    outcome = 'oldObject.?status.outcome.orValue("Pending")'
    is_open_access = join_with_and(
        f'{outcome} == "Approved"',
        f'oldObject.?spec.target.resource.orValue("") == {quote_string(WRITE_ACCESS_RESOURCE)}',
    )
    withdraws = join_with_and(
        f"variables.newNotes[?{withdrawn}] == optional.of({USERNAME})",
        join_with_or(
            join_with_and(
                f"!({withdrawn} in variables.oldNotes)",
                join_with_or(f'{outcome} == "Pending"', is_open_access),
                join_with_or(asked, is_sponsor),
            ),
            # A sponsor's withdrawal ends the agent's follow-up denials. So it may also follow the
            # agent's own withdrawal, or a rejection.
            join_with_and(
                f"{withdrawn} in variables.oldNotes"
                f" ? variables.oldNotes[?{withdrawn}] == oldObject.?spec.requester.username"
                f' : {outcome} == "Rejected"',
                negate(asked),
                is_sponsor,
            ),
        ),
    )
    is_undecided = join_with_and(
        f'{outcome} == "Pending"', "oldObject.?status.approvals.orValue([]).size() == 0"
    )
    explains = join_with_and(
        asked,
        # A reviewer may be faster than a job's first reason, which must not fail the job.
        join_with_or(f"!({reason} in variables.oldNotes)", is_undecided),
        f'variables.newNotes[?{reason}].orValue("").size() <= {MAX_REQUEST_REASON}',
    )
    by_webhook = quote_string(ANNOTATION_MEANWHILE)
    for key in map(quote_string, (ANNOTATION_UNINSTALLATION, ANNOTATION_REJECTION)):
        is_changed = f"variables.newNotes[?{key}] != variables.oldNotes[?{key}]"
        by_webhook = f"{is_changed} ? {key} : {by_webhook}"
    return f'{is_webhook_user_cel} ? ({by_webhook}) : {withdraws} ? {withdrawn} : {explains} ? {reason} : ""'
