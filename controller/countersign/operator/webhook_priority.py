"""Sets up two priority levels in the API server, so that a burst cannot overload the webhook.

By default, all ServiceAccounts share one level, and a request keeps its seat there while it waits
for admission. So an agent's parallel writes can take every seat, and then wait for a webhook that
needs one to store their copies. So the webhook's requests get a level of their own.

That shared level also lets hundreds of deletions call the webhook at once, each on a connection of
its own, and these calls time out. So agents' deletions get a small level, in whose queues they wait
before any webhook's timeout begins.

CONTRIBUTING.md (Decisions) says why the chart cannot create the levels.
"""

import logging
from collections.abc import Sequence
from typing import Final

from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, ApiError, Clock, NotFoundError
from countersign.kube.document import Json, JsonObject, get_list, get_name
from countersign.kube.owner import ChartRole
from countersign.policies.hardened.policy_jail import list_flow_schema_subjects
from countersign.policies.objects import FLOW_CONTROL, get_collection_path

# Each names a level and its FlowSchema. The first is also the webhook's ServiceAccount and ClusterRole.
_WEBHOOK: Final = "countersign-webhook"
_DELETIONS: Final = "countersign-deletions"
_RECHECK_INTERVAL: Final = 60.0  # seconds
_WEBHOOK_LEVEL: Final = {
    "type": "Limited",
    "limited": {
        "nominalConcurrencyShares": 10,
        # The API server would take up to ten seconds to return a lent seat.
        "lendablePercent": 0,
        "limitResponse": {
            "type": "Queue",
            # Each replica has at most 100 connections.
            "queuing": {"queues": 1, "handSize": 1, "queueLengthLimit": 1000},
        },
    },
}
_DELETIONS_LEVEL: Final = {
    "type": "Limited",
    "limited": {
        "nominalConcurrencyShares": 10,  # about 23 seats with Kubernetes' defaults
        "lendablePercent": 0,
        # On an idle cluster, borrowed seats would let the whole burst through.
        "borrowingLimitPercent": 0,
        "limitResponse": {
            "type": "Queue",
            # One agent can fill four queues, with 4,000 deletions. The others take turns with it.
            "queuing": {"queues": 64, "handSize": 4, "queueLengthLimit": 1000},
        },
    },
}
_EVERY_RESOURCE: Final = {
    "apiGroups": ["*"],
    "resources": ["*"],
    "namespaces": ["*"],
    "clusterScope": True,
}

_log: Final = logging.getLogger(__name__)


def _build_webhook_flow_schema_spec(namespace: str) -> Json:
    account = {"namespace": namespace, "name": _WEBHOOK}
    rule = {
        "subjects": [{"kind": "ServiceAccount", "serviceAccount": account}],
        "resourceRules": [{**_EVERY_RESOURCE, "verbs": ["*"]}],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
    }
    return {
        "priorityLevelConfiguration": {"name": _WEBHOOK},
        "matchingPrecedence": 1000,
        "rules": [rule],
    }


def _build_deletions_flow_schema_spec(agents: Sequence[Json]) -> Json:
    deletions = {**_EVERY_RESOURCE, "verbs": ["delete", "deletecollection"]}
    return {
        "priorityLevelConfiguration": {"name": _DELETIONS},
        # The lowest number wins. Kubernetes' catch-alls for ServiceAccounts and users have 9000 and
        # 9900. Its controllers' FlowSchemas, the policy jail and the default of 1000 come earlier.
        "matchingPrecedence": 8000,
        "distinguisherMethod": {"type": "ByUser"},
        # A rule needs a subject. A FlowSchema without rules matches nothing.
        "rules": [{"subjects": agents, "resourceRules": [deletions]}] if agents else [],
    }


class WebhookPriorityReconciler:
    """Creates what is missing, and keeps the list of agents up to date.

    A cluster that rejects these objects is protected all the same.
    """

    def __init__(self, api: Api, clock: Clock, *, namespace: str) -> None:
        self._api = api
        self._clock = clock
        self._namespace = namespace
        # Every version of protection/apply.py tries to delete unknown objects of the operator's role.
        self._owner = ChartRole(api, _WEBHOOK)
        self._next_check = 0.0
        self._checked_agents: Sequence[Json] = ()

    async def reconcile(self, snapshot: Snapshot) -> None:
        # Sorted, so that a restarted operator finds the same list.
        agents = sorted(list_flow_schema_subjects(snapshot.identities.values()), key=str)
        if agents == self._checked_agents and self._clock.monotonic() < self._next_check:
            return
        self._checked_agents = agents
        self._next_check = self._clock.monotonic() + _RECHECK_INTERVAL
        for name, level, schema in (
            (_WEBHOOK, _WEBHOOK_LEVEL, _build_webhook_flow_schema_spec(self._namespace)),
            (_DELETIONS, _DELETIONS_LEVEL, _build_deletions_flow_schema_spec(agents)),
        ):
            try:
                # GKE rejects a FlowSchema whose level does not exist yet.
                await self._create_if_missing("PriorityLevelConfiguration", name, level)
                found = await self._create_if_missing("FlowSchema", name, schema)
                if found and name == _DELETIONS:
                    await self._update_rules(found, schema["rules"])
            except ApiError as error:
                _log.warning("cannot set up the priority level %s, will retry: %s", name, error)

    async def _create_if_missing(self, kind: str, name: str, spec: Json) -> JsonObject | None:
        """Return the object if it existed already. Raises ApiError."""
        collection = get_collection_path(kind)
        try:
            return await self._api.get(f"{collection}/{name}")
        except NotFoundError:
            if owners := await self._owner.fetch_owner_references():
                metadata = {"name": name, "ownerReferences": owners}
                await self._api.create(
                    collection,
                    {"apiVersion": FLOW_CONTROL, "kind": kind, "metadata": metadata, "spec": spec},
                )
            return None

    async def _update_rules(self, schema: JsonObject, rules: list[Json]) -> None:
        if list(get_list(schema, "spec", "rules")) != rules:
            path = f"{get_collection_path('FlowSchema')}/{get_name(schema)}"
            await self._api.patch(path, {"spec": {"rules": rules}})
