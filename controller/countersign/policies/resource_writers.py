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
from countersign.kube.cel import cel
from countersign.policies.matching import IS_HUMAN, USERNAME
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
    build_validating_policy,
    build_validation,
)
from countersign.policies.shards import AgentShard
from countersign.policies.suspension_access import (
    ONLY_ADDS_SUSPENSION,
    SUSPENSION_IMMUTABLE_VALIDATION,
)

NAME: Final = "countersign-records"
VERB: Final = "break-glass"
_MANAGED_FIELDS_PER_WRITE: Final = 4_096

# The requester may change the annotation `reason` any number of times, so `managedFields` then has
# a fixed maximum size. That size must not block the webhook, or a withdrawal, which happens at most
# twice. So each of those writes may add `_MANAGED_FIELDS_PER_WRITE` characters instead.
_HAS_SMALL_MANAGED_FIELDS: Final = build_managed_fields_bounded_cel(
    max_size=cel(t"variables.free == {ANNOTATION_REASON} ? {MAX_MANAGED_FIELDS} : 0"),
    max_growth=cel(t"""
        variables.free in ["", {ANNOTATION_REASON}] ? 0 : {_MANAGED_FIELDS_PER_WRITE}
    """),
)
_UPDATE_VARIABLES: Final = {
    "oldNotes": "oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})",
    "newNotes": "object == null ? {} : object.metadata.?annotations.orValue({})",
    "outcome": 'oldObject.?status.outcome.orValue("Pending")',
    "byRequester": cel(t"""
        oldObject.?spec.requester.username == optional.of({USERNAME:cel})
        // An agent that has a person's username never counts as that person.
        && (oldObject.?spec.requester.agents.orValue([]).size() > 0 || !variables.agent)
    """),
    "bySponsor": cel(t"""
        {USERNAME:cel} in variables.oldNotes[?{ANNOTATION_SPONSORS}].orValue("").split("\\n")
        && !variables.agent
    """),
    "withdraws": cel(t"""
        variables.newNotes[?{ANNOTATION_WITHDRAWN}] == optional.of({USERNAME:cel})
        && (!({ANNOTATION_WITHDRAWN} in variables.oldNotes)
            && (variables.outcome == "Pending"
              || variables.outcome == "Approved" && oldObject.?spec.target.resource.orValue("") == {WRITE_ACCESS_RESOURCE})
            && (variables.byRequester || variables.bySponsor)
          // A sponsor's withdrawal ends the agent's follow-up denials. So it may also follow the
          // agent's own withdrawal, or a rejection.
          || ({ANNOTATION_WITHDRAWN} in variables.oldNotes
              ? variables.oldNotes[?{ANNOTATION_WITHDRAWN}] == oldObject.?spec.requester.username
              : variables.outcome == "Rejected")
            && !variables.byRequester
            && variables.bySponsor)
    """),
    "explains": cel(t"""
        variables.byRequester
        // The reason may change until a reviewer has relied on it. But a reviewer may be faster
        // than a job's first reason, which must not fail the job.
        && (!({ANNOTATION_REASON} in variables.oldNotes)
          || variables.outcome == "Pending" && oldObject.?status.approvals.orValue([]).size() == 0)
        && variables.newNotes[?{ANNOTATION_REASON}].orValue("").size() <= {MAX_REQUEST_REASON}
    """),
    "free": cel(t"""
        // The one annotation of a ChangeRequest that this update may change, or "".
        request.resource.resource != "changerequests" ? ""
        : variables.byWebhook ?
          (variables.newNotes[?{ANNOTATION_REJECTION}] != variables.oldNotes[?{ANNOTATION_REJECTION}] ? {ANNOTATION_REJECTION}
          : variables.newNotes[?{ANNOTATION_UNINSTALLATION}] != variables.oldNotes[?{ANNOTATION_UNINSTALLATION}] ? {ANNOTATION_UNINSTALLATION}
          : {ANNOTATION_MEANWHILE})
        : variables.withdraws ? {ANNOTATION_WITHDRAWN}
        : variables.explains ? {ANNOTATION_REASON}
        : ""
    """),
    "same": cel(t"""
        // Nothing changes but the free annotation, and its record in `managedFields`.
        object.?spec == oldObject.?spec
        && {build_unchanged_cel("metadata", "annotations", "managedFields"):cel}
        && variables.newNotes.all(key, key == variables.free
          || key in variables.oldNotes && variables.oldNotes[key] == variables.newNotes[key])
        && variables.oldNotes.all(key, key == variables.free || key in variables.newNotes)
        && {_HAS_SMALL_MANAGED_FIELDS:cel}
    """),
}
"""The CEL variables that say what an update of a ChangeRequest or an Approval may change."""


