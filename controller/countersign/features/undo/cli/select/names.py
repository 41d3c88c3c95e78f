"""Decides what the single NAME in `undo NAME` means: a deletion, retained disks or a change.

`decide_name` has the rules, and reads nothing. The list of deletions (../listing) calls it too, so
a name in that list selects its row. A name with `--by` or `--since` is only a filter
(read/history_filter.py).

To add a kind of name, add a rule. name_facts.py reads what it must know, from the part of the
history that scope.py chooses. For a new `Meaning`, mypy names the `match` that needs a case.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from countersign.features.undo.cli.read.cascades import list_deleted_just_before, list_namesakes
from countersign.features.undo.cli.read.history_filter import HistoryFilter, is_name_of_entry
from countersign.features.undo.cli.read.presence import Present
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.cli.select.advice import advise_on_namespace
from countersign.features.undo.cli.select.deletions import (
    explain_discarded,
    find_approved_deletions,
    list_records_named,
)
from countersign.features.undo.cli.select.disks import (
    Disk,
    explain_part_of_deletion,
    find_released_records,
    list_disk_choices,
)
from countersign.features.undo.cli.select.name_facts import (
    NameFacts,
    is_updated_after,
    list_executed_deletions,
)
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import CREATE, HistoryEntry
from countersign.features.undo.history.kinds import CLAIMS, DATA_HOLDING_KINDS


class DeletionInHistory(NamedTuple):
    """A deletion whose whole cascade is restored from the history's copies."""

    causes: Sequence[HistoryEntry]
    """The latest deletion of the name comes first, and then those made together with it."""
    records: Sequence[DeletionRecord]
    """The records of the approved causes. Empty unless the name means several kinds."""
    namesakes: Sequence[HistoryEntry]
    """All deletions of the name, the oldest first."""
    is_gone: bool
    """Whether no object has the name now."""


class RetainedDisks(NamedTuple):
    """The disks of deleted PVCs, which `retainVolumes: Always` retains."""

    choices: Sequence[Sequence[Disk]]
    """For each PVC, the disks that have had its name. The user chooses if there are several."""


class DeletionWithRecord(NamedTuple):
    """A deletion that has a record: reviewers approved it, or it was an agent's own work."""

    record: DeletionRecord
    older: Sequence[DeletionRecord]
    """The records of earlier deletions of the same name."""


class LatestChange(NamedTuple):
    """The latest change that `name` matches, or all changes of an undo run. There may be none."""

    name: str


class UnusableName(NamedTuple):
    """A name that is ambiguous, or means something that `undo` cannot restore."""

    explanation: str


type Meaning = DeletionInHistory | RetainedDisks | DeletionWithRecord | LatestChange | UnusableName


def decide_name(
    facts: NameFacts, name: str, namespace: str = "", *, created: bool = False
) -> Meaning:
    """Returns what `undo NAME -n NAMESPACE` means. The first rule that applies decides.

    1. The name of a deletion's entry (`change-...`) means that deletion, with all that it caused.
    2. An object's name means its latest deletion. If a StatefulSet and a Service `shop/db` were
       deleted together, it means both. The rule is skipped if one record covers the whole deletion,
       or if the object has changed since.
    3. The name of a PVC, a namespace or a volume means its disks of `retainVolumes: Always`.
    4. The name of a deletion record, or of its target, means the latest executed such deletion.
    5. The name of a namespace is an error if its deletion was approved, but never made.
    6. The name of a change request without a record means the deletion that it allowed.
    7. Any other name means the latest change that it matches.

    Rules 1 and 2 apply only if `recordDeletions: Always` has recorded a part of the deletion, or if
    several kinds with that name were deleted together, one of them with approval. `created` is the
    flag `--created`. With it, rule 2 also counts an object as changed if it was created again.
    """
    qualified = HistoryFilter(namespace=namespace).qualify(name)
    deletion = _find_latest_deletion(facts, name)
    if deletion and not _is_ordinary_change(facts, deletion):
        # 1. The entry of a deletion.
        if is_name_of_entry(name, deletion.causes[0]):
            return deletion
        # 2. A deleted object.
        is_outdated = _is_outdated(facts, name, deletion, created=created)
        if not (is_outdated or _is_covered_by_one_record(facts, deletion)):
            return _require_one_namespace(name, deletion)
    # 3. Retained disks.
    records = facts.records_by_name.get(qualified, ())
    released = find_released_records(records, qualified)
    if released and all(record.is_discarded for record in released):
        return UnusableName(explain_discarded(qualified))
    disks = facts.disks.get(qualified, ())
    if choices := list_disk_choices(records, facts.executed_record_names, disks, qualified):
        return _require_own_records(choices)
    # 4. A deletion with a record. The newest comes first.
    named = list_records_named(records, qualified)
    if executed := [record for record in named if record.name in facts.executed_record_names]:
        if executed[0].is_discarded:
            return UnusableName(explain_discarded(executed[0].target_description))
        # One object is deleted only once, but a namespace may have been emptied before.
        uid = executed[0].target_uid
        older = [record for record in executed[1:] if record.target_uid != uid or record.is_unused]
        return DeletionWithRecord(executed[0], older)
    # 5. An unused approval.
    for unused in named:
        if unused.is_namespace:
            return UnusableName(
                f"Nothing was deleted with the approval for {unused.target_description}, "
                f"or it is restored. {advise_on_namespace(unused.display_name)}"
            )
    # 6. A change request without a record.
    if name in facts.deletions_by_request:
        return LatestChange(facts.deletions_by_request[name].name)
    # 7. Anything else.
    return LatestChange(name)


