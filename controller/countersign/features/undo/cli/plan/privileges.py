"""Finds the *privileged* steps of an undo: those that could give somebody more permissions.

History entries can be forged (docs/reference/restoring.md, Forged entries), and `undo` writes with
a person's permissions. A forged copy of a RoleBinding could thus make an administrator grant a
role. So the check looks only at what would be written, and never at whom an entry names.
"""

from collections.abc import Collection, Sequence
from typing import Final

from countersign.agent_rules.pods import CUSTOM_ACCOUNT, POD
from countersign.agent_rules.rule import AgentRule, RuleContext, build_cel_variables_for_request
from countersign.agent_rules.table import RULES
from countersign.api.history import UNSEEN_GROUPS
from countersign.api.names import RBAC
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request, UserInfo
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.access import LiveAccess
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.fields import strip_metadata_and_status
from countersign.features.undo.history.inventory import (
    is_object_listed_in_inventory,
    parse_inventory,
)
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import copy_json, get_list
from countersign.rbac.privileged_accounts import KUBE_SYSTEM

# A placeholder agent for the check, because a forged history entry may name any agent.
_ANY_AGENT: Final = Agent("", ("",), (), "")
_WHOLE_CLUSTER: Final = "it affects the whole cluster"


def find_privileged_steps(
    access: LiveAccess,
    steps: Sequence[UndoStep],
    records: Sequence[DeletionRecord],
    own_namespaces: Collection[str],
) -> dict[ObjectLocation, str]:
    """Returns the privileged objects, each with the reason. Raises CountersignError.

    An object needs no check if Countersign's operator has seen its contents: it is then in a
    deletion record, or in that record's inventory.
    """
    inventory = []
    for record in records:
        inventory += parse_inventory(record.inventory)
    reasons = {}
    for step in steps:
        if step.changes and all(change.is_from_operator for change in step.changes):
            continue
        if _is_cluster_copy(step):
            reasons[step.place] = _WHOLE_CLUSTER
            continue
        try:
            if is_object_listed_in_inventory(inventory, step.place, step.wanted):
                continue
            reason = _explain_privilege(access, step, own_namespaces)
        except MALFORMED_DATA_ERRORS:
            reason = "its contents cannot be checked"
        if reason:
            reasons[step.place] = reason
    return reasons


def _is_cluster_copy(step: UndoStep) -> bool:
    """Whether it is cluster-scoped, and outside.py added it or `recordDeletions` copied it."""
    is_copied = any(change.entry.is_cluster_copy for change in step.deletions)
    return not step.place.effective_namespace and (step.is_from_outside or is_copied)


def _explain_privilege(access: LiveAccess, step: UndoStep, own_namespaces: Collection[str]) -> str:
    """Returns the text that tells the user why the step is privileged, if it is."""
    place = step.place
    is_in_system_namespace = place.effective_namespace in (KUBE_SYSTEM, *own_namespaces)
    is_cluster_rbac = place.group == RBAC and not place.namespace
    # UNSEEN_GROUPS include webhook configurations, APIServices and Countersign's own resources.
    if is_in_system_namespace or is_cluster_rbac or place.group in UNSEEN_GROUPS:
        return _WHOLE_CLUSTER
    if step.action is UndoAction.DELETE:
        return ""
    # A write is privileged if the *agent rules* would deny it to an agent. For RBAC, those rules
    # rely on the API server's check against escalation, which an administrator always passes.
    if place.resource.endswith(("roles", "rolebindings")) and _adds_grant(step):
        return "it grants permissions"
    return _find_agent_rule_violation(access, _build_admission_request(step))


def _adds_grant(step: UndoStep) -> bool:
    """Whether a role or binding changes, other than in metadata or by losing rules or subjects."""
    if step.action is UndoAction.RESTORE:
        return True
    live = step.live
    for key, value in strip_metadata_and_status(step.wanted).items():
        if key in ("rules", "subjects"):
            if any(item not in get_list(live, key) for item in value or ()):
                return True
        elif value != live.get(key):
            return True
    return False


def _build_admission_request(step: UndoStep) -> Request:
    """Returns the step's write as an admission request, on which the agent rules can run."""
    place = step.place
    is_new = step.action is UndoAction.RESTORE
    if step.action is UndoAction.REVERT:
        new = copy_json(step.wanted)
        old = copy_json(step.live)
    else:
        new = build_restore_manifest(place, step.wanted)
        old = build_restore_manifest(place, step.live)
    request = Request(
        uid="",
        operation=Operation.CREATE if is_new else Operation.UPDATE,
        group=place.group,
        version=place.version,
        resource=place.resource,
        subresource="",
        namespace=place.namespace,
        name=place.name,
        user=UserInfo(""),
        object=new,
        old_object=None if is_new else old,
        dry_run=True,
    )
    # The rules that restrict agents expect objects with the API server's defaults applied.
    for tree in (new, old):
        if pod := POD.evaluate({**build_cel_variables_for_request(request), "object": tree}):
            account = pod.get("serviceAccountName") or pod.get("serviceAccount")
            pod["serviceAccountName"] = account or "default"
    return request


def _find_agent_rule_violation(access: LiveAccess, request: Request) -> str:
    """Runs the agent rules on the client, and describes the first that may deny the request."""
    for rule in RULES:
        # The rule with `only_unrecorded_secrets` guards against lost data, not gained permissions.
        if rule.only_unrecorded_secrets or not rule.matches_request(request):
            continue
        if rule.account is CUSTOM_ACCOUNT:
            # A forged custom resource may name a harmless ServiceAccount in a field that the API
            # server drops, and so run with another.
            return "its ServiceAccount cannot be checked"
        if rule.evaluator and not access.is_readable:
            return "you may not list roles, so its permissions are unknown"
        # A rule without an evaluator denies every request that it matches.
        if rule.evaluator is None or rule.evaluate_request(
            _build_rule_context(access, rule, request)
        ):
            if rule.account:
                return "it gives access to a ServiceAccount that agents may not use"
            sentence = rule.denial_message.partition(". ")[0].removesuffix(".")
            return f"an agent would be denied it: {sentence}"
    return ""


def _build_rule_context(access: LiveAccess, rule: AgentRule, request: Request) -> RuleContext:
    related_object = None
    if rule.reads and (target := rule.reads(request)):
        related_object = access.get_objects(target.resource).get((target.namespace, target.name))
    account = ""
    if rule.account:
        account = rule.account.evaluate(build_cel_variables_for_request(request, related_object))
    return RuleContext(
        request=request,
        who=_ANY_AGENT,
        snapshot=access.snapshot,
        privileged_accounts=access.privileged_accounts,
        related_object=related_object,
        account=account,
    )
