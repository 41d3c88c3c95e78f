"""Describes for reviewers what is retained after a deletion, and what is permanently lost.

The text goes into `status.kept` of a change request.
"""

import logging
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from countersign.api.data_owners import (
    DATA_OWNERS,
    deletes_data_with_object,
    describe_data_deleted_with_object,
)
from countersign.api.deployers import APPLICATIONS
from countersign.api.ephemeral import is_recorded_kind
from countersign.api.finalizers import (
    describe_finalizers,
    is_unknown_custom_kind,
    list_protecting_finalizers,
)
from countersign.api.history import UNSEEN_GROUPS
from countersign.api.protected_kinds import CRDS, NAMESPACES, must_count_losses
from countersign.api.quantity import parse_quantity_bytes
from countersign.api.retained_volumes import RETAIN, Volume
from countersign.api.retention import Retention
from countersign.api.sentences import NO_CONTROLLER
from countersign.api.status_types import LossKind, LossList
from countersign.api.types import ChangeRequest, GroupResource, Target
from countersign.cache.custom_contents import CustomContents
from countersign.cache.discovery import discover_namespaced_kinds
from countersign.cache.losses import get_extra_protected_kinds
from countersign.cache.views import LiveReader
from countersign.decision.snapshot import Snapshot
from countersign.decision.undo_window import UNRETAINABLE_KINDS, has_cascading_deletions
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import RUN_ONCE, would_creation_start_backup_or_job
from countersign.kube.api import METADATA_ONLY, Api, ApiError
from countersign.kube.document import JsonObject, get_list, get_mapping, get_name, get_uid
from countersign.kube.errors import ForbiddenKindError
from countersign.kube.words import format_truncated_list, truncate_list

_log: Final = logging.getLogger(__name__)

_VOLUME: Final = GroupResource("", "persistentvolumes")
_SECRETS: Final = GroupResource("", "secrets")
_TIMEOUT_SECONDS: Final = 10.0
_MAX_LISTED_NAMES: Final = 5
_MAX_LISTED_KINDS: Final = 20
_MAX_LIST_LENGTH: Final = 900
"""With the words around it, such a list fits into the 1,024 characters of an entry of `lost`."""
_TERMINATING: Final = "PersistentVolumes that are being deleted"
_UNLISTED: Final = "Countersign could not list them"
_RUN_ONCE_KINDS: Final = [
    GroupResource(group, resource)
    for resource, _, group in (name.partition(".") for name in RUN_ONCE)
    if group
]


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


def describe_objects_saved_in_history(request: ChangeRequest, *, secrets: bool) -> str:
    """Describes what the history records of a deletion.

    Returns "" if it records nothing, or if that is obvious.
    """
    target = request.target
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
    if is_lost:
        return ""
    if has_cascading_deletions(request):
        return "the object and what it owns"
    return "a copy of it" if must_count_losses(target) else ""


def is_never_restored(target: Target) -> bool:
    """Whether `undo` leaves the object deleted, even if the history has recorded its deletion."""
    place = ObjectLocation(target.group, "", target.resource, target.namespace, target.name)
    return would_creation_start_backup_or_job(place) or not is_recorded_kind(place)


async def describe_unrestorable_objects(
    api: Api, request: ChangeRequest, *, history_enabled: bool, secrets: bool
) -> list[str]:
    """Describes the objects that `undo` cannot restore after this deletion.

    Raises CountersignError.
    """
    target = request.target
    if not must_count_losses(target):
        return []
    if not history_enabled or not describe_objects_saved_in_history(request, secrets=secrets):
        return ["every object in it, with Secrets" if target.kind == NAMESPACES else "the object"]
    lost = ["the object"] if is_never_restored(target) else []
    if not secrets and has_cascading_deletions(request):
        lost.append("the contents of Secrets")
    if target.kind != NAMESPACES:
        return lost
    lost += await _describe_pods_without_controller(api, target.name)
    lost += await _describe_run_once_objects(api, target.name)
    return list(dict.fromkeys(lost))


async def _describe_pods_without_controller(api: Api, namespace: str) -> list[str]:
    """Names the namespace's first few pods without a controller, and counts the rest."""
    pods = []
    path = f"/api/v1/namespaces/{namespace}/pods"
    async for page in api.list_pages(path, accept=METADATA_ONLY, timeout=_TIMEOUT_SECONDS):
        for pod in page.objects:
            owners = get_list(pod, "metadata", "ownerReferences")
            if not any(owner.get("controller") for owner in owners):
                pods.append(f"Pod {get_name(pod)}{NO_CONTROLLER}")
    return truncate_list(pods, _MAX_LISTED_NAMES, "such Pods")


async def _describe_run_once_objects(api: Api, namespace: str) -> list[str]:
    """Names the kinds of `RUN_ONCE` of which the namespace has objects, or may have some."""
    descriptions = []
    pages = await _list_first_objects(api, _RUN_ONCE_KINDS, namespace)
    for kind, page in pages.items():
        words = RUN_ONCE[str(kind)]
        if page is None:
            descriptions.append(f"any {words} in it ({_UNLISTED})")
        elif get_list(page, "items"):
            descriptions.append(f"its {words}")
    return descriptions


