"""Own work: people and agents may delete objects that they recently created themselves
(docs/rules.md, Own work).

The API server records the creator on each object (policies/metadata.py), so a requester cannot
falsely claim to be the creator.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Final

from countersign.api.data_owners import GITOPS_KINDS
from countersign.api.names import (
    ANNOTATION_CREATED_AS,
    ANNOTATION_CREATED_BY,
    LABEL_AGENT,
    LABEL_PERSON,
    PERSON_PREFIX,
)
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, NAMESPACES, PVCS
from countersign.api.types import Losses, Protect, ProtectedEnvironment, Target
from countersign.decision.classify import Deletion
from countersign.decision.identify import Actor, Human
from countersign.decision.snapshot import Snapshot

_LABELS: Final = (LABEL_AGENT, LABEL_PERSON)
NEVER_OWN: Final = "\0"
"""A placeholder in `Losses.examples`, used instead of the creator for an object that is never own
work.
"""


def get_creator(target: Target, labels: Mapping[str, str], annotations: Mapping[str, str]) -> str:
    """Who created an object; "" if that is unknown.

    The API server validates the creator annotation only on objects with our agent or person label,
    and not if it is a copy. So it is ignored on others.
    """
    if labels.keys().isdisjoint(_LABELS) or is_creator_copied(target, annotations):
        return ""
    return annotations.get(ANNOTATION_CREATED_BY, "")


def render_created_as(target: Target) -> str:
    """The value of the annotation `created-as`. It lacks a name that is not generated yet."""
    return f"{target.kind}/{target.namespace}/{target.name}".removesuffix("/")


def is_creator_copied(target: Target, annotations: Mapping[str, str]) -> bool:
    """Whether the creator annotation was written for another object, such as the custom resource
    from which an operator has copied it. Earlier versions wrote no `created-as`.
    """
    original = annotations.get(ANNOTATION_CREATED_AS, "")
    return bool(original) and not f"{render_created_as(target)}/".startswith(f"{original}/")


def list_creator_names(who: Actor, username: str) -> frozenset[str]:
    """The values of the creator annotation that stand for this requester.

    A person and their agent may share a username, but not their own work.
    """
    names = {username, PERSON_PREFIX + username} if isinstance(who, Human) else {username}
    return frozenset(names) if username else frozenset()


def is_own_work(
    environment: ProtectedEnvironment,
    deletion: Deletion,
    created_at: datetime | None,
    creator_names: frozenset[str],
    now: datetime,
    losses: Losses | None,
    snapshot: Snapshot,
) -> bool:
    """Whether the requester recently created the target and everything that is deleted with it.

    A namespace, or a person's object, that replaces one deleted with approval is not own work.
    `creator_names` is the result of `list_creator_names`. If `losses` is None, they have not been
    counted yet: the result is then provisional, and a live read must confirm it.
    """
    if losses and losses.workloads and losses.volumes == 0:
        return _owns_only_recent_own_workloads(environment, deletion, creator_names, now, losses)
    if (
        environment.own_work is None
        or created_at is None
        or now - created_at > environment.own_work
        or not creator_names
    ):
        return False
    if deletion.kind != NAMESPACES and not _may_creator_delete_kind_without_approval(
        environment, deletion
    ):
        return False
    # On namespaces the creator annotation is always validated, so it needs no label.
    by = (
        deletion.annotations.get(ANNOTATION_CREATED_BY, "")
        if deletion.kind == NAMESPACES
        else get_creator(deletion.target, deletion.labels, deletion.annotations)
    )
    # A PVC without a creator may come from a StatefulSet's controller. The live read finds who
    # created the StatefulSet.
    is_unclear = deletion.kind == PVCS and not by
    if by not in creator_names and not is_unclear:
        return False
    # `undo` recreates other people's objects under the name of the user who runs it. That user must
    # not count as their creator, who could delete them without approval.
    is_person = any(name.startswith(PERSON_PREFIX) for name in creator_names)
    if (is_person or deletion.kind == NAMESPACES) and _is_recreated_after_approved_deletion(
        deletion.target, snapshot
    ):
        return False
    if losses is None:
        return True
    if environment.protect is Protect.DATA:
        return (
            losses.volumes == 0
            and losses.data_creators is not None
            and losses.data_creators <= creator_names
        )
    return (
        losses.volumes is not None
        and losses.creators is not None
        and losses.creators <= creator_names
    )


def _owns_only_recent_own_workloads(
    environment: ProtectedEnvironment,
    deletion: Deletion,
    creator_names: frozenset[str],
    now: datetime,
    losses: Losses,
) -> bool:
    """An object that is protected only because it owns workloads is judged by those workloads."""
    period = environment.own_work
    if period is None or deletion.kind in environment.resources:
        return False
    return all(
        each.creator in creator_names
        and each.kind not in environment.resources
        and each.created is not None
        and now - each.created <= period
        for each in losses.workloads
    )


def _may_creator_delete_kind_without_approval(
    environment: ProtectedEnvironment, deletion: Deletion
) -> bool:
    """Whether objects of this kind can be own work.

    A kind that the environment lists under `resources` cannot, because its controller may delete
    other people's objects, as Argo CD does for an Application.
    """
    return (
        environment.protect is Protect.EVERYTHING
        and deletion.kind in CREATOR_TRACKED_KINDS - GITOPS_KINDS
        and deletion.kind not in environment.resources
    )


def _is_recreated_after_approved_deletion(target: Target, snapshot: Snapshot) -> bool:
    """Whether the target, or its namespace, has the name of an object whose deletion was approved
    or confirmed.

    Without this check, production would be unprotected after an approved "delete and recreate", for
    as long as `ownWork` lasts.
    """
    namespace = snapshot.namespaces.get(target.namespace)
    present = {
        ("namespaces", "", target.namespace): namespace.meta.uid if namespace else "",
        (target.resource, target.namespace, target.name): target.uid,
    }
    for request in snapshot.requests.values():
        deleted = request.target
        if (
            request.operation == "DELETE"
            and present.get((deleted.resource, deleted.namespace, deleted.name), deleted.uid)
            != deleted.uid
        ):
            approvals = snapshot.approvals.get(request.meta.name, ())
            if any(approval.verdict is not ReviewerVerdict.REJECT for approval in approvals):
                return True
    return False
