"""Lists the add-ons, such as cert-manager or Strimzi, whose objects `undo` must treat specially.

For example, a restored ExternalSecret may overwrite a password, which no general rule could know.
To support another add-on, add a row to `_ADD_ONS`, and a section to docs/reference/add-ons.md.
"""

import re
from collections.abc import Callable
from datetime import timedelta
from typing import Final, NamedTuple

from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string

type FindObject = Callable[[ObjectLocation], JsonObject | None]
"""Returns an object as it will be after the undo: None if it is absent, and {} if unreadable."""

# People write "never" as zero, or as a long time, such as 8760h.
_NEVER: Final = timedelta(hours=1000)
# Go's durations, unlike ours, may have fractions. Their units below a second do not matter here.
_GO_DURATION_PART: Final = re.compile(r"([0-9]{1,10}(?:\.[0-9]{1,10})?)(h|m(?!s)|s)")
_SECONDS_BY_UNIT: Final = {"h": 3600, "m": 60, "s": 1}


class AddOn(NamedTuple):
    """One special rule for an add-on's objects. `reason` and `source` only document the rule."""

    kind: str
    """A qualified resource, or a whole API group."""
    reason: str
    source: str
    owner: str = ""
    """If set, the row applies only to objects that have an owner of this kind."""
    annotation: str = ""
    """An annotation that is "true" from the object's creation until status and owners are back."""
    waits_for_status: bool = False
    """Whether that annotation pauses a controller that needs the old status."""
    precedes_secrets: bool = False
    """Whether to restore the object before Secrets. An `annotation` must pause its controller."""
    defines_data: bool = False
    """Whether older contents can delete other objects' data, so `undo` must ask (losses.py)."""
    omits_status: bool = False
    """Whether the old status is not restored."""
    tolerated: tuple[str, ...] = ()
    """The path of a field that a newer object may set, and still count as the restored one."""
    temporary_label: str = ""
    """A label that marks an owned object as temporary, so that its deletion is no accident."""
    expects_change: Callable[[JsonObject], bool] | None = None
    """Given the live `owner`, says whether new values in its restored Secret are only a warning."""
    check: Callable[[UndoStep, FindObject], StepNote | None] | None = None
    """Returns the harm of a restore. A note with a remedy is a question, any other a warning."""


def _check_external_secret(step: UndoStep, find: FindObject) -> StepNote | None:
    """Returns a note if the restored ExternalSecret would generate a new password."""
    target = get_mapping(step.wanted, "spec", "target")
    if not _has_generator(step.wanted) or target.get("creationPolicy") == "None":
        return None
    name = get_string(target, "name") or step.place.name
    place = ObjectLocation("", "v1", "secrets", step.place.namespace, name)
    if _rotates(step.wanted):
        return NoteReason.ROTATES_PASSWORD.of(place)
    secret = find(place)
    if secret is None:
        return NoteReason.PASSWORD_LOST.of(place)
    if target.get("immutable") or secret.get("immutable"):
        return None
    return NoteReason.GENERATES_PASSWORD.of(place)


def _has_generator(external_secret: JsonObject) -> bool:
    sources = get_list(external_secret, "spec", "dataFrom")
    return any(get_mapping(source, "sourceRef", "generatorRef") for source in sources)


def _rotates(external_secret: JsonObject) -> bool:
    """Whether the Secret is rewritten so often that the application must expect new values."""
    spec = get_mapping(external_secret, "spec")
    is_periodic = get_string(spec, "refreshPolicy") in ("", "Periodic")
    if not is_periodic or get_mapping(spec, "target").get("immutable"):
        return False
    interval = get_string(spec, "refreshInterval") or "1h"
    seconds = 0.0
    for number, unit in _GO_DURATION_PART.findall(interval):
        seconds += float(number) * _SECONDS_BY_UNIT[unit]
    return 0 < seconds < _NEVER.total_seconds()


def _fetches_or_rotates(external_secret: JsonObject) -> bool:
    return not _has_generator(external_secret) or _rotates(external_secret)


def _is_of_cert_manager(certificate: JsonObject) -> bool:
    return get_string(certificate, "apiVersion").startswith("cert-manager.io/")


def _check_push_secret(step: UndoStep, _: FindObject) -> StepNote | None:
    """Returns a note if a PushSecret or ClusterPushSecret would overwrite a provider's password."""
    spec = get_mapping(step.wanted, "spec", "pushSecretSpec") or get_mapping(step.wanted, "spec")
    generator = get_mapping(spec, "selector", "generatorRef")
    if not generator or get_string(spec, "updatePolicy") == "IfNotExists":
        return None
    return NoteReason.PUSHES_PASSWORD.of([step.place.display_name])


def _check_rollout(step: UndoStep, _: FindObject) -> StepNote | None:
    """Returns a note if restoring the Rollout would promote an aborted or unfinished update."""
    status = get_mapping(step.wanted, "status")
    images = _list_images(step.wanted)
    is_complete = status.get("stableRS") in (None, status.get("currentPodHash"))
    if status.get("abort"):
        return NoteReason.PROMOTES_ABORTED.of([step.place.display_name], images)
    return None if is_complete else NoteReason.PROMOTES_UNFINISHED.of(images)


def _list_images(rollout: JsonObject) -> list[str]:
    if workload := get_string(rollout, "spec", "workloadRef", "name"):
        return [f"the image of the workload {workload}"]
    containers = get_list(rollout, "spec", "template", "spec", "containers")
    return [get_string(container, "image") for container in containers]


