"""Keeps the view of the cluster that comes from watches.

Objects are parsed once, and indexed for decisions.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final, TypeVar

from countersign.api import v1alpha1 as wire
from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    ANNOTATION_ENVIRONMENTS,
    LABEL_ACCOUNTS,
    LABEL_PROTECTED,
    cluster_name,
)
from countersign.api.types import (
    Approval,
    ChangeRequest,
    Cluster,
    Namespace,
    ProtectedEnvironment,
)
from countersign.decision.passkeys import Page
from countersign.decision.queues import Queues
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, name_of
from countersign.kube.errors import CountersignError, UnableError
from countersign.signatures.statement import act_of, render

T = TypeVar("T")

_log = logging.getLogger(__name__)

_PARSERS: Final[Mapping[str, Callable[[JsonObject], Any]]] = {
    "agentidentities": wire.parse_agent_identity,
    "reviewers": wire.parse_reviewer,
    "protectedenvironments": wire.parse_environment,
    "changerequests": wire.parse_change_request,
    "approvals": wire.parse_approval,
    "namespaces": wire.parse_namespace,
}
# An unreadable object of these kinds could change a decision. So Countersign refuses guarded
# requests until it can read all of them.
_VITAL: Final = ("agentidentities", "reviewers", "protectedenvironments")
_CLUSTER_NAMESPACE: Final = "kube-system"
_ANNOTATIONS: Final = (ANNOTATION_CREATED_BY, ANNOTATION_ENVIRONMENTS)
_LONGEST: Final = 4096  # of an annotation: longer than any that we write


class ClusterStore:
    """Objects by plural and name.

    Not thread-safe: one event loop. Without a name, the cluster is called after its UID.
    """

    def __init__(self, cluster_name: str, page: Page | None = None) -> None:
        self._cluster_name = cluster_name
        self._page = page
        self._objects: dict[str, dict[str, Any]] = {plural: {} for plural in _PARSERS}
        self._unreadable: dict[str, set[str]] = {plural: set() for plural in _PARSERS}
        self._rounds: dict[str, tuple[ChangeRequest, ...]] = {}
        self._approvals: dict[str, tuple[Approval, ...]] = {}
        self._queues = Queues()
        # The labels of namespaces that are kept.
        self._selecting = {LABEL_PROTECTED, LABEL_ACCOUNTS}
        self._snapshot: Snapshot | None = None

    @staticmethod
    def plurals() -> tuple[str, ...]:
        return tuple(_PARSERS)

    def apply(self, plural: str, event: str, document: JsonObject) -> bool:
        """Take one event: ADDED, MODIFIED or DELETED. True if an environment now selects by a label
        that the store has not kept so far.
        """
        known = len(self._selecting)
        name = name_of(document)
        self._remove(plural, name)
        if event != "DELETED":
            self._put(plural, name, document)
        if plural in _VITAL or (plural == "namespaces" and name == _CLUSTER_NAMESPACE):
            self._snapshot = None
        return len(self._selecting) > known

    def snapshot(self) -> Snapshot:
        """The current view; read it before the next await.

        Raises UnableError if it cannot be trusted.
        """
        for plural in _VITAL:
            if self._unreadable[plural]:
                raise UnableError(
                    f"an administrator must correct or delete the {plural} that it cannot read: {', '.join(sorted(self._unreadable[plural]))}."
                )
        if self._snapshot is None:
            cluster = self._objects["namespaces"].get(_CLUSTER_NAMESPACE)
            if cluster is None:
                raise UnableError(
                    "the cluster's identity (the UID of kube-system) is not known yet."
                )
            self._snapshot = Snapshot(
                cluster=Cluster(
                    self._cluster_name or cluster_name(cluster.meta.uid), cluster.meta.uid
                ),
                identities=self._objects["agentidentities"],
                reviewers=self._objects["reviewers"],
                environments=self._objects["protectedenvironments"],
                requests=self._objects["changerequests"],
                rounds=self._rounds,
                approvals=self._approvals,
                queues=self._queues,
                namespaces=self._objects["namespaces"],
                page=self._page,
            )
        return self._snapshot

    def _put(self, plural: str, name: str, document: JsonObject) -> None:
        try:
            parsed = _PARSERS[plural](document)
        except CountersignError as error:
            _log.error("cannot read %s/%s: %s", plural, name, error)
            self._unreadable[plural].add(name)
            return
        match parsed:
            case Namespace():
                parsed = self._kept(parsed)
            case ProtectedEnvironment(selector=selector):
                self._selecting |= {
                    *selector.match_labels,
                    *(each.key for each in selector.match_expressions),
                }
            case ChangeRequest():
                parsed = _lean(parsed)
                digest = act_of(parsed)
                self._rounds[digest] = (*self._rounds.get(digest, ()), parsed)
                self._queues.add(parsed)
            case Approval():
                self._approvals[parsed.change_request] = (
                    *self._approvals.get(parsed.change_request, ()),
                    parsed,
                )
            case _:
                pass
        self._objects[plural][name] = parsed

    def _kept(self, namespace: Namespace) -> Namespace:
        labels = {key: namespace.labels[key] for key in self._selecting if key in namespace.labels}
        notes = {
            key: namespace.annotations[key][:_LONGEST]
            for key in _ANNOTATIONS
            if key in namespace.annotations
        }
        return replace(namespace, labels=labels, annotations=notes)

    def _remove(self, plural: str, name: str) -> None:
        self._unreadable[plural].discard(name)
        match self._objects[plural].pop(name, None):
            case ChangeRequest() as request:
                _drop(self._rounds, act_of(request), name)
                self._queues.remove(request)
            case Approval() as approval:
                _drop(self._approvals, approval.change_request, name)
            case _:
                pass


def _lean(request: ChangeRequest) -> ChangeRequest:
    """The request in a form that needs less memory, since there may be tens of thousands. Equal
    values are stored once, and a statement that follows from the other fields is left out.
    """
    target = request.target
    group, version, resource, namespace = map(
        _one, (target.group, target.version, target.resource, target.namespace)
    )
    return replace(
        request,
        cluster=_one(request.cluster),
        operation=_one(request.operation),
        target=replace(
            target, group=group, version=version, resource=resource, namespace=namespace
        ),
        losses=_one(request.losses),
        requester=_one(request.requester),
        environments=_one(request.environments),
        statement=None if request.statement == render(request) else request.statement,
    )


@lru_cache(maxsize=4096)
def _one(value: T) -> T:
    """The first of equal values."""
    return value


def _drop(index: dict[str, Any], key: str, name: str) -> None:
    left = tuple(entry for entry in index.get(key, ()) if entry.meta.name != name)
    if left:
        index[key] = left
    else:
        index.pop(key, None)
