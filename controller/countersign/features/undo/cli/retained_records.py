"""Finds the data of signed deletions that the operator still keeps.

Each deletion has a record: a ConfigMap in Countersign's own namespace.

Agents may not write in this namespace. Otherwise an agent could change a record, and `undo` would
create its objects with a person's rights.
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
    UNDONE,
)
from countersign.api.quantity import bytes_in
from countersign.cli.kubectl import (
    NOT_INSTALLED,
    Cluster,
    KubectlError,
    at_once,
    list_all,
    username_of,
)
from countersign.cli.program_name import program
from countersign.cli.terminal import NoTerminalError, Terminal
from countersign.features.undo.cli.history_reader import Choice, Store, look
from countersign.features.undo.history.approved_deletions import Signed, signed_in
from countersign.features.undo.history.entry import DELETE, Entry, Place
from countersign.features.undo.history.evidence import Change
from countersign.features.undo.history.kinds import CLAIMS, is_custom
from countersign.features.undo.history.plan import Action, plan
from countersign.kube.document import (
    JsonObject,
    items,
    mapping,
    name_of,
    namespace_of,
    parse,
    text,
    uid_of,
)
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time, render_time
from countersign.presentation.change_requests import in_one_unit
from countersign.presentation.request_view import read_request
from countersign.presentation.titles import format_target

_SECONDS: Final = 0.5
_SOON: Final = 4
_PATIENCE: Final = 240
"""The number of checks, `_SECONDS` apart: after `_SOON` the command says what it waits for, after
`_PATIENCE` it fails.
"""

# kubectl asks for each name alone, and for only five a second; so more are picked from the whole
# list.
_FEW: Final = 10


class Record(NamedTuple):
    name: str
    own_namespace: str
    annotations: JsonObject
    told: JsonObject
    """`data.record`: target, requester, signers, approved, until, volumes and notCopied."""
    packed: str
    """The manifests."""
    inventory: str = ""
    """See features/undo/history/inventory.py."""
    lost: Sequence[str] = ()
    """The operator's sentences about what the history did not record."""

    @property
    def target(self) -> JsonObject:
        return mapping(self.told, "target")

    @property
    def words(self) -> str:
        """Such as `namespace payments`."""
        return format_target(read_request({"spec": self.told}).target)

    @property
    def resource(self) -> str:
        """As kubectl takes it, such as `statefulsets.apps`."""
        return ".".join(filter(None, (text(self.target, "resource"), text(self.target, "group"))))

    @property
    def is_namespace(self) -> bool:
        return self.resource == "namespaces"

    @property
    def called(self) -> str:
        """The name that people type: `payments`, or `payments/data` for an object in a
        namespace.
        """
        return "/".join(filter(None, (text(self.target, "namespace"), text(self.target, "name"))))

    @property
    def namespaces(self) -> list[str]:
        """The namespaces of its claims.

        A cluster-scoped owner may have claims in several namespaces.
        """
        if self.is_namespace:
            return [text(self.target, "name")]
        found = {text(each, "claim").partition("/")[0] for each in items(self.told, "volumes")}
        return sorted(found | {text(self.target, "namespace")} - {""})

    @property
    def given_to(self) -> list[str]:
        """The UIDs of the namespaces that already get the data back."""
        return list(filter(None, text(self.annotations, ANNOTATION_UNDO).split(",")))

    @property
    def signed(self) -> Signed | None:
        return signed_in(self.told, unused=ANNOTATION_UNUSED in self.annotations)

    def copies(self) -> list[Change]:
        """Its claims, as if the history had them.

        A record of an earlier version has other kinds, too.
        """
        from base64 import b64decode  # noqa: PLC0415  # only undo needs them
        from gzip import decompress  # noqa: PLC0415  # the same

        found, at = [], parse_time(text(self.told, "approved"))
        for each in parse(decompress(b64decode(self.packed))) if self.packed else ():
            (group, _, version), kind = (
                text(each, "apiVersion").rpartition("/"),
                text(each, "kind").lower(),
            )
            is_target = not self.is_namespace and kind != "persistentvolumeclaim"
            resource = (
                text(self.target, "resource")
                if is_target
                else f"{kind}es"
                if kind.endswith("s")
                else f"{kind}s"
            )
            place = Place(group, version, resource, namespace_of(each), name_of(each))
            found.append(Change(Entry(self.name, at, at, DELETE, place), {"object": each}))
        return found

    def changes(self, store: Store) -> list[Change]:
        """All that went by this deletion. Raises KubectlError."""
        signed, within = (
            self.signed,
            self.called if self.is_namespace else text(self.target, "namespace"),
        )
        found = (
            store.timeline(
                [
                    each
                    for each in store.entries(Choice(since=signed.since, namespace=within))
                    if signed.has(each)
                ]
            )
            if signed
            else []
        )
        whole = {each.entry.place for each in found if each.body and each.selected}
        return [*found, *(each for each in self.copies() if each.entry.place not in whole)]


