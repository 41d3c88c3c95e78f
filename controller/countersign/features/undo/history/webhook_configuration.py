"""The webhook configuration `countersign-history`: which changes the API server shows to the
history (docs/undo.md).

Ordinary work passes while no webhook answers. Only what people have signed away waits for one: the
exception to invariant 9.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api import protection_levels
from countersign.api.history import NAME, UNSEEN_GROUPS, store_of
from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_ENVIRONMENTS,
    ANNOTATION_UNUSED,
    GROUP,
    LABEL_HISTORY,
    LABEL_KEPT,
    LABEL_PROTECTED,
)
from countersign.api.types import ProtectFrom
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.entry import HEAD, LABEL_ASIDE
from countersign.features.undo.history.kinds import CORE, is_custom
from countersign.features.undo.history.plan import MANAGER
from countersign.kube.cel import every, literal, literals, negated, some
from countersign.kube.document import Json
from countersign.kube.owner import owner_reference
from countersign.policies.matching import is_human, username_in
from countersign.policies.objects import (
    GARBAGE_COLLECTORS,
    Rule,
    Site,
    client,
    condition,
    configuration,
    marked,
    operation,
)
from countersign.policies.shards import Shard

PATH: Final = "/history"
_NAME: Final = "kubernetes.io/metadata.name"
_LABELLED: Final = {
    "": ("persistentvolumeclaims", "pods", "services"),
    "apps": ("daemonsets", "deployments", "replicasets", "statefulsets"),
    "batch": ("cronjobs", "jobs"),
}
"""Busy kinds on which each write of an agent has its label.