async def _list_first_objects(
    api: Api, kinds: Collection[GroupResource], namespace: str
) -> dict[GroupResource, JsonObject | None]:
    """The first page of each installed kind in the namespace, or None if the kind cannot be listed.

    Raises ApiError if discovery itself fails.
    """
    served = await discover_namespaced_kinds(api, kinds, timeout=_TIMEOUT_SECONDS)
    pages: dict[GroupResource, JsonObject | None] = {}
    errors = dict(served.errors)
    for kind, root in served.paths.items():
        try:
            pages[kind] = await api.get(
                f"{root}/namespaces/{namespace}/{kind.resource}",
                query={"limit": str(_MAX_LISTED_NAMES)},
                accept=METADATA_ONLY,
                timeout=_TIMEOUT_SECONDS,
            )
        except ApiError as error:
            errors[kind] = error
    for kind, failure in errors.items():
        _log.warning("listing %s in %s failed: %s", kind, namespace, failure)
        pages[kind] = None
    return {kind: pages[kind] for kind in sorted(pages, key=str)}


def _format_total_size(volumes: Iterable[Volume]) -> str:
    total = sum(parse_quantity_bytes(each.size) for each in volumes)
    power = next((power for power in (4, 3, 2, 1) if total >= 1024**power), 0)
    return f"{total / 1024**power:.4g} {('bytes', 'KiB', 'MiB', 'GiB', 'TiB')[power]}"


def name_terminating_volumes(lost: Sequence[str], volumes: Sequence[Volume]) -> tuple[str, ...]:
    """Returns `lost` with an entry for these volumes, in place of any earlier one."""
    names = format_truncated_list(sorted(volume.name for volume in volumes), limit=3)
    others = [entry for entry in lost if not entry.startswith(_TERMINATING)]
    return (f"{_TERMINATING} ({names})", *others)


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
        if not await _may_delete_data(api, target):
            return ()
        return (describe_data_deleted_with_object(target.kind, target.name),)
    if target.kind == _VOLUME:
        volume = volumes.get(target.name)
        return () if volume is None or volume.policy == RETAIN else (f"volume {target.name}",)
    if target.kind == CRDS:
        return ("all objects of this kind, and what they own",)
    if target.kind != NAMESPACES:
        return ()
    found = []
    pages = await _list_first_objects(api, UNRETAINABLE_KINDS, target.name)
    for kind, page in pages.items():
        if page is None:
            found.append(f"the data of any {DATA_OWNERS[kind].display_name} in it ({_UNLISTED})")
            continue
        found += [
            describe_data_deleted_with_object(kind, get_name(each))
            for each in get_list(page, "items")
            if deletes_data_with_object(kind, each)
        ]
        if more := get_mapping(page, "metadata").get("remainingItemCount"):
            found.append(f"and {more} more {kind.resource}")
    return tuple(found)


async def describe_data_left_to_finalizers(
    live: LiveReader, target: Target, exempt: Collection[str]
) -> list[str]:
    """Names the finalizers that protect the target. Raises CannotDecideError."""
    if not is_unknown_custom_kind(target.kind):
        return []
    try:
        document = await live.read_partial(target, timeout=_TIMEOUT_SECONDS)
    except ForbiddenKindError:
        return []  # The review then warns of anything unrecorded (presentation/recoverability.py).
    finalizers = list_protecting_finalizers(target.kind, document, exempt)
    if not finalizers:
        return []
    return [
        (
            "the data behind this object, such as a cloud database or a snapshot, "
            f"if its controller deletes that ({describe_finalizers(finalizers)})"
        )
    ]


async def describe_custom_contents(api: Api, target: Target, snapshot: Snapshot) -> list[str]:
    """Names a namespace's custom resources that may stand for data. Raises CountersignError."""
    if target.kind != NAMESPACES:
        return []
    listed = get_extra_protected_kinds(snapshot, target)
    custom = CustomContents(api, target.name, snapshot.exempt_finalizers, listed)
    await custom.search(_TIMEOUT_SECONDS)
    # By kind, and listed kinds first, so that many other objects cannot hide a database.
    found = [
        _format_kind_with_objects(kind, custom.names[kind])
        for kind in sorted(custom.names, key=lambda kind: (kind not in listed, str(kind)))
    ]
    lost = [
        f"the data behind the custom resources {objects}, if their controllers delete that"
        for objects in _split_into_lists(found)
    ]
    unread = _split_into_lists(sorted(map(str, custom.unread)))
    return lost + [f"the data of any {kinds} in it ({_UNLISTED})" for kinds in unread]


def _format_kind_with_objects(kind: GroupResource, names: Sequence[str]) -> str:
    """Names the first few objects, or only one if they would not fit into a list."""
    description = f"{kind} ({format_truncated_list(names, _MAX_LISTED_NAMES)})"
    if len(description) <= _MAX_LIST_LENGTH:
        return description
    return f"{kind} ({format_truncated_list(names, 1)})"


def _split_into_lists(kinds: Sequence[str]) -> list[str]:
    """Names the first twenty kinds in as few lists as they need, and counts the others."""
    lists: list[str] = []
    for kind in kinds[:_MAX_LISTED_KINDS]:
        if lists and len(f"{lists[-1]}, {kind}") <= _MAX_LIST_LENGTH:
            lists[-1] += f", {kind}"
        else:
            lists.append(kind)
    if others := kinds[_MAX_LISTED_KINDS:]:
        lists[-1] += f" and {len(others)} more"
    return lists


async def _may_delete_data(api: Api, target: Target) -> bool:
    """Whether the target's controller deletes data with it. True if that cannot be read."""
    if target.kind != APPLICATIONS:
        return True
    path = (
        f"/apis/{target.group}/{target.version}"
        f"/namespaces/{target.namespace}/{target.resource}/{target.name}"
    )
    try:
        live = await api.get(path, timeout=_TIMEOUT_SECONDS)
    except ApiError:
        return True
    return get_uid(live) != target.uid or deletes_data_with_object(target.kind, live)