@contextmanager
def own_login(cluster: Cluster, command: str) -> Iterator[None]:
    """Explains a missing right: people read which one, agents read whom to ask.

    `command`: the command that another person can run.

    Raises CountersignError.
    """
    try:
        yield
    except KubectlError as error:
        if not (error.forbidden or error.not_permitted):
            raise
        if sentences.DENIED_TO_AGENTS in error.answer or username_of(cluster).startswith(
            "system:serviceaccount:"
        ):
            raise CountersignError(
                f"Agents may not run this command. Ask the person you work for to run: {program()} {command}"
            ) from None
        if error.not_permitted:
            raise CountersignError(
                f"{error.answer.splitlines()[-1]}\nThis command uses your own credentials, which lack that permission. Ask a cluster administrator, or somebody with the ClusterRole countersign-undo, to run: {program()} {command}"
            ) from None
        raise


def records(cluster: Cluster) -> list[Record]:
    """The newest first. Raises CountersignError."""
    from countersign.api.retained_volumes import INVENTORY, LOST  # noqa: PLC0415  # the plugin starts faster without it

    # This binding names Countersign's namespace. Agents cannot change the binding, but they could
    # create a namespace with any name.
    binding = present(cluster, "clusterrolebindings", ["countersign-operator"])
    if not binding:
        raise CountersignError(NOT_INSTALLED)
    own_namespace = text(items(binding[0], "subjects")[0], "namespace")
    found = list_all(
        cluster, "configmaps", f"--namespace={own_namespace}", f"--selector={LABEL_KEPT}=true"
    )
    return sorted(
        (
            Record(
                name_of(each),
                own_namespace,
                mapping(each, "metadata", "annotations"),
                parse(text(each, "data", "record")),
                text(each, "binaryData", "objects.json.gz"),
                text(each, "data", INVENTORY),
                parse(text(each, "data", LOST) or "[]"),
            )
            for each in found
        ),
        key=lambda record: text(record.told, "approved"),
        reverse=True,
    )


def newest(
    cluster: Cluster, terminal: Terminal, kept: Sequence[Record], name: str
) -> Record | None:
    """The record of the latest deletion of the object with this name.

    Raises CountersignError for a namespace that still has all.
    """
    found = [each for each in kept if name in (each.name, each.called)]
    if not found:
        return None
    unmade = still_there(cluster, found)
    made = [each for each in found if each.name not in unmade]
    if not made and not found[0].is_namespace:
        return None  # the history may have a change, such as a signed stop
    if not made:
        raise CountersignError(
            f"Nothing was deleted: {found[0].words} still exists. To list what was changed in it, run: {program()} changes -n {found[0].called}"
        )
    if made[1:]:
        older = ", ".join(f"{each.name} ({text(each.told, 'approved')})" for each in made[1:])
        terminal.say(
            f"{len(made)} deletions of {name} are retained, and the newest is selected. To select an older one, use its name instead: {older}\n"
        )
    return made[0]


