"""Describes for reviewers what is retained after a deletion, and what is permanently lost. The text
goes into `status.kept` of a change request.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from countersign.api.data_owners import describe_data_deleted_with_object
from countersign.api.history import UNSEEN_GROUPS
from countersign.api.protected_kinds import (
    CRDS,
    NAMESPACES,
    RUNNING_KINDS,
    SHARED_INFRASTRUCTURE_KINDS,
    get_losses_known_without_counting,
)
from countersign.api.quantity import parse_quantity_bytes
from countersign.api.retained_volumes import RETAIN, Volume
from countersign.api.retention import Retention
from countersign.api.status_types import LossKind, LossList
from countersign.api.types import GroupResource, Target
from countersign.cache.creators import discover_api_paths
from countersign.decision.undo_window import UNRETAINABLE_KINDS, has_cascading_deletions
from countersign.features.undo.history.kinds import RUN_ONCE
from countersign.kube.api import METADATA_ONLY, Api, NotFoundError
from countersign.kube.document import get_list, get_mapping, get_name, get_string

_VOLUME: Final = GroupResource("", "persistentvolumes")
_SECRETS: Final = GroupResource("", "secrets")
_TIMEOUT_SECONDS: Final = 10.0
_MAX_LISTED_NAMES: Final = 5


def summarize_volume_count_and_size(volumes: Sequence[Volume]) -> Retention:
    """A retention that has only the number and the total size of these volumes."""
    return Retention(
        volume_count=len(volumes), volume_size=_format_total_size(volumes) if volumes else ""
    )


def describe_loss_if_history_unwritable(target: Target) -> str:
    """Describe what is lost if the target is deleted while the history cannot be written."""
    what = (
        "every object in it, including Secrets"
        if target.kind == NAMESPACES
        else "the object and anything that it owns"
    )
    return f"{what}, because the history cannot be written"


def describe_objects_saved_in_history(target: Target, *, secrets: bool) -> str:
    """Describe what the history records of a deletion. Return "" if it records nothing, or if that
    is obvious.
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
    if is_lost or (
        get_losses_known_without_counting(target) is not None
        and target.kind not in SHARED_INFRASTRUCTURE_KINDS
    ):
        return ""
    return "the object and what it owns" if has_cascading_deletions(target.kind) else "a copy of it"


async def describe_unrestorable_objects(
    api: Api, target: Target, *, history_enabled: bool, secrets: bool
) -> list[str]:
    """Describe the objects that `undo` cannot restore after this deletion. Raises CountersignError."""
    if get_losses_known_without_counting(target) is not None:
        return []
    if not history_enabled or not describe_objects_saved_in_history(target, secrets=secrets):
        return ["every object in it, with Secrets" if target.kind == NAMESPACES else "the object"]
    lost = [] if secrets or target.kind in RUNNING_KINDS else ["the contents of Secrets"]
    if target.kind != NAMESPACES:
        return lost
    pods = [
        f"Pod {get_name(pod)}, which has no controller"
        async for part in api.list_pages(
            f"/api/v1/namespaces/{target.name}/pods", accept=METADATA_ONLY, timeout=_TIMEOUT_SECONDS
        )
        for pod in part.objects
        if not any(
            owner.get("controller") for owner in get_list(pod, "metadata", "ownerReferences")
        )
    ]
    more = (
        [f"and {len(pods) - _MAX_LISTED_NAMES} more such Pods"]
        if len(pods) > _MAX_LISTED_NAMES
        else []
    )
    lost += [*pods[:_MAX_LISTED_NAMES], *more]
    served = {
        get_string(each, "name"): get_list(each, "versions")[0]
        for each in get_list(await api.get("/apis"), "groups")
        if get_list(each, "versions")
    }
    for kind, words in RUN_ONCE.items():
        resource, _, group = kind.partition(".")
        if group in served:
            with suppress(NotFoundError):
                path = f"/apis/{get_string(served[group], 'groupVersion')}/namespaces/{target.name}/{resource}"
                lost += (
                    [f"its {words}"]
                    if get_list(
                        await api.get(path, query={"limit": "1"}, accept=METADATA_ONLY), "items"
                    )
                    else []
                )
    return list(dict.fromkeys(lost))


def _format_total_size(volumes: Iterable[Volume]) -> str:
    total = sum(parse_quantity_bytes(each.size) for each in volumes)
    power = next((power for power in (4, 3, 2, 1) if total >= 1024**power), 0)
    return f"{total / 1024**power:.4g} {('bytes', 'KiB', 'MiB', 'GiB', 'TiB')[power]}"


def select_load_balancer_losses(losses: LossList) -> list[str]:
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


async def describe_unretainable_data(
    api: Api, volumes: Mapping[str, Volume], target: Target
) -> tuple[str, ...]:
    """Name the target's data that cannot be retained. Raises ApiError."""
    if target.kind in UNRETAINABLE_KINDS:
        return (describe_data_deleted_with_object(target.kind, target.name),)
    if target.kind == _VOLUME:
        volume = volumes.get(target.name)
        return () if volume is None or volume.policy == RETAIN else (f"volume {target.name}",)
    if target.kind == CRDS:
        return ("all objects of this kind, and what they own",)
    if target.kind != NAMESPACES:
        return ()
    served = await discover_api_paths(api, timeout=_TIMEOUT_SECONDS)
    found = []
    for kind in sorted(UNRETAINABLE_KINDS & served.keys(), key=str):
        path = f"{served[kind]}/namespaces/{target.name}/{kind.resource}"
        page = await api.get(path, query={"limit": str(_MAX_LISTED_NAMES)}, accept=METADATA_ONLY)
        found += [
            describe_data_deleted_with_object(kind, get_name(each))
            for each in get_list(page, "items")
        ]
        if more := get_mapping(page, "metadata").get("remainingItemCount"):
            found.append(f"and {more} more {kind.resource}")
    return tuple(found)
