"""Asks the API server what the user may do. Everything here raises KubectlError.

The number of requests depends on the kinds and namespaces, and not on the objects. For a cluster
administrator, it is one.
"""

from collections.abc import Collection, Iterable
from functools import partial
from typing import Final, NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_list, get_mapping

_API_VERSION: Final = "authorization.k8s.io/v1"


class Permission(NamedTuple):
    """The `resourceAttributes` of an access review. An empty namespace or name means all."""

    verb: str
    group: str
    resource: str
    namespace: str = ""
    name: str = ""

    def describe(self) -> str:
        kind = f"{self.resource}.{self.group}".removesuffix(".")
        if self.namespace and self.resource != "namespaces":
            return f"{self.verb} {kind} in namespace {self.namespace}"
        return f"{self.verb} {kind}"


def build_permission(verb: str, place: ObjectLocation) -> Permission:
    """Returns the permission that a request needs. RBAC cannot allow `create` by name."""
    if verb == "create":
        return Permission(verb, place.group, place.resource, place.namespace)
    return Permission(verb, place.group, place.resource, place.effective_namespace, place.name)


def find_denied(cluster: KubectlClient, needed: Collection[Permission]) -> set[Permission]:
    """Returns the needed permissions that the user lacks.

    The result is empty if the user may not even ask. Each write then reports its own denial.
    """
    try:
        return _find_denied(cluster, needed)
    except KubectlError as error:
        if not error.is_forbidden:
            raise
        return set()


def _find_denied(cluster: KubectlClient, needed: Collection[Permission]) -> set[Permission]:
    """Asks in three rounds: about everything, about each kind, and about single objects.

    If a kind is denied, only the objects that a role lists in `resourceNames` may still be allowed.
    """
    everything = Permission("*", "*", "*")
    if not needed or not _select_denied(cluster, [everything]):
        return set()
    kinds = _select_denied(cluster, {permission._replace(name="") for permission in needed})
    denied = {permission for permission in needed if permission._replace(name="") in kinds}
    namespaces = {permission.namespace for permission in denied if permission.name}
    names = _list_names_in_rules(cluster, namespaces)
    named = {permission for permission in denied if permission.name in names}
    return (denied - named) | _select_denied(cluster, named)


def _select_denied(cluster: KubectlClient, permissions: Collection[Permission]) -> set[Permission]:
    review = partial(_create_review, cluster, "SelfSubjectAccessReview")
    specs = [{"resourceAttributes": permission._asdict()} for permission in permissions]
    answers = run_concurrently(*(partial(review, spec) for spec in specs))
    pairs = zip(permissions, answers, strict=True)
    return {permission for permission, answer in pairs if not answer.get("allowed")}


def _list_names_in_rules(cluster: KubectlClient, namespaces: Iterable[str]) -> set[str]:
    """Returns the `resourceNames` in the user's RBAC rules for these namespaces."""
    review = partial(_create_review, cluster, "SelfSubjectRulesReview")
    # The review needs a namespace. Any will do for the cluster-wide rules, which it always has.
    calls = [partial(review, {"namespace": namespace or "default"}) for namespace in namespaces]
    names: set[str] = set()
    for answer in run_concurrently(*calls):
        for rule in get_list(answer, "resourceRules"):
            names.update(get_list(rule, "resourceNames"))
    return names - {""}


def _create_review(cluster: KubectlClient, kind: str, spec: JsonObject) -> JsonObject:
    review = {"apiVersion": _API_VERSION, "kind": kind, "spec": spec}
    answer = cluster.send_raw_request("create", f"/apis/{_API_VERSION}/{kind.lower()}s", review)
    return get_mapping(answer, "status")