def still_there(cluster: Cluster, kept: Sequence[Record]) -> Collection[str]:
    """The names of the records whose deletion was never made. Raises KubectlError.

    A signed deletion of a namespace also allows those of its objects alone. So it counts as made
    once one of them is gone.
    """
    asked: dict[tuple[str, str], list[str]] = {}
    for each in kept:
        asked.setdefault((each.resource, text(each.target, "namespace")), []).append(
            text(each.target, "name")
        )
    found = (
        at_once(
            *(
                partial(present, cluster, resource, names, place)
                for (resource, place), names in asked.items()
            )
        )
        if asked
        else []
    )
    alive = {uid_of(each) for some in found for each in some if not is_ending(each)}
    unmade = [
        each
        for each in kept
        if text(each.target, "uid") in alive or ANNOTATION_UNUSED in each.annotations
    ]
    names = [text(disk, "name") for each in unmade for disk in items(each.told, "volumes")]
    free = {
        name_of(disk)
        for disk in present(cluster, "persistentvolumes", names)
        if text(disk, "status", "phase") != "Bound"
    }
    unmade = [
        each
        for each in unmade
        if free.isdisjoint(text(disk, "name") for disk in items(each.told, "volumes"))
    ]
    return {each.name for each in unmade if not (each.is_namespace and _was_emptied(cluster, each))}


def _was_emptied(cluster: Cluster, record: Record) -> bool:
    changes = [
        each
        for each in record.changes(Store(cluster))
        if each.entry.place.kind not in ("namespaces", CLAIMS)
    ]
    steps = plan(changes, look(cluster, (each.entry.place for each in changes)))
    gone = (
        Action.BRING_BACK,
        Action.CANNOT,
        Action.FINISH,
        *([Action.DIFFERS] if record.signed else []),
    )
    return any(each.action in gone for each in steps)


def volumes_of(cluster: Cluster, kept: Iterable[Record]) -> Mapping[str, JsonObject]:
    """Those of the records' volumes that exist."""
    names = (text(disk, "name") for each in kept for disk in items(each.told, "volumes"))
    return {name_of(each): each for each in present(cluster, "persistentvolumes", names)}


def has_released(record: Record, volumes: Mapping[str, JsonObject]) -> bool:
    """Whether one of its volumes has no claim."""
    return any(
        text(volumes.get(text(each, "name")), "status", "phase") not in ("", "Bound")
        for each in items(record.told, "volumes")
    )


def revoke(
    cluster: Cluster, terminal: Terminal, kept: Sequence[Record], now: datetime, *, wait: bool
) -> None:
    """End the signatures of these records.

    Otherwise they would delete again what comes back. Raises CountersignError.
    """
    for record in kept:
        mark(cluster, record, {ANNOTATION_REVOKED: render_time(now)})

    if kept and not wait:
        terminal.say(
            "Warning: this cluster's operator is too old to revoke the approval of the deletion. Until it expires, the requester may be able to use it again."
        )
        return

    def have_ended() -> bool:
        requests = present(cluster, f"changerequests.{GROUP}", (each.name for each in kept))
        return all(
            any(text(each, "type") == UNDONE for each in items(request, "status", "conditions"))
            for request in requests
        )

    until(
        terminal,
        have_ended,
        "the operator has revoked the approvals of the deletion",
        "Check that Countersign's operator is running and is not older than this plugin. Then run the same command again.",
    )


def is_ending(document: JsonObject) -> bool:
    return bool(text(document, "metadata", "deletionTimestamp"))


def present(
    cluster: Cluster, resource: str, names: Iterable[str], namespace: str = ""
) -> Sequence[JsonObject]:
    """Those of these objects that exist. Raises KubectlError."""
    names = dict.fromkeys(names)
    if not names:  # kubectl would list them all
        return ()
    place = [f"--namespace={namespace}"] if namespace else []
    try:
        if len(names) > _FEW:
            return [each for each in list_all(cluster, resource, *place) if name_of(each) in names]
        answer = cluster.text("get", resource, *names, *place, "--ignore-not-found", "-o", "json")
    except KubectlError as error:
        if "the server doesn't have a resource type" in error.answer or (
            error.forbidden and is_custom(resource.partition(".")[2])
        ):
            return ()
        raise
    found = parse(answer) if answer.strip() else {"items": []}
    return items(found, "items") if "items" in found else [found]


