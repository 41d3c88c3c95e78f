"""The names of the history's objects.

The core needs them too, since it protects the history from agents (features/undo/history).
"""

from typing import Final

from countersign.api.names import GROUP
from countersign.kube.document import render_canonical_json

NAME: Final = "countersign-history"
"""The name of the history's webhook configuration.

The ClusterRole that owns the configuration, and that role's binding, have the same name.
"""
PATH: Final = "/history"
"""The webhook's route for agents' writes, and for others that are recorded (webhook/writes.py)."""
READY_PATH: Final = "/ready-to-copy"
"""The route that waits until PATH has stored its copy or its verdict. It has no secret."""
ENTRY_KEY: Final = f"{GROUP}/change"
"""The key of the annotation that holds an entry's header.

On the Secret with a sealed body, it is the key of a label that holds the entry's name.
"""
LABEL_NAMESPACE: Final = f"{GROUP}/namespace"
"""The label on an entry that has the namespace of the changed object."""
LABEL_SECOND: Final = f"{GROUP}/second"
"""The label on an entry that has the time of the change, in seconds since 1970."""
RECORD_KEY: Final = "record"
"""The data key of the ConfigMap that records an approved deletion."""
INSIDE_POLICY: Final = "countersign-agents-inside"
"""The admission policy for writes in Countersign's own namespace, and in that of the history."""
METADATA_DROPPED: Final = "a mutating webhook or policy removes Countersign's labels or annotations"
"""The cause that messages name when that policy denies an entry."""
DISCARD_OPTION: Final = "orphanDependents"
"""The deletion option that `discard` sets to false, which is also its default.

This distinguishes the requests of `discard` from those of a job that cleans up unused objects.
"""
UNSEEN_GROUPS: Final = frozenset(
    {GROUP, "flowcontrol.apiserver.k8s.io", "internal.apiserver.k8s.io"}
    # OpenShift reports an error for a webhook on this group, whose roles are views of RBAC's.
    | {"authorization.openshift.io"}
    | {
        f"{name}.k8s.io"
        for name in (
            "admissionregistration",
            "apiregistration",
            "authentication",
            "authorization",
            "certificates",
            "coordination",
            "events",
            "metrics",
        )
    }
)
"""The API groups that the history does not record.

Their objects are short-lived, or no webhook sees them, or agents may not write them.
"""


def get_history_namespace(own_namespace: str) -> str:
    """The namespace that stores the history. The chart derives the name in the same way."""
    return f"{own_namespace[:55]}-history"  # A namespace's name has at most 63 characters.


def build_history_name_for_creation(uid: str, username: str) -> str:
    """The name of the entry that records an agent's creation of an object.

    The webhook looks up this name to learn whether the agent created the object.
    """
    from hashlib import sha256  # noqa: PLC0415  # Imported lazily for a fast start

    return f"change-{sha256(render_canonical_json([uid, username]).encode()).hexdigest()[:12]}"
