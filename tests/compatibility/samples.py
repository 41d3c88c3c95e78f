"""Lets the latest release store one of everything on a real API server, and saves it in stored/.

Run `python -m tests.compatibility.samples` once for each release.
"""

import json
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.compatibility._stored import STORED
from tests.compatibility.released import LATEST, unpack
from tests.controlplane.api import OURS, Json, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.cluster import Cluster
from tests.e2e import _life, _versions

PREFIX = "shop"


def list_history(cluster: Cluster) -> list[Json]:
    """Returns what `undo` reads: records, volumes, history entries and the changed objects."""
    found = [
        cluster.api.get(path("clusterrolebindings", name))
        for name in ("countersign-operator", _versions.HISTORY)
    ]
    found += _list(cluster, "ConfigMap", NAMESPACE, f"{OURS}/kept")
    found += _list(cluster, "PersistentVolume")
    found += _list(cluster, "Namespace")
    for namespace in (_versions.HISTORY, f"{PREFIX}-changed", f"{PREFIX}-undone"):
        found += _list(cluster, "ConfigMap", namespace, f"{OURS}/namespace!=probe")
        found += _list(cluster, "Secret", namespace)
    return [each for each in found if each["metadata"]["name"] != "kube-root-ca.crt"]


def _list(cluster: Cluster, kind: str, namespace: str = "", selector: str = "") -> list[Json]:
    items = cluster.api.list(path(f"{kind.lower()}s", namespace=namespace), labelSelector=selector)
    return [{"apiVersion": "v1", "kind": kind, **each} for each in items]


def _write(file: Path, objects: list[Json]) -> None:
    file.write_text("[\n" + ",\n".join(map(json.dumps, objects)) + "\n]\n")


def record_samples(scratch: Path) -> None:
    target = STORED / LATEST
    (target / "values").mkdir(parents=True)  # This fails if there are samples: never replace them.
    tree = unpack(LATEST, scratch / "release")
    shutil.copy(tree / "charts/countersign/values.yaml", target / "values/defaults.yaml")
    with _life.bare_cluster(scratch / "cluster") as cluster:
        _versions.install(cluster, tree)
        plugin = _versions.Plugin(cluster, tree / "controller", scratch)
        _versions.store(plugin, PREFIX)
        _write(target / "history.json", list_history(cluster))
        _write(target / "objects.json", _versions.list_custom_resources(cluster))
        (target / "decisions.log").write_text(_versions.read_whole_log(cluster))
        shutil.copy(cluster.paths.logs / "operator-records.jsonl", target / "operator.log")


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        record_samples(Path(folder))
