"""Finds the data of deletions that the operator still retains.

A deletion was approved, was own work, or released a volume that `retainVolumes: Always` retains.
Each deletion has a record: a ConfigMap in Countersign's own namespace.

Agents may not write in this namespace. Otherwise an agent could change a record, and `undo` would
create its objects with a person's permissions.
"""

import json
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from countersign.api import sentences
from countersign.api.names import (
    ANNOTATION_REVOKED,
    ANNOTATION_UNDO,
    ANNOTATION_UNUSED,
    GROUP,
    LABEL_KEPT,
    MANUAL,
    RELEASED_PREFIX,
    UNDONE,
)
from countersign.api.quantity import parse_quantity_bytes
from countersign.cli.kubectl import (
    NOT_INSTALLED,
    KubectlClient,
    KubectlError,
    fetch_username,
    list_objects,
    run_concurrently,
)
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import NoTerminalError, Terminal
from countersign.features.undo.cli.history_reader import HistoryFilter, HistoryStore
from countersign.features.undo.cli.live_objects import try_reading_live_objects
from countersign.features.undo.history.approved_deletions import (
    ApprovedDeletionScope,
    parse_deletion_scope,
)
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS, is_custom_resource_group
from countersign.features.undo.history.plan import UndoAction, plan_undo
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_string,
    get_uid,
    parse_json,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_stored_time, parse_time, render_time
from countersign.presentation.change_requests import format_short_duration
from countersign.presentation.request_view import parse_change_request_view
from countersign.presentation.titles import format_target

_POLL_SECONDS: Final = 0.5
_POLLS_BEFORE_MESSAGE: Final = 4
_MAX_POLLS: Final = 240
"""The number of polls, `_POLL_SECONDS` apart, after which the command fails.

After `_POLLS_BEFORE_MESSAGE` polls it prints what it is waiting for.
"""

# kubectl sends one request per name, and only five per second. For more names than this, listing
# and filtering is faster.
_MAX_NAMED_GETS: Final = 10


