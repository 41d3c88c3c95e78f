"""Finds the cluster that kubectl uses: the one in the kubeconfig, or in a pod without a kubeconfig,
the pod's own cluster.
"""

import os
from base64 import b64encode
from pathlib import Path
from typing import Final

from countersign.cli.kubectl import Cluster, KubectlError
from countersign.kube.document import Json, JsonObject, items, text

_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def current_context(cluster: Cluster) -> JsonObject:
    """A kubeconfig with this cluster and its context alone, to be used from any folder.

    It may hold the person's credentials. Raises KubectlError.
    """
    try:
        found: JsonObject = cluster.read("config", "view", "--minify", "--flatten", "--raw")
    except KubectlError as error:
        if "current-context must exist" in error.answer and (own := _of_the_pod()):
            return own
        raise
    for each in items(found, "users"):
        _resolve_paths(cluster, text(each, "name"), each["user"])
    return found


def _resolve_paths(cluster: Cluster, name: str, user: Json) -> None:
    """Relative files of a login are in the folder of its kubeconfig (client-go:
    clientcmd.ResolveLocalPaths). `kubectl config view` keeps them relative.
    """
    named = [(user, "tokenFile")] if user.get("tokenFile") else []
    if os.sep in text(user, "exec", "command"):  # any other is in the PATH
        named.append((user["exec"], "command"))
    if all(Path(entry[key]).is_absolute() for entry, key in named):
        return
    for file in cluster.kubeconfigs():  # the first that has this user counts
        if name in [
            text(each, "name")
            for each in items(cluster.read("config", "view", f"--kubeconfig={file}"), "users")
        ]:
            for entry, key in named:
                entry[key] = str(Path(file).absolute().parent / entry[key])
            return


def _of_the_pod() -> Json | None:
    """The pod's own cluster, found in the same way as client-go does (rest.InClusterConfig)."""
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    if not (host and port and (_ACCOUNT / "token").is_file()):
        return None
    name = "in-cluster"
    server = f"https://{f'[{host}]' if ':' in host else host}:{port}"
    place = {
        "server": server,
        "certificate-authority-data": b64encode((_ACCOUNT / "ca.crt").read_bytes()).decode(),
    }
    namespace = os.environ.get("POD_NAMESPACE") or (_ACCOUNT / "namespace").read_text().strip()
    return {
        "clusters": [{"name": name, "cluster": place}],
        "contexts": [{"name": name, "context": {"cluster": name, "namespace": namespace}}],
        "current-context": name,
    }
