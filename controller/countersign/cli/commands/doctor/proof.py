"""The `doctor` check that protection is in force: it deletes a namespace as an agent in a dry run.

If another admission controller stops that dry run, the answer says nothing about Countersign. The
check then tries other namespaces, and then other kinds, because a policy may cover all namespaces.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, DEFAULT_ENVIRONMENT, MANUAL
from countersign.api.types import Namespace, ProtectedEnvironment
from countersign.api.v1alpha1 import parse_agent_identity, parse_environment, parse_namespace
from countersign.cli.cluster.dry_run_deletion import (
    CREATE_DEFAULT,
    NO_DEFAULT,
    AttemptOutcome,
    DeletionAttempt,
    DryRunDeletion,
    plan_namespace_deletions,
)
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, list_if_allowed
from countersign.cli.commands.doctor.setup import (
    AUDIT_REMEDY,
    ClusterObjects,
    Finding,
    FindingState,
)
from countersign.kube.document import get_name, get_namespace, get_string_map

_MAX_TRIES_PER_KIND: Final = 10
_OTHER_KINDS: Final = ("service", "persistentvolumeclaim")


def check_deletion_is_denied(
    cluster: KubectlClient, objects: ClusterObjects, namespaces_to_avoid: Collection[str]
) -> Finding:
    if not objects.identities:
        return Finding(
            FindingState.FAILED,
            "No agent is registered, so no agent needs approval. Until you register your AI agents, Countersign does not recognize them as agents.",
            f"register each agent with `kubectl countersign add agent NAME -n NAMESPACE`: {MANUAL}installation/install.md",
        )
    if all(get_name(each) != DEFAULT_ENVIRONMENT for each in objects.environments):
        return Finding(FindingState.FAILED, NO_DEFAULT, CREATE_DEFAULT)
    identities = list(map(parse_agent_identity, objects.identities))
    environments = list(map(parse_environment, objects.environments))
    namespaces = list(map(parse_namespace, objects.namespaces))
    deletions = plan_namespace_deletions(identities, environments, namespaces, namespaces_to_avoid)
    if not deletions:
        return Finding(
            FindingState.FAILED,
            "Protection is not verified: you cannot see any protected namespace to test it on.",
            _suggest_helm_test(objects.own_namespace),
        )
    usable = [each for each in namespaces if each.meta.name not in namespaces_to_avoid]
    others = _plan_other_deletions(cluster, deletions[0], environments, usable)
    deletion, attempt = _send_until_conclusive(cluster, deletions, others)
    return _describe_attempt(cluster, deletion, attempt, objects.own_namespace)


def _send_until_conclusive(
    cluster: KubectlClient, deletions: Sequence[DryRunDeletion], others: Iterator[DryRunDeletion]
) -> tuple[DryRunDeletion, DeletionAttempt]:
    """The first dry run whose answer is conclusive, or else the very first."""
    attempts = []
    for deletion in deletions[:_MAX_TRIES_PER_KIND]:
        attempt = deletion.send_dry_run(cluster)
        if attempt.outcome is not AttemptOutcome.INTERCEPTED:
            return deletion, attempt
        attempts.append(attempt)
    # An allowed deletion of a Service or PVC proves nothing, because not every one is protected.
    inconclusive = (AttemptOutcome.INTERCEPTED, AttemptOutcome.LET_THROUGH, AttemptOutcome.OTHER)
    for deletion in others:
        attempt = deletion.send_dry_run(cluster)
        if attempt.outcome not in inconclusive:
            return deletion, attempt
    return deletions[0], attempts[0]


def _plan_other_deletions(
    cluster: KubectlClient,
    first: DryRunDeletion,
    environments: Sequence[ProtectedEnvironment],
    namespaces: Sequence[Namespace],
) -> Iterator[DryRunDeletion]:
    """Yields deletions of Services and PVCs, in environments with the same mode as `first` has."""
    covering = {
        namespace.meta.name: environment
        for environment in environments
        for namespace in namespaces
        if environment.mode is first.environment.mode
        and environment.covers_namespace(namespace.meta.name, namespace.labels)
    }
    for kind in _OTHER_KINDS:
        suitable = (
            each
            for each in list_if_allowed(cluster, f"{kind}s", "--all-namespaces") or ()
            if get_namespace(each) in covering
            and ANNOTATION_CREATED_BY not in get_string_map(each, "metadata", "annotations")
        )
        for each in islice(suitable, _MAX_TRIES_PER_KIND):
            home = get_namespace(each)
            yield replace(
                first, environment=covering[home], kind=kind, name=get_name(each), namespace=home
            )


def _describe_attempt(
    cluster: KubectlClient, deletion: DryRunDeletion, attempt: DeletionAttempt, own_namespace: str
) -> Finding:
    match attempt.outcome:
        case AttemptOutcome.HELD:
            message = f"Protection is in force: agent {deletion.agent} may not delete {deletion.describe_target()} (verified by a dry run)."
            return Finding(FindingState.OK, message)
        case AttemptOutcome.RECORDED:
            message = f"NOT IN FORCE: the environment {deletion.environment.meta.name} is in Audit mode. An agent's deletion is recorded, but not denied."
            return Finding(FindingState.FAILED, message, AUDIT_REMEDY)
        case AttemptOutcome.NOT_ALLOWED if "impersonate" in attempt.message:
            return Finding(
                FindingState.FAILED,
                f"Protection is not verified: you do not have permission to impersonate agent {deletion.agent}.",
                _suggest_helm_test(own_namespace),
            )
        case _:
            is_registered = (
                attempt.outcome is not AttemptOutcome.LET_THROUGH
                or has_webhook_configuration(cluster)
            )
            message = attempt.describe_failure(
                deletion.agent,
                deletion.environment,
                has_webhook_configuration=is_registered,
                namespace=own_namespace,
            )
            return Finding(FindingState.FAILED, message)


def _suggest_helm_test(own_namespace: str) -> str:
    return f"run `helm test countersign -n {own_namespace}`, which verifies protection with a temporary agent"


def has_webhook_configuration(cluster: KubectlClient) -> bool:
    """Returns False only after a NotFound. After any other error, it assumes that there is one."""
    try:
        cluster.run_json("get", "validatingwebhookconfigurations", "countersign")
    except KubectlError as error:
        return not error.is_not_found
    return True