class DeletionRecord(NamedTuple):
    name: str
    own_namespace: str
    annotations: JsonObject
    details: JsonObject
    """The ConfigMap's `data.record`.

    Every record has target, requester, signers, approved, until and volumes. An approved deletion
    also has request, history and notCopied; own work has owners; a released volume has namespace.
    """
    packed_manifests: str
    """The deleted PVCs' manifests, gzipped and base64-encoded. See `unpack_saved_pvcs`."""
    inventory: str = ""
    """See features/undo/history/inventory.py."""
    lost: Sequence[str] = ()
    """The operator's messages about what the history did not record."""

    @property
    def target(self) -> JsonObject:
        return get_mapping(self.details, "target")

    @property
    def target_description(self) -> str:
        """The deleted object's kind and name, such as `namespace payments`."""
        return format_target(parse_change_request_view({"spec": self.details}).target)

    @property
    def resource(self) -> str:
        """The resource in the form that kubectl accepts, such as `statefulsets.apps`."""
        return ".".join(
            filter(None, (get_string(self.target, "resource"), get_string(self.target, "group")))
        )

    @property
    def is_namespace(self) -> bool:
        return self.resource == "namespaces"

    @property
    def is_for_released_volume(self) -> bool:
        """Whether `retainVolumes: Always` retains the record's one volume.

        Nobody approved the deletion of that volume's PVC.
        """
        return self.name.startswith(RELEASED_PREFIX)

    @property
    def volume_names(self) -> list[str]:
        return [get_string(each, "name") for each in get_list(self.details, "volumes")]

    @property
    def display_name(self) -> str:
        """The name that users type: `payments`, or `payments/data` for an object in a namespace."""
        return "/".join(
            filter(None, (get_string(self.target, "namespace"), get_string(self.target, "name")))
        )

    @property
    def namespaces(self) -> list[str]:
        """The namespaces of the deleted PVCs.

        A cluster-scoped owner may have PVCs in several namespaces.
        """
        if self.is_namespace:
            return [get_string(self.target, "name")]
        found = {
            get_string(each, "claim").partition("/")[0]
            for each in get_list(self.details, "volumes")
        }
        return sorted(found | {get_string(self.target, "namespace")} - {""})

    @property
    def restore_namespace_uids(self) -> list[str]:
        """The UIDs of the namespaces into which `undo` is already restoring the data."""
        return list(filter(None, get_string(self.annotations, ANNOTATION_UNDO).split(",")))

    @property
    def approved_deletion(self) -> ApprovedDeletionScope | None:
        return parse_deletion_scope(
            self.details, is_approval_unused=ANNOTATION_UNUSED in self.annotations
        )

    def unpack_saved_pvcs(self) -> list[RecordedChange]:
        """The PVCs saved in this record, in the form of history changes.

        A record from an earlier version also contains other kinds.
        """
        from base64 import b64decode  # noqa: PLC0415  # Imported lazily: only `undo` needs it
        from gzip import decompress  # noqa: PLC0415  # Imported lazily: only `undo` needs it

        found, at = [], parse_time(get_string(self.details, "approved"))
        for each in (
            parse_json(decompress(b64decode(self.packed_manifests)))
            if self.packed_manifests
            else ()
        ):
            (group, _, version), kind = (
                get_string(each, "apiVersion").rpartition("/"),
                get_string(each, "kind").lower(),
            )
            is_target = not self.is_namespace and kind != "persistentvolumeclaim"
            resource = (
                get_string(self.target, "resource")
                if is_target
                else f"{kind}es"
                if kind.endswith("s")
                else f"{kind}s"
            )
            place = ObjectLocation(group, version, resource, get_namespace(each), get_name(each))
            namespace_uid = get_string(self.details, "namespace", "uid")
            entry = HistoryEntry(self.name, at, at, DELETE, place, namespace_uid=namespace_uid)
            found.append(RecordedChange(entry, {"object": each}, is_from_operator=True))
        return found

    def load_changes(self, store: HistoryStore) -> list[RecordedChange]:
        """The changes for all objects that this deletion removed. Raises KubectlError."""
        signed, within = (
            self.approved_deletion,
            self.display_name if self.is_namespace else get_string(self.target, "namespace"),
        )
        found = (
            store.load_all_changes_of_same_objects(
                [
                    each
                    for each in store.list_entries(
                        HistoryFilter(since=signed.since, namespace=within)
                    )
                    if signed.includes_history_entry(each)
                ]
            )
            if signed
            else []
        )
        whole = {each.entry.place for each in found if each.body and each.selected}
        return [
            *found,
            *(each for each in self.unpack_saved_pvcs() if each.entry.place not in whole),
        ]


@contextmanager
def explain_permission_errors(cluster: KubectlClient, command: str) -> Iterator[None]:
    """Rewrites permission errors so that they say what to do next.

    A person is told which permission is missing, and an agent is told whom to ask. `command` is the
    command that somebody else can run instead.

    Raises CountersignError.
    """
    try:
        yield
    except KubectlError as error:
        if not (error.is_forbidden or error.is_rbac_denial):
            raise
        ask = f"Ask the person you work for to run: {get_program_name()} {command}"
        if sentences.DENIED_TO_AGENTS in error.answer:
            raise CountersignError(f"Agents may not run this command. {ask}") from None
        if fetch_username(cluster).startswith("system:serviceaccount:"):
            raise CountersignError(
                f"{error.answer.splitlines()[-1]}\nAgents may not run this command. {ask}"
            ) from None
        if error.is_rbac_denial:
            raise CountersignError(
                f"{error.answer.splitlines()[-1]}\nThis command uses your own credentials, which lack that permission. Ask a cluster administrator for the roles in {MANUAL}operations/undo.md#let-people-on-call-undo, or to run: {get_program_name()} {command}"
            ) from None
        raise


