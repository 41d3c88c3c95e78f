"""Gives claims their old volumes back, and finds the workloads that must wait for that."""

import json
from collections.abc import Mapping, Sequence

from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_UNDO,
    ANNOTATION_UNDONE,
    ANNOTATION_UNUSED,
    LABEL_KEPT,
    OWN_WORK,
)
from countersign.cli.kubectl import Cluster
from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.history_reader import look
from countersign.features.undo.cli.restore_objects import Restorer
from countersign.features.undo.cli.retained_records import (
    Record,
    has_released,
    mark,
    present,
    until,
)
from countersign.features.undo.history.entry import Place
from countersign.features.undo.history.evidence import Change
from countersign.features.undo.history.kinds import CLAIMS, is_custom
from countersign.features.undo.history.plan import Action, Step
from countersign.kube.document import (
    JsonObject,
    items,
    mapping,
    name_of,
    namespace_of,
    text,
    uid_of,
)
from countersign.kube.errors import CountersignError


def volume_of(claim: JsonObject) -> str:
    return text(claim, "spec", "volumeName")


def keeper_of(kept: Sequence[Record], claim: Step) -> Record | None:
    """The newest record that keeps the claim's old volume."""
    keeping = (
        each
        for each in kept
        if {ANNOTATION_UNUSED, ANNOTATION_DISCARD}.isdisjoint(each.annotations)
    )
    return next(
        (
            each
            for each in keeping
            if any(
                text(held, "name") == volume_of(claim.wanted)
                for held in items(each.told, "volumes")
            )
        ),
        None,
    )


def bring_claims(
    cluster: Cluster,
    terminal: Terminal,
    restorer: Restorer,
    kept: Sequence[Record],
    claims: Sequence[Step],
    namespaces: Mapping[str, str],
) -> None:
    """Create the claims, and wait until each has its old volume.

    `namespaces`: their UIDs, by name. Raises CountersignError.

    The operator frees the volumes first, since earlier claims would take longer.
    """
    restorer.run(
        each
        for each in claims
        if each.action is Action.FINISH or not (volume_of(each.wanted) or each.live)
    )
    claims = [each for each in claims if volume_of(each.wanted) not in ("", volume_of(each.live))]
    known = set(
        map(
            name_of,
            present(cluster, "persistentvolumes", (volume_of(each.wanted) for each in claims)),
        )
    )
    keepers: dict[str, Record] = {}
    for claim in claims:
        old, record = volume_of(claim.wanted), keeper_of(kept, claim)
        if old not in known:
            restorer.fail(
                claim.place,
                "Its PersistentVolume no longer exists, so the data is permanently lost. Restore it from your own backups.",
            )
        elif record is None:
            restorer.fail(
                claim.place,
                f"Its PersistentVolume {old} exists, but Countersign no longer retains it. Create a PVC and bind it to that volume yourself.",
            )
        elif volume_of(claim.live):
            restorer.fail(
                claim.place,
                f"A PVC of this name exists and is bound to another volume. The original volume {old} is retained until {text(record.told, 'until')}. To switch the PVC to the original volume, run the same command with --replace.",
            )
        else:
            keepers[record.name] = record
    if not (claims := [each for each in claims if each.place not in restorer.failed]):
        return
    remedy = f"Check that Countersign's operator is running: kubectl -n {kept[0].own_namespace} get pods. Then run the same command again to continue."
    free = {"", *(uid_of(each.live) for each in claims)}

    def taken() -> list[JsonObject]:
        """The volumes that still belong to a deleted claim."""
        found = present(cluster, "persistentvolumes", (volume_of(each.wanted) for each in claims))
        return [each for each in found if text(each, "spec", "claimRef", "uid") not in free]

    def are_bound() -> bool:
        found = look(cluster, {each.place for each in claims} - restorer.failed)
        return all(text(each, "status", "phase") == "Bound" for each in found.values())

    # Otherwise the operator would take the volume of a claim that was just deleted for one that is
    # back.
    until(
        terminal,
        lambda: all(text(each, "status", "phase") != "Bound" for each in taken()),
        "Kubernetes has released the volumes",
        remedy,
    )
    for record in keepers.values():
        give(cluster, record, namespaces)
    until(terminal, lambda: not taken(), "the operator has made the volumes available", remedy)
    restorer.run(each for each in claims if not each.live)
    until(terminal, are_bound, "all PVCs are bound to their original volumes", remedy)
    # It was there without a volume, and a storage driver may have been quicker.
    waited = [each for each in claims if each.live]
    found = look(cluster, (each.place for each in waited))
    for claim in waited:
        if volume_of(found[claim.place] or {}) != volume_of(claim.wanted):
            restorer.fail(
                claim.place,
                "The PVC was bound to a new volume first. To switch the PVC to the original volume, run the same command with --replace.",
            )


