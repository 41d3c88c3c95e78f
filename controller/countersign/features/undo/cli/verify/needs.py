"""Reports what the restored objects need and the cluster lacks.

A restored Deployment cannot start if the Secret that its pods mount is gone. plan/needs.py defines
such *needs*, and plan/absent.py checks them. This module turns the unmet ones into findings, which
say how to get the missing object. The functions raise KubectlError.
"""

import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import product
from typing import Final

from countersign.api.helm_storage import LIMITS
from countersign.cli.cluster.kubectl import KubectlError
from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import UnmetNeeds, check_needs, find_unmet_needs
from countersign.features.undo.cli.plan.needed_copies import NeededCopies
from countersign.features.undo.cli.plan.needs import Need, Relation, list_needs_of_pods
from countersign.features.undo.cli.plan.notes import READ_AGAIN, Rerun
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoStep
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS, DEFINITIONS
from countersign.kube.document import get_name, is_terminating
from countersign.kube.words import format_truncated_list

_POLL_SECONDS: Final = 1
_MAX_POLLS: Final = 8
_MAX_LISTED: Final = 5
_RELATIONS: Final = {
    Relation.PODS: "which the pods of {} use",
    Relation.OWNER: "which owned {}",
    Relation.DEFINITION: "which defines the kind of {}, or of its owner",
    Relation.ROLE: "which {} grants",
    Relation.ENDPOINTS: "without which {} has no backend",
}
_FROM_MANIFESTS: Final = "The history has no copy, so create it from your own manifests or backups."
_CANNOT_TELL: Final = (
    "The history has no copy, and undo cannot tell whether it existed. "
    "If it did, create it from your own manifests or backups."
)
_NEVER_EXISTED: Final = "It did not exist when the namespace was deleted."
_MAY_DANGLE: Final = (Relation.PODS, Relation.ROLE, Relation.ENDPOINTS)
_LOOK_AGAIN: Final = "To look for a copy in the history, run:"
_USED_BY_PODS: Final = ("configmaps", CLAIMS, "secrets", "serviceaccounts")
_WORKLOADS: Final = (
    ObjectLocation("apps", "v1", "daemonsets", "", ""),
    ObjectLocation("apps", "v1", "deployments", "", ""),
    ObjectLocation("apps", "v1", "statefulsets", "", ""),
    ObjectLocation("batch", "v1", "cronjobs", "", ""),
)


def verify_needs(kinds: ServedKinds, steps: Sequence[UndoStep]) -> UnmetNeeds:
    """Returns the unmet needs, after giving controllers a few seconds to create what is missing."""
    unmet = find_unmet_needs(kinds, steps)
    if not any(step.writes for step in steps):
        return unmet
    for _ in range(_MAX_POLLS):
        if not unmet.is_anything_missing:
            break
        time.sleep(_POLL_SECONDS)
        again = check_needs(kinds.cluster, unmet.absent, ())
        unreadable = {**unmet.unreadable, **again.unreadable}
        unmet = unmet._replace(absent=again.absent, unreadable=unreadable)
    return unmet


def explain_unmet_needs(context: Context, plan: Plan, unmet: UnmetNeeds) -> list[UndoFinding]:
    of_releases = [need for need in unmet.absent if need.relation is Relation.RELEASE]
    listed = {need.place for need in of_releases}
    others = [need for need in unmet.absent if need.place not in listed]
    return [
        *_explain_releases(plan, of_releases),
        *_explain_objects(context, plan, others),
        *explain_unknown_needs(unmet),
    ]


