"""Objects that own each other, in a cluster in memory."""

from countersign.api.types import Target
from countersign.cache.owners import OwnerResolver, find_owned_pvcs
from countersign.kube.errors import CannotDecideError, ForbiddenKindError
from tests.support.world import MemoryApi

SERVED = {
    "/api/v1": [
        ("ConfigMap", "configmaps", True),
        ("Pod", "pods", True),
        ("Pod", "pods/log", True),
    ],
    "/apis/apps/v1": [("StatefulSet", "statefulsets", True)],
    "/apis/example.com/v1": [("Database", "databases", True), ("Team", "teams", False)],
}
GROUPS = {"ConfigMap": "v1", "Pod": "v1", "StatefulSet": "apps/v1"}


class OwnershipGraph:
    """Objects that own each other, with UIDs like `Database/db`.

    Reading any kind in `secret` is forbidden, and reading one in `busy` times out.
    """

    def __init__(self, **owned_by):
        self.owned_by = {name.replace("_", "/"): owner for name, owner in owned_by.items()}
        self.secret = set()
        self.busy = set()
        self.reads = []
        self.api = MemoryApi()
        for path, kinds in SERVED.items():
            resources = [
                {"kind": kind, "name": name, "namespaced": inside} for kind, name, inside in kinds
            ]
            self.api.world.put(path, {"resources": resources})

    async def read(self, target):
        self.reads.append(target.uid)
        if target.resource in self.secret:
            raise ForbiddenKindError("forbidden")
        if target.resource in self.busy:
            raise CannotDecideError("timed out")
        return self.object(target.uid, namespace=target.namespace)

    def object(self, uid, *, namespace="shop", **metadata):
        references = []
        for owner in filter(None, self.owned_by.get(uid, "").split()):
            kind, _, name = owner.partition("/")
            references.append(
                {
                    "apiVersion": GROUPS.get(kind, "example.com/v1"),
                    "kind": kind,
                    "name": name,
                    "uid": owner,
                }
            )
        return {
            "metadata": {
                "name": uid.rpartition("/")[2],
                "namespace": namespace,
                "uid": uid,
                "ownerReferences": references,
                **metadata,
            }
        }

    async def count_losses(self, uid, *, kind="databases.example.com", namespaces=()):
        resource, _, group = kind.partition(".")
        target = Target(
            group, "v1", resource, uid.partition("/")[2], "" if namespaces else "shop", uid
        )
        claims = [self.object(name) for name in self.owned_by if name.startswith("claim")]
        homes = [self.object(name, namespace="") for name in namespaces]
        return await find_owned_pvcs(target, homes, claims, OwnerResolver(self.api, self.read))
