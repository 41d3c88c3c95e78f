"""Finds the objects that were deleted with a Flux or Argo CD object, and that the plan lacks.

Deleting a Kustomization or an Application can delete all that it had deployed. This check runs
before the plan is applied, since the restored object soon deploys everything again, with empty
disks. Its status lists the deployed objects. A tenant may have forged that *inventory*, so what is
missing is only reported, and never joins the plan. The functions raise KubectlError.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Final

from countersign.api.data_owners import GITOPS_KINDS, deletes_data_with_object
from countersign.api.ephemeral import RECREATED_BY_CONTROLLERS
from countersign.api.helm_storage import parse_revision_name
from countersign.api.types import GroupResource
from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import read_latest_revisions
from countersign.features.undo.cli.plan.notes import READ_AGAIN, Rerun
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.live import read_volumes, try_reading_live_objects
from countersign.features.undo.cli.read.presence import (
    LiveObjects,
    Present,
    Unreadable,
    is_deleted,
    is_server_error,
    select_present,
)
from countersign.features.undo.cli.read.recorded_kinds import RecordedKinds
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS, would_creation_start_backup_or_job
from countersign.features.undo.history.validation import is_valid_place
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string
from countersign.kube.times import parse_optional_time, render_time
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5
_HELM_RELEASES: Final = "helmreleases"
_FROM_BACKUPS: Final = (
    "The history has no copy from those minutes, so restore any data from your own backups."
)


def find_undeployed(context: Context, plan: Plan) -> Iterator[UndoFinding]:
    """Yields findings for what the plan's Flux and Argo CD objects had deployed, if it is gone."""
    for step in plan.steps:
        kind = GroupResource(step.place.group, step.place.resource)
        if kind not in GITOPS_KINDS or not (step.wanted and step.deletions):
            continue
        deletion = step.deletions[-1]
        deleted = get_mapping(deletion.body, "object")
        if not _removes_what_it_deployed(kind, deleted):
            continue
        if kind.resource == _HELM_RELEASES:
            yield from _compare_release(context, plan, deletion.entry, deleted)
        else:
            yield from _compare_inventory(context, plan, deletion.entry, deleted)


def _removes_what_it_deployed(kind: GroupResource, deleted: JsonObject) -> bool:
    spec = get_mapping(deleted, "spec")
    match kind.resource:
        case "applicationsets":
            return not get_mapping(spec, "syncPolicy").get("preserveResourcesOnDeletion")
        case "kustomizations":
            policy = spec.get("deletionPolicy", "MirrorPrune")
            if policy == "MirrorPrune":
                return bool(spec.get("prune"))
            return bool(policy != "Orphan")
        case _:
            return deletes_data_with_object(kind, deleted)


def _compare_release(
    context: Context, plan: Plan, deletion: HistoryEntry, helm_release: JsonObject
) -> Iterator[UndoFinding]:
    """Yields a finding if a deleted Flux HelmRelease's release is gone, and is not in the plan."""
    spec = get_mapping(helm_release, "spec")
    target = get_string(spec, "targetNamespace")
    # Flux's default name is TARGET-NAME, or only NAME if there is no target namespace.
    name = get_string(spec, "releaseName") or f"{target}-{deletion.place.name}".removeprefix("-")
    storage = get_string(spec, "storageNamespace") or deletion.place.namespace
    release = f"{storage}/{name}"
    if any(step.revision and step.release == release for step in plan.steps):
        return  # The plan has a Helm revision of the release, so needs.py checks its objects.
    namespaces = list(filter(_is_namespace_name, (storage, target)))
    history = context.reader.widen(plan.history, build_scope(namespaces))
    nearby = _list_deletions_near(history, namespaces, deletion.at)
    deleted_revisions = [
        entry for entry in nearby if parse_revision_name(entry.place).release == release
    ]
    if deleted_revisions:  # The release was uninstalled, but an earlier run may have restored it.
        is_present = all(entry.name in history.undone for entry in deleted_revisions)
    else:  # A revision from before the deletion shows that Flux did not uninstall the release.
        live_revisions = read_latest_revisions(context.cluster, release)
        is_present = any(_existed_at(revision, deletion.at) for _, revision in live_revisions)
    if is_present:
        return
    yield UndoFinding(
        subject=release,
        reason=FindingReason.UNDEPLOYED,
        description=f"Missing: the Helm release {release}, "
        f"which {plan.names.describe(deletion.place)} had deployed.",
        remedy=_advise(nearby, deletion),
        is_failure=True,
    )


def _is_namespace_name(name: str) -> bool:
    return bool(name) and is_valid_place(ObjectLocation("", "v1", "namespaces", "", name))


def _compare_inventory(
    context: Context, plan: Plan, deletion: HistoryEntry, deleted: JsonObject
) -> Iterator[UndoFinding]:
    """Yields findings for the inventory's objects that have no step, and are lost or unreadable."""
    owner = plan.names.describe(deletion.place)
    listed = _list_inventory(RecordedKinds(context.reader, plan.history), deleted)
    if listed is None:
        yield UndoFinding(
            subject=owner,
            reason=FindingReason.UNDEPLOYED,
            description=f"undo cannot tell what {owner} had deployed, "
            "because its status lists nothing.",
            remedy=f"To see what else was deleted, run: {format_command('undo')}",
            is_failure=True,
            is_uncertain=True,
        )
        return
    planned = {step.place.key for step in plan.steps}
    unplanned = [place for place in listed if place.key not in planned]
    places = [place for place in unplanned if _should_exist(context, place)]
    namespaces = {place.effective_namespace for place in places}
    history = context.reader.widen(plan.history, build_scope(namespaces))
    nearby = _list_deletions_near(history, namespaces, deletion.at)
    live = try_reading_live_objects(context.cluster, places)
    yield from _find_unreadable(owner, live)
    lost = _select_lost(context, live, deletion.at, nearby, history)
    if lost:
        names = format_truncated_list(sorted(place.display_name for place in lost), _MAX_LISTED)
        lost_keys = {place.key for place in lost}
        copies = [entry for entry in nearby if entry.place.key in lost_keys]
        yield UndoFinding(
            subject=names,
            reason=FindingReason.UNDEPLOYED,
            description=f"Missing, or created again without its data: {names}, "
            f"which {owner} had deployed.",
            remedy=_advise(copies, deletion),
            is_failure=True,
        )


