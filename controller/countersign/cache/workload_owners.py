"""Finds the workloads, routes and owners of data that an object owns.

The garbage collector deletes them with it (docs/reference/decision-rules.md, Owners of workloads).
"""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Container, Mapping, Sequence
from datetime import datetime
from itertools import chain

from countersign.api.types import GroupResource, OwnedWorkload, Target
from countersign.cache.owners import OwnerResolver
from countersign.decision.own_work import get_creator
from countersign.kube.api import Api
from countersign.kube.document import (
    JsonObject,
    get_name,
    get_namespace,
    get_owner_uids,
    get_string,
    get_string_map,
    get_uid,
)
from countersign.kube.errors import CannotDecideError, ForbiddenKindError

type ReadTarget = Callable[[Target], Awaitable[JsonObject | None]]


def create_workload_owner_resolver(
    api: Api, read: ReadTarget, listed_uids: Container[str] = ()
) -> OwnerResolver:
    """Create a resolver that reads few owners, since a cluster may have thousands of them.

    It tries a kind that it may not read only once, and does not report it. Nor does it read the
    owners with `listed_uids`: the caller has these objects, and follows their owners itself.
    """
    forbidden_kinds: set[GroupResource] = set()

    async def read_owner(owner: Target) -> JsonObject | None:
        if owner.uid not in listed_uids and owner.kind not in forbidden_kinds:
            try:
                return await read(owner)
            except ForbiddenKindError:
                forbidden_kinds.add(owner.kind)
        # An object without ownerReferences makes the resolver stop at this owner.
        return {"metadata": {"uid": owner.uid}}

    return OwnerResolver(api, read_owner)


async def find_owned_workloads(
    api: Api,
    read: ReadTarget,
    target: Target,
    workloads: Mapping[GroupResource, Sequence[JsonObject]],
    pvc_uids: Collection[str] = (),
) -> tuple[OwnedWorkload, ...]:
    """Returns the `workloads` that go with the target, or with the PVCs that it owns.

    Raises CannotDecideError if a read fails that could have led up to the target.
    """
    listed_uids = {target.uid, *pvc_uids, *map(get_uid, chain.from_iterable(workloads.values()))}
    resolver = create_workload_owner_resolver(api, read, listed_uids)
    by_owner: dict[str, list[tuple[GroupResource, JsonObject]]] = defaultdict(list)
    for kind, documents in workloads.items():
        for document in documents:
            for owner in await _find_owner_uids(document, target, resolver):
                by_owner[owner].append((kind, document))

    # The resolver stops at the listed objects, so follow those downwards from the target.
    found: dict[str, OwnedWorkload] = {}
    waiting = [*pvc_uids, target.uid]
    while waiting:
        owner = waiting.pop()
        for kind, document in by_owner[owner]:
            uid = get_uid(document)
            if uid != target.uid and uid not in found:
                found[uid] = _parse_workload(kind, document, is_nested=owner != target.uid)
                waiting.append(uid)
    return tuple(found.values())


async def _find_owner_uids(
    document: JsonObject, target: Target, resolver: OwnerResolver
) -> set[str]:
    above = await resolver.find_owners(document)
    uids = {owner.uid for owner in above.owners}
    if above.is_worth_retrying and target.uid not in uids:
        raise CannotDecideError(
            f"an owner of {get_name(document)} could not be read ({', '.join(above.unreadable)})."
        )
    if above.is_incomplete:
        # Add every direct owner, so that nobody can hide the target behind a long list of others.
        uids |= get_owner_uids(document)
    return uids


def _parse_workload(kind: GroupResource, document: JsonObject, *, is_nested: bool) -> OwnedWorkload:
    labels = get_string_map(document, "metadata", "labels")
    annotations = get_string_map(document, "metadata", "annotations")
    created = get_string(document, "metadata", "creationTimestamp")
    target = Target(kind.group, "", kind.resource, get_name(document), get_namespace(document))
    return OwnedWorkload(
        kind=kind,
        namespace=target.namespace,
        name=target.name,
        uid=get_uid(document),
        is_nested=is_nested,
        creator=get_creator(target, labels, annotations),
        created=datetime.fromisoformat(created) if created else None,
    )
