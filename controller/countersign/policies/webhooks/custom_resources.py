"""The webhook entries for Countersign's own custom resources."""

from collections.abc import Sequence

from countersign.api.names import GROUP, HEARTBEAT
from countersign.api.types import Mode, ProtectedEnvironment, ProtectFrom
from countersign.kube.cel import FALSE, TRUE, every, literal, negated, some
from countersign.kube.document import Json
from countersign.policies.matching import is_human
from countersign.policies.objects import (
    MATTERS,
    OWN_KINDS,
    Rule,
    Site,
    client,
    condition,
    operation,
    resource_in,
)
from countersign.policies.suspension_access import RESUMES
from countersign.policies.webhooks.entry import build_webhook_entry, exclude_builtin_controllers
from countersign.policies.webhooks.non_agents import PROTECTED_FROM_PEOPLE


def build_custom_resource_entries(
    site: Site, environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    return [
        *_build_configuration_entries(site, environments),
        _build_approval_entry(site),
        _build_heartbeat_entry(site),
    ]


def _build_configuration_entries(
    site: Site, environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    """Matches changes to AgentIdentities, Reviewers and ProtectedEnvironments."""
    writes = Rule(GROUP, OWN_KINDS, ["CREATE", "UPDATE"], "Cluster")
    deletions = Rule(GROUP, ["agentidentities", "protectedenvironments"], ["DELETE"], "Cluster")
    enforced, audited = (
        _match_protected_deletion(environments, mode) for mode in (Mode.ENFORCE, Mode.AUDIT)
    )
    needs_review = some(
        operation("CREATE"),
        every(operation("UPDATE"), some(_match_spec_change(), RESUMES)),
        every(operation("DELETE"), enforced),
    )
    conditions = [exclude_builtin_controllers(), condition(MATTERS, needs_review)]
    entries = [build_webhook_entry(site, "own", [writes, deletions], conditions)]
    if any(
        environment.mode is Mode.AUDIT and environment.protect_from in PROTECTED_FROM_PEOPLE
        for environment in environments
    ):
        audit_only = condition("held-by-a-trial-alone", every(audited, negated(enforced)))
        conditions = [exclude_builtin_controllers(), audit_only]
        entries.append(
            build_webhook_entry(site, "own-trial", [deletions], conditions, fail_open=True)
        )
    return entries


def _match_spec_change() -> str:
    """CEL: the update changes the spec.

    An apply that changes nothing must succeed while the webhook is down. Otherwise nobody could
    repair the installation.
    """
    return some(negated("has(object.spec) && has(oldObject.spec)"), "object.spec != oldObject.spec")


def _match_protected_deletion(environments: Sequence[ProtectedEnvironment], mode: Mode) -> str:
    """CEL: an environment in this mode protects the deleted object from the requester.

    With `protectFrom: Agents`, humans may delete ProtectedEnvironments and AgentIdentities. Agents'
    deletions have entries of their own.
    """
    protect_from = 'oldObject.?spec.protectFrom.orValue("")'
    protects_itself = every(
        f'oldObject.?spec.mode.orValue("{Mode.ENFORCE}") == "{mode}"',
        some(f'{protect_from} == "Everyone"', every(f'{protect_from} == "People"', is_human())),
    )
    levels = {environment.protect_from for environment in environments if environment.mode is mode}
    protects_identities = FALSE
    if ProtectFrom.EVERYONE in levels:
        protects_identities = TRUE
    elif ProtectFrom.PEOPLE in levels:
        protects_identities = is_human()
    return some(
        every(resource_in(["protectedenvironments"]), protects_itself),
        every(resource_in(["agentidentities"]), protects_identities),
    )


def _build_approval_entry(site: Site) -> Json:
    """Matches every requester, since the webhook validates each new Approval."""
    rule = Rule(GROUP, ["approvals"], ["CREATE"], "Cluster")
    return build_webhook_entry(site, "approvals", [rule], [])


def _build_heartbeat_entry(site: Site) -> Json:
    """Matches only the operator's dry runs, which test whether the API server can reach the webhook
    (operator/webhook_probe.py).
    """
    is_heartbeat = every(
        "request.?dryRun.orValue(false)", f"request.userInfo.username == {literal(site.operator)}"
    )
    entry = build_webhook_entry(
        site,
        HEARTBEAT,
        [Rule(GROUP, ["protectedenvironments/status"], ["UPDATE"], "Cluster")],
        [condition("a-heartbeat", is_heartbeat)],
    )
    return {**entry, "clientConfig": client(site, f"/{HEARTBEAT}"), "timeoutSeconds": 3}
