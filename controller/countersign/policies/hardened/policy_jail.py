"""`policy_jail`: uses API Priority and Fairness to block agents' writes to admission policies.

Writes to admission policies skip all policies and webhooks, except those loaded from files on the
API server's host (docs/security/static-manifest.md), which few clusters can have. Priority and
Fairness exists on every cluster and runs before authorization, so it blocks a cluster-admin too. A
priority level with no seats (a "jail", KEP-1040) never dispatches its one queued request, and
answers 429 to all others. A FlowSchema assigns the agents' writes to admissionregistration.k8s.io
to that level.

The level must queue: one that rejects immediately would let a single request through whenever none
is running (apiserver: queueset.go, canAccommodateSeatsLocked). FlowSchemas do pass through
admission, and the policy `countersign-guards` protects this one, so the two protect each other.

It does not block members of system:masters (a mandatory FlowSchema exempts them), impersonated
requests (they count as the impersonated user's), or agents whose subject has a glob, `groups` or
`extra`, since a FlowSchema's subject only matches one exact name or group.
"""

from collections.abc import Iterable
from typing import Final

from countersign.api.types import AgentIdentity, Subject, SubjectKind
from countersign.decision.identify import is_glob
from countersign.kube.document import Json
from countersign.kube.syntax import is_dns_subdomain
from countersign.policies.objects import AdmissionObject, ClusterConfig, build_flow_control_object

NAME: Final = "countersign-jail"
# Precedence 1 belongs to the mandatory `exempt` FlowSchema for system:masters. The API server's
# suggested FlowSchemas start at 2, and match other requests.
PRECEDENCE: Final = 2
_WRITES: Final = ("create", "delete", "deletecollection", "patch", "update")
_GROUP: Final = "admissionregistration.k8s.io"


def build_policy_write_throttle(
    cluster_config: ClusterConfig, identities: Iterable[AgentIdentity]
) -> list[AdmissionObject]:
    """Return the PriorityLevelConfiguration and the FlowSchema.

    Return nothing if `policy_jail` is off, or if a FlowSchema can match no agent.
    """
    subjects = list_flow_schema_subjects(identities)
    if not cluster_config.jail or not subjects:
        return []
    level = {
        "type": "Limited",
        "limited": {
            "nominalConcurrencyShares": 0,
            "lendablePercent": 0,
            "borrowingLimitPercent": 0,
            "limitResponse": {
                "type": "Queue",
                "queuing": {"queues": 1, "handSize": 1, "queueLengthLimit": 1},
            },
        },
    }
    rule = {"verbs": list(_WRITES), "apiGroups": [_GROUP], "resources": ["*"], "clusterScope": True}
    schema = {
        "priorityLevelConfiguration": {"name": NAME},
        "matchingPrecedence": PRECEDENCE,
        "rules": [{"subjects": subjects, "resourceRules": [rule]}],
    }
    # The priority level comes first, since the API server ignores a FlowSchema whose level does not
    # exist.
    return [
        build_flow_control_object(cluster_config, "PriorityLevelConfiguration", NAME, level),
        build_flow_control_object(cluster_config, "FlowSchema", NAME, schema),
    ]


def list_flow_schema_subjects(identities: Iterable[AgentIdentity]) -> list[Json]:
    """The agents' subjects that a FlowSchema can express, without duplicates."""
    subjects = {}
    for identity in identities:
        for subject in identity.subjects:
            if flow_subject := _to_flow_schema_subject(subject):
                subjects[str(flow_subject)] = flow_subject
    return list(subjects.values())


def can_flow_schema_throttle_agent(identity: AgentIdentity) -> bool:
    """Whether the FlowSchema can match every subject of this AgentIdentity."""
    return all(_to_flow_schema_subject(subject) is not None for subject in identity.subjects)


def _to_flow_schema_subject(subject: Subject) -> Json | None:
    """Convert a subject to a FlowSchema subject.

    Return None if a FlowSchema cannot express it without matching additional users.
    """
    if subject.groups or subject.extra:
        return None
    match subject.kind:
        case SubjectKind.SERVICE_ACCOUNT if subject.name != "*" and not is_dns_subdomain(
            subject.name
        ):
            return None  # The API server would reject the FlowSchema, for all agents.
        case SubjectKind.GROUP if subject.name == "*":
            return None  # In a FlowSchema, this name matches everybody.
        case SubjectKind.SERVICE_ACCOUNT:
            return {
                "kind": "ServiceAccount",
                "serviceAccount": {"namespace": subject.namespace, "name": subject.name},
            }
        case SubjectKind.GROUP:
            return {"kind": "Group", "group": {"name": subject.name}}
        case SubjectKind.USER:
            return (
                None if is_glob(subject.name) else {"kind": "User", "user": {"name": subject.name}}
            )
