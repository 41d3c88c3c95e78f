"""`kubectl countersign undo`: undoes a signed deletion. It brings back the namespace, the claims with their old volumes, then the workloads."""

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final

from countersign.cli.kept import (
    Record,
    ask,
    deleted,
    has_released,
    is_ending,
    mark,
    marked_volumes,
    newest,
    own_login,
    present,
    records,
    revoke,
    still_there,
    until,
    volume_lines,
    volumes_in_words,
    volumes_of,
)
from countersign.cli.undo_claims import bring_claims, claims_at, needed_first, place_of, uses
from countersign.cli.undo_objects import create, full_name
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, items, text
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.resources.names import ANNOTATION_CREATED_BY, ANNOTATION_DISCARD, ANNOTATION_UNDO, ANNOTATION_UNDONE, PERSON
from countersign.reviewing.change_requests import in_one_unit
from countersign.workstation.arguments import command_parser, kubectl_of
from countersign.workstation.kubectl import Cluster, KubectlError, at_once
from countersign.workstation.program_name import program
from countersign.workstation.terminal import Part, Terminal, bold, green, red, yellow

_CLAIM: Final = "PersistentVolumeClaim"
_EXAMPLES: Final = """\
  {program} undo                  what can come back, and for how long
  {program} undo payments         the namespace, with its data and workloads
  {program} undo payments/data    one volume claim, or another object

Interrupted? Run the same line again: the command continues, and does not change existing objects."""


def undo_command(arguments: Sequence[str]) -> int:
    parser = command_parser("undo", "Undo a signed deletion: bring back the objects and their data, while the data is kept.", _EXAMPLES)
    parser.add_argument(
        "name", nargs="?", metavar="NAME", help="a namespace, NAMESPACE/NAME of an object in it, or a change request (without: list them)"
    )
    parser.add_argument("-y", "--yes", action="store_true", help="bring it back without asking")
    parser.add_argument(
        "--into-existing", action="store_true", help="also put the data into a new namespace that somebody has created under the same name"
    )
    options = parser.parse_args(arguments)
    cluster, terminal, now = kubectl_of(options), Terminal(), SystemClock().now()
    with own_login(cluster, f"undo {options.name or ''}".strip()):
        if not options.name:
            show_kept(cluster, terminal, now)
            return 0
        return undo(cluster, terminal, options.name, now, yes=options.yes, into_existing=options.into_existing)


def show_kept(cluster: Cluster, terminal: Terminal, now: datetime) -> None:
    """List the deletions that can be undone. Raises KubectlError."""
    kept, volumes = at_once(lambda: records(cluster), lambda: marked_volumes(cluster))
    standing = still_there(cluster, kept)
    kept = [each for each in kept if each.name not in standing]
    newest_of = {each.called: each for each in reversed(kept)}
    rows = [
        (
            each.called if newest_of[each.called] is each else each.name,
            volumes_in_words(items(each.told, "volumes")),
            deleted(each, volumes, now),
            text(each.told, "requester"),
            ", ".join(items(each.told, "signers")) or "own work",
            in_one_unit(parse_time(text(each.told, "until")) - now),
        )
        for each in kept
        if ANNOTATION_DISCARD not in each.annotations and (ANNOTATION_UNDONE not in each.annotations or has_released(each, volumes))
    ]
    if not rows:
        terminal.say("Nothing that people signed away can come back.")
        return
    terminal.table(("NAME", "KEPT", "DELETED", "BY", "SIGNED BY", "TIME LEFT"), rows)
    terminal.say(f"\nBring one back: {program()} undo NAME")


