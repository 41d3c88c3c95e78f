"""Runs Flux's real kustomize-controller against the local cluster.

A web server on loopback replaces source-controller.
"""

import hashlib
import io
import json
import subprocess
import tarfile
import threading
from contextlib import ExitStack, contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import yaml

from tests.controlplane import binaries, kubeconfig, waiting
from tests.controlplane.api import Credentials, path
from tests.controlplane.objects import MERGE, build_crd, manifest, unique_name
from tests.e2e._recording import wait_until_group_is_recorded

PROGRAM, DEFINITION = binaries.get_flux_files()
SOURCES, APPLIERS = "source.toolkit.fluxcd.io", "kustomize.toolkit.fluxcd.io"
_SOURCE_KINDS = {
    "Bucket": "buckets",
    "ExternalArtifact": "externalartifacts",
    "GitRepository": "gitrepositories",
    "OCIRepository": "ocirepositories",
}


def _build_flux_crds():
    yield yaml.safe_load(DEFINITION.read_text())
    for kind, plural in _SOURCE_KINDS.items():
        body = build_crd(kind, SOURCES)
        body["metadata"]["name"], body["spec"]["names"]["plural"] = f"{plural}.{SOURCES}", plural
        body["spec"]["versions"][0]["subresources"] = {"status": {}}
        yield body


def _write_admin_kubeconfig(cluster, folder, stack):
    home, name = cluster.namespace("flux-system"), unique_name("flux")
    cluster.api.create(path("serviceaccounts", namespace=home), manifest("ServiceAccount", name))
    binding = {
        "metadata": {"name": name},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": home}],
    }
    cluster.api.create(path("clusterrolebindings"), binding)
    stack.callback(cluster.remove, path("clusterrolebindings", name))
    url = path("serviceaccounts", name, namespace=home, subresource="token")
    token = cluster.api.create(url, {"spec": {}})["status"]["token"]
    server = kubeconfig.load(cluster.paths.kubeconfig).server
    kubeconfig.save(folder / "kubeconfig", Credentials(server, name, token=token))
    return folder / "kubeconfig"


@contextmanager
def run_kustomize_controller(cluster, folder):
    """Yields the URL at which `folder/artifacts` is served."""
    with ExitStack() as stack:
        for body in _build_flux_crds():
            cluster.api.create(path("customresourcedefinitions"), body)
            url = path("customresourcedefinitions", body["metadata"]["name"])
            stack.callback(cluster.remove, url)
            waiting.until(
                lambda url=url: "Established" in str(cluster.api.get(url)["status"]),
                f"{url} was to be served",
            )
        wait_until_group_is_recorded(cluster, APPLIERS)
        (folder / "artifacts").mkdir()
        handler = partial(SimpleHTTPRequestHandler, directory=folder / "artifacts")
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        controller = stack.enter_context(
            subprocess.Popen(
                [PROGRAM, "--metrics-addr=0", "--health-addr=0"],
                env={"KUBECONFIG": str(_write_admin_kubeconfig(cluster, folder, stack))},
                stderr=stack.enter_context((folder / "log").open("wb")),
            )
        )
        stack.callback(controller.kill)
        yield f"http://127.0.0.1:{server.server_port}"


def publish_git_artifact(cluster, folder, url, home, files):
    """Creates a GitRepository `shop` whose artifact contains the given manifests, keyed by file
    path.
    """
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        for name, body in files.items():
            member, content = tarfile.TarInfo(name), json.dumps(body).encode()
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    (folder / "artifacts" / home).write_bytes(packed.getvalue())
    collection = f"/apis/{SOURCES}/v1/namespaces/{home}/gitrepositories"
    cluster.api.create(collection, manifest("GitRepository", "shop", {}, api=f"{SOURCES}/v1"))
    artifact = {
        "url": f"{url}/{home}",
        "revision": "main@sha1:" + "0" * 40,
        "digest": f"sha256:{hashlib.sha256(packed.getvalue()).hexdigest()}",
    }
    status = {"status": {"artifact": artifact}}
    cluster.send("admin", "PATCH", f"{collection}/shop/status", status, MERGE).passed()
