"""Says which requests need write access to their namespace, and what its approval covers.

An environment asks for that with `agentWrites: OnApproval`
(docs/reference/decision-rules.md, Write access).

Existing signatures cannot be migrated, so never change the digest that this module computes.
"""

from typing import Final
from urllib.parse import quote

from countersign.api.digests import hash_canonical_json
from countersign.api.names import WRITE_ACCESS_RESOURCE
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import Change, GroupResource, Target
from countersign.decision.classify import AccessRequest
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot

EXEMPT_KINDS: Final = (
    GroupResource("", "events"),
    GroupResource("events.k8s.io", "events"),
    GroupResource("authorization.k8s.io", "localsubjectaccessreviews"),
)
TOKEN_SUBRESOURCE: Final = "token"  # noqa: S105  # It is a name, and no secret
"""The API server ignores `dryRun` for this subresource, and returns a valid token."""

_WARNINGS: Final = (
    "For up to an hour, the agent could change anything in this namespace, and run commands in its pods. You will not see these changes first.",
    "Protected deletions still require their own approval. What it starts or grants can outlast the hour.",
)
_MAX_LINE_LENGTH: Final = 200


def is_write_in_namespace(request: Request) -> bool:
    """Whether the request needs access, if an agent sends it where an environment asks for that.

    policies/webhooks/write_access.py says the same to the API server.
    """
    if request.dry_run and request.subresource != TOKEN_SUBRESOURCE:
        return False
    if request.kind == NAMESPACES:
        return request.operation is not Operation.CREATE
    return bool(request.namespace) and request.kind not in EXEMPT_KINDS


def build_write_access(request: Request, snapshot: Snapshot) -> AccessRequest:
    """The access that the request needs: for its username, and its namespace's UID in the snapshot.

    The digest covers the username, because all members of a group can have one requester's key.
    """
    name = request.namespace  # For a Namespace, the API server sets it to the object's own name.
    namespace = snapshot.namespaces.get(name)
    uid = namespace.meta.uid if namespace else ""
    digest = hash_canonical_json({"write": {"username": request.user.username}})
    return AccessRequest(
        Target("", "v1", WRITE_ACCESS_RESOURCE, name, name, uid),
        Change(new=f"sha256:{digest}", lines=(*_WARNINGS, _describe_first_write(request))),
    )


def _describe_first_write(request: Request) -> str:
    """The agent chooses the name, which in some kinds can be a sentence. So it is URL-encoded."""
    resource = "/".join(filter(None, (str(request.kind), request.subresource)))
    name = quote(request.target_name[:_MAX_LINE_LENGTH], safe=":", errors="replace")
    return f"First denied: {request.operation} {resource} {name}"[:_MAX_LINE_LENGTH]
