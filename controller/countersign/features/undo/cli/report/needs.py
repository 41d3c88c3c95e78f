"""Names what restored objects need but do not have, with the command that mends it."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from countersign.cli.program_name import get_program_name
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import UnmetNeeds
from countersign.features.undo.cli.plan.helm_storage import LIMITS, parse_revision_name
from countersign.features.undo.cli.plan.needs import Need, Relation
from countersign.features.undo.cli.verify.needs import find_copies
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5
_REASONS: Final = {
    Relation.PODS: "which the pods of {} use",
    Relation.OWNER: "which owned {}",
    Relation.DEFINITION: "which defines the kind of {}",
    Relation.ENDPOINTS: "without which {} has no backend",
}
_FROM_MANIFESTS: Final = "The history has no copy, so create it from your own manifests or backups."


def describe_unmet_needs(context: Context, unmet: UnmetNeeds) -> list[str]:
    """Raises KubectlError."""
    by_release: defaultdict[ObjectLocation, list[Need]] = defaultdict(list)
    for need in unmet.absent:
        if need.relation is Relation.RELEASE:
            by_release[need.revision or need.needed_by].append(need)
    lines: list[str] = []
    by_helm = set()
    for record, needs in by_release.items():
        lines += _describe_release(record, needs)
        by_helm |= {need.place for need in needs}
    others = [need for need in unmet.absent if need.place not in by_helm]
    lines += _describe_objects(others, find_copies(context, others))
    if unreadable := sorted({need.place.display_name for need in unmet.unreadable}):
        names = format_truncated_list(unreadable, _MAX_LISTED)
        lines.append(
            f"Warning: the restored objects need these, which undo could not read with your credentials: {names}. Ask a cluster administrator to check that they exist."
        )
    for place in unmet.too_large:
        lines.append(
            f"Not checked: {place.display_name} holds a Helm release of more than {LIMITS}. Ask the release's owner to check its status, and that all its objects exist."
        )
    return lines


def _describe_release(record: ObjectLocation, needs: Sequence[Need]) -> Iterator[str]:
    release, _ = parse_revision_name(record)
    for need in needs:
        yield f"{_get_heading([need])} {need.place.display_name}, which the Helm release {release} lists."
    if not any(need.is_required for need in needs):
        return
    yield f"Ask the owner of the release {release} to deploy it again with their own permissions. Do not repair it with yours, because Helm acts on stored revisions that the namespace's users can write."


def _describe_objects(needs: Sequence[Need], copies: Mapping[Need, str]) -> Iterator[str]:
    by_object: defaultdict[ObjectLocation, list[Need]] = defaultdict(list)
    for need in needs:
        by_object[need.place].append(need)
    for place, own in sorted(by_object.items()):
        first = own[0]
        users = sorted(
            {need.needed_by.display_name for need in own if need.relation is first.relation}
        )
        reason = _REASONS[first.relation].format(format_truncated_list(users, _MAX_LISTED))
        remedy = _FROM_MANIFESTS
        if first in copies:
            remedy = f"To restore it, run: {get_program_name()} undo {copies[first]}"
        yield f"{_get_heading(own)} {place.display_name}, {reason}. {remedy}"


def _get_heading(needs: Sequence[Need]) -> str:
    if any(need.is_required for need in needs):
        return "Missing:"
    return "Warning: there is no"
