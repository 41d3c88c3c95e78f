"""Finds the cluster that kubectl uses.

That is the one in the kubeconfig. In a pod without a kubeconfig, it is the pod's own cluster.
"""

import os
from base64 import b64encode
from pathlib import Path
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.kube.document import Json, JsonObject, get_list, get_string

_SERVICE_ACCOUNT_DIR: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def load_current_context(cluster: KubectlClient) -> JsonObject:
    """Returns a kubeconfig with only the current context and its cluster.

    It works from any directory, and may contain the user's credentials. Raises KubectlError.
    """
    try:
        found: JsonObject = cluster.run_json("config", "view", "--minify", "--flatten", "--raw")
    except KubectlError as error:
        if "current-context must exist" in error.answer and (own := _build_in_cluster_kubeconfig()):
            return own
        raise
    for each in get_list(found, "users"):
        _make_user_paths_absolute(cluster, get_string(each, "name"), each["user"])
    return found


def _make_user_paths_absolute(cluster: KubectlClient, name: str, user: Json) -> None:
    """Resolves the relative paths in a user entry against the directory of its kubeconfig.

    client-go does the same (clientcmd.ResolveLocalPaths), but `kubectl config view` leaves them
    relative.
    """
    named = [(user, "tokenFile")] if user.get("tokenFile") else []
    # a command without a path separator is looked up in PATH
    if os.sep in get_string(user, "exec", "command"):
        named.append((user["exec"], "command"))
    if all(Path(entry[key]).is_absolute() for entry, key in named):
        return
    for file in cluster.list_kubeconfig_files():  # the first file that defines this user wins
        if name in [
            get_string(each, "name")
            for each in get_list(
                cluster.run_json("config", "view", f"--kubeconfig={file}"), "users"
            )
        ]:
            for entry, key in named:
                entry[key] = str(Path(file).absolute().parent / entry[key])
            return


def _build_in_cluster_kubeconfig() -> Json | None:
    """Returns a kubeconfig for the pod's own cluster, or None outside a pod.

    It finds the cluster in the same way as client-go does (rest.InClusterConfig).
    """
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    if not (host and port and (_SERVICE_ACCOUNT_DIR / "token").is_file()):
        return None
    name = "in-cluster"
    server = f"https://{f'[{host}]' if ':' in host else host}:{port}"
    place = {
        "server": server,
        "certificate-authority-data": b64encode(
            (_SERVICE_ACCOUNT_DIR / "ca.crt").read_bytes()
        ).decode(),
    }
    namespace = (
        os.environ.get("POD_NAMESPACE") or (_SERVICE_ACCOUNT_DIR / "namespace").read_text().strip()
    )
    return {
        "clusters": [{"name": name, "cluster": place}],
        "contexts": [{"name": name, "context": {"cluster": name, "namespace": namespace}}],
        "current-context": name,
    }
