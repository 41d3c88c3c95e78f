"""Reads the deletion records: ConfigMaps in Countersign's own namespace, which the operator writes.

Agents may not write in this namespace. Otherwise an agent could change a record, and `undo` would
create its objects with a person's permissions. A record's *target* is the object that was deleted.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial
from typing import NamedTuple

from countersign.api.names import LABEL_KEPT
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.cluster.remedies import NOT_INSTALLED
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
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
from countersign.presentation.text import Caution

__all__ = ["DeletionRecord", "RecordKind", "RecordedVolume"]


def list_deletion_records(
    cluster: KubectlClient, terminal: Terminal | None = None
) -> list[DeletionRecord]:
    """Returns all deletion records, newest first. Raises CountersignError.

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
                warning = (
                    f"Warning: skipped the malformed retention record {name}: {error}. "
                    "Its volumes stay retained until you repair that ConfigMap, or run: "
                    f"{get_program_name()} discard {get_name(config_map)}"
                )
                terminal.print_line(Caution(warning))
    return sorted(records, key=lambda record: record.approved, reverse=True)


def find_malformed_record(cluster: KubectlClient, name: str) -> str:
    """Returns the API path of the record with this name if it is malformed, or else ""."""
    path = f"/api/v1/namespaces/{_find_own_namespace(cluster)}/configmaps"
    for config_map in list_all_pages(cluster, path, f"{LABEL_KEPT}=true"):
        if get_name(config_map) == name:
            try:
                parse_deletion_record(config_map)
            except ValueError:
                return f"{path}/{name}"
    return ""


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
    names: list[str] = []
    for record in records:
        names += record.volume_names
    return read_volumes(cluster, names)


class FailedRead(NamedTuple):
    """A read without which the state of a record's deletion is unknown."""

    subject: str
    """What could not be read, such as "its volumes", or "" for the record's target."""
    error: KubectlError

    def check(self, record: DeletionRecord) -> None:
        """Raises the error, unless the target is a custom resource that the user may not read.

        With this exception, the role `countersign-undo` is enough to restore such a target's PVCs.
        """
        is_custom = not self.subject and is_custom_resource_group(record.target.group)
        if not (is_custom and self.error.is_forbidden):
            raise self.error


def read_targets(cluster: KubectlClient, records: Sequence[DeletionRecord]) -> list[JsonObject]:
    """Returns the live objects that have the names of the records' targets. Raises KubectlError.

    Custom resources that the user may not read are left out. So never conclude from the result that
    something may be deleted.
    """
    targets, failed = try_reading_targets(cluster, records)
    for record in records:
        if record.name in failed:
            failed[record.name].check(record)
    return targets


class TargetReads(NamedTuple):
    targets: list[JsonObject]
    failed: dict[str, FailedRead]


def try_reading_targets(cluster: KubectlClient, records: Iterable[DeletionRecord]) -> TargetReads:
    """Returns the objects that have the targets' names, and the failed reads by record name."""
    by_kind: dict[ObjectLocation, list[DeletionRecord]] = {}
    for record in records:
        by_kind.setdefault(record.target._replace(name=""), []).append(record)
    failed = {}

    def read(kind: ObjectLocation) -> Sequence[JsonObject]:
        names = [record.target.name for record in by_kind[kind]]
        try:
            return get_existing_objects(cluster, kind.qualified_resource, names, kind.namespace)
        except KubectlError as error:
            for record in by_kind[kind]:
                failed[record.name] = FailedRead("", error)
            return ()

    targets: list[JsonObject] = []
    for documents in run_concurrently(*(partial(read, kind) for kind in by_kind)):
        targets += documents
    return TargetReads(targets, failed)
