"""People and agents may delete objects that they created themselves recently (docs/rules.md, Own
work).

The API server notes the creator on each object (policies/metadata.py), so the requester cannot claim
to be the creator.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Final

from countersign.api.data_owners import DEPLOYERS
from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT, LABEL_PERSON, PERSON
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.protected_kinds import CLAIMS, NAMESPACES, NOTED
from countersign.api.types import Losses, Protect, ProtectedEnvironment, Target
from countersign.decision.classify import Deletion
from countersign.decision.identify import Actor, Human
from countersign.decision.snapshot import Snapshot

_LABELS: Final = (LABEL_AGENT, LABEL_PERSON)
NEVER_OWN: Final = "\0"
"""In `Losses.examples`, in place of the creator of an object that is never own work."""


def maker(labels: Mapping[str, str], annotations: Mapping[str, str]) -> str:
    """Who created an object; "" if that is unknown.

    The API server checks the annotation only on objects with one of the labels.
    """
    return (
        annotations.get(ANNOTATION_CREATED_BY, "")
        if any(label in labels for label in _LABELS)
        else ""
    )


def notes_of(who: Actor, username: str) -> frozenset[str]:
    """How objects name this requester as their creator.

    A person and their agent may share a username, but not their own work.
    """
    names = {username, PERSON + username} if isinstance(who, Human) else {username}
    return frozenset(names) if username else frozenset()


def is_own_work(
    environment: ProtectedEnvironment,
    deletion: Deletion,
    created: datetime | None,
    requester: frozenset[str],
    now: datetime,
    losses: Losses | None,
    snapshot: Snapshot,
) -> bool:
    """Whether the requester recently created the target and everything that is deleted with it.

    A new namespace, or a person's object, in the place of one that people signed away is no own
    work. `requester`: the result of `notes_of`.
    `losses`: None if nobody has counted them yet. Then the target only may be own work, and a live
    look must confirm it.
    """
    if (
        environment.own_work is None
        or created is None
        or now - created > environment.own_work
        or not requester
    ):
        return False
    if deletion.kind != NAMESPACES and not _may_be_own(environment, deletion):
        return False
    # Every namespace's annotation is checked.
    by = (
        deletion.annotations.get(ANNOTATION_CREATED_BY, "")
        if deletion.kind == NAMESPACES
        else maker(deletion.labels, deletion.annotations)
    )
    # A StatefulSet's controller created the claim: the live look finds who created the set.
    is_unclear = deletion.kind == CLAIMS and not by
    if by not in requester and not is_unclear:
        return False
    # `undo` creates under a person's name what others made.
    is_person = any(name.startswith(PERSON) for name in requester)
    if (is_person or deletion.kind == NAMESPACES) and _replaces_what_people_signed_for(
        deletion.target, snapshot
    ):
        return False
    if losses is None:
        return True
    if environment.protect is Protect.DATA:
        return (
            losses.volumes == 0
            and losses.data_makers is not None
            and losses.data_makers <= requester
        )
    return losses.volumes is not None and losses.makers is not None and losses.makers <= requester


def _may_be_own(environment: ProtectedEnvironment, deletion: Deletion) -> bool:
    """Whether the kind can be own work.

    A kind that the team lists cannot: its controller may delete other people's objects, as Argo
    CD's Application does.
    """
    return (
        environment.protect is Protect.EVERYTHING
        and deletion.kind in NOTED - DEPLOYERS
        and deletion.kind not in environment.resources
    )


def _replaces_what_people_signed_for(target: Target, snapshot: Snapshot) -> bool:
    """Whether the target, or its namespace, has the name of an object whose deletion people
    approved or confirmed.

    Otherwise nothing would protect production after a signed "delete and recreate", for as long as
    `ownWork` lasts.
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
