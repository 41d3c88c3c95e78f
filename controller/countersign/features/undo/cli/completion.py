"""Shell completion for `undo` and `discard`."""

from countersign.cli.kubectl import Cluster
from countersign.features.undo.cli.retained_records import records


def list_restorable_names(cluster: Cluster) -> list[str]:
    return list(dict.fromkeys(record.called for record in records(cluster)))
