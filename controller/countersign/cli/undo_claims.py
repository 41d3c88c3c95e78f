"""Gives claims their old volumes back, and finds the workloads that must wait for that."""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from countersign.cli.kept import (
    Record,
    mark,
    present,
    until,
)
from countersign.cli.undo_objects import create
from countersign.kube.document import JsonObject, items, mapping, text
from countersign.resources.names import ANNOTATION_UNDO, ANNOTATION_UNDONE
from countersign.reviewing.change_requests import name_of
from countersign.workstation.kubectl import Cluster, at_once
from countersign.workstation.terminal import Terminal, red

CLAIM: Final = "PersistentVolumeClaim"


def bring_claims(
    cluster: Cluster, terminal: Terminal, record: Record, claims: Sequence[JsonObject], namespace_uids: Sequence[str]
) -> set[str]:
    """Create the claims. Returns those that do not have their old volume. This waits until the operator has freed the volumes, since earlier claims would take longer."""
    before = {text(each, "uid") for each in items(record.told, "volumes")}
    stayed = {place_of(each) for each in claims_at(cluster, map(place_of, claims)) if text(each, "metadata", "uid") in before}
    claims = [each for each in claims if place_of(each) not in stayed]  # such as claims whose owner was deleted with --cascade=orphan
    old = {place_of(each): text(each, "spec", "volumeName") for each in claims}
    found, disks = at_once(
        partial(claims_at, cluster, old), partial(present, cluster, "persistentvolumes", list(filter(None, old.values())))
    )
    there = {place_of(each): text(each, "spec", "volumeName") for each in found}
    known = set(map(name_of, disks))
    wanted = {place: volume for place, volume in old.items() if volume in known and there.get(place, "") in ("", volume)}
    lost = {place: volume for place, volume in old.items() if volume and place not in wanted}
    for place, volume in lost.items():
        _complain_of(terminal, record, place, volume if volume in known else "", there.get(place, ""))
    remedy = f"Check that the operator runs: kubectl -n {record.own_namespace} get pods. Then run the same line again: it continues."
    away = [volume for place, volume in wanted.items() if not there.get(place)]
    waiting = {text(each, "metadata", "uid") for each in found}

    def taken() -> list[JsonObject]:
        """The volumes that still belong to a deleted claim."""
        return [each for each in present(cluster, "persistentvolumes", away) if text(each, "spec", "claimRef", "uid") not in {"", *waiting}]

    # Otherwise the operator would take the volume of a claim that was just deleted for one that is back.
    until(
        terminal, lambda: all(text(each, "status", "phase") != "Bound" for each in taken()), "Kubernetes has released the volumes", remedy
    )
    if away or (not lost and set(namespace_uids) != set(record.given_to)):
        mark(cluster, record, {ANNOTATION_UNDO: ",".join(namespace_uids), ANNOTATION_UNDONE: None})
    until(terminal, lambda: not taken(), "the operator has freed the volumes", remedy)
    create(cluster, terminal, [each for each in claims if place_of(each) not in {*there, *lost}])

    def is_bound() -> bool:
        return all(text(each, "status", "phase") == "Bound" for each in claims_at(cluster, wanted))

    until(terminal, is_bound, "all claims have their old volumes", remedy)
    return {*lost} | (old.keys() - map(place_of, claims_at(cluster, old)))


def place_of(claim: JsonObject) -> str:
    return f"{text(claim, 'metadata', 'namespace')}/{name_of(claim)}"


def claims_at(cluster: Cluster, places: Iterable[str]) -> list[JsonObject]:
    """Those of the claims that exist."""
    names: dict[str, list[str]] = {}
    for namespace, _, name in (place.partition("/") for place in places):
        names.setdefault(namespace, []).append(name)
    return [claim for namespace, each in names.items() for claim in present(cluster, "persistentvolumeclaims", each, namespace)]


def _complain_of(terminal: Terminal, record: Record, claim: str, volume: str, present_volume: str) -> None:
    """`volume`: "" if it is gone."""
    if volume:
        terminal.say(
            red(f"The claim {claim} exists, with another volume."),
            f" Its old one, {volume}, is kept until {text(record.told, 'until')}. To get it, first keep the present data: "
            f"""kubectl patch pv {present_volume} --patch '{{"spec":{{"persistentVolumeReclaimPolicy":"Retain"}}}}'\n"""
            "Then stop what uses the claim, delete the claim, and run the same line again.",
        )
    else:
        terminal.say(red(f"The volume of claim {claim} is gone, and its data with it."), " Somebody has deleted it.")


def uses(document: JsonObject, claim: str) -> bool:
    """Whether an object would start on the claim `NAMESPACE/NAME`, or make an empty one of that name."""
    namespace, _, name = claim.partition("/")
    if namespace != text(document, "metadata", "namespace"):
        return False
    spec = mapping(document, "spec", "jobTemplate", "spec") or mapping(document, "spec")
    mounted = (text(each, "persistentVolumeClaim", "claimName") for each in items(spec, "template", "spec", "volumes"))
    stem, _, number = name.rpartition("-")
    made = number.isdecimal() and any(stem == f"{name_of(each)}-{name_of(document)}" for each in items(spec, "volumeClaimTemplates"))
    # Databases' operators put the name of their object into the names of its claims.
    group = text(document, "apiVersion").rpartition("/")[0]
    is_custom = "." in group and not group.endswith(".k8s.io")
    return name in mounted or made or (is_custom and f"-{name_of(document)}-" in f"-{name}-")


def needed_first(
    kept: Sequence[Record], volumes: Mapping[str, JsonObject], documents: Sequence[JsonObject]
) -> list[tuple[Record, JsonObject]]:
    """The deleted claims that these objects use, and that are not among them: each from the newest record that keeps its volume."""
    found: dict[str, tuple[Record, JsonObject]] = {}
    own = {place_of(each) for each in documents if text(each, "kind") == CLAIM}
    for record in reversed(kept):
        for held in items(record.told, "volumes"):
            place, phase = text(held, "claim"), text(volumes.get(text(held, "name")), "status", "phase")
            if phase not in ("", "Bound") and place not in own and any(uses(each, place) for each in documents):
                found.update(
                    (place, (record, each)) for each in record.objects() if text(each, "kind") == CLAIM and place_of(each) == place
                )
    return list(found.values())
