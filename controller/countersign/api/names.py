"""Names that cannot change between releases, since signatures, labels and people's manifests
contain them.
"""

from typing import Final

GROUP: Final = "kube-countersign.dev"
VERSION: Final = "v1alpha1"
API_VERSION: Final = f"{GROUP}/{VERSION}"
API_ROOT: Final = f"/apis/{API_VERSION}"
SIGNED_AS: Final = f"{GROUP}/v1alpha1"
"""Part of every signed text. It never changes."""

RBAC: Final = "rbac.authorization.k8s.io"

MOST_AT_ONCE: Final = 100
"""The most change requests that one signature may cover.

A person can still read so many names, and each Approval has room for the lines.
"""

LABEL_AGENT: Final = f"{GROUP}/agent"
LABEL_PROTECTED: Final = f"{GROUP}/protected"
LABEL_ACCOUNTS: Final = f"{GROUP}/accounts"
ALL_AGENTS: Final = "agents"
"""The label's value on a namespace in which each account is an agent.

`add agent` creates such a namespace.
"""
LABEL_PERSON: Final = f"{GROUP}/made-by"
"""On objects that a person has created in namespaces where people are held back too."""

ANNOTATION_CREATED_BY: Final = f"{GROUP}/created-by"
"""An agent's username; or a person's, after PERSON. Both may have the same."""
PERSON: Final = "person:"

ANNOTATION_ENVIRONMENTS: Final = f"{GROUP}/environments"
ANNOTATION_LOG: Final = f"{GROUP}/log"
"""On a ChangeRequest: the position of the webhook's decision log."""

ANNOTATION_REASON: Final = f"{GROUP}/reason"
ANNOTATION_REPLICAS: Final = f"{GROUP}/replicas"
ANNOTATION_SPONSORS: Final = f"{GROUP}/sponsors"
ANNOTATION_WITHDRAWN: Final = f"{GROUP}/withdrawn-by"
ANNOTATION_MEANWHILE: Final = f"{GROUP}/meanwhile"
"""On a ChangeRequest (docs/rules.md, Who may write what). Lists have one item a line."""
OUTDATED: Final = "TargetChanged"
"""The reason in the conditions of a request whose target is no longer what somebody asked about."""

LABEL_KEPT: Final = f"{GROUP}/kept"
"""On the volumes of an approved deletion, and on its record.

The annotation of this name on a volume says whose it was (api/retained_volumes.py).
"""
ANNOTATION_KEPT: Final = LABEL_KEPT
ANNOTATION_UNDO: Final = f"{GROUP}/undo"
ANNOTATION_UNDONE: Final = f"{GROUP}/undone"
ANNOTATION_DISCARD: Final = f"{GROUP}/discard"
"""On a record. With these, people ask the operator to bring the data back, or to delete it now."""

ANNOTATION_REVOKED: Final = f"{GROUP}/revoked"
"""On a record: people have undone something that its signatures cover.

The operator then ends them, by the condition UNDONE of the change request.
"""
UNDONE: Final = "Undone"
ANNOTATION_UNUSED: Final = f"{GROUP}/unused"
"""On the record of a namespace: its signatures have ended, and the namespace and its claims were
still there.
"""
OWN_WORK: Final = "own-work-"
"""Begins the name of a record that nobody has signed for. The UID of its claim follows."""

LABEL_HISTORY: Final = f"{GROUP}/history"
"""On each kept change (features/undo/history/entry.py)."""

EXTRA_QUESTION: Final = f"{GROUP}/question"
"""In the extra fields of our own access reviews.

It shows that the operator only asks, and that no agent tries the access.
"""

DEFAULT_ENVIRONMENT: Final = "default"

HOME: Final = "https://github.com/ORGANISATION/countersign"
"""A release puts in who publishes it."""
MANUAL: Final = "docs/" if "/ORGAN" in HOME else f"{HOME}/blob/HEAD/docs/"
"""Where people read the manual: on the web, or in their checkout if nobody has published this
tree.
"""

LOGIN: Final = "serviceaccounts/login"
"""The target's resource in a change request for tokens of a cloud account."""

DOOR: Final = "/rules"
"""The webhook's path for requests that meet a row of agent_rules/table.py."""
UNANSWERED: Final = "/nothing-was-changed/countersign-does-not-answer/tell-a-human"
"""Ends the paths for reviews.

If the webhook does not answer, the API server shows the path to the agent.
"""
ANNOTATION_ANSWERS: Final = f"{GROUP}/answers"
"""On the webhook's pods: the paths that they answer besides /validate.

The operator waits until all pods have it.
"""

HEARTBEAT: Final = "heartbeat"
"""The entry and the path of the webhook that the operator uses to check whether the API server can
reach it.
"""
HEARD: Final = "countersign: the webhook answers"
"""Its answer, as a warning."""


def cluster_name(uid: str) -> str:
    """The default name of a cluster, derived from the UID of its namespace kube-system."""
    return f"cluster-{uid[:8]}"
