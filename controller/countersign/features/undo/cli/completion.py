"""Shell completion for `undo` and `discard`."""

from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.read.records import RecordKind, list_deletion_records


def list_restorable_names(cluster: KubectlClient) -> list[str]:
    """Returns the names of the records' deleted objects, and the namespaces of released volumes."""
    names = []
    for record in list_deletion_records(cluster):
        names.append(record.display_name)
        if record.kind is RecordKind.RELEASED:
            names += record.namespaces
    return list(dict.fromkeys(names))
