"""What the suites about installing, upgrading and uninstalling have in common."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import httpx

from tests.controlplane import chart, people, state, up, waiting
from tests.controlplane.api import OURS, Api, Json
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.cluster import Cluster
from tests.controlplane.files import write
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.controlplane.sentinel import settle
from tests.docs.pages import page

QUIET = Progress(quiet=True)
_AS_METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
# What comes and goes by itself on every cluster.
_RESTLESS = {"events", "events.events.k8s.io", "componentstatuses", "leases.coordination.k8s.io"}

_NODES = {"nodes", "csinodes.storage.k8s.io"}

# --- what lies in a cluster -------------------------------------------------------------------


@dataclass(frozen=True)
class Inventory:
    """Every object of every kind that can be listed, as `plural.group namespace/name`; and whose
    labels and annotations bear marks of ours.
    """

    objects: frozenset[str]
    marks: frozenset[str]

    @classmethod
    def of(cls, api: Api) -> Inventory:
        objects: set[str] = set()
        marks: set[str] = set()
        for kind, url in _collections(api):
            answer = api.request("GET", url, headers={"Accept": _AS_METADATA})
            if answer.status in (httpx.codes.NOT_FOUND, httpx.codes.METHOD_NOT_ALLOWED):
                continue  # its definition has just gone
            assert answer.ok, f"{url}: {answer.status} {answer.body}"
            for each in answer.body["items"] or []:  # an empty list of Go's is null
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
        """What is there by its name or kind because of Countersign.

        People's own objects that only bear a mark are not, nor kind's nodes.
        """
        found = set()
        for each in self.objects:
            kind, name = each.split()
            if OURS in kind or (
                name.partition("/")[2].startswith("countersign") and kind not in _NODES
            ):
                found.add(each)
        return found


def _collections(api: Api) -> Iterator[tuple[str, str]]:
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


def is_kept(thing: str) -> bool:
    """Of an inventory, what uninstalling leaves: the records (a definition of ours, an object of
    one, or what was kept of a deletion) and the roles of agents.
    """
    return (
        OURS in thing
        or thing.startswith(
            (
                "configmaps countersign/delete-",
                "configmaps countersign/own-work-",
                "namespaces /countersign-history",
            )
        )
        or thing.partition(" countersign-history/")[0]
        in ("configmaps", "secrets", "serviceaccounts")
        or thing
        in {
            f"clusterroles.rbac.authorization.k8s.io /countersign-agent{part}"
            for part in ("", "-builtin", "-secrets")
        }
    )


# --- a cluster of one's own -------------------------------------------------------------------


@contextmanager
def bare_cluster(folder: Path) -> Iterator[Cluster]:
    """A local control plane with people and agents, and without Countersign."""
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


def install(cluster: Cluster) -> None:
    """What `make up` does where Countersign is missing: chart, processes, Reviewers, identities; in
    force when it returns.
    """
    up.up(cluster.paths, cluster.kind, QUIET)


def run_processes(cluster: Cluster, values: Mapping[str, Any]) -> None:
    """Both processes of a cluster whose objects somebody else than our harness has applied."""
    backend = cluster._local("a process of its own")
    write(cluster.paths.values_file, json.dumps(values))
    for process in chart.PROCESSES:
        write(
            backend.token_file(process),
            people.token(cluster.api, NAMESPACE, f"countersign-{process}"),
        )
        backend.start(process, {})
    state.save(cluster.paths, replace(state.demand(cluster.paths), ready=True))


def uninstall(cluster: Cluster) -> None:
    """`helm uninstall`, and the processes that no pod runs are stopped as a node would stop
    them.
    """
    if cluster.is_local:
        cluster.stop_webhook()
        cluster.stop_operator()
    done = release(cluster, "alice", "uninstall", "--wait")
    assert done.returncode == 0, done.stderr

    def left() -> list[str]:
        return sorted(
            each
            for each in Inventory.of(cluster.api).ours
            if not is_kept(each) and not each.startswith("namespaces ")
        )

    waiting.until(
        lambda: not left(),
        "the garbage collector was to follow",
        timeout=60,
        explain=lambda: str(left()),
    )
    # The API server goes by a policy for a moment after it is gone.
    settle(cluster.api, mutating=True)


def stop_processes(cluster: Cluster) -> None:
    """As a node does once their pods are gone."""
    for process in chart.PROCESSES:
        cluster._local("a process of its own").stop(process)


def values_of(cluster: Cluster) -> Json:
    return dict(cluster._local("a process of its own").base_values)


def release(
    cluster: Cluster, user: str, *arguments: str | Path, timeout: float = 120
) -> subprocess.CompletedProcess[str]:
    """The real helm on our release: release(cluster, "alice", "upgrade", CHART,
    "--reuse-values").
    """
    verb, *rest = arguments
    return cluster.helm(user, verb, RELEASE, *rest, "--namespace", NAMESPACE, timeout=timeout)


def rendered(
    cluster: Cluster, values: Mapping[str, Any], *flags: str, folder: Path = chart.CHART
) -> str:
    """`helm template`, as a GitOps tool calls it."""
    file = cluster.paths.state / "rendered-values.json"
    write(file, json.dumps(values))
    done = cluster.helm(
        "admin", "template", RELEASE, folder, "--namespace", NAMESPACE, "--values", file, *flags
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def with_other_definitions(folder: Path) -> Path:
    """This chart as another version has it: its definitions are not ours."""
    made = folder / "countersign"
    shutil.copytree(chart.CHART, made)
    for file in (made / "crds").iterdir():
        text = file.read_text()
        assert "maxLength: 64\n" in text
        file.write_text(text.replace("maxLength: 64\n", "maxLength: 65\n"))
    return made


def people_of(cluster: Cluster) -> people.People:
    """Who registers the Reviewers and identities of the story."""
    backend = cluster._local("a process of its own")
    return people.People(cluster.paths, cluster.api, backend.server, backend.authority)


def typed(
    cluster: Cluster, user: str, name: str, *, section: str = "", given: str = ""
) -> list[str]:
    """What each `sh` block of a page, or of one section, prints when somebody types it at the root
    of a checkout; it has to go through.

    `given` is what that person adds to whatever names the chart: this cluster's values.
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
    for block in (page(name).section(section) if section else page(name)).blocks("sh"):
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
