"""Gives the shared cluster the chart's default values for a while, instead of ON_APPROVAL."""

from contextlib import contextmanager

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.e2e._disks import KEPT
from tests.e2e._recording import find_webhook_entry, wait_until_recording


@contextmanager
def chart_defaults(cluster):
    before = _list_marked_volumes(cluster)
    try:
        cluster.reconfigure(default={"recordDeletions": None, "retainVolumes": None})
        wait_until_recording(cluster, "default")
        yield
    finally:
        cluster.reset_values()
    waiting.until(lambda: find_webhook_entry(cluster) is None, "the recording was to end")
    # Otherwise every bound volume of the cluster would stay retained for seven days.
    unmarked = {"metadata": {"labels": {KEPT: None}, "annotations": {KEPT: None}}}
    for name in _list_marked_volumes(cluster) - before:
        cluster.api.patch(path("persistentvolumes", name), unmarked)


def _list_marked_volumes(cluster):
    volumes = cluster.api.list(path("persistentvolumes"), labelSelector=f"{KEPT}=always")
    return {each["metadata"]["name"] for each in volumes if each["status"]["phase"] == "Bound"}