A selector costs others next to nothing, unlike a condition.
"""
_SCALES: Final = Rule(
    "apps", ["deployments/scale", "replicasets/scale", "statefulsets/scale"], ["UPDATE"]
)
_EVICTIONS: Final = Rule("", ["pods/eviction"], ["CREATE"])
"""Not recorded, but denied while a request of the agent is pending (features/undo/history/follow_up.py)."""
_WRITES: Final = ("CREATE", "UPDATE")


@dataclass(frozen=True, slots=True)
class SignedAway:
    """`namespaces`: names.

    `owners`: the UIDs of other targets; `around`: their namespaces, "" for the cluster.
    """

    namespaces: frozenset[str] = frozenset()
    owners: frozenset[str] = frozenset()
    around: frozenset[str] = frozenset()

    def __or__(self, other: "SignedAway") -> "SignedAway":
        return SignedAway(
            self.namespaces | other.namespaces,
            self.owners | other.owners,
            self.around | other.around,
        )


_NOTHING: Final = SignedAway()


def path_for(snapshot: Snapshot, own_namespace: str) -> str:
    """It contains the UID of the store.

    So a pod without rights in the cluster cannot post made-up changes.
    """
    store = snapshot.namespaces.get(store_of(own_namespace))
    return f"{PATH}/{store.meta.uid}" if store else ""


def history_configuration(site: Site, owner_uid: str, entries: Sequence[Json]) -> Json:
    """It has an owner of its own, so that it goes when people roll back to a chart without a
    history.
    """
    made = configuration(site, entries).body
    return {
        **made,
        "metadata": {
            **made["metadata"],
            "name": NAME,
            "ownerReferences": [{**owner_reference(owner_uid), "name": NAME}],
        },
    }


def keeping_entries(
    site: Site,
    shards: Sequence[Shard],
    served: Collection[str],
    signed: SignedAway,
    *,
    path: str,
    holds_people: bool,
    overdue: SignedAway = _NOTHING,
) -> list[Json]:
    """`served`: the cluster's API groups. The deletions of `signed` wait until they are recorded;
    those of `overdue` go on if that fails.

    A rule for all groups would make every Lease, Event and access review pay for our conditions.
    """
    groups = sorted({*served} - UNSEEN_GROUPS)
    # /validate gets each deletion of a namespace by an agent anyway, and records those that it
    # allows. So an agent that repeats a denied one costs one call.
    deleted = _rules([each for each in CORE if each != "namespaces"], groups, ["DELETE"])
    plain = _rules(
        [each for each in CORE if each not in _LABELLED[""]],
        [each for each in groups if each not in _LABELLED],
        _WRITES,
    )
    labelled = [Rule(group, resources, _WRITES).body() for group, resources in _LABELLED.items()]
    scales = [_SCALES.body(), *_custom_scales(groups)]
    entries = []
    for index, shard in enumerate(shards):
        entries.append(
            _entry(
                site, f"agents-{index}", [*deleted, *plain, *scales, _EVICTIONS.body()], shard.only
            )
        )
        entries.append(
            _entry(site, f"labelled-{index}", labelled, shard.only, objectSelector=marked(site))
        )
    no_agent = [negated(shards[0].matches)] if len(shards) == 1 else []
    if holds_people:
        held = _among(
            LABEL_PROTECTED, protection_levels.enforced((ProtectFrom.PEOPLE, ProtectFrom.EVERYONE))
        )
        entries.append(
            _entry(
                site,
                "people",
                [*_rules(CORE, groups, [*_WRITES, "DELETE"]), *scales],
                is_human(),
                *no_agent,
                namespaceSelector=held,
            )
        )
    by_undo = some(
        operation("DELETE"), f'request.?options.fieldManager.orValue("") == {literal(MANAGER)}'
    )
    aside = {
        "objectSelector": _among(LABEL_ASIDE, ["true"]),
        "namespaceSelector": _among(_NAME, ["kube-system"], "NotIn"),
        # Gardener lets no cluster sleep where a webhook could hold up the Services of `default`.
        "failurePolicy": "Ignore" if site.sleeps else "Fail",
    }
    entries.append(
        _entry(
            site,
            "aside",
            _rules(CORE, groups, ["UPDATE", "DELETE"], "Namespaced"),
            is_human(),
            by_undo,
            **aside,
        )
    )
    return [
        {**each, "clientConfig": client(site, path)}
        for each in (
            *entries,
            *_signed_away(site, groups, signed, waits=True),
            *_signed_away(site, groups, overdue, waits=False),
        )
    ]


def _custom_scales(groups: Sequence[str]) -> list[Json]:
    """`*` matches no subresource."""
    custom = [each for each in groups if is_custom(each)]
    return [{**Rule("", ["*/scale"], ["UPDATE"]).body(), "apiGroups": custom}] if custom else []


def _signed_away(
    site: Site, groups: Sequence[str], signed: SignedAway, *, waits: bool
) -> list[Json]:
    """In a namespace, every deleter is recorded: Flux prunes while Kubernetes empties it."""
    ours, entries = {site.namespace, store_of(site.namespace)}, []
    suffix = "" if waits else "-overdue"
    terms = {"failurePolicy": "Fail", "timeoutSeconds": 10} if waits else {}
    deleted, namespaces, uids = (
        _rules(CORE, groups, ["DELETE"], "*" if "" in signed.around else "Namespaced"),
        sorted(signed.namespaces - ours),
        literals(sorted(signed.owners)),
    )
    owners = "oldObject.metadata.?ownerReferences.orValue([])"
    lasting = negated(
        every(
            'request.resource.resource in ["pods", "replicasets"]',
            f"{owners}.exists(owner, owner.?controller.orValue(false))",
        )
    )
    if namespaces:
        inside = _rules(CORE, groups, ["DELETE"], "Namespaced")
        entries.append(
            _entry(
                site,
                f"namespaces{suffix}",
                inside,
                lasting,
                namespaceSelector=_among(_NAME, namespaces),
                **terms,
            )
        )
    if around := signed.around - ours:
        where = _among(_NAME, ours, "NotIn") if "" in around else _among(_NAME, around)
        owned = f"{owners}.exists(owner, owner.uid in {uids})"
        entries.append(
            _entry(
                site,
                f"dependents{suffix}",
                deleted,
                username_in(GARBAGE_COLLECTORS),
                owned,
                lasting,
                namespaceSelector=where,
                **terms,
            )
        )
    return entries


def discarding_entry(site: Site) -> Json:
    """Where people are held back, ending what is kept needs the same signatures as a deletion
    (decision/coverage.py).
    """
    is_kept = some(
        *(
            f"{literal(label)} in oldObject.metadata.?labels.orValue({{}})"
            for label in (LABEL_KEPT, LABEL_HISTORY)
        )
    )
    notes = (
        f"metadata.?annotations[{literal(note)}]"
        for note in (ANNOTATION_DISCARD, ANNOTATION_ENVIRONMENTS, HEAD, ANNOTATION_UNUSED)
    )
    parts = ("?data", "?binaryData", "metadata.?labels", "metadata.?ownerReferences", *notes)
    ends = some(operation("DELETE"), *(f"object.{part} != oldObject.{part}" for part in parts))
    rules, ours = (
        [Rule("", ["configmaps"], ["UPDATE", "DELETE"]).body()],
        _among(_NAME, [site.namespace, store_of(site.namespace)]),
    )
    return _entry(
        site,
        "discard",
        rules,
        is_human(),
        is_kept,
        ends,
        namespaceSelector=ours,
        failurePolicy="Fail",
        timeoutSeconds=10,
    )


def _rules(
    core: Sequence[str], groups: Sequence[str], operations: Sequence[str], scope: str = "*"
) -> list[Json]:
    return [
        Rule("", core, operations, scope).body(),
        {**Rule("", ["*"], operations, scope).body(), "apiGroups": list(groups)},
    ]


def _among(label: str, values: Collection[str], operator: str = "In") -> Json:
    return {"matchExpressions": [{"key": label, "operator": operator, "values": sorted(values)}]}


def _entry(
    site: Site, name: str, rules: Sequence[Json], *conditions: str, **otherwise: object
) -> Json:
    return {
        "name": f"{name}.history.{GROUP}",
        "clientConfig": client(site),
        "rules": list(rules),
        "failurePolicy": "Ignore",
        "matchPolicy": "Exact",  # the rules name all versions
        "namespaceSelector": {},
        "objectSelector": {},
        "sideEffects": "NoneOnDryRun",
        "timeoutSeconds": 2,
        "admissionReviewVersions": ["v1"],
        "matchConditions": [
            condition(f"condition-{number}", each) for number, each in enumerate(conditions, 1)
        ],
        **otherwise,
    }
