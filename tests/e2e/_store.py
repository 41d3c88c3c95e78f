"""Reads the history's entries, and whether new ones can be written."""

from countersign.api.history import DISCARD_OPTION
from countersign.features.undo.history.entry import parse_history_entry
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT

STORE = "countersign-history"
AS_DISCARD = {DISCARD_OPTION: False}
"""The DeleteOptions without which nobody may delete an entry or a record."""


def list_history_entries(cluster, namespace):
    found = cluster.api.list(
        path("configmaps", namespace=STORE),
        labelSelector=f"kube-countersign.dev/namespace={namespace}",
    )
    return [parse_history_entry(each) for each in found]


def wait_for_store(cluster, status):
    waiting.until(
        lambda: any(
            (each["type"], each["status"]) == ("HistoryWritable", status)
            for each in cluster.api.get(DEFAULT)["status"]["conditions"]
        ),
        f"HistoryWritable was to be {status}",
    )
