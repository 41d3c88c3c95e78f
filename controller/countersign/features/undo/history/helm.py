"""Keeps Helm's release records in agreement with the objects that `undo` restores."""

import re
from collections.abc import Iterable, Iterator, Sequence

from countersign.features.undo.history.entry import CREATE, UPDATE, Entry, Place
from countersign.features.undo.history.kinds import HOLD_MORE
from countersign.features.undo.history.plan import WRITING, Action, Step
from countersign.kube.document import JsonObject, name_of, text, uid_of


def revision_of(name: str) -> tuple[str, int]:
    """The release and the revision in the name of a record; ("", 0) for other names."""
    found = re.fullmatch(r"sh\.helm\.release\.v1\.(.+)\.v(\d+)", name)
    return (found[1], int(found[2])) if found else ("", 0)


def belongs(step: Step, record: Place) -> bool:
    release = revision_of(record.name)[0]
    return (step.place.namespace, revision_of(step.place.name)[0]) == (
        record.namespace,
        release,
    ) or any(
        [
            text(each, "metadata", "annotations", f"meta.helm.sh/release-{member}")
            for member in ("name", "namespace")
        ]
        == [release, record.namespace]
        for each in (step.live, step.wanted)
    )


def upgrades(entries: Sequence[Entry]) -> Iterator[tuple[Place, set[str]]]:
    """Each new revision's record, with the names of its author's entries while Helm worked on it.

    Helm creates the record first, and updates it last.
    """
    for made in entries:
        if made.operation == CREATE and revision_of(made.place.name)[1] > 1:
            own = [
                each for each in entries if each.username == made.username and each.at >= made.at
            ]
            ends = [each.at for each in own if (each.uid, each.operation) == (made.uid, UPDATE)]
            yield made.place, {each.name for each in own if each.at <= min(ends, default=made.at)}


def new_records(steps: Iterable[Step]) -> list[Step]:
    """The steps for the revisions that the selected changes created."""
    return [
        each
        for each in steps
        if revision_of(each.place.name)[0]
        and each.changes
        and each.changes[0].entry.operation == CREATE
    ]


def with_release(steps: Sequence[Step], record: Place, live: Sequence[JsonObject]) -> list[Step]:
    """The steps, adjusted for the release of `record`. `live`: its records as they are now."""
    release = revision_of(record.name)[0]
    own = [each for each in new_records(steps) if belongs(each, record)]
    first = min(revision_of(each.place.name)[1] for each in own)
    uids = {each.changes[0].entry.uid for each in own}
    others = [revision_of(name_of(each))[1] for each in live if uid_of(each) not in uids]
    if first == 1 and others:
        why = f"somebody has upgraded the Helm release {release} since"
        return [
            each.leave(why) if belongs(each, record) and each.action in WRITING else each
            for each in steps
        ]
    if first > 1 and (not live or max(others, default=0) > first):
        why = (
            f"the Helm release {release} has a later revision, or you may not read its records. "
            f"Ask somebody with Helm access to that namespace to run: helm rollback {release} {first - 1} -n {record.namespace}"
        )
        return [each.leave(why) if belongs(each, record) else each for each in steps]
    return [_removed(each, own) if first > 1 and belongs(each, record) else each for each in steps]


def without_reinstalled(steps: Sequence[Step]) -> list[Step]:
    """Leave a release that was uninstalled, if somebody has installed it again since."""
    taken = [
        each.place
        for each in steps
        if revision_of(each.place.name)[0] and each.action is Action.DIFFERS
    ]
    why = (
        "somebody has reinstalled its Helm release. To save and replace that release, add --replace"
    )
    return [
        each.leave(why)
        if each.action in WRITING and any(belongs(each, record) for record in taken)
        else each
        for each in steps
    ]


def _removed(step: Step, records: Sequence[Step]) -> Step:
    if step.wanted or not step.live or step.action in WRITING:
        return step
    if step.place.kind in HOLD_MORE:
        return step._replace(left="")
    if step in records or not step.is_touched:
        return step._replace(action=Action.DELETE, note="the Helm upgrade created it", left="")
    return step
