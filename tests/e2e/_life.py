"""Shared helpers for the install, upgrade and uninstall tests."""

import json
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import httpx

from tests.controlplane import chart, people, state, up, waiting
from tests.controlplane.api import OURS, Api, Json
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.cluster import Cluster
from tests.controlplane.files import write_atomically
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.docs.pages import load_page

QUIET = Progress(quiet=True)
_AS_METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
# Resources that every cluster creates and deletes by itself.
_RESTLESS = {"events", "events.events.k8s.io", "componentstatuses", "leases.coordination.k8s.io"}

_NODES = {"nodes", "csinodes.storage.k8s.io"}

# --- cluster inventory ---


@dataclass(frozen=True)
class Inventory:
    """Every object of every listable kind, as `plural.group namespace/name`, and the objects that
    carry our labels or annotations.
    """

    objects: frozenset[str]
    marks: frozenset[str]

    @classmethod
    def of(cls, api: Api) -> Inventory:
        objects: set[str] = set()
        marks: set[str] = set()
        for kind, url in _discover_collections(api):
            answer = api.request("GET", url, headers={"Accept": _AS_METADATA})
            if answer.status in (httpx.codes.NOT_FOUND, httpx.codes.METHOD_NOT_ALLOWED):
                continue  # Its CRD has just been deleted.
            assert answer.ok, f"{url}: {answer.status} {answer.body}"
            for each in answer.body["items"] or []:  # Go serialises an empty list as null.
                metadata = each["metadata"]
                name = f"{kind} {metadata.get('namespace', '')}/{metadata['name']}"
                objects.add(name)
                for member in ("labels", "annotations"):
                    marks.update(
                        f"{name} {key}"
                        for key in metadata.get(member) or {}
                        if key.startswith(f"{OURS}/")
                    )
        return cls(frozenset(objects), frozenset(marks))

    @property
    def ours(self) -> set[str]:
        """Returns the objects whose name or kind shows that they belong to Countersign.

        This excludes users' objects that only carry our labels or annotations, and kind's nodes.
        """
        found = set()
        for each in self.objects:
            kind, name = each.split()
            if OURS in kind or (
                name.partition("/")[2].startswith("countersign") and kind not in _NODES
            ):
                found.add(each)
        return found


def _discover_collections(api: Api) -> Iterator[tuple[str, str]]:
    groups = {
        group["name"]: f"/apis/{group['preferredVersion']['groupVersion']}"
        for group in api.get("/apis")["groups"]
    }
    for group, root in {"": "/api/v1", **groups}.items():
        answer = api.request("GET", root)
        for each in answer.body.get("resources", []):
            kind = f"{each['name']}.{group}" if group else each["name"]
            if "/" not in each["name"] and "list" in each["verbs"] and kind not in _RESTLESS:
                yield kind, f"{root}/{each['name']}"


def survives_uninstall(thing: str) -> bool:
    """Whether uninstalling leaves this inventory entry behind. It leaves our CRDs, our custom
    resources, the records of retained deletions, and the roles that `add agent` creates.
    """
    return (
        OURS in thing
        or thing.endswith("/countersign-volume-hold")
        or thing.startswith(
            (
                "configmaps countersign/delete-",
                "configmaps countersign/own-work-",
                "namespaces /countersign-history",
            )
        )
        or thing.partition(" countersign-history/")[0]
        in ("configmaps", "secrets", "serviceaccounts")
        # `add agent -n` creates this role and its binding, not the chart.
        or fnmatchcase(thing, "clusterrole* /countersign-agent-*-namespaces")
    )


# --- a dedicated cluster ---


@contextmanager
def bare_cluster(folder: Path) -> Iterator[Cluster]:
    """Starts a local control plane with human and agent users, but without Countersign."""
    layout = Layout(folder)
    try:
        backend = up.up(layout, "local", QUIET, bare=True)
        cluster = Cluster(layout, "local", backend)
        try:
            yield cluster
        finally:
            cluster.close()
    finally:
        up.down(layout, QUIET)


def install(cluster: Cluster, values: Mapping[str, Any] | None = None) -> None:
    """Installs Countersign as `make up` does: the chart, the processes, Reviewers and
    AgentIdentities. Protection is active when it returns.
    """
    up.up(cluster.paths, cluster.kind, QUIET, values=values)


def prepare_processes(cluster: Cluster, values: Mapping[str, Any]) -> None:
    """Writes the values and tokens with which the webhook and the operator start."""
    backend = cluster._require_local_backend("a process of its own")
    write_atomically(cluster.paths.values_file, json.dumps(values))
    for process in chart.PROCESSES:
        write_atomically(
            backend.token_file(process),
            people.request_token(cluster.api, NAMESPACE, f"countersign-{process}"),
        )


