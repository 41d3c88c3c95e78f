"""The agent rule for the owners of protected objects.

The garbage collector deletes an object once all its owners are gone. So an agent may create a
protected object only with owners whose deletion requires the same approval, and may not leave it
only other owners (docs/reference/decision-rules.md, Owners that an agent may set).
"""

from typing import Final

from countersign.agent_rules.rule import (
    AgentRule,
    Finding,
    RuleContext,
    RuleLookup,
    build_cel_variables_for_request,
)
from countersign.agent_rules.table import LABELLED_KINDS, PROTECTED_KINDS
from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.data_owners import EPHEMERAL_OWNER_KINDS
from countersign.api.finalizers import list_protecting_finalizers
from countersign.api.names import GROUP
from countersign.api.protected_kinds import (
    CREATOR_TRACKED_KINDS,
    FOLLOWED_KINDS,
    KINDS,
    RUNNING_KINDS,
)
from countersign.api.types import Change, Mode, ProtectedEnvironment, Target
from countersign.decision.classify import Deletion
from countersign.decision.coverage import find_environments_for_deletion
from countersign.decision.request import Operation
from countersign.kube.document import JsonObject, get_list
from countersign.kube.owner_references import parse_owner_reference
from countersign.kube.terms import (
    IS_NEW,
    OLD,
    RESOURCE,
    CelTerm,
    has_field_changed,
    make_variable_term,
)
from countersign.policies.data_deletion import OWNERS

_DENIAL: Final = (
    "Agents may not create a protected object with this owner, or leave it only such owners: deleting the owner would delete the object without approval. "
    "Retry without metadata.ownerReferences, or name an owner whose deletion requires approval."
)
_GROUP: Final = make_variable_term("request").get_field("resource.group")
_IS_FOLLOWED: Final = (_GROUP + "/" + RESOURCE).is_in(
    f"{kind.group}/{kind.resource}" for kind in FOLLOWED_KINDS
)
_REFERENCES: Final = "metadata.ownerReferences"
_MAY_LOSE_OWNER: Final = OLD.has_field(_REFERENCES) & has_field_changed(_REFERENCES)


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
    """A workload's owner needs none if it is a workload, or if the operator will protect it."""
    return ~(_IS_FOLLOWED & (_is_workload(owner) | _is_lasting_custom_resource(owner)))


def find_protecting_environments(context: RuleContext) -> list[ProtectedEnvironment]:
    """The environments in Enforce mode that would protect the written object from the agent."""
    request = context.request
    snapshot = context.snapshot
    # A namespace that is too new for the cache may be in any environment.
    namespace = request.namespace if request.namespace in snapshot.namespaces else ""
    target = Target(
        request.group, request.version, request.resource, request.target_name, namespace
    )
    finalizers = list_protecting_finalizers(target.kind, request.object, snapshot.exempt_finalizers)
    deletion = Deletion(target, Change(), {}, {}, namespace, finalizers=finalizers)
    environments = find_environments_for_deletion(
        deletion, snapshot, context.who, context.profile, context.losses
    )
    return [each for each in environments if each.mode is Mode.ENFORCE]


def _evaluate_owners(context: RuleContext) -> Finding:
    """Each owner of a new object must protect it. After an update, one is enough."""
    is_new = context.request.operation is Operation.CREATE
    references = get_list(context.request.object, "metadata", "ownerReferences")
    for environment in find_protecting_environments(context):
        if is_new and not _may_get_owner(context, environment):
            return _DENIAL
        protecting = [each for each in references if _protects(each, context, environment)]
        if not protecting or (is_new and protecting != references):
            return _DENIAL
    return None


def _may_get_owner(context: RuleContext, environment: ProtectedEnvironment) -> bool:
    """Reviewers of an owner see only dependents of `CREATOR_TRACKED_KINDS` (cache/losses.py).

    Other custom resources may have an owner all the same, since their operators need that, unless
    the environment lists their kind.
    """
    kind = context.request.kind
    if kind in CREATOR_TRACKED_KINDS:
        return True
    return kind.group not in BUILT_IN_GROUPS and kind not in environment.resources


def _protects(
    reference: JsonObject, context: RuleContext, environment: ProtectedEnvironment
) -> bool:
    """Whether the agent would need this environment's approval to delete the owner."""
    variables = build_cel_variables_for_request(context.request) | {"owner": reference}
    if not _needs_check(make_variable_term("owner")).evaluate(variables):
        return True
    owner = context.owners.get(parse_owner_reference(reference))
    if owner is None:
        return False
    # The owner's deletion is own work only if its dependents are, as far as they are looked up.
    if context.request.kind not in CREATOR_TRACKED_KINDS and owner.passes_in(environment):
        return False
    return environment in find_environments_for_deletion(
        owner.deletion, context.snapshot, context.who, context.profile, owner.losses
    )


OWNER_RULE: Final = AgentRule(
    "UnprotectedOwner",
    [PROTECTED_KINDS, LABELLED_KINDS],
    _DENIAL,
    (IS_NEW | _MAY_LOSE_OWNER) & OWNERS.exists("new", _needs_check),
    _evaluate_owners,
    lookup=RuleLookup.OWNERS,
)
