"""Decides in which order a plan is written, and which steps must be skipped if others fail.

Controllers react to each restored object at once. For example, a StatefulSet that returned before
its PVCs would get new, empty ones. So whatever a controller would create anew is restored first.
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from itertools import groupby
from typing import Final

from countersign.features.undo.cli.add_ons import find_add_ons
from countersign.features.undo.cli.plan.callbacks import ADMISSION_GROUP, API_SERVICES
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import may_use_claim
from countersign.features.undo.history.kinds import DEFINITIONS, is_custom_resource_group
from countersign.kube.document import get_string, is_terminating

_RESTRICTING_KINDS: Final = (
    "authorizationpolicies.security.istio.io",
    "limitranges",
    "peerauthentications.security.istio.io",
    "policies.kyverno.io",
    "resourcequotas",
)


class Stage(Enum):
    """A group of steps. The stages are written in this order.

    If a restored webhook must admit some steps, those follow in a second round (webhooks.py).
    """

    NAMESPACES = auto()
    CLAIMS = auto()
    """PVCs come before the workloads and operators that would create them empty."""
    DELETIONS_AND_DEFINITIONS = auto()
    """New objects are deleted, and CRDs are restored."""
    PAUSED_OWNERS_OF_SECRETS = auto()
    """Strimzi deletes a Secret whose KafkaUser is absent, so the KafkaUser is restored first.

    An annotation pauses it, so that Strimzi generates no new Secret meanwhile (add_ons.py).
    """
    SECRETS = auto()
    """Secrets precede their owners and Ingresses, whose controllers would generate new values."""
    CONFIGURATION = auto()
    """Whatever has no other stage: ConfigMaps, Ingresses, ServiceAccounts, Services, roles."""
    GRANTS = auto()
    """Bindings need their roles, and tokens their ServiceAccounts."""
    POD_RESTRICTIONS = auto()
    """Quotas, LimitRanges, network policies, and Istio's and Kyverno's policies precede pods."""
    CUSTOM_RESOURCES = auto()
    WORKLOADS = auto()
    WEBHOOKS = auto()
    """Webhooks, APIServices and admission policies come late, as they could block other writes."""
    HELM_REVISIONS = auto()
    """Helm's revisions are deleted last, so that an interrupted undo finds them when it resumes."""


def find_stage(step: UndoStep) -> Stage:
    """Returns the stage of the first rule that applies to the step."""
    place = step.place
    kind = place.qualified_resource
    is_deletion = step.action is UndoAction.DELETE
    is_token = get_string(step.wanted, "type").endswith("-token")
    precedes_secrets = any(add_on.precedes_secrets for add_on in find_add_ons(place, step.wanted))
    rules = [
        (Stage.HELM_REVISIONS, is_deletion and step.revision),
        (Stage.DELETIONS_AND_DEFINITIONS, is_deletion or kind == DEFINITIONS),
        (Stage.NAMESPACES, place.is_namespace and step.action is UndoAction.RESTORE),
        (Stage.CLAIMS, step.is_claim),
        (Stage.PAUSED_OWNERS_OF_SECRETS, precedes_secrets and step.action is UndoAction.RESTORE),
        (Stage.WEBHOOKS, place.group == ADMISSION_GROUP or kind == API_SERVICES),
        (Stage.POD_RESTRICTIONS, kind in _RESTRICTING_KINDS),
        (Stage.POD_RESTRICTIONS, place.resource.endswith("networkpolicies")),
        (Stage.WORKLOADS, place.group in ("apps", "batch") or kind == "replicationcontrollers"),
        (Stage.CUSTOM_RESOURCES, is_custom_resource_group(place.group)),
        (Stage.GRANTS, place.resource.endswith("rolebindings") or is_token),
        (Stage.SECRETS, place.is_secret),
    ]
    return next((stage for stage, applies in rules if applies), Stage.CONFIGURATION)


def split_into_batches(steps: Iterable[UndoStep]) -> Iterator[tuple[Stage, list[UndoStep]]]:
    """Yields batches in the order of writing. The steps of one batch may run concurrently.

    A *part* is a custom resource without which its owner must not return, such as the database of a
    Crossplane composite. Within a stage, parts come before their owners: `part_of` has a part's
    direct and indirect owners, so the step with the most of them is first (plan/controllers.py).
    """

    def rank(step: UndoStep) -> tuple[int, int]:
        return find_stage(step).value, -len(step.part_of)

    for (stage, _), batch in groupby(sorted(steps, key=rank), rank):
        yield Stage(stage), list(batch)


def find_missing_prerequisite(step: UndoStep, failed: Sequence[UndoStep]) -> StepNote | None:
    """Returns why the step must be skipped because of the `failed` steps, or None if it can go on.

    An object that is not in the plan, as with `--except`, holds nothing back.
    """
    # Every object needs its CRD and its namespace.
    for other in failed:
        is_absent_definition = other.place.qualified_resource == DEFINITIONS and not other.live
        if is_absent_definition and other.place.name == step.place.qualified_resource:
            return NoteReason.NO_DEFINITION.of()
        is_absent_namespace = other.place.is_namespace and not other.live
        if is_absent_namespace and other.place.name == step.place.namespace and not step.live:
            return NoteReason.NO_NAMESPACE.of()
    # The other rules are for creating a workload or a custom resource, since both may start pods.
    starts_pods = find_stage(step) in (Stage.CUSTOM_RESOURCES, Stage.WORKLOADS)
    if step.action is not UndoAction.RESTORE or not starts_pods:
        return None
    not_restored = [other for other in failed if other.recreates]
    # Without their PVCs, the pods would lack their data.
    if claims := _name_claims_used_by(step, not_restored):
        return NoteReason.NO_DATA.of(claims)
    # The pods must not run without their namespace's restrictions, such as a NetworkPolicy.
    for other in not_restored:
        is_absent_here = other.place.namespace == step.place.namespace and not other.live
        if is_absent_here and find_stage(other) is Stage.POD_RESTRICTIONS:
            return NoteReason.UNRESTRICTED.of(other.place)
    # An owner must not return without its parts.
    uids = step.old_uids
    for other in not_restored:
        is_part = bool(other.part_of & uids)
        if is_part and (not other.live or is_terminating(other.live)):
            return NoteReason.NO_PART.of(other.place)
    return None


def _name_claims_used_by(step: UndoStep, others: Sequence[UndoStep]) -> list[str]:
    """Returns NAMESPACE/NAME of each PVC among the `others` that the step's object may use."""
    claims = [other.place for other in others if other.is_claim]
    return sorted(claim.namespaced_name for claim in claims if may_use_claim(step.wanted, claim))
