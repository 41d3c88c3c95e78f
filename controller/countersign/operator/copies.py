"""Copies the objects that an approved deletion deletes, as manifests that people can create again. It never copies Secrets."""

import gzip
import zlib
from collections.abc import AsyncGenerator, Collection
from dataclasses import dataclass
from typing import Final

from countersign.cluster_state.views import LiveLook
from countersign.kube.api import Api
from countersign.kube.document import Json, JsonObject, canonical, items, parse, strings, text
from countersign.kube.errors import UnableError
from countersign.resources.guarded_kinds import CLAIMS, NAMESPACES
from countersign.resources.names import GROUP, LABEL_ACCOUNTS
from countersign.resources.types import Target

_KINDS: Final = (
    ("v1", "PersistentVolumeClaim", "persistentvolumeclaims"),
    ("v1", "ConfigMap", "configmaps"),
    ("v1", "Service", "services"),
    ("apps/v1", "Deployment", "deployments"),
    ("apps/v1", "StatefulSet", "statefulsets"),
    ("apps/v1", "DaemonSet", "daemonsets"),
    ("batch/v1", "CronJob", "cronjobs"),
    ("networking.k8s.io/v1", "Ingress", "ingresses"),
)
"""The kinds that are copied, in the order in which people can create them again."""

_SET_BY_CLUSTER: Final = (
    f"{GROUP}/",
    "kubernetes.io/metadata.name",
    "pv.kubernetes.io/",  # with `bind-completed`, a new claim would count as lost
    "volume.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "kubectl.kubernetes.io/last-applied-configuration",  # kubectl would write the whole copy into it, and the next `apply` would remove most of that
)
"""Prefixes of labels and annotations that the cluster or kubectl writes by itself."""

_EVERYWHERE: Final = frozenset({"kube-root-ca.crt", "openshift-service-ca.crt"})
_NOT_COPIED: Final = (
    "Secrets",
    "ServiceAccounts, Roles and RoleBindings",
    "NetworkPolicies, quotas, limits, autoscalers and disruption budgets",
    "custom resources",
    "Jobs, and Pods and ReplicaSets without a controller",
    "endpoints of Services without a selector",
)
_MOST: Final = 800_000  # bytes compressed: a ConfigMap holds a little more
_MOST_UNPACKED: Final = 16_000_000
_MOST_NAMED: Final = 20
_SECONDS: Final = 10.0


@dataclass(frozen=True, slots=True)
class Copies:
    """`packed`: a gzipped JSON list of manifests. `missing`: what the list lacks, in words."""

    packed: bytes
    missing: tuple[str, ...]


class Copier:
    def __init__(self, api: Api, live: LiveLook) -> None:
        self._api = api
        self._live = live

    async def copy(self, target: Target, claims: Collection[str], before: bytes = b"") -> Copies:
        """`claims`: those that will be deleted, as `NAMESPACE/NAME`. `before`: an earlier copy, since some objects in it may no longer exist.

        Raises CountersignError.
        """
        box = _Box()
        async for document in self._inside(target.name) if target.kind == NAMESPACES else self._claims(claims):
            box.add(document)
        if target.kind == NAMESPACES:
            box.missing += _NOT_COPIED
        elif target.kind != CLAIMS:
            try:
                live = await self._live.target(target, timeout=_SECONDS)
                box.add(cleaned(live or {}))
            except UnableError:
                box.missing.append(f"{target.kind} {target.name}, which Countersign may not read")
        for document in parse(gzip.decompress(before)) if before else ():
            box.add(document, again=False)
        return box.closed()

    async def _inside(self, namespace: str) -> AsyncGenerator[Json, None]:
        live = await self._live.target(Target("", "v1", NAMESPACES.resource, namespace), timeout=_SECONDS)
        yield cleaned(live or {}, "v1", "Namespace")
        for version, kind, plural in _KINDS:
            async for document in self._listed(version, kind, plural, namespace):
                yield document

    async def _claims(self, names: Collection[str]) -> AsyncGenerator[Json, None]:
        for namespace in sorted({name.partition("/")[0] for name in names}):
            async for claim in self._listed(*_KINDS[0], namespace):
                if f"{namespace}/{text(claim, 'metadata', 'name')}" in names:
                    yield claim

    async def _listed(self, version: str, kind: str, plural: str, namespace: str) -> AsyncGenerator[Json, None]:
        """The objects of one kind, one after the other, since all ConfigMaps of a namespace may not fit into our memory."""
        root = f"/apis/{version}" if "/" in version else f"/api/{version}"
        async for part in self._api.parts(f"{root}/namespaces/{namespace}/{plural}", timeout=_SECONDS):
            for document in part.objects:
                if _is_made_by_people(document, kind):
                    yield cleaned(document, version, kind)


class _Box:
    """Collects the objects that fit. The size of an object is its size when it is compressed alone."""

    def __init__(self) -> None:
        self.missing: list[str] = []
        self._written: dict[tuple[str, str, str], str] = {}
        self._size = self._unpacked = self._left_out = 0

    def add(self, document: JsonObject, *, again: bool = True) -> None:
        """`again`: whether the document may replace an earlier copy of the same object."""
        kind, name = text(document, "kind"), text(document, "metadata", "name")
        key = (kind, text(document, "metadata", "namespace"), name)
        if not name or (key in self._written and not again):
            return
        written = canonical(document)
        size = len(zlib.compress(written.encode()))
        if self._size + size > _MOST or self._unpacked + len(written) > _MOST_UNPACKED:
            self._left_out += 1
            if self._left_out <= _MOST_NAMED:
                self.missing.insert(self._left_out - 1, f"{kind} {name}, which is too large")
            return
        self._size, self._unpacked = self._size + size, self._unpacked + len(written)
        self._written[key] = written

    def closed(self) -> Copies:
        """The collected objects, in the order in which people can create them again."""
        order = ["Namespace", *(kind for _, kind, _ in _KINDS)]
        ranked = sorted(self._written, key=lambda key: order.index(key[0]) if key[0] in order else len(order))
        packed = gzip.compress(f"[{','.join(self._written[key] for key in ranked)}]".encode(), mtime=0)
        more = self._left_out - _MOST_NAMED
        return Copies(packed, (*self.missing, *([f"{more} more objects, which are too large"] if more > 0 else [])))


def _is_made_by_people(document: JsonObject, kind: str) -> bool:
    """Whether people have created the object, not a controller. A claim always counts, since its data comes back through it."""
    if kind == "PersistentVolumeClaim":
        return True
    made = any(owner.get("controller") for owner in items(document, "metadata", "ownerReferences"))
    return not made and not (kind == "ConfigMap" and text(document, "metadata", "name") in _EVERYWHERE)


def cleaned(document: JsonObject, version: str = "", kind: str = "") -> Json:
    """The manifest to create an object again, without the fields that the API server and controllers have written."""
    metadata: Json = {key: text(document, "metadata", key) for key in ("name", "namespace") if text(document, "metadata", key)}
    for member in ("labels", "annotations"):
        found = strings(document, "metadata", member)
        own = {key: value for key, value in found.items() if key == LABEL_ACCOUNTS or not key.startswith(_SET_BY_CLUSTER)}
        if own:
            metadata[member] = own
    head = {"apiVersion": version or text(document, "apiVersion"), "kind": kind or text(document, "kind"), "metadata": metadata}
    rest = {key: value for key, value in document.items() if key not in (*head, "status")}
    if head["kind"] == "Namespace":
        rest = {}
    return head | rest


def packed(documents: Collection[JsonObject]) -> bytes:
    return gzip.compress(canonical(list(documents)).encode(), mtime=0)
