"""The names of the history's objects.

The core needs them too, since it protects the history from agents (features/undo/history).
"""

from typing import Final

from countersign.api.names import GROUP
from countersign.kube.document import canonical

NAME: Final = "countersign-history"
"""Of the webhook configuration, of the ClusterRole that owns it, and of its binding."""
UNSEEN_GROUPS: Final = frozenset(
    {GROUP, "flowcontrol.apiserver.k8s.io", "internal.apiserver.k8s.io"}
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
"""Nothing of these is stored for long, or no webhook sees them, or agents may not write them."""


def store_of(own_namespace: str) -> str:
    """The namespace of the history. The chart names it in the same way."""
    return f"{own_namespace[:55]}-history"


def name_of_creation(uid: str, username: str) -> str:
    """The entry for what an agent created.

    By this name the webhook finds out whether an object is the agent's own.
    """
    from hashlib import sha256  # noqa: PLC0415  # the plugin starts faster without it

    return f"change-{sha256(canonical([uid, username]).encode()).hexdigest()[:12]}"
