"""What `add agent --helm` and a roster's `helm: true` allow, and where they are denied."""

from collections.abc import Iterable

from countersign.api.history import get_history_namespace


def list_namespaces_without_helm(own_namespace: str) -> set[str]:
    """Their Secrets hold the cluster's credentials, ours, and copies of everybody's Secrets."""
    return {"kube-system", own_namespace, get_history_namespace(own_namespace)}


def describe_helm_denial(namespace: str) -> str:
    return f"Agents may not use Helm in {namespace}, because its Secrets give access to other namespaces."


def describe_helm_access(namespaces: Iterable[str]) -> str:
    return f"Helm stores its releases in Secrets, so this allows reading, changing and deleting every Secret in {', '.join(sorted(set(namespaces)))}."
