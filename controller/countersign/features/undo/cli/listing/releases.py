"""Works out what the deletion of a Helm revision means for its release.

Helm stores each revision in a Secret or ConfigMap. The list that `undo` prints names a release that
was uninstalled, but leaves out the deleted revisions of a release that has been deployed since.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from functools import cache, partial
from typing import Final

from countersign.api.helm_storage import parse_revision_name
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.document import JsonObject, get_mapping, get_string
from countersign.kube.times import parse_optional_time
from countersign.kube.words import format_truncated_list

_MAX_RELEASES: Final = 2


def list_uninstalled_releases(
    reader: HistoryReader, history: History, deletions: Iterable[HistoryEntry]
) -> list[str]:
    """Returns the releases that the deletions uninstalled, as NAMESPACE/NAME. Raises KubectlError.

    `helm uninstall` sets the status of the highest revision before it deletes any revision. So the
    copy of the highest one tells an uninstall from other deletions.
    """
    highest_revisions = {}
    for entry in sorted(deletions, key=lambda entry: parse_revision_name(entry.place)):
        if release := parse_revision_name(entry.place).release:
            highest_revisions[release] = entry
    uninstalled = []
    for change in reader.load_bodies(history, list(highest_revisions.values())):
        revision = get_mapping(change.body, "object")
        if is_uninstalled(revision):
            uninstalled.append(parse_revision_name(change.entry.place).release)
    return uninstalled


def is_uninstalled(revision: JsonObject) -> bool:
    return get_string(revision, "metadata", "labels", "status") in ("uninstalling", "uninstalled")


def describe_uninstalled(releases: Sequence[str]) -> str:
    return f"Helm release {format_truncated_list(releases, _MAX_RELEASES)} uninstalled"


def find_outdated_revisions(
    cluster: KubectlClient, deletions: Iterable[HistoryEntry]
) -> set[HistoryEntry]:
    """Returns the deleted revisions whose release has been installed or upgraded since."""
    read_time = cache(partial(_read_deployment_time, cluster))
    outdated = set()
    for entry in deletions:
        if release := parse_revision_name(entry.place).release:
            deployed_at = read_time(entry.place.collection_path, release)
            # A creationTimestamp has whole seconds.
            if deployed_at and deployed_at >= entry.at.replace(microsecond=0):
                outdated.add(entry)
    return outdated


def _read_deployment_time(cluster: KubectlClient, path: str, release: str) -> datetime | None:
    """Returns when the release's deployed revision was created, or None if none can be read."""
    selector = f"owner=helm,status=deployed,name={release.partition('/')[2]}"
    try:
        revision = next(list_all_pages(cluster, path, selector), None)
    except KubectlError:
        return None
    return parse_optional_time(get_string(revision, "metadata", "creationTimestamp"))