def _find_unreadable(owner: str, live: LiveObjects) -> Iterator[UndoFinding]:
    unread = [place.display_name for place in live if isinstance(live[place], Unreadable)]
    if not unread:
        return
    names = format_truncated_list(sorted(unread), _MAX_LISTED)
    has_failed = any(map(is_server_error, live.values()))
    remedy = READ_AGAIN if has_failed else "Ask a cluster administrator to check that they exist."
    yield UndoFinding(
        subject=names,
        reason=FindingReason.READ_FAILED,
        description=f"Not checked: {owner} had deployed {names}, which cannot be read.",
        remedy=remedy,
        is_failure=has_failed,
        rerun=Rerun.SAME if has_failed else None,
    )


def _list_inventory(kinds: ServedKinds, deleted: JsonObject) -> list[ObjectLocation] | None:
    """Returns the objects that the status lists as deployed, or None if it has no such list."""
    status = get_mapping(deleted, "status")
    if "resources" not in status and "inventory" not in status:
        return None
    references = []
    for item in get_list(status, "resources"):  # Argo CD
        fields = ("namespace", "name", "group", "kind", "version")
        references.append([get_string(item, field) for field in fields])
    for item in get_list(status, "inventory", "entries"):  # Flux writes `__` for a colon.
        namespace, _, name_group_kind = get_string(item, "id").partition("_")
        match name_group_kind.rsplit("_", 2):
            case [name, group, kind]:
                version = get_string(item, "v")
                references.append([namespace, name.replace("__", ":"), group, kind, version])
            case _:  # The ID is not NAMESPACE_NAME_GROUP_KIND.
                pass
    places = []
    for namespace, name, group, kind, version in references:
        places.append(kinds.locate(f"{group}/{version}".removeprefix("/"), kind, namespace, name))
    return list(filter(is_valid_place, places))


def _should_exist(context: Context, place: ObjectLocation) -> bool:
    """Whether the object should still exist: it is not short-lived, and not named by `--except`."""
    runs_once = would_creation_start_backup_or_job(place)
    is_short_lived = runs_once or place.qualified_resource in RECREATED_BY_CONTROLLERS
    return not (is_short_lived or context.options.is_excepted(place))


def _select_lost(
    context: Context,
    live: LiveObjects,
    deleted_at: datetime,
    nearby: Sequence[HistoryEntry],
    history: History,
) -> list[ObjectLocation]:
    """Returns the deleted objects, and the PVCs and namespaces that were created again, empty."""
    present = select_present(live)
    restored_keys = {entry.place.key for entry in nearby if entry.name in history.undone}
    claims = [present[place] for place in present if place.qualified_resource == CLAIMS]
    volumes = read_volumes(context.cluster, map(get_volume_name, claims))
    lost = []
    for place, state in live.items():
        if is_deleted(state):
            lost.append(place)
        elif isinstance(state, Present) and place.qualified_resource in (CLAIMS, "namespaces"):
            # A new PVC may be bound to the old disk, so a bound PVC is judged by its volume.
            volume_or_object = volumes.get(get_volume_name(state.document), state.document)
            if not (place.key in restored_keys or _existed_at(volume_or_object, deleted_at)):
                lost.append(place)
    return lost


def _existed_at(document: JsonObject, time: datetime) -> bool:
    created = parse_optional_time(get_string(document, "metadata", "creationTimestamp"))
    return created is not None and created <= time


def _list_deletions_near(
    history: History, namespaces: Iterable[str], time: datetime
) -> list[HistoryEntry]:
    """Returns the deletions in the minutes before and after `time`, except those by `undo`."""
    entries = history.list_entries(build_scope(namespaces))
    deletions = [entry for entry in entries if entry.operation == DELETE and not entry.undo_run]
    return [entry for entry in deletions if abs(entry.at - time) <= LONGEST_PRUNE]


def _advise(copies: Sequence[HistoryEntry], cause: HistoryEntry) -> str:
    """Returns a sentence with the commands that restore the `copies`, other than `cause` itself."""
    by_namespace: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for entry in copies:
        if entry.uid != cause.uid:
            by_namespace[entry.place.effective_namespace].append(entry)
    commands = []
    for namespace, entries in sorted(by_namespace.items(), reverse=True):
        arguments = [entry.name for entry in entries]  # for cluster-scoped objects
        if namespace:
            since = render_time(min(entry.at for entry in entries))
            arguments = ["-n", namespace, "--all-deletions", "--since", since]
        commands.append(format_command("undo", *arguments))
    if not commands:
        return f"{_FROM_BACKUPS} `{format_command('undo')}` lists any retained disks."
    return f"To restore that, run: {'; '.join(commands)}"
