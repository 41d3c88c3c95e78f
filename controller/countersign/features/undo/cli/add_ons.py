"""What `undo` must know about single add-ons, because no general rule can tell.

To support another add-on, add a row to `_ADD_ONS`, and a section to docs/reference/add-ons.md.
"""

import re
from collections.abc import Callable
from typing import Final, NamedTuple

from countersign.features.undo.cli.plan.notes import StepCause, StepNote
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string

FindObject = Callable[[ObjectLocation], JsonObject | None]
"""Returns the object that exists or returns: None if there is none, and {} if it is unreadable."""

# People write "never" as zero, or as years, such as 87600h.
_NEVER: Final = re.compile(r"[0.a-z]+|[0-9]{5,}h.*")


class AddOn(NamedTuple):
    kind: str
    """A qualified resource, or a whole API group."""
    reason: str
    source: str
    owner: str = ""
    """If set, the row applies only to objects that have an owner of this kind."""
    annotation: str = ""
    """It is "true" from the object's creation until its status and its owners are restored."""
    waits_for_status: bool = False
    """Whether that annotation pauses a controller that needs the old status."""
    omits_status: bool = False
    """Whether the old status is not restored."""
    tolerated: tuple[str, ...] = ()
    """The path of a field that a newer object may set, and still count as the restored one."""
    temporary_label: str = ""
    """Deleting an owned object that has this label is no accident."""
    check: Callable[[UndoStep, FindObject], StepNote | None] | None = None
    """Says what harm a restore does. A note with a remedy is a question, and any other a warning."""


def _check_external_secret(step: UndoStep, find: FindObject) -> StepNote | None:
    spec = get_mapping(step.wanted, "spec")
    target = get_mapping(spec, "target")
    sources = get_list(spec, "dataFrom")
    generates = any(get_mapping(source, "sourceRef", "generatorRef") for source in sources)
    is_periodic = get_string(spec, "refreshPolicy") in ("", "Periodic")
    rotates = is_periodic and not _NEVER.fullmatch(get_string(spec, "refreshInterval"))
    is_immutable = target.get("immutable")
    if not generates or (rotates and not is_immutable) or target.get("creationPolicy") == "None":
        return None
    name = get_string(target, "name") or step.place.name
    place = ObjectLocation("", "v1", "secrets", step.place.namespace, name)
    secret = find(place)
    if secret is None:
        return StepCause.PASSWORD_LOST.of(place)
    if is_immutable or secret.get("immutable"):
        return None
    return StepCause.GENERATES_PASSWORD.of(place)


def _check_rollout(step: UndoStep, _: FindObject) -> StepNote | None:
    status = get_mapping(step.wanted, "status")
    images = _list_images(step.wanted)
    is_complete = status.get("stableRS") in (None, status.get("currentPodHash"))
    if status.get("abort"):
        return StepCause.PROMOTES_ABORTED.of([step.place.display_name], images)
    return None if is_complete else StepCause.PROMOTES_UNFINISHED.of(images)


def _list_images(rollout: JsonObject) -> list[str]:
    if workload := get_string(rollout, "spec", "workloadRef", "name"):
        return [f"the image of the workload {workload}"]
    containers = get_list(rollout, "spec", "template", "spec", "containers")
    return [get_string(container, "image") for container in containers]


_ADD_ONS: Final = (
    AddOn(
        "rollouts.argoproj.io",
        "Without its ReplicaSets, a Rollout skips all steps, and counts its revisions from 1.",
        "https://github.com/argoproj/argo-rollouts: Getting Started",
        check=_check_rollout,
        tolerated=("metadata", "annotations", "rollout.argoproj.io/revision"),
    ),
    AddOn(
        "secrets",
        "cert-manager keeps the next key in a Secret of its own, until the certificate is issued.",
        "https://github.com/cert-manager/cert-manager: pkg/controller/certificates/keymanager",
        temporary_label="cert-manager.io/next-private-key",
    ),
    AddOn(
        "externalsecrets.external-secrets.io",
        "A new ExternalSecret runs its generators, unless its immutable target exists.",
        "https://github.com/external-secrets/external-secrets: pkg/controllers/externalsecret",
        check=_check_external_secret,
        tolerated=("spec", "target", "immutable"),
    ),
    AddOn(
        "secrets",
        "An ExternalSecret with an immutable target makes its existing Secret immutable.",
        "https://github.com/external-secrets/external-secrets: pkg/controllers/externalsecret",
        owner="ExternalSecret",
        tolerated=("immutable",),
    ),
    AddOn(
        "secrets",
        "Sealed Secrets gives up on a Secret that has neither its owner nor this annotation.",
        "https://github.com/bitnami-labs/sealed-secrets: pkg/controller/controller.go",
        owner="SealedSecret",
        annotation="sealedsecrets.bitnami.com/managed",
    ),
    AddOn(
        "sealedsecrets.bitnami.com",
        "Sealed Secrets writes the condition Synced once, and gives up after a conflict.",
        "https://github.com/bitnami-labs/sealed-secrets: pkg/controller/controller.go",
        omits_status=True,
    ),
    AddOn(
        "kafka.strimzi.io",
        "Without the old status, Strimzi would give the Kafka cluster a new ID.",
        "https://strimzi.io/documentation/: Recovering a deleted cluster from persistent volumes",
        annotation="strimzi.io/pause-reconciliation",
        waits_for_status=True,
    ),
)


def find_add_ons(place: ObjectLocation, document: JsonObject) -> list[AddOn]:
    references = get_list(document, "metadata", "ownerReferences")
    owners = {"", *(get_string(reference, "kind") for reference in references)}
    kinds = (place.qualified_resource, place.group)
    return [row for row in _ADD_ONS if row.kind in kinds and row.owner in owners]
