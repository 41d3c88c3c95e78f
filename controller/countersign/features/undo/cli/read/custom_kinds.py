"""Lists the kinds that are not built in, through discovery, which every user may read."""

from functools import partial
from typing import NamedTuple

from countersign.api.built_in_groups import BUILT_IN_GROUPS, is_metrics_group
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.features.undo.cli.read.live import get_object_or_empty
from countersign.features.undo.cli.read.presence import Unreadable
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import get_list, get_string
from countersign.rbac.evaluate import ANY


class CustomKind(NamedTuple):
    """A kind that a CRD or an aggregated API server provides."""

    collection: ObjectLocation
    is_namespaced: bool = True
    is_terminating: bool = True
    """Whether the kind's CRD is being deleted."""
    unreadable: Unreadable | None = None
    """Set if discovery failed. The kinds are then unknown, so both flags are assumed true."""


def list_custom_kinds(cluster: KubectlClient) -> list[CustomKind]:
    """Returns the kinds whose objects can be deleted, each in one version. Raises nothing."""
    try:
        groups = get_list(cluster.send_raw_request("get", "/apis"), "groups")
    except KubectlError as error:
        return [CustomKind(ObjectLocation(ANY, "", ANY, "", ""), unreadable=Unreadable(error))]
    calls = []
    for group in groups:
        name = get_string(group, "name")
        if name not in BUILT_IN_GROUPS and not is_metrics_group(name):
            # The preferred version comes first, and so wins below.
            versions = [served["version"] for served in get_list(group, "versions")]
            calls += [partial(_list_version, cluster, name, version) for version in versions]
    kinds: dict[str, CustomKind] = {}
    for listed in run_concurrently(*calls):
        for kind in listed:
            kinds.setdefault(kind.collection.qualified_resource, kind)
    return list(kinds.values())


def _list_version(cluster: KubectlClient, group: str, version: str) -> list[CustomKind]:
    try:
        described = get_object_or_empty(cluster, f"/apis/{group}/{version}")
    except KubectlError as error:
        return [CustomKind(ObjectLocation(group, "", ANY, "", ""), unreadable=Unreadable(error))]
    kinds = []
    for resource in get_list(described, "resources"):
        name = get_string(resource, "name")
        verbs = get_list(resource, "verbs")
        if "/" not in name and "list" in verbs and "delete" in verbs:
            # A terminating CRD loses the verbs that write, and keeps both that delete.
            is_terminating = "create" not in verbs and "deletecollection" in verbs
            collection = ObjectLocation(group, version, name, "", "")
            kinds.append(CustomKind(collection, bool(resource.get("namespaced")), is_terminating))
    return kinds