_ADD_ONS: Final = (
    AddOn(
        kind="rollouts.argoproj.io",
        reason="Without its ReplicaSets, a Rollout skips all steps, "
        "and counts its revisions from 1.",
        source="https://github.com/argoproj/argo-rollouts: Getting Started",
        check=_check_rollout,
        tolerated=("metadata", "annotations", "rollout.argoproj.io/revision"),
    ),
    AddOn(
        kind="rollouts.argoproj.io",
        reason="A Rollout notes the generation of its workloadRef, which counts from 1 again.",
        source="https://github.com/argoproj/argo-rollouts: utils/annotations",
        tolerated=("metadata", "annotations", "rollout.argoproj.io/workload-generation"),
    ),
    AddOn(
        kind="secrets",
        reason="cert-manager keeps the next key in a Secret of its own, "
        "until the certificate is issued.",
        source="https://github.com/cert-manager/cert-manager: pkg/controller/certificates/keymanager",
        temporary_label="cert-manager.io/next-private-key",
    ),
    AddOn(
        kind="secrets",
        reason="cert-manager renews a restored certificate that is due, and may replace its key.",
        source="https://github.com/cert-manager/cert-manager: pkg/controller/certificates/trigger",
        owner="Certificate",
        expects_change=_is_of_cert_manager,
    ),
    AddOn(
        kind="externalsecrets.external-secrets.io",
        reason="A new ExternalSecret runs its generators, unless its immutable target exists.",
        source="https://github.com/external-secrets/external-secrets: pkg/controllers/externalsecret",
        check=_check_external_secret,
        tolerated=("spec", "target", "immutable"),
    ),
    AddOn(
        kind="secrets",
        reason="An ExternalSecret with an immutable target makes its existing Secret immutable.",
        source="https://github.com/external-secrets/external-secrets: pkg/controllers/externalsecret",
        owner="ExternalSecret",
        tolerated=("immutable",),
    ),
    AddOn(
        kind="secrets",
        reason="A new ExternalSecret fetches or generates its values at once.",
        source="https://github.com/external-secrets/external-secrets: pkg/controllers/externalsecret",
        owner="ExternalSecret",
        expects_change=_fetches_or_rotates,
    ),
    AddOn(
        kind="pushsecrets.external-secrets.io",
        reason="A new PushSecret runs its generator, "
        "and by default overwrites the provider's value.",
        source="https://github.com/external-secrets/external-secrets: pkg/controllers/pushsecret",
        check=_check_push_secret,
    ),
    AddOn(
        kind="clusterpushsecrets.external-secrets.io",
        reason="A new ClusterPushSecret creates new PushSecrets.",
        source="https://github.com/external-secrets/external-secrets: pkg/controllers/clusterpushsecret",
        check=_check_push_secret,
    ),
    AddOn(
        kind="secrets",
        reason="Sealed Secrets gives up on a Secret "
        "that has neither its owner nor this annotation.",
        source="https://github.com/bitnami-labs/sealed-secrets: pkg/controller/controller.go",
        owner="SealedSecret",
        annotation="sealedsecrets.bitnami.com/managed",
    ),
    AddOn(
        kind="sealedsecrets.bitnami.com",
        reason="Sealed Secrets writes the condition Synced once, and gives up after a conflict.",
        source="https://github.com/bitnami-labs/sealed-secrets: pkg/controller/controller.go",
        omits_status=True,
    ),
    AddOn(
        kind="kafka.strimzi.io",
        reason="Without the old status, Strimzi would give the Kafka cluster a new ID.",
        source="https://strimzi.io/documentation/: Recovering a deleted cluster from persistent volumes",
        annotation="strimzi.io/pause-reconciliation",
        waits_for_status=True,
    ),
    AddOn(
        kind="kafkausers.kafka.strimzi.io",
        reason="Strimzi deletes a Secret whose KafkaUser is absent, and later generates another.",
        source="https://github.com/strimzi/strimzi-kafka-operator: user-operator",
        precedes_secrets=True,
    ),
    AddOn(
        kind="source.toolkit.fluxcd.io",
        reason="Deleting a Flux source prunes nothing, but giving it an older revision does.",
        source="https://github.com/fluxcd/kustomize-controller: docs/spec, Prune",
        defines_data=True,
    ),
    AddOn(
        kind="compositions.apiextensions.crossplane.io",
        reason="Every composite deletes the resources that its Composition no longer has.",
        source="https://github.com/crossplane/crossplane: the composite reconciler",
        defines_data=True,
    ),
    AddOn(
        kind="compositeresourcedefinitions.apiextensions.crossplane.io",
        reason="It holds the schema and the defaults of its composites, "
        "and can enforce a Composition.",
        source="https://github.com/crossplane/crossplane: apis/apiextensions",
        defines_data=True,
    ),
    AddOn(
        kind="configurations.pkg.crossplane.io",
        reason="An older package installs its older Compositions.",
        source="https://github.com/crossplane/crossplane: internal/controller/pkg",
        defines_data=True,
    ),
    AddOn(
        kind="resourcegraphdefinitions.kro.run",
        reason="Every instance deletes the resources that its graph no longer has.",
        source="https://github.com/kubernetes-sigs/kro: the instance controller",
        defines_data=True,
    ),
)


def find_add_ons(place: ObjectLocation, document: JsonObject) -> list[AddOn]:
    """Returns the rules that apply to the object."""
    references = get_list(document, "metadata", "ownerReferences")
    owners = {get_string(reference, "kind") for reference in references}
    kinds = (place.qualified_resource, place.group)
    return [row for row in _ADD_ONS if row.kind in kinds and (not row.owner or row.owner in owners)]
