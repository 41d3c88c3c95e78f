"""Generates the tables of admission objects in docs/security/permissions.md.

Names, timeouts and failure policies come from the operator's own code, which runs here for each
kind of installation. An object without a description below stops `make generate`.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import timedelta
from itertools import product
from typing import Any
from unittest.mock import AsyncMock

from countersign.api.history import NAME as HISTORY
from countersign.api.history import get_history_namespace
from countersign.api.types import (
    AgentWrites,
    GroupResource,
    Mode,
    ProtectFrom,
    RecordDeletions,
    Selector,
    Suspension,
)
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.webhook_configuration import ApprovedDeletionTargets
from countersign.operator.protection.compile import build_admission_objects
from countersign.policies.objects import get_collection_path
from countersign.policies.self_protection.fallback import build_fallback_policies_for_webhooks
from tests.docs.markdown import fill_sections, format_table
from tests.policies import _hardened as hardened
from tests.support.cloud import DEPLOYER
from tests.support.objects import (
    NOW,
    build_environment,
    build_identity,
    build_namespace,
    build_person,
    build_snapshot,
)
from tests.support.operator import ROLE, OperatorHarness
from tests.support.world import InMemoryCluster

# By configuration, a pattern for the names of its webhooks, and the requests that they match.
_WEBHOOKS = {
    "countersign": {
        "agents-N": "An agent deletes a protected object, scales a StatefulSet down, or takes a namespace out of an environment.",
        "agents-claims": "An agent writes a workload, Service or autoscaler in a way that causes an outage or can delete PVCs.",
        "agents-scaling": "An agent scales a Deployment to zero, outside `kube-system`.",
        "agents-scaling-system": "An agent scales a Deployment in `kube-system` to zero. It fails open so that Gardener can hibernate the cluster.",
        "agents-(credentials|data|escalation)": "An agent sends a request that matches an [agent rule](../reference/protected-kinds.md#agent-rules).",
        "agents-finalizers-N": "An agent removes a [protecting finalizer](../reference/decision-rules.md#custom-resources-with-finalizers), or gives its object an owner.",
        "agents-pods": "An agent runs `exec` or `attach`.",
        "agents-access-N-N": "An agent writes in a namespace whose environment has [`agentWrites`](../administration/approve-agent-access.md).",
        "people(-inside)?": "A person makes a protected change, where `protectFrom` is `People` or `Everyone`.",
        "people-cloud": "A person uses a registered cloud account, where `protectFrom` includes people.",
        "everyone(-inside)?": "A machine deletes data, where `protectFrom` is `Everyone`.",
        "(people|people-cloud|everyone|own)-trial.*": "A person or a machine makes a change that only an environment in Audit mode protects.",
        "own": "Somebody creates or changes an AgentIdentity, Reviewer or ProtectedEnvironment, or needs approval to delete one.",
        "removals": "A person or a machine deletes one of those, and needs no approval. The webhook only [logs that](../reference/decision-log.md#removals).",
        "approvals": "Somebody creates an Approval.",
        "revocations": "A person rejects a change request, or somebody only removes keys from a Reviewer. The two webhooks above leave these [revocations](../reference/decision-rules.md#revocations) out.",
        "heartbeat": "The operator tests, in a dry run, that the API server reaches the webhook.",
    },
    HISTORY: {
        "agents-N": "An agent deletes an object.",
        "writes-N": "An agent creates, changes or evicts an object.",
        "outage-N": "An agent's deletion must wait for its copy, its update adds an owner, or it uninstalls a Helm release. With `history.failurePolicy=Fail`, any of its writes.",
        "releases-N": "An agent uninstalls a Helm release, where `outage-N` does not apply.",
        "people": "A person writes in a namespace where people's requests require approval.",
        "relabels": "A person or a machine needs approval to take a namespace out of an environment.",
        "(namespaces|dependents)-copy": "An object is deleted as part of an approved deletion. This includes deletions by Kubernetes' own controllers.",
        "(namespaces|dependents)": "Such a deletion must wait for its copy.",
        "(namespaces|dependents)-overdue": "An approved deletion has waited for the webhook for an hour, and may now continue without being recorded.",
        "operators": "A ServiceAccount deletes an object [beside an approved deletion](../reference/change-history.md#what-an-operator-deletes).",
        "always": "Anybody deletes an object in an environment with `recordDeletions: Always`.",
        "always-(cluster|system)": "Anybody deletes one of [certain objects](../reference/change-history.md#objects-outside-namespaces) outside namespaces or in `kube-system`, if the environment `default` has that setting.",
        "always-crds": "Anybody deletes a CRD, if `default` has that setting.",
        "discard": "A person discards retained data, where people's requests require approval.",
    },
    "countersign-label": {
        "(agents|people)-N": "An object needs Countersign's [labels](../reference/labels.md). This is the only mutating webhook configuration. It exists only where the MutatingAdmissionPolicy is not available, as before Kubernetes 1.36.",
    },
}
# By kind, a pattern for the names after `countersign-`, when the policies exist, and what they do.
_POLICIES = {
    "Mutating": {
        "label": (
            "On Kubernetes 1.36 and later",
            "Sets Countersign's [labels and annotations](../reference/labels.md).",
        ),
    },
    "Validating": {
        "guards(-2)?": (
            "Always",
            "Lets only the operator change the webhook configuration `countersign`, Countersign's CRDs and its FlowSchemas. The second policy is a copy, in case an attacker removes one.",
        ),
        "records": (
            "Always",
            "Restricts who creates, changes and deletes ChangeRequests and Approvals, who writes status, and who may break glass.",
        ),
        "label": (
            "Always",
            "Denies forged labels and annotations, internal ones from agents, and `ownerReferences` on namespaces and on Countersign's objects.",
        ),
        "kept": (
            "Always",
            "Protects retained PersistentVolumes, and limits what the operator may change in a volume.",
        ),
        "volume-hold": (
            "Always, and after an uninstallation",
            "Keeps a volume of `retainVolumes: Always` from being released until it is on `Retain`. This is the [hold](../reference/retained-volumes.md#the-hold).",
        ),
        "leaving": (
            "Where it can apply",
            "Only warns: when a namespace leaves an environment, when too few reviewers would remain, or when a volume's `Retain` is [temporary](../reference/retained-volumes.md#keep-a-disk-permanently).",
        ),
        "agents": (
            "With agents",
            "Denies agents' writes to Countersign's configuration and roles, to APIServices and to flow control, and their removal of webhooks.",
        ),
        "agents-inside": (
            "Always",
            "Denies agents' writes to Countersign's namespaces, and lets only `discard` delete what `undo` needs there. It also denies a write that drops the labels by which `undo` finds it, and [foreign RoleBindings](#rolebindings-in-countersigns-namespaces) in the history's namespace.",
        ),
        "agent-tokens": (
            "With agents",
            "Stops reviewers from getting tokens of agents that they do not sponsor.",
        ),
        "controllers": (
            "With agents",
            "Stops pods from running under the ServiceAccount of a built-in controller.",
        ),
        "suspended": ("While an agent is suspended", "Denies that agent's writes."),
        "hardened-(definitions|emptying)": (
            "In the hardened profile",
            "Stops agents from changing CRDs, deleting whole collections, and scaling to zero.",
        ),
        "agents-(credentials|data|escalation)": (
            "[In special cases](../reference/decision-rules.md#agent-rules)",
            "Enforces the agent rules in place of the webhook.",
        ),
        "stand-in-…": (
            "[While the operator cannot write the webhook configuration](../operations/outages.md#fallback-policies)",
            "Denies every request that the webhook would have decided. There is one such fallback policy for each webhook that fails closed.",
        ),
    },
}


def compile_objects() -> Iterator[Mapping[str, Any]]:
    """The admission objects of all kinds of installation, with repetitions."""
    suspended = build_identity("suspended", suspension=Suspension("3f9a1c2e", "bob", NOW))
    identities = (*hardened.IDENTITIES, suspended)
    environments = (
        replace(
            hardened.DEFAULT,
            protect_from=ProtectFrom.EVERYONE,
            cloud_accounts=(DEPLOYER,),
            record_deletions=RecordDeletions.ALWAYS,
            keep_deleted=timedelta(days=7),
            exclude=("shop",),
        ),
        replace(
            build_environment("trial"),
            protect_from=ProtectFrom.EVERYONE,
            mode=Mode.AUDIT,
            cloud_accounts=(replace(DEPLOYER, name="trial"),),
            resources=(GroupResource("example.com", "queues"),),
        ),
        build_environment(
            "gold", selector=Selector({"tier": "gold"}), agent_writes=AgentWrites.ON_APPROVAL
        ),
        replace(
            build_environment("silver", selector=Selector({"tier": "silver"})),
            protect_from=ProtectFrom.PEOPLE,
        ),
    )
    for mutating, may_hibernate in product((True, False), repeat=2):
        site = replace(
            hardened.SITE,
            mutating=mutating,
            may_hibernate=may_hibernate,
            custom_groups=("example.com",),
        )
        compiled = build_admission_objects(site, identities, environments, (build_person("bob"),))
        yield from (
            each.body for each in (*compiled, *build_fallback_policies_for_webhooks(compiled[-1]))
        )
    history = build_namespace(get_history_namespace(hardened.SITE.namespace))
    yield _reconcile_history_webhooks(build_snapshot(*identities, *environments, history))


def _reconcile_history_webhooks(snapshot: Snapshot) -> Mapping[str, Any]:
    """Returns the configuration that the operator writes while approved deletions are under way."""
    world = InMemoryCluster()
    world.put(ROLE, {})
    world.put(f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{HISTORY}", {})
    deletions = ApprovedDeletionTargets(
        frozenset({"payments"}), frozenset({"uid"}), frozenset({"shop"})
    )
    operator = OperatorHarness(world)
    reconciler = operator.history_webhook
    reconciler._get_cluster_config = lambda: hardened.SITE
    reconciler._classify_approved_deletions = lambda *_: (set(), deletions, deletions)
    reconciler._operator_scope.update = AsyncMock(return_value=frozenset({"shop"}))
    operator.reconcile_once(reconciler, snapshot)
    return world.objects[f"{get_collection_path('ValidatingWebhookConfiguration')}/{HISTORY}"]


def _find_pattern(name: str, patterns: Mapping[str, object]) -> str:
    for pattern in patterns:
        if re.fullmatch(pattern, name):
            return pattern
    raise LookupError(f"Describe the admission object {name} in {__file__}.")


def _format_codes(texts: set[str]) -> str:
    return ", ".join(f"`{text}`" for text in sorted(texts))


def _render_webhooks(objects: list[Mapping[str, Any]], configuration: str) -> str:
    matched: dict[str, dict[str, Mapping[str, Any]]] = defaultdict(dict)
    descriptions = _WEBHOOKS[configuration]
    for each in objects:
        for webhook in (
            each.get("webhooks", ()) if each["metadata"]["name"] == configuration else ()
        ):
            name = re.sub(r"-\d\b", "-N", webhook["name"].partition(".")[0])
            matched[_find_pattern(name, descriptions)][name] = webhook
    rows = []
    for pattern, description in descriptions.items():
        [(failure_policy, timeout)] = {
            (each["failurePolicy"], each["timeoutSeconds"]) for each in matched[pattern].values()
        }
        names = _format_codes(set(matched[pattern]))
        rows.append((names, f"`{failure_policy}`", f"{timeout} s", description))
    return format_table(("Webhook", "`failurePolicy`", "Timeout", "Called when"), rows)


def _render_policies(objects: list[Mapping[str, Any]]) -> str:
    rows = []
    for kind, descriptions in _POLICIES.items():
        matched: dict[str, dict[str, str]] = defaultdict(dict)
        for each in objects:
            if each.get("kind") == f"{kind}AdmissionPolicy":
                name = re.sub(r"(?<=stand-in-).+", "…", each["metadata"]["name"])
                pattern = _find_pattern(name.removeprefix("countersign-"), descriptions)
                matched[pattern][name] = each["spec"]["failurePolicy"]
        for pattern, (exists, purpose) in descriptions.items():
            [failure_policy] = set(matched[pattern].values())
            names = _format_codes(set(matched[pattern]))
            rows.append((names, kind, f"`{failure_policy}`", exists, purpose))
    return format_table(("Policy", "Kind", "`failurePolicy`", "Exists", "What it does"), rows)


def render_security_page() -> str:
    objects = list(compile_objects())
    configurations = {each["metadata"]["name"] for each in objects if "webhooks" in each}
    tables = {f"webhooks of {name}": _render_webhooks(objects, name) for name in configurations}
    return fill_sections(
        "docs/security/permissions.md", {**tables, "policies": _render_policies(objects)}
    )
