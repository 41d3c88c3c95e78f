"""The agent rule for the owners of new objects.

Deleting an owner deletes what it owns. So a protected object may only have an owner whose deletion
requires the same approval: a workload, or a custom resource that the operator will notice
(docs/reference/decision-rules.md, Owners of workloads).
"""

from typing import Final

from countersign.agent_rules.rule import AgentRule, Finding, RuleContext
from countersign.agent_rules.table import PROTECTED_KINDS
from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.data_owners import EPHEMERAL_OWNER_KINDS
from countersign.api.names import GROUP
from countersign.api.protected_kinds import (
    CREATOR_TRACKED_KINDS,
    FOLLOWED_KINDS,
    KINDS,
    RUNNING_KINDS,
)
from countersign.api.types import Change, Mode, Target
from countersign.decision.classify import Deletion
from countersign.decision.coverage import are_workloads_protected, find_environments_for_deletion
from countersign.kube.document import get_list
from countersign.kube.terms import RESOURCE, CelTerm, make_variable_term
from countersign.policies.data_deletion import OWNERS

_DENIAL: Final = (
    "Agents may not create a protected object with this owner: deleting the owner would delete the object without approval. "
    "Retry without metadata.ownerReferences."
)
_GROUP: Final = make_variable_term("request").get_field("resource.group")
_IS_FOLLOWED: Final = (_GROUP + "/" + RESOURCE).is_in(
    f"{kind.group}/{kind.resource}" for kind in FOLLOWED_KINDS
)


def _get_group(owner: CelTerm) -> CelTerm:
    """The API group of an ownerReference: `apps` for `apps/v1`, but `v1` for the core group."""
    return owner.get_field("apiVersion").take_text_before("/")


def _get_group_and_kind(owner: CelTerm) -> CelTerm:
    """The kind is in lower case, because the garbage collector accepts that spelling too."""
    return _get_group(owner) + "/" + owner.get_field("kind").lower_ascii()


def _is_workload(owner: CelTerm) -> CelTerm:
    return _get_group_and_kind(owner).is_in(
        f"{kind.group or 'v1'}/{KINDS[kind].display_name.lower()}" for kind in RUNNING_KINDS
    )


def _is_lasting_custom_resource(owner: CelTerm) -> CelTerm:
    """Whether the owner is a custom resource, but not a short-lived one such as a PipelineRun."""
    ephemeral = (each.partition(".") for each in EPHEMERAL_OWNER_KINDS)
    is_ephemeral = _get_group_and_kind(owner).is_in(
        f"{group or 'v1'}/{kind}" for kind, _, group in ephemeral
    )
    # Our own kinds do not last: the operator deletes change requests, for example.
    excluded = (GROUP, *(each or "v1" for each in BUILT_IN_GROUPS))
    # The garbage collector reads `/v1` as the core group, and `__internal` as any version.
    has_group_and_version = owner.get_field("apiVersion").matches("[^/]+/[a-z0-9-]+")
    return has_group_and_version & ~_get_group(owner).is_in(excluded) & ~is_ephemeral


def _needs_check(owner: CelTerm) -> CelTerm:
    return ~(_IS_FOLLOWED & (_is_workload(owner) | _is_lasting_custom_resource(owner)))


def _evaluate_owners(context: RuleContext) -> Finding:
    """Deny the creation if an environment in Enforce mode would protect the new object.

    It is allowed if each owner is a workload whose deletion requires approval there, and if
    reviewers would then be shown this object.
    """
    request = context.request
    # A namespace that is too new for the cache may be in any environment.
    namespace = request.namespace if request.namespace in context.snapshot.namespaces else ""
    target = Target(
        request.group, request.version, request.resource, request.target_name, namespace
    )
    deletion = Deletion(target, Change(), {}, {}, namespace)
    owners = get_list(request.object, "metadata", "ownerReferences")
    is_workload = _is_workload(make_variable_term("owner"))
    # Deleting a workload shows reviewers its dependents of these kinds only (cache/losses.py).
    is_shown = request.kind in CREATOR_TRACKED_KINDS and all(
        is_workload.evaluate({"owner": owner}) for owner in owners
    )
    for environment in find_environments_for_deletion(
        deletion, context.snapshot, context.who, context.profile
    ):
        protects_workloads = are_workloads_protected(environment, context.who, context.profile)
        if environment.mode is Mode.ENFORCE and not (is_shown and protects_workloads):
            return _DENIAL
    return None


OWNER_RULE: Final = AgentRule(
    "UnprotectedOwner",
    [PROTECTED_KINDS],
    _DENIAL,
    OWNERS.exists("new", _needs_check),
    _evaluate_owners,
)
