"""Finds the steps of an undo that agents may not take themselves.

An agent that reaches the webhook can make up changes (docs/undo.md, Limits). `undo` must not lend
it a person's rights unasked. So the table for agents judges each write of an undo.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import cached_property, partial
from typing import Final

from countersign.agent_rules.pods import CUSTOM_ACCOUNT, POD
from countersign.agent_rules.rule import Case, Row, variables
from countersign.agent_rules.table import RULES
from countersign.api.names import API_VERSION, RBAC
from countersign.cache.store import ClusterStore
from countersign.cli.kubectl import Cluster, KubectlError, at_once
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request, UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.cli.history_reader import everything
from countersign.features.undo.history.manifests import manifest
from countersign.features.undo.history.plan import Action, Step
from countersign.kube.document import JsonObject, name_of, namespace_of
from countersign.rbac import objects
from countersign.rbac.privileged_accounts import KUBE_SYSTEM, Strength, strength_for

# No particular agent: a made-up change may name any.
_AGENT: Final = Agent("", ("",), (), "")
_PATHS: Final = {
    "namespaces": "/api/v1/namespaces",
    **{
        each: f"/apis/{API_VERSION}/{each}" for each in ("agentidentities", "protectedenvironments")
    },
    **{each: objects.path_of(each) for each in objects.COLLECTIONS},
}


def powerful(cluster: Cluster, steps: Sequence[Step], signed: Collection[str]) -> Iterator[str]:
    """Names each such object, with the reason. Raises CountersignError.

    `signed`: namespaces and objects that people signed away. These get their accounts back.
    """
    table = _Table(cluster)
    for step in steps:
        place = step.place
        if place.namespace == KUBE_SYSTEM or (place.group == RBAC and not place.namespace):
            yield f"{place.words} (it affects the whole cluster)"
        elif step.action is not Action.DELETE:
            is_signed = place.namespace in signed or place.words in signed
            if why := table.against(_request(step), accounts=not is_signed):
                yield f"{place.words} ({why})"


def _request(step: Step) -> Request:
    place, is_new = step.place, step.action is Action.BRING_BACK
    new, old = (
        deepcopy(each) if step.action is Action.CHANGE_BACK else manifest(place, each)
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
    # The table expects objects as the API server has completed them.
    for tree in (new, old):
        if pod := POD.of({**variables(request), "object": tree}):
            account = pod.get("serviceAccountName") or pod.get("serviceAccount")
            pod["serviceAccountName"] = account or "default"
    return request


class _Table:
    """It reads the cluster's roles and settings once, and only if a rule needs them."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def against(self, request: Request, *, accounts: bool) -> str:
        for row in RULES:
            if row.unkept or (row.judge and not accounts) or not row.meets(request):
                continue
            if row.account is CUSTOM_ACCOUNT:
                # A made-up object may name a harmless one in a field that the API server drops.
                return "its ServiceAccount cannot be checked"
            if row.judge and self._listed is None:
                return "you may not list roles, so its permissions are unknown"
            if row.judge is None or row.finding(self._case(row, request)):
                return f"it matches the agent rule {row.name}"
        return ""

    def _case(self, row: Row, request: Request) -> Case:
        read = None
        if row.reads:
            target = row.reads(request)
            read = self._of(target.resource).get((target.namespace, target.name))
        account = row.account.of(variables(request, read)) if row.account else ""
        return Case(request, _AGENT, self._snapshot, self._strength, read, account)

    def _of(self, plural: str) -> Mapping[tuple[str, str], JsonObject]:
        return (self._listed or {})[plural]

    @cached_property
    def _listed(self) -> Mapping[str, Mapping[tuple[str, str], JsonObject]] | None:
        def read(path: str) -> Mapping[tuple[str, str], JsonObject]:
            return {
                (namespace_of(each), name_of(each)): each
                for each in everything(self._cluster, path)
            }

        try:
            found = at_once(*(partial(read, path) for path in _PATHS.values()))
        except KubectlError as error:
            if not error.forbidden:
                raise
            return None
        return dict(zip(_PATHS, found, strict=True))

    @cached_property
    def _snapshot(self) -> Snapshot:
        store = ClusterStore("")
        for plural in ("protectedenvironments", "agentidentities", "namespaces"):
            for each in self._of(plural).values():
                store.apply(plural, "ADDED", each)
        return store.snapshot()

    @cached_property
    def _strength(self) -> Strength:
        roles, bindings = (
            [each for plural in plurals for each in self._of(plural).values()]
            for plurals in (objects.ROLES, objects.BINDINGS)
        )
        return strength_for(
            dict(map(objects.parse_role, roles)),
            map(objects.parse_binding, bindings),
            self._snapshot.identities.values(),
            self._snapshot.environments.values(),
        )
