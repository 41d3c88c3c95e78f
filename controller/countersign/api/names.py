"""Names that cannot change between releases.

Signatures, labels and people's manifests contain them.
"""

from typing import Final, Literal

GROUP: Final = "kube-countersign.dev"
VERSION: Final = "v1alpha1"
API_VERSION: Final = f"{GROUP}/{VERSION}"
API_ROOT: Final = f"/apis/{API_VERSION}"
SIGNED_API_VERSION: Final = f"{GROUP}/v1alpha1"
"""Part of every signed text. It never changes."""

RBAC: Final = "rbac.authorization.k8s.io"

MAX_REQUESTS_PER_SIGNATURE: Final = 100
"""The maximum number of change requests that one signature may cover.

A person can still read that many names, and the lines fit into each Approval.
"""

LABEL_AGENT: Final = f"{GROUP}/agent"
LABEL_PROTECTED: Final = f"{GROUP}/protected"
LABEL_ACCOUNTS: Final = f"{GROUP}/accounts"
ALL_AGENTS: Final = "agents"
"""The value of the accounts label on a namespace in which every ServiceAccount is an agent.

`add agent` creates such a namespace.
"""
LABEL_ROSTER: Final = f"{GROUP}/roster"
"""The label on a Reviewer or an AgentIdentity that names the roster from which `sync` manages it."""
LABEL_PERSON: Final = f"{GROUP}/made-by"
"""The label on objects that a person created in a namespace where people also need approval."""

ANNOTATION_CREATED_BY: Final = f"{GROUP}/created-by"
"""Holds an agent's username, or PERSON_PREFIX and a person's username.

The prefix is needed because both may have the same username.
"""
PERSON_PREFIX: Final = "person:"
ANNOTATION_CREATED_AS: Final = f"{GROUP}/created-as"
"""Names the object to which the creator annotation applies (decision/own_work.py).

A copy of both annotations on another object therefore has no effect.
"""

ANNOTATION_ENVIRONMENTS: Final = f"{GROUP}/environments"
"""Names of environments, separated by commas.

On a namespace, they are those that it could leave by a change of its labels. On a ConfigMap with
data for `undo`, they are those of that data.
"""
ANNOTATION_LOG: Final = f"{GROUP}/log"
"""On a ChangeRequest: the position of the webhook's decision log."""

MAX_REQUEST_REASON: Final = 500
"""The most characters in the annotation `ANNOTATION_REASON`."""
ANNOTATION_REASON: Final = f"{GROUP}/reason"
# The protected objects that are deleted with the target
ANNOTATION_DEPENDENTS: Final = f"{GROUP}/dependents"
# How many replicas the workload had when its deletion was requested
ANNOTATION_REPLICAS: Final = f"{GROUP}/replicas"
# The usernames of the agent's sponsors, who may withdraw the request
ANNOTATION_SPONSORS: Final = f"{GROUP}/sponsors"
ANNOTATION_WITHDRAWN: Final = f"{GROUP}/withdrawn-by"
# For reviewers: what else the agent has tried, and got a follow-up denial for
ANNOTATION_MEANWHILE: Final = f"{GROUP}/meanwhile"
# The Helm release whose uninstallation needs this request (api/helm.py)
ANNOTATION_UNINSTALLATION: Final = f"{GROUP}/uninstallation"
# The digest of the rejection that the webhook has verified
ANNOTATION_REJECTION: Final = f"{GROUP}/rejection"
"""Annotations on a ChangeRequest (docs/reference/decision-rules.md, Who may write what).

Lists have one item per line.
"""

LABEL_KEPT: Final = f"{GROUP}/kept"
"""The label on the retained volumes of an approved deletion, and on its retention record.

On a volume, the annotation with the same name identifies the PVC that it belonged to
(api/retained_volumes.py).
"""
ANNOTATION_KEPT: Final = LABEL_KEPT
ANNOTATION_UNDO: Final = f"{GROUP}/undo"
ANNOTATION_UNDONE: Final = f"{GROUP}/undone"
ANNOTATION_DISCARD: Final = f"{GROUP}/discard"
"""These three annotations belong on a retention record.

People set ANNOTATION_UNDO to ask the operator to restore the data, and ANNOTATION_DISCARD to ask it
to delete the data now. The operator sets ANNOTATION_UNDONE when it has restored the data.
"""

