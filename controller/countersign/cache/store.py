"""The in-memory cache of the cluster's state, filled by watches.

Objects are parsed once, and indexed for admission decisions. A Snapshot refers to the cache's own
dictionaries instead of copying them, so it shows new change requests, approvals and namespaces at
once. It is rebuilt when an AgentIdentity, a Reviewer or a ProtectedEnvironment changes, because it
has its own indexes of these. A change of kube-system, the cluster's identity, rebuilds it too.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

from countersign.api import v1alpha1 as wire
from countersign.api.names import (
    ANNOTATION_CREATED_BY,
    ANNOTATION_ENVIRONMENTS,
    LABEL_ACCOUNTS,
    LABEL_PROTECTED,
    derive_cluster_name,
)
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import (
    Approval,
    ChangeRequest,
    Cluster,
    Meta,
    Namespace,
    ProtectedEnvironment,
    Reviewer,
)
from countersign.decision.passkeys import WebUiConfig
from countersign.decision.queues import RequestQueues
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import (
    JsonObject,
    get_alteration,
    get_list,
    get_mapping,
    get_name,
    get_owner_uids,
    get_string,
    get_string_map,
    get_uid,
    is_terminating,
)
from countersign.kube.errors import CannotDecideError, CountersignError, MalformedObjectError
from countersign.signatures.statement import compute_act_digest, render_text_to_sign

_PARSERS: Final[Mapping[str, Callable[[JsonObject], Any]]] = {
    "agentidentities": wire.parse_agent_identity,
    "reviewers": wire.parse_reviewer,
    "protectedenvironments": wire.parse_environment,
    "changerequests": wire.parse_change_request,
    "approvals": wire.parse_approval,
    "namespaces": wire.parse_namespace,
}
# These kinds say who needs approval, so there is no snapshot while one of their objects cannot be
# parsed. For the other kinds, see `parse_or_substitute`.
_CRITICAL_RESOURCES: Final = ("agentidentities", "protectedenvironments")
_INDEXED_RESOURCES: Final = (*_CRITICAL_RESOURCES, "reviewers")
_CLUSTER_NAMESPACE: Final = "kube-system"
_CACHED_ANNOTATIONS: Final = (ANNOTATION_CREATED_BY, ANNOTATION_ENVIRONMENTS)
_MAX_ANNOTATION_LENGTH: Final = 4096  # More than the operator writes into `environments`


class ClusterCache:
    """Caches objects by plural and name.

    It is not thread-safe, so use it from one event loop. If no cluster name is configured, one is
    derived from the cluster's UID.
    """

    def __init__(
        self,
        cluster_name: str,
        web_ui: WebUiConfig | None = None,
        own_namespace: str = "",
        exempt_finalizers: tuple[str, ...] = (),
    ) -> None:
        self._exempt_finalizers = exempt_finalizers
        self._own_namespace = own_namespace
        self._cluster_name = cluster_name
        self._web_ui = web_ui
        self._objects: dict[str, dict[str, Any]] = {plural: {} for plural in _PARSERS}
        self._unreadable: dict[str, dict[str, str]] = {plural: {} for plural in _PARSERS}
        self._rounds: dict[str, tuple[ChangeRequest, ...]] = {}
        self._approvals: dict[str, tuple[Approval, ...]] = {}
        self._rejections: dict[str, tuple[Approval, ...]] = {}
        self._queues = RequestQueues()
        # The keys of the namespace labels that are cached; other labels are dropped.
        self._cached_label_keys = {LABEL_PROTECTED, LABEL_ACCOUNTS}
        self._snapshot: Snapshot | None = None

    @staticmethod
    def list_cached_resources() -> tuple[str, ...]:
        return tuple(_PARSERS)

    def apply_watch_event(self, plural: str, event: str, document: JsonObject) -> bool:
        """Applies one event: ADDED, MODIFIED or DELETED.

        Returns True if an environment now selects by a label that was not cached so far. The caller
        must then list the namespaces again.
        """
        keys_before = len(self._cached_label_keys)
        name = get_name(document)
        self._remove_object(plural, name)
        if event != "DELETED":
            self._add_object(plural, name, document)
        if plural in _INDEXED_RESOURCES or (plural == "namespaces" and name == _CLUSTER_NAMESPACE):
            self._snapshot = None
        return len(self._cached_label_keys) > keys_before

    def get_parse_error(self, plural: str, name: str) -> str:
        """Why the object cannot be parsed, or ""."""
        return self._unreadable[plural].get(name, "")

    def snapshot(self) -> Snapshot:
        """The current view of the cache.

        Raises CannotDecideError if an object of `_CRITICAL_RESOURCES` is unparsable, or if
        kube-system is not cached yet. `WatchedState` (informer.py) checks that the cache is fresh.
        """
        for plural in _CRITICAL_RESOURCES:
            if self._unreadable[plural]:
                names = ", ".join(sorted(self._unreadable[plural]))
                raise CannotDecideError(
                    f"an administrator must correct or delete the {plural} that it cannot read: {names}."
                )
        if self._snapshot is None:
            self._snapshot = Snapshot(
                cluster=self._identify_cluster(),
                identities=self._objects["agentidentities"],
                reviewers=self._objects["reviewers"],
                environments=self._objects["protectedenvironments"],
                requests=self._objects["changerequests"],
                rounds=self._rounds,
                approvals=self._approvals,
                rejections=self._rejections,
                queues=self._queues,
                namespaces=self._objects["namespaces"],
                web_ui=self._web_ui,
                own_namespace=self._own_namespace,
                exempt_finalizers=self._exempt_finalizers,
            )
        return self._snapshot

    def _identify_cluster(self) -> Cluster:
        namespace = self._objects["namespaces"].get(_CLUSTER_NAMESPACE)
        if namespace is None:
            raise CannotDecideError(
                "the cluster's identity (the UID of kube-system) is not known yet."
            )
        uid = namespace.meta.uid
        return Cluster(self._cluster_name or derive_cluster_name(uid), uid)

    def _add_object(self, plural: str, name: str, document: JsonObject) -> None:
        parsed, error = parse_or_substitute(plural, document)
        if error:
            self._unreadable[plural][name] = error
        match parsed:
            case None:
                return
            case Namespace():
                parsed = self._trim_namespace(parsed)
            case ProtectedEnvironment(selector=selector):
                self._cached_label_keys |= {
                    *selector.match_labels,
                    *(each.key for each in selector.match_expressions),
                }
            case ChangeRequest():
                parsed = _compact_change_request(parsed)
                _add_to_index(self._rounds, compute_act_digest(parsed), parsed)
                self._queues.add(parsed)
            case Approval():
                _add_to_index(self._approvals, parsed.change_request, parsed)
                if parsed.verdict is ReviewerVerdict.REJECT:
                    _add_to_index(self._rejections, parsed.change_request, parsed)
            case _:
                pass
        self._objects[plural][name] = parsed

    def _trim_namespace(self, namespace: Namespace) -> Namespace:
        labels = {
            key: namespace.labels[key] for key in self._cached_label_keys if key in namespace.labels
        }
        annotations = {
            key: namespace.annotations[key][:_MAX_ANNOTATION_LENGTH]
            for key in _CACHED_ANNOTATIONS
            if key in namespace.annotations
        }
        return replace(namespace, labels=labels, annotations=annotations)

    def _remove_object(self, plural: str, name: str) -> None:
        self._unreadable[plural].pop(name, None)
        match self._objects[plural].pop(name, None):
            case ChangeRequest() as request:
                _remove_from_index(self._rounds, compute_act_digest(request), name)
                self._queues.remove(request)
            case Approval() as approval:
                _remove_from_index(self._approvals, approval.change_request, name)
                if approval.verdict is ReviewerVerdict.REJECT:
                    _remove_from_index(self._rejections, approval.change_request, name)
            case _:
                pass


def parse_or_substitute(plural: str, document: JsonObject) -> tuple[Any, str]:
    """Returns the parsed object and "", or else a substitute that grants nothing and the error.

    A Namespace keeps its labels, so it stays protected. A Reviewer keeps only its usernames, which
    bar a sponsor from approving. The other kinds have no substitute, so theirs is None.
    """
    try:
        error = get_alteration(document)
        if not error:
            return _PARSERS[plural](document), ""
    except CountersignError as rejection:
        error = str(rejection)
    except Exception as bug:  # noqa: BLE001  # Otherwise the object would count as absent
        error = repr(bug)
    meta = Meta(
        get_name(document),
        get_uid(document),
        get_string(document, "metadata", "resourceVersion"),
        get_mapping(document, "metadata").get("generation", 0),
        deleting=is_terminating(document),
    )
    if plural == "namespaces":
        labels = get_string_map(document, "metadata", "labels")
        annotations = get_string_map(document, "metadata", "annotations")
        return Namespace(meta, labels, annotations, "", frozenset(get_owner_uids(document))), error
    if plural == "reviewers":
        names = [name for name in get_list(document, "spec", "usernames") if isinstance(name, str)]
        return Reviewer(meta, tuple(names), is_unreadable=True), error
    return None, error


def parse_or_raise(plural: str, document: JsonObject) -> Any:
    """The parsed object or its substitute. Raises MalformedObjectError if there is neither."""
    parsed, error = parse_or_substitute(plural, document)
    if parsed is None:
        raise MalformedObjectError(f"it cannot read {plural}/{get_name(document)}: {error}")
    return parsed


def _compact_change_request(request: ChangeRequest) -> ChangeRequest:
    """The request in a form that needs less memory, because there may be tens of thousands.

    Equal values are shared, and a statement that can be derived from the other fields is omitted.
    """
    target = replace(
        request.target,
        group=_intern_value(request.target.group),
        version=_intern_value(request.target.version),
        resource=_intern_value(request.target.resource),
        namespace=_intern_value(request.target.namespace),
    )
    is_derivable = request.statement == render_text_to_sign(request)
    return replace(
        request,
        cluster=_intern_value(request.cluster),
        operation=_intern_value(request.operation),
        target=target,
        losses=_intern_value(request.losses),
        requester=_intern_value(request.requester),
        environments=_intern_value(request.environments),
        statement=None if is_derivable else request.statement,
    )


@lru_cache(maxsize=4096)
def _intern_value[T](value: T) -> T:
    """Returns an equal value that was seen recently, if any, so that both share memory."""
    return value


def _add_to_index[T](index: dict[str, tuple[T, ...]], key: str, entry: T) -> None:
    index[key] = (*index.get(key, ()), entry)


def _remove_from_index(index: dict[str, Any], key: str, name: str) -> None:
    left = tuple(entry for entry in index.get(key, ()) if entry.meta.name != name)
    if left:
        index[key] = left
    else:
        index.pop(key, None)
