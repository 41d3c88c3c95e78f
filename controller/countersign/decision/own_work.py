"""People and agents may delete what they recently created themselves.

Countersign records the creator in an annotation, on namespaces and on `CREATOR_TRACKED_KINDS`. An
admission policy (policies/metadata.py) keeps a requester from falsely claiming to be the creator
(docs/reference/decision-rules.md, Own work).
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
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
from countersign.api.protected_kinds import (
    CREATOR_TRACKED_KINDS,
    KINDS,
    NAMESPACES,
    PVCS,
    RUNNING_KINDS,
)
from countersign.api.types import (
    ChangeRequest,
    GroupResource,
    Losses,
    OwnedWorkload,
    Protect,
    ProtectedEnvironment,
    Target,
)
from countersign.decision.classify import Deletion
from countersign.decision.identify import Actor, Agent, Human
from countersign.decision.request import Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string, get_string_map

_LABELS: Final = (LABEL_AGENT, LABEL_PERSON)
NEVER_OWN: Final = "\0"
"""In `Losses.examples`, this replaces the creator of an object that is never own work."""
CONTROLLER_MANAGERS: Final = ("k3s", "kube-controller-manager", "kubelite")
"""The names under which Kubernetes' own controllers appear in `managedFields`."""


def is_pvc_from_controller(pvc: JsonObject | None) -> bool:
    """Whether one of Kubernetes' own controllers created the PVC.

    `accessModes` is required and immutable, so its field manager is the PVC's creator. A client can
    rewrite `managedFields`, which the agent rule `ClaimManager` denies.
    """
    return any(
        get_string(entry, "manager") in CONTROLLER_MANAGERS
        and "f:accessModes" in get_mapping(entry, "fieldsV1", "f:spec")
        for entry in get_list(pvc, "metadata", "managedFields")
    )


def get_creator(target: Target, labels: Mapping[str, str], annotations: Mapping[str, str]) -> str:
    """Who created an object; "" if that is unknown.

    The annotation is ignored if the object lacks our agent or person label, or if it is a copy,
    because the API server has not validated it then. The caller must check that the kind is one on
    which it is validated at all, such as those in `CREATOR_TRACKED_KINDS`.
    """
    if labels.keys().isdisjoint(_LABELS) or is_creator_copied(target, annotations):
        return ""
    return annotations.get(ANNOTATION_CREATED_BY, "")


def names_requester_as_creator(request: Request) -> bool:
    """Whether `get_creator` finds the requester on the request's old object."""
    labels = get_string_map(request.old_object, "metadata", "labels")
    annotations = get_string_map(request.old_object, "metadata", "annotations")
    return get_creator(request.target, labels, annotations) == request.user.username


def get_creator_of_target(deletion: Deletion) -> str:
    """Like `get_creator`, but on a namespace the annotation is validated even without a label."""
    if deletion.kind == NAMESPACES:
        return deletion.annotations.get(ANNOTATION_CREATED_BY, "")
    return get_creator(deletion.target, deletion.labels, deletion.annotations)


def render_created_as(target: Target) -> str:
    """The value of the annotation `created-as`, such as `deployments.apps/shop/web`.

    If the API server has not generated the name yet, it is only `deployments.apps/shop`.
    """
    return f"{target.kind}/{target.namespace}/{target.name}".removesuffix("/")


def is_creator_copied(target: Target, annotations: Mapping[str, str]) -> bool:
    """Whether the creator annotation was written for another object.

    An operator may copy it from a custom resource. An annotation without `created-as`, as written
    before that key existed, does not count as a copy.
    """
    original = annotations.get(ANNOTATION_CREATED_AS, "")
    if not original:
        return False
    # Compare by prefix, because `original` lacks the name if the API server generated that later.
    return not f"{render_created_as(target)}/".startswith(f"{original}/")


def list_creator_names(who: Actor) -> frozenset[str]:
    """The values of the creator annotation that stand for this requester.

    A person and their agent may share a username. A person's name is recorded with `PERSON_PREFIX`,
    so what they create is not the agent's own work. The reverse does not hold: what the agent
    creates under that username is the person's own work too. An unregistered agent has none. Nor
    has a shared one, since we cannot tell for whom it created an object.
    """
    if not who.username or (isinstance(who, Agent) and (who.shared or not who.is_registered)):
        return frozenset()
    if isinstance(who, Human):
        return frozenset({who.username, PERSON_PREFIX + who.username})
    return frozenset({who.username})