def list_deletion_records(cluster: KubectlClient) -> list[DeletionRecord]:
    """The records of retained deletions, newest first. Raises CountersignError."""
    from countersign.api.retained_volumes import INVENTORY_KEY, LOST_KEY  # noqa: PLC0415  # Imported lazily for a fast start

    # This binding names Countersign's namespace. Agents cannot change the binding, but they could
    # create a namespace with any name.
    binding = get_existing_objects(cluster, "clusterrolebindings", ["countersign-operator"])
    if not binding:
        raise CountersignError(NOT_INSTALLED)
    own_namespace = get_string(get_list(binding[0], "subjects")[0], "namespace")
    found = list_objects(
        cluster, "configmaps", f"--namespace={own_namespace}", f"--selector={LABEL_KEPT}=true"
    )
    return sorted(
        (
            DeletionRecord(
                get_name(each),
                own_namespace,
                get_mapping(each, "metadata", "annotations"),
                parse_json(get_string(each, "data", "record")),
                get_string(each, "binaryData", "objects.json.gz"),
                get_string(each, "data", INVENTORY_KEY),
                parse_json(get_string(each, "data", LOST_KEY) or "[]"),
            )
            for each in found
        ),
        key=lambda record: get_string(record.details, "approved"),
        reverse=True,
    )


def find_newest_deletion_record(
    cluster: KubectlClient,
    terminal: Terminal,
    all_records: Sequence[DeletionRecord],
    deleted_object_name: str,
) -> DeletionRecord | None:
    """The record of the latest deletion of the object with this name, by approval or as own work.

    Raises KubectlError.
    """
    found = [
        each
        for each in all_records
        if deleted_object_name in (each.name, each.display_name) and not each.is_for_released_volume
    ]
    if not found:
        return None
    unmade = find_approved_but_unexecuted_deletions(cluster, found)
    made = [each for each in found if each.name not in unmade]
    if not made:
        # The deletion never happened, but the history may have another change, such as an approved
        # scale to zero
        return None
    if made[1:]:
        older = ", ".join(
            f"{each.name} ({format_stored_time(get_string(each.details, 'approved'))})"
            for each in made[1:]
        )
        terminal.print_line(
            f"{len(made)} deletions of {deleted_object_name} are retained, and the newest is selected. To select an older one, use its name instead: {older}\n"
        )
    return made[0]


def find_approved_but_unexecuted_deletions(
    cluster: KubectlClient, deletions: Sequence[DeletionRecord]
) -> Collection[str]:
    """The names of the records whose deletion was approved but never executed. Raises KubectlError.

    An approved deletion of a namespace also allows deleting its objects one by one, so it counts as
    executed once one of them is gone.
    """
    deletions = [each for each in deletions if not each.is_for_released_volume]
    asked: dict[tuple[str, str], list[str]] = {}
    for each in deletions:
        asked.setdefault((each.resource, get_string(each.target, "namespace")), []).append(
            get_string(each.target, "name")
        )
    found = (
        run_concurrently(
            *(
                partial(get_visible_targets, cluster, resource, names, place)
                for (resource, place), names in asked.items()
            )
        )
        if asked
        else []
    )
    alive = {get_uid(each) for some in found for each in some if not is_terminating(each)}
    unmade = [
        each
        for each in deletions
        if get_string(each.target, "uid") in alive or ANNOTATION_UNUSED in each.annotations
    ]
    names = [
        get_string(disk, "name") for each in unmade for disk in get_list(each.details, "volumes")
    ]
    free = {
        get_name(disk)
        for disk in get_existing_objects(cluster, "persistentvolumes", names)
        if get_string(disk, "status", "phase") != "Bound"
    }
    unmade = [
        each
        for each in unmade
        if free.isdisjoint(get_string(disk, "name") for disk in get_list(each.details, "volumes"))
    ]
    return {
        each.name
        for each in unmade
        if not (each.is_namespace and _has_deletion_removed_any_object(cluster, each))
    }


def _has_deletion_removed_any_object(
    cluster: KubectlClient, deletion_record: DeletionRecord
) -> bool:
    changes = [
        each
        for each in deletion_record.load_changes(HistoryStore(cluster))
        if each.entry.place.qualified_resource not in ("namespaces", CLAIMS)
    ]
    live = try_reading_live_objects(cluster, (each.entry.place for each in changes))
    steps = plan_undo(changes, live.found, live.errors)
    gone = (
        UndoAction.RESTORE,
        UndoAction.CANNOT,
        UndoAction.FINISH,
        *([UndoAction.DIFFERS] if deletion_record.approved_deletion else []),
    )
    return any(each.action in gone for each in steps)