def build_request_and_approval_write_policies(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    statuses = [f"{kind}/status" for kind in sorted([*OWN_KINDS, *RECORDS])]
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": build_match_constraints(
            ResourceRule(
                GROUP, sorted([*RECORDS, log_segment.PLURAL]), ["CREATE", "UPDATE", "DELETE"]
            ),
            ResourceRule(GROUP, ["protectedenvironments", *statuses], ["CREATE", "UPDATE"]),
        ),
        "variables": {
            **build_is_agent_cel_variables(agent_shards),
            "byOperator": cel(t"{USERNAME:cel} == {cluster_config.operator_username}"),
            "byWebhook": cel(t"{USERNAME:cel} == {cluster_config.webhook_username}"),
            "subresource": 'request.?subResource.orValue("")',
            **_UPDATE_VARIABLES,
        },
        "validations": [
            build_validation(
                cel(t"""
                    request.resource.resource != {log_segment.PLURAL}
                    || variables.byOperator
                    || variables.byWebhook && request.operation != "DELETE"
                """),
                "Only Countersign writes and deletes the stored decision log. To read it, run `kubectl countersign log show --stored`.",
            ),
            build_validation(
                cel(t"""
                    request.resource.resource != "changerequests"
                    || request.operation != "CREATE"
                    || variables.byWebhook
                """),
                "Only Countersign's webhook creates ChangeRequests, when it denies a change that requires approval. To request approval, run the command that makes the change.",
            ),
            build_validation(
                cel(t"""
                    request.resource.resource != "changerequests"
                    || request.operation != "UPDATE"
                    || variables.subresource != ""
                    || variables.same
                """),
                f"In a ChangeRequest, only the annotation {ANNOTATION_REASON} may change. Only the requester may write it, with at most {MAX_REQUEST_REASON} characters. A stored reason may change only while the request is pending and has no approval. "
                "To withdraw a pending request or write access, its requester or a sponsor (a person who runs that agent) runs `kubectl countersign withdraw`.",
            ),
            build_validation(
                cel(t"""
                    request.resource.resource != "approvals"
                    || request.operation != "UPDATE"
                    || variables.subresource != ""
                    || variables.same
                """),
                "Nobody may change an Approval. To revoke it, reject its change request.",
            ),
            build_validation(
                cel(t"""
                    variables.subresource != "status" || variables.byOperator || {ONLY_ADDS_SUSPENSION:cel}
                """),
                "Only Countersign's operator writes the status of its objects. Change the spec instead.",
            ),
            SUSPENSION_IMMUTABLE_VALIDATION,
            build_validation(
                cel(t"""
                    // The webhook reads a lockdown in the status. A mutating policy could remove it
                    // even from the operator's own writes.
                    request.resource.resource != "protectedenvironments"
                    || variables.subresource != "status"
                    || request.operation != "UPDATE"
                    || oldObject.?status.lockdown.incident.orValue("") == ""
                    || object.?status.lockdown.incident.orValue("") == oldObject.?status.lockdown.incident.orValue("")
                    // Only the stored spec proves that people have lifted the lockdown, since a
                    // mutating policy may have changed the spec in this request.
                    || oldObject.?spec.lockdownLifted.orValue("") == oldObject.?status.lockdown.incident.orValue("")
                """),
                "A lockdown ends only when spec.lockdownLifted names its incident. A lockdown denies agents' protected changes after tampering. To end it, do not edit the status: in the ProtectedEnvironment named default, copy status.lockdown.incident to spec.lockdownLifted. If you did not change the status, a mutating policy or webhook did: "
                "remove that policy or webhook.",
            ),
            build_validation(
                'request.operation != "DELETE" || variables.byOperator',
                "Only Countersign's operator deletes ChangeRequests and Approvals, some time after the change request has ended. To end a pending one, withdraw or reject it.",
            ),
            build_validation(
                cel(t"""
                    request.resource.resource != "protectedenvironments"
                    || variables.subresource != ""
                    || object.?spec.glass.orValue({{}}) == {{}}
                    || object.?spec.glass.orValue({{}}) == (oldObject == null ? {{}} : oldObject.?spec.glass.orValue({{}}))
                    || {IS_HUMAN:cel}
                      && authorizer.group({GROUP}).resource("protectedenvironments").name({DEFAULT_ENVIRONMENT}).check({VERB}).allowed()
                """),
                f"Only a human with the verb {VERB} on protectedenvironments.{GROUP} may use break-glass. Cluster administrators have that verb; for others, bind the ClusterRole countersign-break-glass. "
                f"A username that begins with system:, such as system:admin, counts as a machine: {MANUAL}operations/break-glass.md",
            ),
        ],
    }
    return build_validating_policy(cluster_config, NAME, spec)
