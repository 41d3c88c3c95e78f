"""The kinds that the chart's roles let an agent write."""

from typing import NamedTuple

from tests.controlplane.api import path


class Kind(NamedTuple):
    api_version: str
    kind: str
    resource: str
    namespaced: bool


def get_root(api_version):
    return "/api/v1" if api_version == "v1" else f"/apis/{api_version}"


def list_writable_kinds(cluster, roles):
    """The served kinds that these ClusterRoles may delete. Events are served twice."""
    wanted = {
        (group, resource)
        for role in roles
        for rule in cluster.api.get(path("clusterroles", role))["rules"]
        if "delete" in rule["verbs"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
    } - {("events.k8s.io", "events")}
    groups = {group for group, _ in wanted}
    served = cluster.api.get("/apis")["groups"]
    versions = [
        each["preferredVersion"]["groupVersion"] for each in served if each["name"] in groups
    ]
    return [
        Kind(version, each["kind"], each["name"], each["namespaced"])
        for version in ("v1", *versions)
        for each in cluster.api.get(get_root(version))["resources"]
        if (version.rpartition("/")[0], each["name"]) in wanted
    ]