ANNOTATION_REVOKED: Final = f"{GROUP}/revoked"
"""Set on a retention record once people have undone a deletion that its approvals cover.

The operator then revokes those approvals by setting the UNDONE condition on the change request.
"""
UNDONE: Final = "Undone"
ANNOTATION_UNUSED: Final = f"{GROUP}/unused"
"""Marks the retention record of a namespace whose approvals ended without being used.

The namespace and its PVCs still existed at that time.
"""
OWN_WORK_PREFIX: Final = "own-work-"
"""The name prefix of a retention record for own work, which nobody approved.

The PVC's UID follows the prefix.
"""
RELEASED_PREFIX: Final = "released-"
"""The name prefix of the retention record of a volume that was retained in advance.

Anybody may have deleted that volume's PVC. The PVC's UID follows the prefix.
"""

LABEL_HISTORY: Final = f"{GROUP}/history"
"""The label on each history entry (features/undo/history/entry.py).

Its value is the version of the entry's format, or `always` for `recordDeletions: Always`. On the
history's ClusterRoleBinding, an annotation with this key says whether the history is on.
"""
LABEL_ASIDE: Final = f"{GROUP}/put-aside"
"""A label without effect that stored copies may have. `undo` restores them without it."""

EXTRA_QUESTION: Final = f"{GROUP}/question"
"""A key in the `extra` field of Countersign's own SubjectAccessReviews.

It shows that the operator is only checking a permission, and that no agent is attempting the
access.
"""

DEFAULT_ENVIRONMENT: Final = "default"

HOME: Final = "https://github.com/ORGANISATION/countersign"
"""The release process replaces ORGANISATION with the publisher's name."""
MANUAL: Final = "docs/" if "/ORGAN" in HOME else f"{HOME}/blob/HEAD/docs/"
"""The URL of the documentation, or its path in the checkout if this tree is not published."""

type AccessAction = Literal[
    "annotate", "change", "erase", "exec", "login", "relabel", "resume", "run", "token"
]
"""What an agent rule allows with approval. It ends the target's resource, as in `pods/exec`."""

CLOUD_LOGIN_RESOURCE: Final = "serviceaccounts/login"
"""The target's resource in a change request for tokens of a cloud account."""

POD_SECURITY_RESOURCE: Final = "namespaces/relabel"
"""The target's resource in a change request for a namespace's Pod Security labels."""

WRITE_ACCESS_RESOURCE: Final = "namespaces/write"
"""The target's resource in a change request for write access to a namespace."""

WRITE_ACCESS_PATH: Final = "/access"
"""The webhook's URL path for agents' writes in an environment with `agentWrites`."""
AGENT_RULES_PATH: Final = "/rules"
"""The webhook's URL path for requests that match an agent rule (agent_rules/table.py)."""
OUTAGE_HINT_PATH: Final = "/nothing-was-changed/countersign-does-not-answer/tell-a-human"
"""The suffix of the webhook's admission URL paths.

If the webhook does not respond, the API server shows the URL to the agent, so the path serves as a
message.
"""
ANNOTATION_EXEMPT_FINALIZERS: Final = f"{GROUP}/exempt-finalizers"
"""An annotation on the history's ClusterRoleBinding, from which the plugin reads that Helm value."""

HEARTBEAT: Final = "heartbeat"
"""The name and URL path of the webhook entry for heartbeats.

The operator uses this entry to check that the API server can reach the webhook.
"""
HEARTBEAT_RESPONSE: Final = "countersign: the webhook answers"
"""The admission warning that the webhook returns for a heartbeat request."""
STOPPED_WATCHES_WARNING: Final = "countersign: these watches have stopped: "
"""Begins a further warning in that response, if a watch of the webhook has stopped."""
WATCH_STOPPED: Final = "WatchStopped"
"""The reason of every condition that reports a stopped watch (operator/watch_health.py)."""
NAMESPACES_LABELLED: Final = "NamespacesLabelled"
"""An environment has this condition, as False, while some of its namespaces lack their label."""


def derive_cluster_name(kube_system_uid: str) -> str:
    """The default name of a cluster, derived from the UID of its namespace kube-system."""
    return f"cluster-{kube_system_uid[:8]}"
