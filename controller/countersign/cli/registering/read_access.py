"""The checks of `add agent --read`, which promises that an agent only reads in a namespace."""

from collections.abc import Sequence
from typing import Final

from countersign.api.history import get_history_namespace
from countersign.api.names import GROUP
from countersign.api.v1alpha1 import parse_agent_identity
from countersign.cli.cluster.access import (
    RbacObjects,
    allows_changes,
    fetch_rbac,
    list_agent_grants,
)
from countersign.cli.cluster.kubectl import KubectlClient, list_objects
from countersign.kube.document import JsonObject, get_list, get_name, get_namespace, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.owner import OWNER_CLUSTER_ROLE
from countersign.rbac.evaluate import Grant

_USUAL_NAMESPACE: Final = "countersign"


def check_namespaces_are_not_ours(
    namespaces: Sequence[str], own_namespace: str = _USUAL_NAMESPACE
) -> None:
    """Raises CountersignError for Countersign's own namespace, and for that of the history."""
    for namespace in namespaces:
        if namespace in (own_namespace, get_history_namespace(own_namespace)):
            raise CountersignError(
                f"Agents may not read Countersign's namespaces, which hold its logs and the copies of other namespaces' objects. Remove --read {namespace}."
            )


def check_agents_would_only_read(
    cluster: KubectlClient, documents: Sequence[JsonObject], namespaces: Sequence[str]
) -> None:
    """Raises CountersignError if an agent among the manifests can write in one of the namespaces."""
    objects = fetch_rbac(cluster)
    if objects is None:
        raise CountersignError(
            "You may not list all roles and bindings, so it is unknown where the agent can write. Nothing was changed. Ask a cluster administrator to run this command."
        )
    check_namespaces_are_not_ours(namespaces, _find_own_namespace(objects))
    identities = [document for document in documents if document["kind"] == "AgentIdentity"]
    names = set(map(get_name, identities))
    # An existing AgentIdentity can have more subjects than its manifest.
    existing = list_objects(cluster, f"agentidentities.{GROUP}")
    identities += [identity for identity in existing if get_name(identity) in names]
    rbac = objects.parse()
    for identity in map(parse_agent_identity, identities):
        for grant in filter(_allows_writes, list_agent_grants(identity, rbac)):
            if writable := [name for name in namespaces if grant.namespace in ("", name)]:
                raise CountersignError(
                    f"Agent {identity.meta.name} can already write in {writable[0]}, by {grant.binding}. Nothing was changed. Remove it from that binding, and repeat this command."
                )


def _find_own_namespace(objects: RbacObjects) -> str:
    for binding in objects.bindings:
        if get_name(binding) == OWNER_CLUSTER_ROLE and not get_namespace(binding):
            for subject in get_list(binding, "subjects"):
                return get_string(subject, "namespace")
    return _USUAL_NAMESPACE


def _allows_writes(grant: Grant) -> bool:
    # Through its groups, every user may create some cluster-scoped objects, such as access reviews.
    # So `create` does not count if a ClusterRoleBinding grants it to a group.
    is_for_everybody = bool(grant.binding.groups) and not grant.namespace
    return allows_changes(grant) or ("create" in grant.rule.verbs and not is_for_everybody)
