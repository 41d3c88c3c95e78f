"""Reads the deletion records: ConfigMaps in Countersign's own namespace, which the operator writes.

Agents may not write in this namespace. Otherwise an agent could change a record, and `undo` would
create its objects with a person's permissions.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial

from countersign.api.names import LABEL_KEPT
from countersign.cli.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.remedies import NOT_INSTALLED
from countersign.cli.terminal import Terminal, style_yellow
from countersign.features.undo.cli.read.live import (
    get_existing_objects,
    get_object_or_empty,
    list_all_pages,
    read_volumes,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.features.undo.volumes.record import (
    DeletionRecord,
    RecordedVolume,
    RecordKind,
    parse_deletion_record,
)
from countersign.kube.document import JsonObject, get_name
from countersign.kube.errors import CountersignError
from countersign.kube.owner import get_operator_namespace

__all__ = ["DeletionRecord", "RecordKind", "RecordedVolume"]


def list_deletion_records(
    cluster: KubectlClient, terminal: Terminal | None = None
) -> list[DeletionRecord]:
    """The records of retained deletions, newest first. Raises CountersignError.

    It skips a malformed record, and names it if there is a `terminal`.
    """
    own_namespace = _find_own_namespace(cluster)
    path = f"/api/v1/namespaces/{own_namespace}/configmaps"
    records = []
    for config_map in list_all_pages(cluster, path, f"{LABEL_KEPT}=true"):
        try:
            records.append(parse_deletion_record(config_map))
        except ValueError as error:
            if terminal:
                name = f"{own_namespace}/{get_name(config_map)}"
                warning = f"Warning: skipped the malformed retention record {name}: {error}. Its volumes stay retained until you repair that ConfigMap."
                terminal.print_line(style_yellow(warning))
    return sorted(records, key=lambda record: record.approved, reverse=True)


@cache
def _find_own_namespace(cluster: KubectlClient) -> str:
    """Returns Countersign's namespace, as the operator's ClusterRoleBinding names it.

    Agents cannot change this binding, but they could create a namespace with any name.
    """
    binding = get_object_or_empty(
        cluster, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/countersign-operator"
    )
    if not binding:
        raise CountersignError(NOT_INSTALLED)
    return get_operator_namespace(binding)


def read_volumes_of(
    cluster: KubectlClient, records: Iterable[DeletionRecord]
) -> Mapping[str, JsonObject]:
    return read_volumes(cluster, (name for each in records for name in each.volume_names))


def read_targets(cluster: KubectlClient, records: Iterable[DeletionRecord]) -> list[JsonObject]:
    """The objects that have the targets' names, except custom resources that the user may not read.

    So somebody with the role `countersign-undo` can restore the PVCs of such a target. Never
    conclude from the result that something may be deleted. Raises KubectlError.
    """
    names: dict[ObjectLocation, list[str]] = {}
    for record in records:
        names.setdefault(record.target._replace(name=""), []).append(record.target.name)

    def read(kind: ObjectLocation) -> Sequence[JsonObject]:
        try:
            return get_existing_objects(
                cluster, kind.qualified_resource, names[kind], kind.namespace
            )
        except KubectlError as error:
            if error.is_forbidden and is_custom_resource_group(kind.group):
                return ()
            raise

    found = run_concurrently(*(partial(read, kind) for kind in names))
    return [each for some in found for each in some]