@dataclass(frozen=True, slots=True)
class OwnWorkCheck:
    """Checks whether a deletion is the requester's own work. Each environment has its own terms."""

    deletion: Deletion
    created: datetime | None
    """The target's creationTimestamp."""
    who: Actor
    now: datetime
    losses: Losses | None
    """None if they are not counted yet. The result is then provisional, until a live read."""
    snapshot: Snapshot

    @property
    def creator_names(self) -> frozenset[str]:
        return list_creator_names(self.who)

    def passes_in(self, environment: ProtectedEnvironment) -> bool:
        """Whether all that the deletion would take from the environment is the requester's own."""
        if self.deletion.finalizers:
            return False  # Its operator may have adopted existing data by name.
        losses = self.losses
        if losses and not all(self._may_be_own(each, environment) for each in losses.workloads):
            return False
        # An object such as a custom resource may be protected only because it owns Deployments.
        # What counts then is who created those, and not who created the target.
        if self.deletion.kind not in KINDS and losses and losses.workloads and losses.volumes == 0:
            is_own = self._are_workloads_own(losses, environment)
        else:
            is_own = self._is_target_own(environment)
        return is_own and not self._replaces_deleted_object()

    def _may_be_own(self, owned: OwnedWorkload, environment: ProtectedEnvironment) -> bool:
        return owned.kind not in environment.resources and self._is_recent(
            owned.created, environment
        )

    def _is_target_own(self, environment: ProtectedEnvironment) -> bool:
        """Whether the requester recently created the target, and created what goes with it."""
        if not self.creator_names or not self._is_recent(self.created, environment):
            return False
        if not _can_kind_be_own_work(self.deletion.kind, environment):
            return False
        if not self._may_have_created_target():
            return False
        return self.losses is None or self._are_losses_own(self.losses, environment)

    def _is_recent(self, created: datetime | None, environment: ProtectedEnvironment) -> bool:
        if created is None or environment.own_work is None:
            return False
        return self.now - created <= environment.own_work

    def _may_have_created_target(self) -> bool:
        creator = get_creator_of_target(self.deletion)
        # A PVC without a creator may come from a controller. The live read then finds who created
        # its StatefulSet or its owner (cache/creators.py), and `_are_losses_own` checks that.
        if self.deletion.kind == PVCS and not creator:
            return True
        return creator in self.creator_names

    def _replaces_deleted_object(self) -> bool:
        """Whether this would delete the replacement of an object whose deletion was approved.

        A replacement has the same name and another UID, and is never own work. Otherwise "delete
        and recreate" would leave production unprotected, and so would `undo`, which recreates
        objects under the name of the person who runs it. The earlier deletion is known until the
        operator deletes its change request (Helm value `keepEnded`).
        """
        present = [self.deletion.target]
        if self.losses:
            present += self.losses.creator_sources
        if self.losses and self.losses.dependents:
            present += [Target(*each) for each in self.losses.dependents.listed]
        uids = {(each.kind, each.namespace, each.name): each.uid for each in present}
        for request in _list_approved_deletions(self.snapshot):
            if self._replaces_contents_of_namespace(request):
                return True
            for deleted in (request.target, *(Target(*each) for each in request.dependents.listed)):
                uid = uids.get((deleted.kind, deleted.namespace, deleted.name))
                if uid is not None and uid != deleted.uid:
                    return True
        return False

    def _replaces_contents_of_namespace(self, request: ChangeRequest) -> bool:
        """Whether the target was created after this request to delete its namespace.

        The request does not list what the namespace held, so any later object may be a replacement.
        That holds even if the namespace was not deleted, since its approval allows emptying it.
        """
        deleted = request.target
        if deleted.kind != NAMESPACES or deleted.name != self.deletion.target.namespace:
            return False
        requested = request.meta.created
        return self.created is None or requested is None or self.created >= requested

    def _are_losses_own(self, losses: Losses, environment: ProtectedEnvironment) -> bool:
        """Whether the requester created all that is deleted with the target.

        Where only data is protected, no volume is own work, and workloads do not matter.
        """
        if environment.protect is Protect.DATA:
            return losses.volumes == 0 and self._are_all_own(losses.data_creators)
        return losses.volumes is not None and self._are_all_own(losses.creators)

    def _are_all_own(self, creators: frozenset[str] | None) -> bool:
        """`creators` is None if the live read did not look for them."""
        return creators is not None and creators <= self.creator_names

    def _are_workloads_own(self, losses: Losses, environment: ProtectedEnvironment) -> bool:
        """Whether the requester created each workload, whoever created their owner."""
        if self.deletion.kind in environment.resources:
            return False
        return all(
            each.creator in self.creator_names and each.kind in RUNNING_KINDS
            for each in losses.workloads
        )


def _can_kind_be_own_work(kind: GroupResource, environment: ProtectedEnvironment) -> bool:
    """Whether objects of this kind can be own work. Namespaces always can.

    The kinds of Flux and Argo CD cannot, nor can those that the environment lists in `resources`,
    because their controllers may delete other people's objects.
    """
    if kind == NAMESPACES:
        return True
    return (
        environment.protect is Protect.EVERYTHING
        and kind in CREATOR_TRACKED_KINDS - GITOPS_KINDS
        and kind not in environment.resources
    )


def _list_approved_deletions(snapshot: Snapshot) -> Iterator[ChangeRequest]:
    """The change requests for deletions that have at least one approval or confirmation.

    These are neither verified nor counted. A wrong entry only makes own work require approval.
    """
    for name, approvals in snapshot.approvals.items():
        request = snapshot.requests.get(name)
        is_approved = any(each.verdict is not ReviewerVerdict.REJECT for each in approvals)
        if request and request.operation == "DELETE" and is_approved:
            yield request
