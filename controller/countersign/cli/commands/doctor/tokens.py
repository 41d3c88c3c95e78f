"""The `doctor` check for token Secrets that an agent's pod could mount.

An agent that may not read Secrets can still start a pod that prints those of its namespace.
"""

from collections.abc import Iterator
from typing import Final

from countersign.api.v1alpha1 import parse_agent_identity
from countersign.cli.cluster.access import RbacObjects, find_writable_namespaces
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.commands.doctor.setup import ClusterObjects, Finding, FindingState

LIST_TOKEN_SECRETS: Final = (
    "get",
    "secrets",
    "--all-namespaces",
    "--field-selector=type=kubernetes.io/service-account-token",
    "--server-print",
    "--output=wide",
    "--no-headers",
)
"""The API server answers with a table, which has the Secrets' names and none of their values."""

_NOT_CHECKED: Final = Finding(
    FindingState.CHECK,
    "You may not list Secrets, roles and bindings, so the token Secrets in the agents' namespaces were not checked.",
    "run doctor as a cluster administrator",
)


def check_token_secrets(objects: ClusterObjects, rbac: RbacObjects | None) -> Iterator[Finding]:
    """Checks for token Secrets that an agent's pod could mount. Raises CountersignError."""
    if not objects.identities:
        return
    secrets = _list_token_secrets(objects.cluster)
    if secrets is None or (secrets and rbac is None):
        yield _NOT_CHECKED
    if not secrets or rbac is None:
        return
    parsed = rbac.parse()
    namespaces = {namespace for namespace, _ in secrets} - {objects.own_namespace}
    writable: set[str] = set()
    for identity in map(parse_agent_identity, objects.identities):
        writable |= find_writable_namespaces(identity, parsed, namespaces)
    exposed = tuple(f"{namespace}/{name}" for namespace, name in secrets if namespace in writable)
    if exposed:
        yield Finding(
            FindingState.CHECK,
            "An agent's pod could mount these token Secrets, and act as their ServiceAccounts without approval:",
            "give their users short-lived tokens (kubectl create token), and delete the Secrets. Or move their ServiceAccounts to a namespace in which no agent works",
            exposed,
        )


def _list_token_secrets(cluster: KubectlClient) -> list[tuple[str, str]] | None:
    """Their namespaces and names. None if the user may not list Secrets."""
    try:
        table = cluster.run_text(*LIST_TOKEN_SECRETS)
    except KubectlError as error:
        if error.is_forbidden:
            return None
        raise
    secrets = []
    for row in table.splitlines():
        namespace, name, *_ = row.split()
        secrets.append((namespace, name))
    return secrets