def decide_one_of_several_names(facts: NameFacts, name: str, *, created: bool = False) -> Meaning:
    """Returns what one name in `undo NAME NAME ...` means, by rule 2 or 7 of `decide_name`.

    Rule 2 applies to a deletion that only `recordDeletions: Always` has recorded, unless an agent
    has changed an object of another kind with this name. Rule 7 applies to all else.
    """
    deletion = _find_latest_deletion(facts, name)
    if not (deletion and deletion.causes[0].always):
        return LatestChange(name)
    if _is_outdated(facts, name, deletion, created=created):
        return LatestChange(name)
    deleted = deletion.causes[0].place
    if any(entry.agents and entry.place != deleted for entry in facts.entries[name]):
        return LatestChange(name)
    return _require_one_namespace(name, deletion)


def _find_latest_deletion(facts: NameFacts, name: str) -> DeletionInHistory | None:
    """Returns the name's latest executed deletion, with those made together with it, or None."""
    deletions = list_executed_deletions(facts, name)
    if not deletions:
        return None
    last = deletions[-1]
    causes = list_namesakes(last, deletions)
    records = []
    if _has_several_kinds(causes):
        records = find_approved_deletions(facts.records, causes)
    elif last.place.is_namespace:  # A prune may have deleted its contents first, one by one.
        deleted_namespace_uid = last.namespace_uid or last.uid
        roots = _group_roots_by_namespace_uid(facts.cascades).get(deleted_namespace_uid, ())
        causes = list_deleted_just_before(last, roots)
    is_gone = not isinstance(facts.live[last.place], Present)
    return DeletionInHistory(causes, records, deletions, is_gone=is_gone)


@lru_cache(maxsize=1)  # ../listing passes the same cascades for each deleted namespace.
def _group_roots_by_namespace_uid(cascades: Cascades) -> dict[str, list[HistoryEntry]]:
    groups: dict[str, list[HistoryEntry]] = {}
    for root in cascades.roots:
        groups.setdefault(root.namespace_uid, []).append(root)
    return groups


def _has_several_kinds(causes: Sequence[HistoryEntry]) -> bool:
    """Whether the deletions include an object of another kind with the same name as the first."""
    first = causes[0].place
    return any(
        cause.place != first and cause.place.namespaced_name == first.namespaced_name
        for cause in causes
    )


def _is_ordinary_change(facts: NameFacts, deletion: DeletionInHistory) -> bool:
    """Whether the deletion meets neither condition that `decide_name` sets for rules 1 and 2."""
    if deletion.records:  # Several kinds were deleted together, one of them with approval.
        return False
    return not any(entry.always for entry in facts.cascades.expand(deletion.causes))


def _is_covered_by_one_record(facts: NameFacts, deletion: DeletionInHistory) -> bool:
    """Whether one deletion record covers the whole deletion, so that rule 3 or 4 applies."""
    if _has_several_kinds(deletion.causes):
        return False
    last = deletion.causes[0]
    is_only_claims = all(cause.place.qualified_resource == CLAIMS for cause in deletion.causes)
    for record in facts.records:
        if record.target_uid != last.uid:
            continue
        is_only_retained_disk = is_only_claims and record.kind is RecordKind.RELEASED
        if record.includes(last) or is_only_retained_disk:
            return True
    return False


def _is_outdated(
    facts: NameFacts, name: str, deletion: DeletionInHistory, *, created: bool
) -> bool:
    """Whether something has happened to the name since this deletion.

    Either a namespaced object with the name was updated, or the deletion was undone and the object
    is gone again, through an unrecorded deletion. With `created`, a later creation counts too.
    """
    last = deletion.causes[0]
    if deletion.is_gone and last.name in facts.undone:
        return True
    if is_updated_after(facts, name, last):
        return True
    later = [entry for entry in facts.entries[name] if entry.at > last.at and not entry.undo_run]
    return created and any(_is_recreation(facts, entry, deletion) for entry in later)


def _is_recreation(facts: NameFacts, entry: HistoryEntry, deletion: DeletionInHistory) -> bool:
    """Whether the entry created the object again, and `--created` deletes it or has deleted it."""
    if entry.operation != CREATE or entry.place.key != deletion.causes[0].place.key:
        return False
    if entry.place.qualified_resource in DATA_HOLDING_KINDS:  # `--created` never deletes these.
        return False
    return entry.name in facts.undone or not deletion.is_gone


def _require_one_namespace(name: str, deletion: DeletionInHistory) -> Meaning:
    """Returns the deletion, or UnusableName if the name was deleted in several namespaces."""
    if len({entry.place.namespace for entry in deletion.namesakes}) > 1:
        return UnusableName(
            f"{name!a} was deleted in several namespaces. Choose one with -n NAMESPACE."
        )
    return deletion


def _require_own_records(choices: Sequence[Sequence[Disk]]) -> Meaning:
    """Returns the disks, or UnusableName if a PVC's only disk is part of a larger deletion."""
    for disks in choices:
        if len(disks) == 1 and disks[0].record.kind is not RecordKind.RELEASED:
            return UnusableName(explain_part_of_deletion(disks[0], "undo"))
    return RetainedDisks(choices)
