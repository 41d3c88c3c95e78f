"""Selects the requests on custom resources that a finalizer protects (api/finalizers.py)."""

from collections.abc import Callable, Collection
from typing import Final

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.finalizers import ALL_FINALIZERS, HARMLESS_FINALIZERS
from countersign.api.names import GROUP
from countersign.api.protected_kinds import KINDS
from countersign.api.types import GroupResource, Mode
from countersign.decision.snapshot import EnvironmentIndex, Snapshot
from countersign.kube.cel import FALSE, TRUE, cel
from countersign.kube.document import Json
from countersign.kube.terms import ALWAYS, NEW, OLD, RESOURCE, CelTerm, make_variable_term
from countersign.policies.data_deletion import GAINS_OWNER_BY_AGENT
from countersign.policies.objects import ClusterConfig, ResourceRule
from countersign.policies.webhooks.destructive_requests import MAX_EXPRESSION_LENGTH

_GROUP: Final = make_variable_term("request").get_field("resource.group")
_FINALIZERS: Final = "metadata.finalizers"
# Characters. One expression repeats an entry's rules (policies/self_protection/webhook_shape.py).
_MAX_GROUPS_LENGTH: Final = 40_000


def build_custom_group_rules(cluster_config: ClusterConfig, *operations: str) -> list[Json]:
    """The rule for all custom resources, or none if no finalizer can protect anything.

    It lists the groups while they fit, since providers object to a wildcard that fails closed.
    """
    groups = list(cluster_config.custom_groups)
    if not groups or ALL_FINALIZERS in cluster_config.exempt_finalizers:
        return []
    if len(",".join(groups)) > _MAX_GROUPS_LENGTH:
        groups = ["*"]
    return [{**ResourceRule("", ["*"], operations).render(), "apiGroups": groups}]


def match_protected_object(document: CelTerm, exempt: Collection[str]) -> CelTerm:
    """Whether a finalizer protects the request's old or new object."""
    return _has_finalizer(document, exempt) & _is_in_scope(document)


def match_deletion(
    kinds: Collection[GroupResource], condition: str, exempt: Collection[str]
) -> str:
    """CEL: a finalizer protects the object, or it is of these kinds and meets the condition."""
    is_protected = match_protected_object(OLD, exempt)
    is_listed = _widen_if_too_long(_is_of_kinds(kinds).cel)
    return cel(t"{is_listed:cel} && {condition:cel} || {is_protected.cel:cel}")


def match_evading_update(exempt: Collection[str]) -> CelTerm:
    """Whether the update removes a protecting finalizer, or gives its object an owner."""
    remaining = NEW.get_field(_FINALIZERS, [])
    removes = _has_finalizer(OLD, exempt, lambda name: ~name.is_in(remaining))
    return (removes | (_has_finalizer(OLD, exempt) & GAINS_OWNER_BY_AGENT)) & _is_in_scope(OLD)


def match_enforced_namespace(snapshot: Snapshot) -> str:
    """CEL: an environment in Enforce mode covers the namespace, or `default` an object without one.

    It lists names, because a match condition cannot read the labels of a namespace.
    """
    enforcing = [each for each in snapshot.environments.values() if each.mode is Mode.ENFORCE]
    if not enforcing:
        return FALSE
    index = EnvironmentIndex(enforcing)
    covered = {
        name
        for name, namespace in snapshot.namespaces.items()
        if index.find_for_namespace(name, namespace.labels)
    }
    if snapshot.default_environment in enforcing:
        covered.add("")
    for environment in enforcing:
        if environment.selector.is_empty:  # A new namespace then needs no update.
            uncovered = sorted({"", *environment.exclude} - covered)
            return _widen_if_too_long(cel(t'!(request.?namespace.orValue("") in {uncovered})'))
    return _widen_if_too_long(cel(t'request.?namespace.orValue("") in {sorted(covered)}'))


def _has_finalizer(
    document: CelTerm,
    exempt: Collection[str],
    test: Callable[[CelTerm], CelTerm] = lambda _: ALWAYS,
) -> CelTerm:
    harmless = {*HARMLESS_FINALIZERS, *exempt}
    return document.get_field(_FINALIZERS, []).exists(
        "name", lambda name: test(name) & ~name.is_in(harmless)
    )


def _is_in_scope(document: CelTerm) -> CelTerm:
    is_known = _GROUP.is_in((*BUILT_IN_GROUPS, GROUP)) | _is_of_kinds(KINDS)
    return ~document.has_field("metadata.deletionTimestamp") & ~is_known


def _is_of_kinds(kinds: Collection[GroupResource]) -> CelTerm:
    return (_GROUP + "/" + RESOURCE).is_in({f"{kind.group}/{kind.resource}" for kind in kinds})


def _widen_if_too_long(condition: str) -> str:
    return condition if len(condition) <= MAX_EXPRESSION_LENGTH else TRUE
