"""Says to reviewers what is kept of a deletion, and what is lost for good: `status.kept` of a
change request.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from countersign.api.data_owners import data_of
from countersign.api.history import UNSEEN_GROUPS
from countersign.api.protected_kinds import (
    DEFINITIONS,
    NAMESPACES,
    RUNNING,
    SHARED,
    fixed_losses,
)
from countersign.api.quantity import bytes_in
from countersign.api.retained_volumes import RETAIN, Volume
from countersign.api.retention import Retention
from countersign.api.status_types import LossKind, LossList
from countersign.api.types import GroupResource, Target
from countersign.cache.creators import roots
from countersign.decision.undo_window import UNKEPT, takes_others_along
from countersign.features.undo.history.kinds import RUN_ONCE
from countersign.kube.api import METADATA_ONLY, Api, NotFoundError
from countersign.kube.document import items, mapping, name_of, text

_VOLUME: Final = GroupResource("", "persistentvolumes")
_SECRETS: Final = GroupResource("", "secrets")
_SECONDS: Final = 10.0
_MOST_NAMED: Final = 5


def count_volumes(volumes: Sequence[Volume]) -> Retention:
    """A retention that has only the number and the total size of these volumes."""
    return Retention(volume_count=len(volumes), volume_size=_size(volumes) if volumes else "")


def unwritable(target: Target) -> str:
    """What is lost while the history cannot be written."""
    what = (
        "every object in it, including Secrets"
        if target.kind == NAMESPACES
        else "the object and anything that it owns"
    )
    return f"{what}, because the history cannot be written"


def in_history(target: Target, *, secrets: bool) -> str:
    """What the history keeps of a deletion, in words; "" if that is nothing, or goes without
    saying.
    """
    if target.kind == NAMESPACES:
        return (
            "every object in it, with Secrets (not counted)"
            if secrets
            else "every object in it but Secrets"
        )
    is_lost = (
        (target.kind == _SECRETS and not secrets)
        or str(target.kind) in RUN_ONCE
        or target.group in UNSEEN_GROUPS
    )
    if is_lost or (fixed_losses(target) is not None and target.kind not in SHARED):
        return ""
    return "the object and what it owns" if takes_others_along(target.kind) else "a copy of it"


async def not_in_history(api: Api, target: Target, *, keeps: bool, secrets: bool) -> list[str]:
    """The objects that do not come back. Raises CountersignError."""
    if fixed_losses(target) is not None:
        return []
    if not keeps or not in_history(target, secrets=secrets):
        return ["every object in it, with Secrets" if target.kind == NAMESPACES else "the object"]
    lost = [] if secrets or target.kind in RUNNING else ["the contents of Secrets"]
    if target.kind != NAMESPACES:
        return lost
    pods = [
        f"Pod {name_of(pod)}, which has no controller"
        async for part in api.parts(
            f"/api/v1/namespaces/{target.name}/pods", accept=METADATA_ONLY, timeout=_SECONDS
        )
        for pod in part.objects
        if not any(owner.get("controller") for owner in items(pod, "metadata", "ownerReferences"))
    ]
    more = [f"and {len(pods) - _MOST_NAMED} more such Pods"] if len(pods) > _MOST_NAMED else []
    lost += [*pods[:_MOST_NAMED], *more]
    served = {
        text(each, "name"): items(each, "versions")[0]
        for each in items(await api.get("/apis"), "groups")
        if items(each, "versions")
    }
    for kind, words in RUN_ONCE.items():
        resource, _, group = kind.partition(".")
        if group in served:
            with suppress(NotFoundError):
                path = f"/apis/{text(served[group], 'groupVersion')}/namespaces/{target.name}/{resource}"
                lost += (
                    [f"its {words}"]
                    if items(
                        await api.get(path, query={"limit": "1"}, accept=METADATA_ONLY), "items"
                    )
                    else []
                )
    return list(dict.fromkeys(lost))


def _size(volumes: Iterable[Volume]) -> str:
    total = sum(bytes_in(each.size) for each in volumes)
    power = next((power for power in (4, 3, 2, 1) if total >= 1024**power), 0)
    return f"{total / 1024**power:.4g} {('bytes', 'KiB', 'MiB', 'GiB', 'TiB')[power]}"


def balancers(losses: LossList) -> list[str]:
    """The load balancers among the losses. Their addresses cannot be restored."""
    more = losses.more_load_balancers
    return [
        *(
            f"load balancer {each.name}"
            for each in losses.items
            if each.kind is LossKind.LOAD_BALANCER
        ),
        *([f"and {more} more load balancers"] if more else []),
    ]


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
        page = await api.get(path, query={"limit": str(_MOST_NAMED)}, accept=METADATA_ONLY)
        found += [data_of(kind, name_of(each)) for each in items(page, "items")]
        if more := mapping(page, "metadata").get("remainingItemCount"):
            found.append(f"and {more} more {kind.resource}")
    return tuple(found)