def get_volumes_of_deletion_records(
    cluster: KubectlClient, deletions: Iterable[DeletionRecord]
) -> Mapping[str, JsonObject]:
    """The records' PersistentVolumes that still exist, by name."""
    names = (
        get_string(disk, "name") for each in deletions for disk in get_list(each.details, "volumes")
    )
    return {
        get_name(each): each for each in get_existing_objects(cluster, "persistentvolumes", names)
    }


def has_released_volume(deletion_record: DeletionRecord, volumes: Mapping[str, JsonObject]) -> bool:
    """Whether one of the record's PersistentVolumes is no longer bound to a PVC."""
    return any(
        get_string(volumes.get(get_string(each, "name")), "status", "phase") not in ("", "Bound")
        for each in get_list(deletion_record.details, "volumes")
    )


def revoke_deletion_approvals(
    cluster: KubectlClient,
    terminal: Terminal,
    deletions: Sequence[DeletionRecord],
    now: datetime,
    *,
    wait: bool,
) -> None:
    """Revokes the approvals of these deletions.

    Otherwise the requester could use them to delete the restored objects again. Raises
    CountersignError.
    """
    for record in deletions:
        annotate_deletion_record(cluster, record, {ANNOTATION_REVOKED: render_time(now)})

    if deletions and not wait:
        terminal.print_line(
            "Warning: this cluster's operator is too old to revoke the approval of the deletion. Until it expires, the requester may be able to use it again. Ask a cluster administrator to upgrade Countersign."
        )
        return

    def are_approvals_revoked() -> bool:
        requests = get_existing_objects(
            cluster, f"changerequests.{GROUP}", (each.name for each in deletions)
        )
        return all(
            any(
                get_string(each, "type") == UNDONE
                for each in get_list(request, "status", "conditions")
            )
            for request in requests
        )

    try:
        wait_until(
            terminal,
            are_approvals_revoked,
            "the operator has revoked the approvals of the deletion",
            "Check that Countersign's operator is running and is not older than this plugin. Then run the same command again.",
        )
    except KubectlError as error:
        if not error.is_forbidden:
            raise
        terminal.print_line(
            "Warning: you may not read ChangeRequests, so undo cannot wait until the operator has revoked the approval of the deletion. Until then, the requester can use it again. Ask a cluster administrator to check that its change request has the condition Undone."
        )


def is_terminating(document: JsonObject) -> bool:
    return bool(get_string(document, "metadata", "deletionTimestamp"))


def get_existing_objects(
    cluster: KubectlClient, resource: str, names: Iterable[str], namespace: str = ""
) -> Sequence[JsonObject]:
    """Gets the named objects, and omits those that do not exist. Raises KubectlError."""
    names = dict.fromkeys(names)
    if not names:  # Without names, kubectl would list all objects
        return ()
    place = [f"--namespace={namespace}"] if namespace else []
    try:
        if len(names) > _MAX_NAMED_GETS:
            return [
                each for each in list_objects(cluster, resource, *place) if get_name(each) in names
            ]
        answer = cluster.run_text(
            "get", resource, *names, *place, "--ignore-not-found", "-o", "json"
        )
    except KubectlError as error:
        if "the server doesn't have a resource type" in error.answer:
            return ()
        raise
    found = parse_json(answer) if answer.strip() else {"items": []}
    return get_list(found, "items") if "items" in found else [found]


def get_visible_targets(
    cluster: KubectlClient, resource: str, names: Iterable[str], namespace: str
) -> Sequence[JsonObject]:
    """Like `get_existing_objects`, but also omits custom resources that the user may not read.

    So somebody with the role `countersign-undo` can restore the PVCs of such a target. Never
    conclude from the result that something may be deleted.
    """
    try:
        return get_existing_objects(cluster, resource, names, namespace)
    except KubectlError as error:
        if error.is_forbidden and is_custom_resource_group(resource.partition(".")[2]):
            return ()
        raise


def list_retained_volumes(cluster: KubectlClient) -> Mapping[str, JsonObject]:
    """The volumes that have the label, whichever reason retains them."""
    return {
        get_name(each): each
        for each in list_objects(cluster, "persistentvolumes", f"--selector={LABEL_KEPT}")
    }


