"""Copies the logs of kind nodes into the same files that the local cluster writes.

Logs are fetched on demand, with one `docker exec` per node. Fetched logs are kept, so a replaced
pod's log survives if it was collected before.
"""

import io
import subprocess
import tarfile
from collections.abc import Iterable
from pathlib import Path

from tests.controlplane.errors import HarnessError
from tests.controlplane.paths import Layout

AUDIT = "kubernetes/audit.log"
# The pods of kube-system and of Countersign, by the prefix of their folder in the node's
# /var/log/pods.
SOURCES = {
    "kube-apiserver": "kube-system_kube-apiserver-",
    "kube-controller-manager": "kube-system_kube-controller-manager-",
    "etcd": "kube-system_etcd-",
    "operator": "countersign_countersign-operator-",
    "webhook": "countersign_countersign-webhook-",
}


def parse_cri_log(text: str, stream: str) -> list[str]:
    """Returns one stream's lines from a container log in the CRI format `TIME stdout|stderr F|P
    text`, where P marks a part of a long line.
    """
    found: list[str] = []
    part = ""
    for entry in text.splitlines():
        fields = entry.split(" ", 3)
        if len(fields) < 3 or fields[1] != stream:
            continue
        part += fields[3] if len(fields) == 4 else ""
        if fields[2] == "F":
            found.append(part)
            part = ""
    return found


def collect_node_logs(layout: Layout, nodes: Iterable[str]) -> None:
    """Raises: HarnessError: one of the nodes does not exist."""
    saved = layout.logs / "node"
    for node in nodes:
        _fetch_node_logs(node, saved)
    for name, beginning in SOURCES.items():
        files = sorted(saved.glob(f"pods/{beginning}*/*/*.log"), key=_get_log_sort_key)
        if name == "webhook":
            _write_merged_log(layout.decisions_log, files, "stdout")
            _write_merged_log(layout.logs / "webhook.log", files, "stderr")
        else:
            _write_merged_log(layout.logs / f"{name}.log", files, "stdout", "stderr")
    audit = saved / AUDIT
    if audit.exists():
        audit.replace(layout.audit_log)


def _get_log_sort_key(file: Path) -> tuple[str, str]:
    """Sorts by the first line's time and then by name, so that replaced pods come before their
    replacements.
    """
    with file.open(errors="replace") as stream:
        return stream.readline().split(" ", 1)[0], str(file)


def _write_merged_log(target: Path, files: Iterable[Path], *streams: str) -> None:
    texts = [file.read_text(errors="replace") for file in files]
    found = [line for text in texts for stream in streams for line in parse_cri_log(text, stream)]
    target.write_text("".join(f"{line}\n" for line in found))


def _fetch_node_logs(node: str, folder: Path) -> None:
    wanted = " ".join(f"pods/{beginning}*" for beginning in SOURCES.values())
    # The logs change while tar reads them. GNU tar then exits with 1, which is not an error here.
    script = f"cd /var/log && tar --create --dereference --ignore-failed-read {wanted} {AUDIT} 2>/dev/null; [ $? -le 2 ]"
    answer = subprocess.run(
        ["docker", "exec", node, "sh", "-c", script],
        capture_output=True,
        stdin=subprocess.DEVNULL,
        check=False,
    )
    if answer.returncode != 0 or not answer.stdout:
        raise HarnessError(
            f"no logs from the node {node}: {answer.stderr.decode(errors='replace').strip()}"
        )
    with tarfile.open(fileobj=io.BytesIO(answer.stdout)) as archive:
        archive.extractall(folder, filter="data")