def marked_volumes(cluster: Cluster) -> Mapping[str, JsonObject]:
    return {
        name_of(each): each
        for each in list_all(cluster, "persistentvolumes", f"--selector={LABEL_KEPT}=true")
    }


def mark(
    cluster: Cluster, record: Record, notes: Mapping[str, str | None], *, dry_run: bool = False
) -> None:
    """Write annotations on a record.

    A dry run checks early whether this person may do it. Raises KubectlError.
    """
    patch = json.dumps({"metadata": {"annotations": notes}})
    document = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": record.name, "namespace": record.own_namespace},
    }
    cluster.write(
        "patch",
        document,
        "--type=merge",
        f"--patch={patch}",
        *(["--dry-run=server"] if dry_run else []),
    )


def until(terminal: Terminal, holds: Callable[[], bool], what: str, remedy: str) -> None:
    """Wait, and say so if it takes long. Raises CountersignError after two minutes."""
    for attempt in range(_PATIENCE):
        if holds():
            return
        if attempt == _SOON:
            terminal.say(f"Waiting until {what} ...")
        time.sleep(_SECONDS)
    raise CountersignError(f"Timed out after two minutes while waiting until {what}. {remedy}")


def ask(terminal: Terminal, question: str, option: str) -> str:
    """`option`: the option that scripts use instead of an answer. Raises NoTerminalError."""
    try:
        return terminal.ask(question)
    except NoTerminalError as error:
        raise NoTerminalError(f"{error}\nTo continue without a prompt, add {option}.") from None


def read_deletion_entries(cluster: Cluster, kept: Sequence[Record]) -> Sequence[Entry]:
    """The history since the oldest of these deletions was requested.

    Empty for somebody who may not read it. Raises KubectlError.
    """
    since = min((each.signed.since for each in kept if each.signed), default=None)
    try:
        return Store(cluster).entries(Choice(since=since)) if since else ()
    except KubectlError as error:
        if error.forbidden:
            return ()
        raise


def describe_deletion_time(
    record: Record,
    entries: Iterable[Entry],
    volumes: Mapping[str, JsonObject],
    now: datetime,
) -> str:
    """How long ago the target was deleted.

    Without its history entry, the release of its volumes is the best evidence. Without that, only
    the time of the approval is known, which may be much earlier.
    """
    disks = (volumes.get(text(each, "name"), {}) for each in items(record.told, "volumes"))
    released = [
        parse_time(at)
        for each in disks
        if text(each, "status", "phase") == "Released"
        and (at := text(each, "status", "lastPhaseTransitionTime"))
    ]
    approval, uid = record.signed, text(record.target, "uid")
    recorded = (each.at for each in entries if approval and each.uid == uid and approval.has(each))
    if deleted_at := min(recorded, default=None) or max(released, default=None):
        return f"{in_one_unit(now - deleted_at)} ago"
    return f"at most {in_one_unit(now - parse_time(text(record.told, 'approved')))} ago"


def volumes_in_words(volumes: Sequence[JsonObject]) -> str:
    """How many, and how large together."""
    size = sum(bytes_in(text(each, "size")) for each in volumes) / 2**30
    count = f"{len(volumes)} volume{'' if len(volumes) == 1 else 's'}"
    return (
        f"{count}, {f'{size:.4g}Gi' if size >= 1 else f'{size * 1024:.4g}Mi'}"
        if volumes
        else "no volumes"
    )


def volume_lines(volumes: Sequence[JsonObject]) -> list[str]:
    return [f"PVC {text(each, 'claim')}, {text(each, 'size')}" for each in volumes]