def undo(cluster: Cluster, terminal: Terminal, name: str, now: datetime, *, yes: bool = False, into_existing: bool = False) -> int:
    """1. This person may undo it.  2. They have read what comes back, and agree.  3. The deletion is over, and the namespace is there.
    4. The claims have their old volumes.  5. What ran there is there.

    Exit status 1 if something could not come back. Raises CountersignError.
    """
    record = newest(cluster, terminal, name)
    if ANNOTATION_DISCARD in record.annotations:
        raise CountersignError(f"Somebody has discarded the kept data of {record.words}, which is being deleted now.")
    objects = record.objects()
    unchanged = ",".join(record.given_to) or text(record.target, "uid")
    _, kept = at_once(lambda: mark(cluster, record, {ANNOTATION_UNDO: unchanged}, dry_run=True), lambda: records(cluster))  # 1
    volumes = volumes_of(cluster, kept)
    first = needed_first(kept, volumes, objects)
    terminal.say(bold(f"Bring back {record.words}"))
    terminal.facts([*_facts(record, objects, deleted(record, volumes, now)), ("First", [f"claim {place_of(each)}" for _, each in first])])
    if not yes and ask(terminal, "Bring it back? [y/N] ", "--yes").lower() not in ("y", "yes"):  # 2
        raise CountersignError("Nothing was changed.")
    claims = [each for each in objects if text(each, "kind") == _CLAIM]
    _wait_for_the_end(cluster, terminal, record, claims)  # 3
    namespace_uids = [_namespace(cluster, terminal, record, place, now, into_existing=into_existing) for place in record.namespaces]
    revoke(cluster, terminal, [each for each in kept if text(each.target, "uid") in namespace_uids], now)
    lacking = bring_claims(cluster, terminal, record, claims, namespace_uids)  # 4
    for other, claim in first:
        lacking |= bring_claims(cluster, terminal, other, [claim], namespace_uids)
    rest = []
    for each in objects:
        if needed := sorted(claim for claim in lacking if uses(each, claim)):
            terminal.say(red(f"Not started: {full_name(each)}."), f" It would run without the data of claim {', '.join(needed)}.")
        elif text(each, "kind") not in (_CLAIM, "Namespace"):
            rest.append(each)
    whole = create(cluster, terminal, rest) and not lacking  # 5
    terminal.say(
        green(f"{record.words[:1].upper()}{record.words[1:]} is back.")
        if whole
        else yellow("Not all of it is back. Mend the causes, then run the same line again.")
    )
    if items(record.told, "notCopied"):
        terminal.say("Now create the objects again that were not kept (see above). Pods wait for their Secrets.")
    return 0 if whole else 1


def _facts(record: Record, objects: Sequence[JsonObject], when: str) -> Iterator[tuple[str, Sequence[Part]]]:
    volumes = items(record.told, "volumes")
    counted = Counter(text(each, "kind") for each in objects if text(each, "kind") not in (_CLAIM, "Namespace"))
    yield "Deleted", [f"{when} by {text(record.told, 'requester')}"]
    yield "Signed by", [", ".join(items(record.told, "signers"))]
    yield (
        "Comes back",
        [
            volumes_in_words(volumes),
            *volume_lines(volumes),
            *([", ".join(f"{kind}: {count}" for kind, count in counted.items())] if counted else []),
        ],
    )
    yield "Not kept", [red(each) for each in items(record.told, "notCopied")]
    yield "Kept until", [text(record.told, "until")]


def _wait_for_the_end(cluster: Cluster, terminal: Terminal, record: Record, claims: Sequence[JsonObject]) -> None:
    """Wait until the deletion is complete, also that of the claims. It takes as long as a pod uses a claim."""
    where, places = ([text(record.target, "name")], text(record.target, "namespace")), list(map(place_of, claims))

    def is_over() -> bool:
        target, namespaces = present(cluster, record.resource, *where), present(cluster, "namespaces", record.namespaces)
        uid, left = text(record.target, "uid"), claims_at(cluster, places)
        is_gone = uid not in {text(each, "metadata", "uid") for each in target}
        owners = {text(owner, "uid") for claim in left for owner in items(claim, "metadata", "ownerReferences")}
        # Shortly after its owner is gone, the garbage collector deletes a claim.
        return not any(map(is_ending, [*target, *namespaces, *left])) and not (is_gone and uid in owners)

    until(
        terminal,
        is_over,
        f"the deletion of {record.words} is complete",
        "To find out what delays it, use kubectl describe. Then run the same line again.",
    )


def _namespace(cluster: Cluster, terminal: Terminal, record: Record, name: str, now: datetime, *, into_existing: bool) -> str:
    """The UID of the namespace, which is created if it is missing.

    Raises CountersignError if somebody else has created it again, and the person does not want to put the data there.
    """
    for there in present(cluster, "namespaces", [name]):
        uid, created = text(there, "metadata", "uid"), text(there, "metadata", "creationTimestamp")
        is_new = uid != text(record.target, "uid") and (record.is_namespace or created > text(record.told, "approved"))
        if is_new and uid not in record.given_to and not into_existing:
            maker = text(there, "metadata", "annotations", ANNOTATION_CREATED_BY).removeprefix(PERSON) or "Somebody"
            terminal.say(yellow(f"{maker} has created a new namespace {name}, {in_one_unit(now - parse_time(created))} ago."))
            if ask(terminal, "People who use it get this data. Put it there? [y/N] ", "--into-existing").lower() not in ("y", "yes"):
                raise CountersignError("Nothing was changed.")
        return uid
    bare = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    manifest = next((each for each in record.objects() if text(each, "kind") == "Namespace"), bare)
    try:
        return text(cluster.write("create", manifest), "metadata", "uid")
    except KubectlError as error:
        if error.conflict:
            raise CountersignError(f"Somebody has just made the namespace {name}. Run the same line again to see who.") from None
        raise
