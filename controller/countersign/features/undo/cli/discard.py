"""`kubectl countersign discard`: deletes the kept data of signed deletions early."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Final

from countersign.api.names import ANNOTATION_DISCARD, ANNOTATION_KEPT, LABEL_KEPT
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster, KubectlError
from countersign.cli.terminal import Terminal, bold, green, red
from countersign.features.undo.cli.history_reader import Choice, Store
from countersign.features.undo.cli.retained_records import (
    Record,
    ask,
    mark,
    marked_volumes,
    newest,
    own_login,
    present,
    records,
    until,
    volume_lines,
)
from countersign.kube.document import JsonObject, items, name_of, text
from countersign.kube.errors import CountersignError

_EXAMPLES: Final = """\
  {program} discard payments    delete the retained volumes of this deleted namespace now
  {program} discard --all       delete all retained data before uninstalling; volumes in use are not deleted"""


def discard_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "discard",
        "Permanently delete the retained volumes of an approved deletion, or recorded changes, before they expire. Afterwards they cannot be restored.",
        _EXAMPLES,
    )
    parser.add_argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="a deletion that `undo` lists, or a change or object that `changes` lists",
    )
    parser.add_argument(
        "--all",
        action="store_true",
        help="delete the retained data of all deletions, for example before uninstalling",
    )
    parser.add_argument(
        "-y", "--yes", action="store_true", help="delete without asking for confirmation"
    )
    parser.add_argument(
        "--secret",
        metavar="NAMESPACE/NAME",
        help="delete the recorded previous values of one Secret; this never requires approval",
    )
    options = parser.parse_args(arguments)
    if [bool(options.name), bool(options.secret), options.all].count(True) != 1:
        parser.error("specify what to delete: exactly one of NAME, --secret and --all")
    cluster = kubectl_of(options)
    with own_login(
        cluster,
        shlex.join(["discard", *(each for each in arguments if each not in ("-y", "--yes"))]),
    ):
        if options.secret:
            return discard_changes(
                cluster, Terminal(), options.secret, yes=options.yes, secret=True
            )
        return discard(cluster, Terminal(), options.name or "", yes=options.yes)


def discard(cluster: Cluster, terminal: Terminal, name: str = "", *, yes: bool = False) -> int:
    """Delete the kept data of one deletion; without a name, of all.

    Returns when the disks are gone. Raises CountersignError.
    """
    chosen = records(cluster)
    if name:
        if (found := newest(cluster, terminal, chosen, name)) is None:
            return discard_changes(cluster, terminal, name, yes=yes)
        chosen = [found]
    volumes = {
        volume: each
        for volume, each in marked_volumes(cluster).items()
        if not name
        or any(
            f'"record":"{record.name}"' in text(each, "metadata", "annotations", ANNOTATION_KEPT)
            for record in chosen
        )
    }
    if not volumes and not chosen:
        terminal.say(_in_history(cluster) or "There is no retained data to delete.")
        return 0
    released = [
        volume for volume, each in volumes.items() if text(each, "status", "phase") != "Bound"
    ]
    in_use = [volume for volume in volumes if volume not in released]
    own_policy = [
        each
        for record in chosen
        for each in items(record.told, "volumes")
        if text(each, "policy") == "Retain"
    ]
    terminal.say(
        bold(
            f"Permanently delete the retained data of {chosen[0].words if name else 'all approved deletions'}"
        )
    )
    terminal.facts(
        [
            (
                "Permanently deleted",
                [red(_in_words(volumes[each])) for each in released] or ["no volumes"],
            ),
            ("Not deleted (in use)", [_in_words(volumes[each]) for each in in_use]),
            ("Not deleted (own Retain policy)", volume_lines(own_policy)),
        ]
    )
    what, answer = (
        (f"the name {chosen[0].called}", chosen[0].called)
        if name
        else ("the number of volumes to be deleted", str(len(released)))
    )
    if (
        not yes
        and ask(terminal, f"This cannot be undone. To continue, type {what}: ", "--yes") != answer
    ):
        raise CountersignError("Cancelled. Nothing was changed.")
    for record in chosen:
        mark(cluster, record, {ANNOTATION_DISCARD: "true"})
    _wait(cluster, terminal, chosen, volumes)
    terminal.say(
        green("Done."),
        f" Volumes deleted: {len(released)}. Volumes still in use, with their original reclaim policy restored: {len(in_use)}.",
    )
    if not name and (rest := _in_history(cluster)):
        terminal.say(rest)
    if in_use:
        terminal.say(
            "While an approval to delete these volumes is still valid, Countersign retains them again after a minute. "
            "If you are uninstalling Countersign, do that now."
        )
    return 0


def _in_history(cluster: Cluster) -> str:
    store = Store(cluster)
    count = len(store.entries(Choice(), with_copies=True))
    return (
        (
            f"The history still has {count} changes, which may contain previous values of Secrets. "
            f"After uninstalling, delete them with: kubectl delete namespace {store.namespace}"
        )
        if count
        else ""
    )


def discard_changes(
    cluster: Cluster, terminal: Terminal, name: str, *, yes: bool = False, secret: bool = False
) -> int:
    """Delete one change, or all of one object.

    `secret`: only the old values of a Secret; `changes` still lists it. Raises CountersignError.
    """
    store = Store(cluster)
    entries = [
        each
        for each in store.chosen(Choice(names=[name]), with_copies=True)
        if not secret or each.place.kind == "secrets"
    ]
    if not entries:
        raise CountersignError(
            f"The history has no Secret {name!a}. Check the name with `kubectl countersign changes`, and give it as NAMESPACE/NAME."
        )
    terminal.say(
        bold(
            f"Permanently delete the recorded previous versions of {', '.join(sorted({each.place.words for each in entries}))} (history entries: {len(entries)}). Live objects are not affected."
        )
    )
    if (
        not yes
        and ask(
            terminal,
            f"These changes can then no longer be undone. To continue, type {name}: ",
            "--yes",
        )
        != name
    ):
        raise CountersignError("Cancelled. Nothing was changed.")
    for entry in entries:
        for resource in (
            *([] if secret else ["configmaps"]),
            *(["secrets"] if entry.sealed else []),
        ):
            try:
                cluster.raw("delete", f"{store.root}/{resource}/{entry.name}")
            except KubectlError as error:
                if not error.not_found:
                    raise
    terminal.say(green("Done."), " Backups of etcd may still contain the previous values.")
    return 0


def _wait(
    cluster: Cluster,
    terminal: Terminal,
    chosen: Sequence[Record],
    volumes: Mapping[str, JsonObject],
) -> None:
    """Wait until the operator has restored the old policies, and the storage drivers have deleted
    the disks. Raises CountersignError.
    """
    left: list[str] = []

    def done() -> bool:
        left[:] = [
            name_of(each) for each in present(cluster, "persistentvolumes", volumes) if _waits(each)
        ]
        names = [each.name for each in chosen]
        return not left and not (
            names and present(cluster, "configmaps", names, chosen[0].own_namespace)
        )

    try:
        until(terminal, done, "the retained data is deleted", "")
    except CountersignError:
        raise CountersignError(
            f"The retained data is not yet deleted after two minutes. Remaining volumes: {', '.join(left) or 'none'}. Check that Countersign's operator and the storage driver are running. "
            "Then run the same command again. Do not delete the PersistentVolumes with kubectl, because that would leave their disks behind."
        ) from None


def _waits(volume: JsonObject) -> bool:
    return text(volume, "metadata", "labels", LABEL_KEPT) == "true" or text(
        volume, "status", "phase"
    ) in ("Released", "Failed")


def _in_words(volume: JsonObject) -> str:
    claim = f"{text(volume, 'spec', 'claimRef', 'namespace')}/{text(volume, 'spec', 'claimRef', 'name')}"
    return f"PVC {claim}, {text(volume, 'spec', 'capacity', 'storage')} (volume {name_of(volume)})"