def give(cluster: Cluster, record: Record, namespaces: Mapping[str, str]) -> None:
    """Tell the operator which namespaces get the data."""
    uids = [namespaces[name] for name in record.namespaces if name in namespaces] or [
        text(record.target, "uid")
    ]
    mark(cluster, record, {ANNOTATION_UNDO: ",".join(uids), ANNOTATION_UNDONE: None})


def put_claims_aside(
    cluster: Cluster,
    terminal: Terminal,
    restorer: Restorer,
    kept: Sequence[Record],
    steps: Sequence[Step],
) -> list[Step]:
    """Delete the new claims that have the names of old ones, and the workloads on them.

    Their volumes stay. Returns the steps of those workloads. Raises CountersignError.
    """
    claims = [
        each
        for each in steps
        if each.place.kind == CLAIMS and each.action is Action.REPLACE and keeper_of(kept, each)
    ]
    known = set(
        map(
            name_of,
            present(cluster, "persistentvolumes", (volume_of(each.wanted) for each in claims)),
        )
    )
    claims = [each for each in claims if volume_of(each.wanted) in known]
    users = [
        each
        for each in steps
        if each.wanted
        and each.place.group == "apps"
        and any(uses(each.live, claim.place.called) for claim in claims)
    ]
    for user in users:
        if (
            text(user.live, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
            == "Delete"
        ):
            raise CountersignError(
                f"{user.place.words} uses a PVC that --replace would replace, and recreating the workload would delete its PVCs. Set its spec.persistentVolumeClaimRetentionPolicy.whenDeleted to Retain, then run the same command again."
            )
    for claim in claims:
        if volume := volume_of(claim.live):
            # Without our mark, it stays for good, also if it was kept as somebody's own work.
            patch = {
                "metadata": {"labels": {LABEL_KEPT: None}, "annotations": {LABEL_KEPT: None}},
                "spec": {"persistentVolumeReclaimPolicy": "Retain"},
            }
            cluster.text(
                "patch", "persistentvolume", volume, "--type=merge", f"--patch={json.dumps(patch)}"
            )
            terminal.say(
                f"The newer data of PVC {claim.place.called} remains in PersistentVolume {volume}, whose reclaim policy is now Retain. Delete that volume yourself when you no longer need it."
            )
    for each in (*users, *claims):
        restorer.remove(each)
    return users


def uses(document: JsonObject, claim: str) -> bool:
    """Whether an object would start on the claim `NAMESPACE/NAME`, or make an empty one of that
    name.
    """
    namespace, _, name = claim.partition("/")
    if namespace != namespace_of(document):
        return False
    spec = mapping(document, "spec", "jobTemplate", "spec") or mapping(document, "spec")
    mounted = (
        text(each, "persistentVolumeClaim", "claimName")
        for each in items(spec, "template", "spec", "volumes")
    )
    stem, _, number = name.rpartition("-")
    made = number.isdecimal() and any(
        stem == f"{name_of(each)}-{name_of(document)}"
        for each in items(spec, "volumeClaimTemplates")
    )
    # Databases' operators put the name of their object into the names of its claims.
    return (
        name in mounted
        or made
        or (
            is_custom(text(document, "apiVersion").rpartition("/")[0])
            and f"-{name_of(document)}-" in f"-{name}-"
        )
    )


def needed_first(
    kept: Sequence[Record], volumes: Mapping[str, JsonObject], steps: Sequence[Step]
) -> list[Change]:
    """The deleted claims that the steps need, and that are not among them: each from the newest
    record that keeps its volume.
    """
    found: dict[Place, Change] = {}
    own, coming = (
        {each.place for each in steps},
        [each for each in steps if each.action is Action.BRING_BACK],
    )
    for record in (each for each in reversed(kept) if has_released(each, volumes)):
        for claim in record.copies():
            place, phase = (
                claim.entry.place,
                text(volumes.get(volume_of(claim.body["object"])), "status", "phase"),
            )
            if (
                phase not in ("", "Bound")
                and place not in own
                and any(uses(each.wanted, place.called) or _held(each, record) for each in coming)
            ):
                found[place] = claim
    return list(found.values())


def _held(namespace: Step, record: Record) -> bool:
    """Whether a claim of own work was in this namespace."""
    is_there = namespace.place.kind == "namespaces" and record.namespaces == [namespace.place.name]
    return (
        is_there
        and record.name.startswith(OWN_WORK)
        and text(record.told, "approved") >= text(namespace.wanted, "metadata", "creationTimestamp")
    )
