"""Says to reviewers what is kept of a deletion, and what is lost for good: `status.kept` of a change request."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from countersign.cluster_state.makers import roots
from countersign.decision.keeping import UNKEPT
from countersign.kube.api import Api
from countersign.kube.document import items, mapping, text
from countersign.resources.data_owners import data_of
from countersign.resources.guarded_kinds import DEFINITIONS, NAMESPACES, fixed_losses
from countersign.resources.kept import RETAIN, Volume
from countersign.resources.quantity import bytes_in
from countersign.resources.types import GroupResource, Target

_VOLUME: Final = GroupResource("", "persistentvolumes")
_SECRETS: Final = GroupResource("", "secrets")
_METADATA: Final = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
_SECONDS: Final = 10.0
_MOST_NAMED: Final = 5


def sentence(when: str, target: Target, volumes: Sequence[Volume], lost: Iterable[str]) -> str:
    """What is kept, and what is lost. `when`: for how long it is kept; "" if nothing is kept."""
    disks = f"{len(volumes)} volume{'' if len(volumes) == 1 else 's'}, {_size(volumes)}" if volumes else ""
    gone = [*([disks] if disks and not when else []), *lost]
    what = disks or copied(target)
    kept = f"Kept {when}: {what}." if when and what else ""
    return " ".join(filter(None, (kept, f"Lost for good: {'; '.join(gone)}." if gone else "")))


def copied(target: Target) -> str:
    """What a record has of a target without volumes, in words. "" if that is nothing."""
    if target.kind == NAMESPACES:
        return "a copy of what runs there"
    return "" if target.kind == _SECRETS or fixed_losses(target) is not None else "a copy of it"


def _size(volumes: Iterable[Volume]) -> str:
    total = sum(bytes_in(each.size) for each in volumes)
    power = next((power for power in (4, 3, 2, 1) if total >= 1024**power), 0)
    return f"{total / 1024**power:.4g} {('bytes', 'KiB', 'MiB', 'GiB', 'TiB')[power]}"


def balancers(losses: Iterable[str]) -> list[str]:
    """The load balancers among the losses in a status (operator/impact.py)."""
    return [each.partition(", ")[0] for each in losses if "load balancer" in each]


async def unkept(api: Api, volumes: Mapping[str, Volume], target: Target) -> tuple[str, ...]:
    """The data of a target that cannot be kept, by name. Raises ApiError."""
    if target.kind in UNKEPT:
        return (data_of(target.kind, target.name),)
    if target.kind == _VOLUME:
        volume = volumes.get(target.name)
        return () if volume is None or volume.policy == RETAIN else (f"volume {target.name}",)
    if target.kind == DEFINITIONS:
        return ("all objects of this kind, and what they own",)
    if target.kind != NAMESPACES:
        return ()
    served = await roots(api, timeout=_SECONDS)
    found = []
    for kind in sorted(UNKEPT & served.keys(), key=str):
        path = f"{served[kind]}/namespaces/{target.name}/{kind.resource}"
        page = await api.get(path, query={"limit": str(_MOST_NAMED)}, accept=_METADATA)
        found += [data_of(kind, text(each, "metadata", "name")) for each in items(page, "items")]
        if more := mapping(page, "metadata").get("remainingItemCount"):
            found.append(f"and {more} more {kind.resource}")
    return tuple(found)
