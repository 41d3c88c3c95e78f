"""Keeps the logs of the pods that a fault replaces.

The kubelet removes a log with its container. So a service on each node makes a hard link to each
log, which also receives the lines that are written later.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.chaos.nodes import Nodes
from tests.controlplane import docker
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.paths import Layout
from tests.controlplane.progress import Progress

_LINKS = "/var/log/kept-pods"
_INSTALL_SERVICE = f"""
mkdir -p {_LINKS}
cat >/etc/systemd/system/keep-pod-logs.service <<'EOF'
[Service]
ExecStart=/bin/sh -c 'while :; do cp -alf /var/log/pods/{NAMESPACE}_* {_LINKS}; sleep 1; done'
StandardError=null
[Install]
WantedBy=multi-user.target
EOF
systemctl enable --now keep-pod-logs
"""


@contextmanager
def keep_pod_logs(nodes: Nodes, layout: Layout, progress: Progress) -> Iterator[None]:
    """On exit, adds the kept logs to those that `running_cluster` merges and saves."""
    for node in nodes.names:
        nodes.execute(node, "sh", "-ec", _INSTALL_SERVICE)
    try:
        yield
    finally:
        folder = layout.logs / "node" / "pods"
        folder.mkdir(parents=True, exist_ok=True)
        for node in nodes.names:
            answer = docker.run("cp", f"{node}:{_LINKS}/.", str(folder))
            if answer.returncode != 0:
                progress.say(f"  no logs of replaced pods from {node}: {answer.stderr.strip()}")
