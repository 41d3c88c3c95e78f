"""Finds the workloads, Services and Ingresses that an object of an unprotected kind owns.

The garbage collector deletes them with it (docs/reference/decision-rules.md, Owners of workloads).
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from datetime import datetime
from typing import TypeAlias

from countersign.api.protected_kinds import KINDS
from countersign.api.types import GroupResource, OwnedWorkload, Target
from countersign.cache.owners import OwnerResolver
from countersign.decision.own_work import get_creator
from countersign.kube.api import Api
from countersign.kube.document import (
    JsonObject,
    get_name,
    get_namespace,
    get_string,
    get_string_map,
)
from countersign.kube.errors import CannotDecideError, ForbiddenKindError

ReadTarget: TypeAlias = Callable[[Target], Awaitable[JsonObject | None]]


def create_workload_owner_resolver(
    api: Api, read: ReadTarget, stop_at: Collection[GroupResource] = ()
) -> OwnerResolver:
    """Create a resolver that reads few owners, since a cluster may have thousands of them.

    It does not look above a protected kind, a kind in `stop_at`, or a kind that it may not read.
    """
    top_kinds = {*KINDS, *stop_at}

    async def read_owner(owner: Target) -> JsonObject | None:
        if owner.kind not in top_kinds:
            try:
                return await read(owner)
            except ForbiddenKindError:
                top_kinds.add(owner.kind)
        return {"metadata": {"uid": owner.uid}}

    return OwnerResolver(api, read_owner)


async def find_owned_workloads(
    target: Target, workloads: Mapping[GroupResource, Sequence[JsonObject]], resolver: OwnerResolver
) -> tuple[OwnedWorkload, ...]:
    """Raises CannotDecideError if a read fails that could have led up to the target."""
    found = []
    for kind, documents in workloads.items():
        for document in documents:
            chain = await resolver.find_owners(document)
            if any(owner.uid == target.uid for owner in chain.owners):
                found.append(_parse_workload(kind, document))
            elif chain.is_worth_retrying:
                raise CannotDecideError(
                    f"an owner of {get_name(document)} could not be read ({', '.join(chain.unreadable)})."
                )
    return tuple(found)


def _parse_workload(kind: GroupResource, document: JsonObject) -> OwnedWorkload:
    labels = get_string_map(document, "metadata", "labels")
    annotations = get_string_map(document, "metadata", "annotations")
    created = get_string(document, "metadata", "creationTimestamp")
    target = Target(kind.group, "", kind.resource, get_name(document), get_namespace(document))
    return OwnedWorkload(
        kind=kind,
        namespace=target.namespace,
        name=target.name,
        creator=get_creator(target, labels, annotations),
        created=datetime.fromisoformat(created) if created else None,
    )