def explain_needs_of_survivors(context: Context, plan: Plan) -> list[UndoFinding]:
    """Returns findings for the objects that the plan leaves deleted, and that live workloads need.

    For example, the selected changes have both created and deleted a Deployment's Secret.
    """
    left_deleted = {step.place for step in plan.steps if _is_left_deleted(step)}
    rewritten = {step.place: step.wanted for step in plan.steps if step.writes}
    kinds = ServedKinds(context.cluster)
    needs = []
    for namespace, kind in product({place.namespace for place in left_deleted}, _WORKLOADS):
        collection = kind._replace(namespace=namespace)
        try:
            workloads = list(list_all_pages(context.cluster, collection.collection_path))
        except KubectlError as error:
            names = format_truncated_list(
                sorted(map(plan.names.describe, left_deleted)), _MAX_LISTED
            )
            description = f"Warning: undo cannot tell whether a workload needs {names}: {error}"
            is_failure = not error.is_forbidden
            return [
                UndoFinding(FindingReason.READ_FAILED, names, description, is_failure=is_failure)
            ]
        for workload in workloads:
            place = collection._replace(name=get_name(workload))
            for needed, is_required in list_needs_of_pods(
                place, rewritten.get(place, workload), kinds
            ):
                if needed in left_deleted:
                    needs.append(Need(needed, place, Relation.PODS, is_required))
    return list(_explain_objects(context, plan, needs))


def _is_left_deleted(step: UndoStep) -> bool:
    """Whether the object stays deleted without any failure, and is of a kind that pods use."""
    is_gone = bool(step.deletions) and (not step.live or is_terminating(step.live))
    is_used_by_pods = step.place.qualified_resource in _USED_BY_PODS
    return is_gone and is_used_by_pods and not (step.writes or step.obstacles)


def explain_unknown_needs(unmet: UnmetNeeds) -> list[UndoFinding]:
    """Returns findings for the needs that could not be checked."""
    return [*_explain_failed_reads(unmet), *_explain_unchecked(unmet)]


def _explain_releases(plan: Plan, needs: Sequence[Need]) -> Iterator[UndoFinding]:
    """Yields findings for the absent objects that Helm releases list.

    The remedy never offers a Helm command: Helm would act on a revision that a tenant can write,
    with the permissions of whoever runs the command.
    """
    by_release: defaultdict[str, list[Need]] = defaultdict(list)
    for need in needs:
        by_release[need.release].append(need)
    for release, release_needs in by_release.items():
        if any(need.place in plan.left_deleted for need in release_needs):
            remedy = (
                'Ask the person named under "Left deleted" before anybody deploys '
                f"the release {release} again, because that would reverse their deletion."
            )
        else:
            remedy = (
                f"Ask the owner of the release {release} to deploy it again "
                "with their own permissions. "
                "Do not repair it with yours, "
                "because Helm acts on stored revisions that the namespace's users can write."
            )
        for is_required in sorted({need.is_required for need in release_needs}):
            places = [need.place for need in release_needs if need.is_required == is_required]
            names = ", ".join(map(plan.names.describe, places))
            yield UndoFinding(
                reason=FindingReason.ABSENT_FROM_RELEASE,
                description=f"{_get_heading(is_required)} {names}, "
                f"which the Helm release {release} lists.",
                remedy=remedy if is_required else "",
                is_failure=is_required,
            )


def _explain_objects(context: Context, plan: Plan, needs: Sequence[Need]) -> Iterator[UndoFinding]:
    """Yields one finding for each absent object, which names the objects that need it."""
    by_object: defaultdict[ObjectLocation, list[Need]] = defaultdict(list)
    for need in needs:
        by_object[need.place].append(need)
    remedies = _find_remedies(context, plan, needs)
    # Nothing can be created without its CRD, so those come first.
    places = sorted(by_object, key=lambda place: (place.qualified_resource != DEFINITIONS, place))
    for place in places:
        object_needs = by_object[place]
        first = object_needs[0]
        dependents = [need.needed_by for need in object_needs if need.relation is first.relation]
        names = sorted({plan.names.describe(dependent) for dependent in dependents})
        relation = _RELATIONS[first.relation].format(format_truncated_list(names, _MAX_LISTED))
        is_required = any(need.is_required for need in object_needs)
        remedy = remedies[first]
        has_no_copy = remedy == _FROM_MANIFESTS
        if has_no_copy and place.qualified_resource == "pods":
            # Only its controller should create it. For example, a StatefulSet makes a pod the owner
            # of a PVC in order to delete that PVC, and creates the pod again when it is scaled up.
            continue
        # An owner or a CRD must have existed. But a pod template, for example, can name a Secret
        # that never did. Without a copy, `undo` then cannot say that anything was lost.
        if has_no_copy and all(need.relation in _MAY_DANGLE for need in object_needs):
            remedy = _CANNOT_TELL
            if _is_known_not_to_have_existed(plan, place):
                is_required = False
                remedy = _NEVER_EXISTED
        yield UndoFinding(
            subject=plan.names.describe(place),
            reason=FindingReason.NEED_ABSENT,
            description=f"{_get_heading(is_required)} {plan.names.describe(place)}, {relation}.",
            remedy=remedy,
            is_failure=is_required,
            rerun=Rerun.SAME if remedy == _LOOK_AGAIN else None,
        )


