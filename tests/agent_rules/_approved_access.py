"""Grants permissions in a story's world."""

RBAC = "/apis/rbac.authorization.k8s.io/v1"
MAIN = {"name": "main", "image": "tools:1", "command": ["clean"]}


def grant_permission(story, resource, verb, *, within="payments", account="cleaner"):
    """Lets the ServiceAccount payments/ACCOUNT use this verb on a resource of the core API group.

    The permission holds in the namespace `within`, or in the whole cluster if that is "".
    """
    name = f"{account}-{verb}-{resource}-{within}".replace("/", "-")
    story.world.put(
        f"{RBAC}/clusterroles/{name}",
        {"rules": [{"apiGroups": [""], "resources": [resource], "verbs": [verb]}]},
    )
    subjects = [{"kind": "ServiceAccount", "namespace": "payments", "name": account}]
    binding = {
        "metadata": {"namespace": within},
        "roleRef": {"kind": "ClusterRole", "name": name},
        "subjects": subjects,
    }
    story.world.put(
        f"{RBAC}/namespaces/{within}/rolebindings/{name}"
        if within
        else f"{RBAC}/clusterrolebindings/{name}",
        binding,
    )