def run_processes(cluster: Cluster, values: Mapping[str, Any]) -> None:
    """Starts the webhook and the operator for a cluster where a tool other than our test harness
    applied the chart.
    """
    prepare_processes(cluster, values)
    for process in chart.PROCESSES:
        cluster._require_local_backend("a process of its own").start(process, {})
    state.save(cluster.paths, replace(state.load_or_fail(cluster.paths), ready=True))


def uninstall(cluster: Cluster) -> None:
    """Runs `helm uninstall`, and stops the processes that run outside pods, as a kubelet would."""
    if cluster.is_local:
        cluster.stop_webhook()
        cluster.stop_operator()
    done = run_helm_on_release(cluster, "alice", "uninstall", "--wait")
    assert done.returncode == 0, done.stderr
    wait_until_uninstalled(cluster)


def wait_until_uninstalled(cluster: Cluster) -> None:
    """Waits until only the objects that are meant to survive an uninstall are left."""

    def list_remaining_objects() -> list[str]:
        return sorted(
            each
            for each in Inventory.of(cluster.api).ours
            if not survives_uninstall(each) and not each.startswith("namespaces ")
        )

    waiting.until(
        lambda: not list_remaining_objects(),
        "the garbage collector was to follow",
        timeout=60,
        explain=lambda: str(list_remaining_objects()),
    )
    # The API server keeps enforcing a policy for a moment after its deletion.
    wait_for_admission_reload(cluster.api, mutating=True)


def stop_processes(cluster: Cluster) -> None:
    """Stops the processes, as a kubelet does after their pods are deleted."""
    for process in chart.PROCESSES:
        cluster._require_local_backend("a process of its own").stop(process)


def get_chart_values(cluster: Cluster) -> Json:
    return dict(cluster._require_local_backend("a process of its own").base_values)


def run_helm_on_release(
    cluster: Cluster, user: str, *arguments: str | Path, timeout: float = 120
) -> subprocess.CompletedProcess[str]:
    """Runs the real helm on our release: run_helm_on_release(cluster, "alice", "upgrade", CHART,
    "--reuse-values").
    """
    verb, *rest = arguments
    return cluster.helm(user, verb, RELEASE, *rest, "--namespace", NAMESPACE, timeout=timeout)


def render_chart(
    cluster: Cluster, values: Mapping[str, Any], *flags: str, folder: Path = chart.CHART
) -> str:
    """Runs `helm template`, as a GitOps tool does."""
    file = cluster.paths.state / "rendered-values.json"
    write_atomically(file, json.dumps(values))
    done = cluster.helm(
        "admin", "template", RELEASE, folder, "--namespace", NAMESPACE, "--values", file, *flags
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def copy_chart_with_other_crds(folder: Path) -> Path:
    """Copies the chart and changes its CRDs, to simulate another version."""
    made = folder / "countersign"
    shutil.copytree(chart.CHART, made)
    for file in (made / "crds").iterdir():
        text = file.read_text()
        assert "maxLength: 64\n" in text
        file.write_text(text.replace("maxLength: 64\n", "maxLength: 65\n"))
    return made


def build_user_registrar(cluster: Cluster) -> people.AccountFactory:
    """Returns the helper that registers the standard test Reviewers and AgentIdentities."""
    backend = cluster._require_local_backend("a process of its own")
    return people.AccountFactory(cluster.paths, cluster.api, backend.server, backend.authority)


def run_documented_commands(
    cluster: Cluster, user: str, name: str, *, section: str = "", given: str = "", only: str = ""
) -> list[str]:
    """Runs each `sh` block of a page, or of one section, at the repository root, and returns the
    outputs. Every block must succeed.

    `given` is appended wherever a command names the chart, to pass this cluster's values. With
    `only`, just the blocks that begin with these words run.
    """
    homes = {
        f"HELM_{home}_HOME": str(cluster.paths.state / "helm")
        for home in ("CACHE", "CONFIG", "DATA")
    }
    env = {
        "PATH": f"{cluster.paths.bin}:/usr/bin:/bin",
        "HOME": str(cluster.paths.state),
        "KUBECONFIG": str(cluster.paths.user(user)),
        **homes,
    }
    printed = []
    for block in (load_page(name).section(section) if section else load_page(name)).blocks("sh"):
        if not block.text.startswith(only):
            continue
        script = block.text.replace(
            "helm template countersign charts/countersign ",
            f"helm template countersign charts/countersign {given} ",
        )
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL,
            cwd=ROOT,
            env=env,
            check=False,
            timeout=180,
        )
        assert done.returncode == 0, f"{name}:{block.line}: {done.stderr}\n{done.stdout}"
        printed.append(done.stdout)
    return printed
