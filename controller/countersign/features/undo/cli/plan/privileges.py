"""Finds the steps of an undo that could give somebody more permissions.

History entries can be forged (docs/reference/change-history.md, Limits), and `undo` writes with a
person's permissions. So the check looks only at what would be written, and never at whom an entry
names.
"""

from collections.abc import Collection, Mapping, Sequence
from copy import deepcopy
from functools import cached_property, partial
from typing import Final

from countersign.agent_rules.pods import CUSTOM_ACCOUNT, POD
from countersign.agent_rules.rule import AgentRule, RuleContext, build_cel_variables_for_request
from countersign.agent_rules.table import RULES
from countersign.api.history import UNSEEN_GROUPS
from countersign.api.names import API_VERSION, RBAC
from countersign.cache.store import ClusterCache
from countersign.cli.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.fields import strip_metadata_and_status
from countersign.features.undo.history.inventory import (
    is_object_listed_in_inventory,
    parse_inventory,
)
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import JsonObject, get_list, get_name, get_namespace
from countersign.rbac import objects
from countersign.rbac.privileged_accounts import (
    KUBE_SYSTEM,
    PrivilegedAccounts,
    find_privileged_accounts_for_environments,
)

# A placeholder agent for the check, because a forged history entry may name any agent.
_ANY_AGENT: Final = Agent("", ("",), (), "")
_COLLECTION_PATHS: Final = {
    "namespaces": "/api/v1/namespaces",
    **{
        each: f"/apis/{API_VERSION}/{each}" for each in ("agentidentities", "protectedenvironments")
    },
    **{each: objects.build_rbac_path(each) for each in objects.COLLECTIONS},
}


def find_privileged_steps(
    cluster: KubectlClient,
    steps: Sequence[UndoStep],
    deletions: Sequence[DeletionRecord],
    own_namespaces: Collection[str],
) -> dict[ObjectLocation, str]:
    """Returns the privileged objects, each with the reason. Raises CountersignError.

    An object needs no check if the operator has seen its contents: it is then in a deletion record,
    or in that record's inventory.
    """
    checker = _AgentRuleChecker(cluster)
    inventory = [each for record in deletions for each in parse_inventory(record.inventory)]
    found = {}
    for step in steps:
        if step.changes and all(each.is_from_operator for each in step.changes):
            continue
        try:
            if is_object_listed_in_inventory(inventory, step.place, step.wanted):
                continue
            why = _explain_privilege(checker, step, own_namespaces)
        except MALFORMED_DATA_ERRORS:
            why = "its contents cannot be checked"
        if why:
            found[step.place] = why
    return found


def _explain_privilege(
    checker: "_AgentRuleChecker", step: UndoStep, own_namespaces: Collection[str]
) -> str:
    place = step.place
    if (
        place.effective_namespace in (KUBE_SYSTEM, *own_namespaces)
        or place.group in UNSEEN_GROUPS
        or (place.group == RBAC and not place.namespace)
    ):
        return "it affects the whole cluster"
    if step.action is UndoAction.DELETE:
        return ""
    # The agent rules do not suffice for RBAC. They rely on the API server, which lets an agent
    # grant only what it holds, and an administrator anything.
    if place.resource.endswith(("roles", "rolebindings")) and _adds_grant(step):
        return "it grants permissions"
    return checker.find_agent_rule_violation(_build_admission_request(step))


def _adds_grant(step: UndoStep) -> bool:
    """False if a role or binding only loses rules or subjects, or changes its metadata."""
    if step.action is UndoAction.RESTORE:
        return True
    live = step.live
    for key, value in strip_metadata_and_status(step.wanted).items():
        if key in ("rules", "subjects"):
            if any(each not in get_list(live, key) for each in value or ()):
                return True
        elif value != live.get(key):
            return True
    return False


def _build_admission_request(step: UndoStep) -> Request:
    place, is_new = step.place, step.action is UndoAction.RESTORE
    new, old = (
        deepcopy(each) if step.action is UndoAction.REVERT else build_restore_manifest(place, each)
        for each in (step.wanted, step.live)
    )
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


class _AgentRuleChecker:
    """Evaluates the agent rules on the client.

    It reads RBAC, the namespaces and our custom resources once, and only if a rule needs them.
    """

    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster

    def find_agent_rule_violation(self, request: Request) -> str:
        for row in RULES:
            if row.only_unrecorded_secrets or not row.matches_request(request):
                continue
            if row.account is CUSTOM_ACCOUNT:
                # A forged object may name a harmless ServiceAccount in a field that the API server
                # drops.
                return "its ServiceAccount cannot be checked"
            if row.evaluator and self._objects_by_resource is None:
                return "you may not list roles, so its permissions are unknown"
            if row.evaluator is None or row.evaluate_request(
                self._build_rule_context(row, request)
            ):
                return f"it matches the agent rule {row.name}"
        return ""

    def _build_rule_context(self, rule: AgentRule, request: Request) -> RuleContext:
        read = None
        if rule.reads:
            target = rule.reads(request)
            read = self._get_objects(target.resource).get((target.namespace, target.name))
        account = (
            rule.account.evaluate(build_cel_variables_for_request(request, read))
            if rule.account
            else ""
        )
        return RuleContext(
            request, _ANY_AGENT, self._snapshot, self._account_privileges, read, account
        )

    def _get_objects(self, plural: str) -> Mapping[tuple[str, str], JsonObject]:
        return (self._objects_by_resource or {})[plural]

    @cached_property
    def _objects_by_resource(self) -> Mapping[str, Mapping[tuple[str, str], JsonObject]] | None:
        def list_collection(path: str) -> Mapping[tuple[str, str], JsonObject]:
            return {
                (get_namespace(each), get_name(each)): each
                for each in list_all_pages(self._cluster, path)
            }

        try:
            found = run_concurrently(
                *(partial(list_collection, path) for path in _COLLECTION_PATHS.values())
            )
        except KubectlError as error:
            if not error.is_forbidden:
                raise
            return None
        return dict(zip(_COLLECTION_PATHS, found, strict=True))

    @cached_property
    def _snapshot(self) -> Snapshot:
        store = ClusterCache("")
        for plural in ("protectedenvironments", "agentidentities", "namespaces"):
            for each in self._get_objects(plural).values():
                store.apply_watch_event(plural, "ADDED", each)
        return store.snapshot()

    @cached_property
    def _account_privileges(self) -> PrivilegedAccounts:
        roles, bindings = (
            [each for plural in plurals for each in self._get_objects(plural).values()]
            for plurals in (objects.ROLES, objects.BINDINGS)
        )
        return find_privileged_accounts_for_environments(
            dict(map(objects.parse_role, roles)),
            map(objects.parse_binding, bindings),
            self._snapshot.identities.values(),
            self._snapshot.environments.values(),
        )
