"""Keeps Helm's release records consistent with the objects that `undo` restores."""

import re
from collections.abc import Iterable, Iterator, Sequence

from countersign.features.undo.history.entry import CREATE, UPDATE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import DATA_HOLDING_KINDS
from countersign.features.undo.history.plan import WRITE_ACTIONS, UndoAction, UndoStep
from countersign.kube.document import JsonObject, get_name, get_string, get_uid


def parse_release_record_name(name: str) -> tuple[str, int]:
    """The release and the revision in the name of a Helm release record; ("", 0) for other names."""
    found = re.fullmatch(r"sh\.helm\.release\.v1\.(.+)\.v(\d+)", name)
    return (found[1], int(found[2])) if found else ("", 0)


def belongs_to_release(step: UndoStep, release_record: ObjectLocation) -> bool:
    release = parse_release_record_name(release_record.name)[0]
    return (step.place.namespace, parse_release_record_name(step.place.name)[0]) == (
        release_record.namespace,
        release,
    ) or any(
        [
            get_string(each, "metadata", "annotations", f"meta.helm.sh/release-{member}")
            for member in ("name", "namespace")
        ]
        == [release, release_record.namespace]
        for each in (step.live, step.wanted)
    )


def find_helm_upgrades(
    entries: Sequence[HistoryEntry],
) -> Iterator[tuple[ObjectLocation, set[str]]]:
    """Yield the release record of each Helm upgrade, with the names of the history entries that the
    same user caused during the upgrade.

    Helm creates the record first, and updates it last.
    """
    for made in entries:
        if made.operation == CREATE and parse_release_record_name(made.place.name)[1] > 1:
            own = [
                each for each in entries if each.username == made.username and each.at >= made.at
            ]
            ends = [each.at for each in own if (each.uid, each.operation) == (made.uid, UPDATE)]
            yield made.place, {each.name for each in own if each.at <= min(ends, default=made.at)}


def select_steps_for_new_helm_revisions(steps: Iterable[UndoStep]) -> list[UndoStep]:
    """The undo steps for the Helm release records that the selected changes created."""
    return [
        each
        for each in steps
        if parse_release_record_name(each.place.name)[0]
        and each.load_changes
        and each.load_changes[0].entry.operation == CREATE
    ]


def adjust_undo_steps_for_helm_release(
    steps: Sequence[UndoStep],
    release_record: ObjectLocation,
    live_release_records: Sequence[JsonObject],
) -> list[UndoStep]:
    """Adjust the undo steps for the Helm release of `release_record`. `live_release_records` has the release's current
    records.
    """
    release = parse_release_record_name(release_record.name)[0]
    own = [
        each
        for each in select_steps_for_new_helm_revisions(steps)
        if belongs_to_release(each, release_record)
    ]
    first = min(parse_release_record_name(each.place.name)[1] for each in own)
    uids = {each.load_changes[0].entry.uid for each in own}
    others = [
        parse_release_record_name(get_name(each))[1]
        for each in live_release_records
        if get_uid(each) not in uids
    ]
    if first == 1 and others:
        why = f"somebody has upgraded the Helm release {release} since"
        return [
            each.skip_with_reason(why)
            if belongs_to_release(each, release_record) and each.action in WRITE_ACTIONS
            else each
            for each in steps
        ]
    if first > 1 and (not live_release_records or max(others, default=0) > first):
        why = (
            f"the Helm release {release} has a later revision, or you may not read its records. "
            f"Ask somebody with Helm access to that namespace to run: helm rollback {release} {first - 1} -n {release_record.namespace}"
        )
        return [
            each.skip_with_reason(why) if belongs_to_release(each, release_record) else each
            for each in steps
        ]
    return [
        _plan_deletion_if_created_by_upgrade(each, own)
        if first > 1 and belongs_to_release(each, release_record)
        else each
        for each in steps
    ]


def skip_reinstalled_releases(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Do not restore an uninstalled Helm release if somebody has installed it again since."""
    taken = [
        each.place
        for each in steps
        if parse_release_record_name(each.place.name)[0] and each.action is UndoAction.DIFFERS
    ]
    why = (
        "somebody has reinstalled its Helm release. To save and replace that release, add --replace"
    )
    return [
        each.skip_with_reason(why)
        if each.action in WRITE_ACTIONS
        and any(belongs_to_release(each, record) for record in taken)
        else each
        for each in steps
    ]


def _plan_deletion_if_created_by_upgrade(
    step: UndoStep, release_record_steps: Sequence[UndoStep]
) -> UndoStep:
    if step.wanted or not step.live or step.action in WRITE_ACTIONS:
        return step
    if step.place.qualified_resource in DATA_HOLDING_KINDS:
        return step._replace(left="")
    if step in release_record_steps or not step.is_touched:
        return step._replace(action=UndoAction.DELETE, note="the Helm upgrade created it", left="")
    return step
