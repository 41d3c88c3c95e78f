"""Shell completion for `undo` and `discard`."""

from countersign.cli.kubectl import KubectlClient
from countersign.features.undo.cli.retained_records import list_deletion_records


def list_restorable_names(cluster: KubectlClient) -> list[str]:
    return list(dict.fromkeys(record.display_name for record in list_deletion_records(cluster)))
