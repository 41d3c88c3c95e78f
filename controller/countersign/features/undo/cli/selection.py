"""Which recorded changes an `undo` command means, and which are missing."""

from collections.abc import Callable, Mapping, Sequence

from countersign.cli.kubectl import Cluster
from countersign.features.undo.cli.history_reader import (
    LABEL_OWN,
    LABEL_RUN,
    Choice,
    Store,
    is_called,
    look,
)
from countersign.features.undo.cli.retained_records import (
    Record,
    has_released,
    present,
)
from countersign.features.undo.history.entry import Entry
from countersign.features.undo.history.evidence import Change, stored
from countersign.features.undo.history.helm import belongs, upgrades
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import without_conditions_since
from countersign.features.undo.history.plan import Action, Step, by_object
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError


def changes_of(
    cluster: Cluster, store: Store, record: Record, volumes: Mapping[str, JsonObject]
) -> list[Change]:
    """The changes of an approved deletion.

    If its volumes have lost their PVCs again, only this record can bind them. So those PVCs do not
    count as finished, nor does anything else if the whole namespace is gone again.
    """
    changes, signed = record.changes(store), record.signed
    if has_released(record, volumes):
        is_gone = record.is_namespace and not present(cluster, "namespaces", [record.called])
        changes = [
            each._replace(undone=False) if is_gone or each.entry.place.kind == CLAIMS else each
            for each in changes
        ]
    return [without_conditions_since(each, signed.since) for each in changes] if signed else changes


def unrecorded(cluster: Cluster, signed: Sequence[Record], changes: Sequence[Change]) -> list[Step]:
    """What approved deletions contained, and is gone without an entry."""
    from countersign.features.undo.history.inventory import missing, parse_inventory  # noqa: PLC0415  # the plugin starts faster without it

    known = {each.entry.place for each in changes if each.selected}
    seen = [each for record in signed for each in parse_inventory(record.inventory)]
    places = {each.place for each in missing(seen, (each.entry for each in changes))} - known
    return [
        Step(Action.CANNOT, place, (), {}, {}).leave(
            "its deletion is missing from the history. Recreate it from your own manifests or backups"
        )
        for place, found in look(cluster, places).items()
        if not found
    ]


def selected_changes(cluster: Cluster, store: Store, choice: Choice) -> list[Change]:
    """The name of an object alone means its latest stored change."""

    def is_meant(entry: Entry) -> bool:
        if run := store.label(entry, LABEL_RUN):  # or the same command would undo its own work
            is_named = not {run, entry.name, entry.name.removeprefix("change-")}.isdisjoint(
                choice.names
            )
            return is_named or bool(choice.by and not store.label(entry, LABEL_OWN))
        # People's changes only if they are named.
        return bool(choice.names or (entry.by and (choice.by or entry.agents)))

    changes = store.timeline(list(filter(is_meant, store.chosen(choice))))
    selected = [each.entry for each in changes if each.selected]
    for name in choice.names:
        if len({each.place.namespace for each in selected if is_called(name, each.place)}) > 1:
            raise CountersignError(
                f"{name!a} has changes in several namespaces. Choose one with -n NAMESPACE."
            )
    if not choice.names or choice.by or choice.since:
        return changes
    live = look(cluster, (each.entry.place for each in changes))
    latest = {
        (name, each.entry.place.words): each.entry.name
        for some in by_object(changes)
        for each in stored(some, live[some[-1].entry.place] or {})
        for name in choice.names
        if each.selected and choice.calls(name, each.entry)
    }.values()
    return [
        each._replace(
            selected=each.entry.name in latest or store.label(each.entry, LABEL_RUN) in choice.names
        )
        for each in changes
    ]


def with_helm_upgrades(
    store: Store,
    steps: Sequence[Step],
    changes: Sequence[Change],
    plan: Callable[[Sequence[Change]], list[Step]],
) -> list[Step]:
    """Widen a selection that has only a part of a Helm upgrade to all of that upgrade.

    Otherwise Helm's records and the objects would disagree.
    """
    names = {each.entry.name for each in changes if each.selected}
    records, more = [], set()
    for record, during in upgrades(store.listed):
        if not names.isdisjoint(during) and any(belongs(each, record) for each in steps):
            records.append(record)
            more |= during - names
    if not more:
        return list(steps)
    wider = plan(store.timeline([each for each in store.listed if each.name in names | more]))
    of_releases = [each for each in wider if any(belongs(each, record) for record in records)]
    places = {each.place for each in of_releases}
    return [*of_releases, *(each for each in steps if each.place not in places)]