def _is_known_not_to_have_existed(plan: Plan, place: ObjectLocation) -> bool:
    """Whether the history would have an entry for the object if it had existed, and has none.

    That is known only for a `fully_recorded` namespace: its deletion was approved, so each object
    in it was recorded before it was deleted.
    """
    entries = plan.history.list_entries(build_scope([place.effective_namespace]))
    if any(entry.place.key == place.key for entry in entries):
        return False
    # The API server deletes a Service's Endpoints without admission, so they get no entry.
    return place.namespace in plan.fully_recorded and place.resource != "endpoints"


def _find_remedies(context: Context, plan: Plan, needs: Sequence[Need]) -> dict[Need, str]:
    """Returns for each need the advice on how to get its object."""
    # Planning looked for copies of what was absent then. What has gone since needs another run.
    remedies = dict.fromkeys(needs, _LOOK_AGAIN)
    searched = {place.key for place in plan.searched}
    covered = [need for need in needs if need.place.key in searched and not plan.history.denial]
    copies = NeededCopies(context, plan.history, covered)
    for need in covered:
        remedies[need] = _FROM_MANIFESTS
        if entry := copies.find_latest(need):
            remedies[need] = f"To restore it, run: {format_command('undo', entry.name)}"
    return remedies


def _explain_failed_reads(unmet: UnmetNeeds) -> Iterator[UndoFinding]:
    by_error: defaultdict[str, list[Need]] = defaultdict(list)
    for need in unmet.failed:
        by_error[unmet.unreadable[need].error].append(need)
    for error, needs in by_error.items():
        unread = sorted({need.place.display_name for need in needs})
        names = format_truncated_list(unread, _MAX_LISTED)
        yield UndoFinding(
            subject=names,
            reason=FindingReason.READ_FAILED,
            description=f"The restored objects need {names}, "
            f"which cannot be read: {error.removesuffix('.')}.",
            remedy=READ_AGAIN,
            is_failure=any(need.is_required for need in needs),
            rerun=Rerun.SAME,
        )


def _explain_unchecked(unmet: UnmetNeeds) -> Iterator[UndoFinding]:
    """Yields warnings of the needs that RBAC hides, and of Helm releases that were not checked."""
    denied = [need for need, failure in unmet.unreadable.items() if failure.is_denied]
    # Roles get no warning: most bindings name a built-in ClusterRole, which few people may read.
    needs = [need for need in denied if need.relation is not Relation.ROLE]
    if unreadable := sorted({need.place.display_name for need in needs}):
        names = format_truncated_list(unreadable, _MAX_LISTED)
        yield UndoFinding(
            subject=names,
            reason=FindingReason.NEED_NOT_CHECKED,
            description="Warning: the restored objects need these, "
            f"which undo could not read with your credentials: {names}.",
            remedy="Ask a cluster administrator to check that they exist.",
        )
    for release in unmet.unstored:
        yield UndoFinding(
            subject=release,
            reason=FindingReason.NEED_NOT_CHECKED,
            description="Not checked: the restored objects are part of "
            f"the Helm release {release}, of which that namespace has no revision.",
            remedy="Ask the release's owner to check that all its objects exist.",
        )
    for place in unmet.unchecked:
        yield UndoFinding(
            subject=place.display_name,
            reason=FindingReason.NEED_NOT_CHECKED,
            description=f"Not checked: {place.display_name} holds a Helm release "
            f"of more than {LIMITS}, or one that undo cannot parse in full.",
            remedy="Ask the release's owner to check its status, and that all its objects exist.",
        )


def _get_heading(is_required: bool) -> str:
    return "Missing:" if is_required else "Warning: there is no"