def annotate_deletion_record(
    cluster: KubectlClient,
    deletion_record: DeletionRecord,
    annotations: Mapping[str, str | None],
    *,
    dry_run: bool = False,
) -> None:
    """Patches the annotations of a deletion record.

    A dry run checks early whether the user has the permission. Raises KubectlError.
    """
    patch = json.dumps({"metadata": {"annotations": annotations}})
    document = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": deletion_record.name, "namespace": deletion_record.own_namespace},
    }
    cluster.send_manifest(
        "patch",
        document,
        "--type=merge",
        f"--patch={patch}",
        *(["--dry-run=server"] if dry_run else []),
    )


def wait_until(
    terminal: Terminal, is_done: Callable[[], bool], description: str, timeout_advice: str
) -> None:
    """Polls until `is_done` returns true, and prints a message if that takes long.

    Raises CountersignError after two minutes.
    """
    for attempt in range(_MAX_POLLS):
        if is_done():
            return
        if attempt == _POLLS_BEFORE_MESSAGE:
            terminal.print_line(f"Waiting until {description} ...")
        time.sleep(_POLL_SECONDS)
    raise CountersignError(
        f"Timed out after two minutes while waiting until {description}. {timeout_advice}"
    )


def prompt_user(terminal: Terminal, question: str, non_interactive_flag: str) -> str:
    """Asks the user a question, and returns the answer.

    `non_interactive_flag` is the flag that scripts pass instead of answering. Raises
    NoTerminalError.
    """
    try:
        return terminal.prompt(question)
    except NoTerminalError as error:
        raise NoTerminalError(
            f"{error}\nTo continue without a prompt, add {non_interactive_flag}."
        ) from None


def read_history_since_deletions(
    cluster: KubectlClient, records: Sequence[DeletionRecord]
) -> Sequence[HistoryEntry]:
    """The history since the oldest of these deletions was requested.

    Empty for somebody who may not read it. Raises KubectlError.
    """
    since = min(
        (each.approved_deletion.since for each in records if each.approved_deletion), default=None
    )
    try:
        return HistoryStore(cluster).list_entries(HistoryFilter(since=since)) if since else ()
    except KubectlError as error:
        if error.is_forbidden:
            return ()
        raise


def describe_time_since_deletion(
    record: DeletionRecord,
    entries: Iterable[HistoryEntry],
    volumes: Mapping[str, JsonObject],
    now: datetime,
) -> str:
    """How long ago the target was deleted.

    Without its history entry, the release of its volumes is the best evidence. Without that, only
    the time of the approval is known, which may be much earlier.
    """
    disks = (
        volumes.get(get_string(each, "name"), {}) for each in get_list(record.details, "volumes")
    )
    released = [
        parse_time(at)
        for each in disks
        if get_string(each, "status", "phase") == "Released"
        and (at := get_string(each, "status", "lastPhaseTransitionTime"))
    ]
    approval, uid = record.approved_deletion, get_string(record.target, "uid")
    recorded = (
        each.at
        for each in entries
        if approval and each.uid == uid and approval.includes_history_entry(each)
    )
    if deleted_at := min(recorded, default=None) or max(released, default=None):
        return f"{format_short_duration(now - deleted_at)} ago"
    return f"at most {format_short_duration(now - parse_time(get_string(record.details, 'approved')))} ago"


def format_volume_count_and_size(volumes: Sequence[JsonObject]) -> str:
    """The number of volumes and their total size."""
    size = sum(parse_quantity_bytes(get_string(each, "size")) for each in volumes) / 2**30
    count = f"{len(volumes)} volume{'' if len(volumes) == 1 else 's'}"
    return (
        f"{count}, {f'{size:.4g}Gi' if size >= 1 else f'{size * 1024:.4g}Mi'}"
        if volumes
        else "no volumes"
    )


def format_volume_lines(volumes: Sequence[JsonObject]) -> list[str]:
    return [f"PVC {get_string(each, 'claim')}, {get_string(each, 'size')}" for each in volumes]
