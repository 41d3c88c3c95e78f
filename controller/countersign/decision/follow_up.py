"""One refusal closes the road (docs/rules.md, After a refusal): the agent then ends nothing else in
that namespace that others made.

This helps honest agents, and is no lock. So memory decides, and nothing here ever allows a guarded
change.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import ChangeRequest
from countersign.decision.identify import Agent
from countersign.decision.open_requests import environments_now, why_not_needed
from countersign.decision.queues import of_requester
from countersign.decision.quorum import Phase, standing
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, items, mapping, strings, text
from countersign.signatures.statement import act_of

_AFTERWARDS: Final = timedelta(hours=1)
_REPLACING: Final = ("DaemonSet", "Node", "ReplicaSet", "ReplicationController", "StatefulSet")
"""The controllers that are known to replace a pod. A Node stands for its static pods."""


@dataclass(frozen=True, slots=True)
class Closed:
    """`until`: None while the request waits."""

    request: ChangeRequest
    until: datetime | None = None
    rejected: bool = False


def closed_roads(
    who: Agent, snapshot: Snapshot, now: datetime, only: str = ""
) -> Mapping[str, Closed]:
    """By namespace; of all, or `only` of one.

    A signed deletion of the namespace covers everything in it, so it opens the road.
    """
    found: dict[str, Closed] = {}
    signed_away = set()
    for request in snapshot.queues.open(of_requester(who.key), now - _AFTERWARDS):
        is_namespace = request.target.kind == NAMESPACES
        home = request.target.name if is_namespace else request.target.namespace
        is_own = request.requester.agents and request.requester.username == who.username
        if (
            not is_own
            or only not in ("", home)
            or (home in found and not is_namespace)
            or not _is_about(home, request, snapshot)
        ):
            continue
        state = standing(request, snapshot, now, environments=environments_now(request, snapshot))
        if state.phase is Phase.USABLE and is_namespace and request.operation == Operation.DELETE:
            signed_away.add(home)
        elif state.phase is Phase.PENDING and not request.expired_as:
            found.setdefault(home, Closed(request))
        elif (rejection := state.tally.rejection) or request.withdrawn_by == who.username:
            until = (
                (rejection.meta.created if rejection else request.expired_at) or now
            ) + _AFTERWARDS
            if now < until and not _is_asked_again(request, snapshot):
                found.setdefault(home, Closed(request, until, rejected=rejection is not None))
    return {home: closed for home, closed in found.items() if home not in signed_away}


def _is_about(home: str, request: ChangeRequest, snapshot: Snapshot) -> bool:
    """Whether it is about today's namespace of that name, and an environment still holds it
    back.
    """
    namespace = snapshot.namespaces.get(home)
    if namespace is None or (
        request.target.kind == NAMESPACES and request.target.uid != namespace.meta.uid
    ):
        return False
    made, asked = namespace.meta.created, request.meta.created
    return not (made and asked and asked < made) and not why_not_needed(request, snapshot)


def _is_asked_again(request: ChangeRequest, snapshot: Snapshot) -> bool:
    return any(each.round > request.round for each in snapshot.rounds.get(act_of(request), ()))


def ending(request: Request) -> str:
    """How the request ends its object, or what runs by it, as a verb; "" for deployments and
    fixes.
    """
    old = request.old_object
    if old is None or _is_helms(old) or text(old, "metadata", "deletionTimestamp"):
        return ""
    if request.operation is Operation.DELETE:
        return "delete"
    before, after = mapping(old, "spec"), mapping(request.object, "spec")
    match str(request.kind):
        case "nodes":
            return (
                "cordon" if after.get("unschedulable") and not before.get("unschedulable") else ""
            )
        case "resourcequotas":
            return "set to zero" if _zeros(after) - _zeros(before) else ""
        case "jobs.batch" | "cronjobs.batch":
            return "suspend" if after.get("suspend") and not before.get("suspend") else ""
        case _:  # a Scale leaves zero out
            return (
                "stop"
                if before.get("replicas")
                and after.get("replicas", 0 if request.subresource else 1) == 0
                else ""
            )


def is_irreplaceable(request: Request) -> bool:
    """Whether the object has a controller that will not create it again: running work, or the
    history of a rollout.
    """
    old = request.old_object
    if not (controller := controller_of(old)):
        return False
    match str(request.kind):
        case "pods":
            has_ended = text(old, "status", "phase") in ("Succeeded", "Failed")
            return not has_ended and text(controller, "kind") not in _REPLACING
        case "jobs.batch":
            return not any(
                text(each, "type") in ("Complete", "Failed") and text(each, "status") == "True"
                for each in items(old, "status", "conditions")
            )
        case "replicasets.apps":
            return not mapping(old, "spec").get("replicas")
        case kind:
            return kind == "controllerrevisions.apps"


def controller_of(document: JsonObject | None) -> JsonObject:
    """The ownerReference of the object's controller; empty if it has none."""
    owners = items(document, "metadata", "ownerReferences")
    return next((each for each in owners if each.get("controller")), {})


def _zeros(quota: JsonObject) -> set[str]:
    return {name for name, amount in strings(quota, "hard").items() if amount == "0"}


def _is_helms(document: JsonObject) -> bool:
    """Each upgrade deletes old records of the release, and the hooks of the one before."""
    return text(document, "metadata", "labels", "owner") == "helm" or "helm.sh/hook" in strings(
        document, "metadata", "annotations"
    )
